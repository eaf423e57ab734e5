/**
 * Passes on what other nodes send to the processes of this node.
 *
 * `platform/node/streams.ts` reads a chunk, and `term/bytes/framer.ts` cuts it into frames.
 * `wire/control/decode.ts` reads the control message and its payload, and calls an `Inbound`.
 * `process/messages.ts` finds the process, and its mailbox stores the message. No promise or event object is
 * created for a message. When handlers lag, the connection stops reading, and TCP slows the sender down.
 */

import type { BeamishError } from '../errors.ts';
import type { Telemetry } from '../platform/events.ts';
import type { Logger } from '../platform/logger.ts';
import { At, DECODE_ERROR, MISSED, type ProcessSystem, PUBLISHED } from '../process/index.ts';
import type { Atom } from '../term/atom.ts';
import { Pid, Ref } from '../term/identifiers.ts';
import { type Tuple, tuple } from '../term/tuple.ts';
import type { CallTime, ControlSink } from '../wire/control/sink.ts';
import { Unreadable } from '../wire/payload/unreadable.ts';
import type { Connection } from './connection.ts';
import { GOODBYE, hearGoodbye } from './goodbye.ts';

/**
 * A control message begins with the number of its operation. Messages with an unknown number are ignored and
 * counted, separately for each number up to this one. OTP 29 uses numbers up to 37.
 */
const MAX_OPERATION = 255;

/**
 * Another node asks this node to start a process. `mfa` (module, function, arity) has three elements, which
 * are not checked yet.
 */
export interface SpawnRequest {
  readonly request: Ref;
  readonly from: Pid;
  readonly groupLeader: Pid;
  readonly mfa: Tuple;
  readonly options: unknown;
  readonly args: unknown;
}

export interface SpawnHandler {
  requested(connection: Connection, request: SpawnRequest): void;
  replied(request: Ref, flags: number, result: Pid | Atom): void;
}

interface InboundOptions {
  readonly connection: Connection;
  readonly processes: ProcessSystem;
  readonly spawner: SpawnHandler;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
}

/** Passes the control messages of one connection to the processes of this node. */
export class Inbound implements ControlSink {
  readonly #connection: Connection;
  readonly #processes: ProcessSystem;
  readonly #spawner: SpawnHandler;
  readonly #telemetry: Telemetry;
  readonly #logger: Logger;
  received = 0;

  constructor({ connection, processes, spawner, telemetry, logger }: InboundOptions) {
    this.#connection = connection;
    this.#processes = processes;
    this.#spawner = spawner;
    this.#telemetry = telemetry;
    this.#logger = logger;
  }

  isEssential(to: Pid | Atom | Ref): boolean {
    const processes = this.#processes;
    if (to instanceof Ref) {
      // A process that replicates has the same name on each node.
      const target = processes.calls.pendingCallOf(to)?.target;
      return target instanceof At && this.isEssential(target.name);
    }
    const process = to instanceof Pid ? processes.lookup(to) : processes.named(to.name);
    return process?.extras?.replicates === true;
  }

  send(from: Pid | undefined, to: Pid, message: unknown): void {
    this.received++;
    if (message instanceof Unreadable) {
      this.#refuse(message);
      this.#processes.topics.miss(to, 1, message.error.message);
    } else this.#processes.messages.deliver(to, message, from);
  }

  regSend(from: Pid, toName: Atom, message: unknown): void {
    this.received++;
    if (message instanceof Unreadable) this.#refuse(message);
    else if (toName === GOODBYE) hearGoodbye(this.#connection, message);
    else this.#processes.messages.deliverName(toName, message, from);
  }

  sendTraced(from: Pid, to: Pid | Atom, message: unknown, trace: string): void {
    if (to === PUBLISHED || to === MISSED) {
      this.#forTopic(from, to as Atom, message, trace);
      return;
    }
    this.#processes.answers.tracedFrom(message, trace);
    if (to instanceof Pid) this.send(from, to, message);
    else this.regSend(from, to, message);
  }

  #forTopic(from: Pid, to: Atom, message: unknown, topic: string): void {
    this.received++;
    const { topics } = this.#processes;
    if (message instanceof Unreadable) {
      this.#report(message.error);
      topics.missAll(topic, 1, message.error.message);
    } else if (to === MISSED) topics.noticeFrom(from.node, topic, message);
    else topics.arrived(from, topic, message);
  }

  aliasSend(_from: Pid, alias: Ref, message: unknown): void {
    this.received++;
    if (message instanceof Unreadable) this.#refuse(message);
    else this.#processes.messages.deliverAlias(alias, message);
  }

  /** Drops a message. If it is a call or a reply, the call fails with the error. */
  #refuse({ error, start }: Unreadable, message = start): void {
    this.#report(error);
    const { answers, calls } = this.#processes;
    if (!calls.failOf(message, error)) answers.refuseDropped(message, reasonFor(error));
  }

  /** Replaces an exit reason that cannot be read, because an exit signal must never be dropped. */
  #reason(reason: unknown): unknown {
    if (!(reason instanceof Unreadable)) return reason;
    this.#report(reason.error);
    return reasonFor(reason.error);
  }

  #report({ message }: BeamishError): void {
    const { peerName } = this.#connection;
    // The text up to the first value is the same for all errors of one kind.
    const [kind] = message.split(/["'\d]/, 1);
    this.#telemetry.count('connection.unreadable');
    this.#logger.report('MESSAGE_UNREADABLE', `a message from ${peerName} cannot be read: ${message}`, {
      per: `${peerName} ${kind}`,
    });
  }

  link(from: Pid, to: Pid): void {
    this.#processes.signals.linkFrom(from, to);
  }

  unlink(from: Pid, to: Pid): void {
    this.#processes.signals.unlinkFrom(undefined, from, to);
  }

  unlinkId(id: bigint, from: Pid, to: Pid): void {
    this.#processes.signals.unlinkFrom(id, from, to);
  }

  unlinkIdAck(id: bigint, from: Pid, to: Pid): void {
    this.#processes.signals.unlinkAckFrom(id, from, to);
  }

  exit(from: Pid, to: Pid, reason: unknown): void {
    this.#processes.signals.exitFrom(from, to, this.#reason(reason));
  }

  exit2(from: Pid, to: Pid, reason: unknown): void {
    this.#processes.signals.exit2From(from, to, this.#reason(reason));
  }

  monitor(from: Pid, target: Pid | Atom, ref: Ref): void {
    this.#processes.signals.monitorFrom(from, target, ref);
  }

  demonitor(from: Pid, _target: Pid | Atom, ref: Ref): void {
    this.#processes.signals.demonitorFrom(from, ref);
  }

  monitorExit(from: Pid | Atom, to: Pid, ref: Ref, reason: unknown): void {
    this.#processes.signals.monitorExitFrom(from, to, ref, this.#reason(reason));
  }

  call(from: Pid, target: Pid | Atom, ref: Ref, request: unknown, time?: CallTime): void {
    this.received++;
    const { answers, outside, signals } = this.#processes;
    if (!(request instanceof Unreadable)) {
      answers.callFrom(from, target, ref, request, time);
      return;
    }
    signals.monitorFrom(from, target, ref);
    answers.refuseUnbegun(outside, from, ref, this.#reason(request));
  }

  reply(ref: Ref, value: unknown): void {
    this.received++;
    const { calls } = this.#processes;
    if (value instanceof Unreadable) this.#refuse(value, tuple(ref));
    else calls.replyFrom(ref, value);
  }

  groupLeader(from: Pid, to: Pid): void {
    const process = this.#processes.lookup(to);
    if (process !== undefined) process.extra.groupLeader = from;
  }

  spawnRequest(request: Ref, from: Pid, groupLeader: Pid, mfa: Tuple, options: unknown, args: unknown): void {
    // If the arguments cannot be read, `args` is not a list. The handler then answers `badarg`.
    if (args instanceof Unreadable) this.#report(args.error);
    this.#spawner.requested(this.#connection, { request, from, groupLeader, mfa, options, args });
  }

  spawnReply(request: Ref, _to: Pid, flags: number, result: Pid | Atom): void {
    this.#spawner.replied(request, flags, result);
  }

  unknown(operation: number): void {
    this.#telemetry.count('connection.ignored.unknown_operation');
    // A peer can send any integer, so the number of counters must be limited.
    const which = operation >= 0 && operation <= MAX_OPERATION ? operation : 'other';
    this.#telemetry.count(`connection.ignored.operation_${which}`);
  }

  tick(): void {}
}

function reasonFor(error: BeamishError): Tuple {
  return tuple(DECODE_ERROR, error.message);
}
