/**
 * How a message reaches a mailbox. A message of this node begins in `send`, which knows every kind of
 * destination. A message of another node begins in `deliver`, `deliverName` or `deliverAlias`. Both end in
 * `post`, which adds it to a mailbox and checks the length of the mailbox.
 *
 * An answer to a call is a message too, but `calls.takeAnswer` takes it before it reaches a mailbox.
 */

import { messageOf } from '../errors.ts';
import { type Atom, atom } from '../term/atom.ts';
import { copyOf } from '../term/copy.ts';
import { Pid, Ref } from '../term/identifiers.ts';
import { cut } from '../term/print.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { showTerm } from '../term/value-text.ts';
import { type AnyDestination, At, checkGlobal, isRouted, type RoutedAddress } from './destination.ts';
import { isOfProgram } from './drain.ts';
import { FIRST_CHECK, type LongMailboxes } from './long-mailboxes.ts';
import type { Handover } from './name-handovers.ts';
import type { MailboxOptions } from './options.ts';
import { type Caller, Cast, GEN_CALL, PendingCall } from './pending-calls.ts';
import type { Process } from './process.ts';
import { DRAINING, MAILBOX_FULL } from './reasons.ts';
import { isOfCallByName } from './refs.ts';
import type { ProcessSystem } from './system.ts';

const BADARG = atom('badarg');
const SHOWN_CHARACTERS = 300;

const isRequest = (message: unknown): message is Tuple =>
  message instanceof Tuple && message.elements[0] === GEN_CALL;

export class Messages {
  readonly #system: ProcessSystem;
  readonly #longMailboxes: LongMailboxes;

  constructor(system: ProcessSystem, longMailboxes: LongMailboxes) {
    this.#system = system;
    this.#longMailboxes = longMailboxes;
  }

  // ---- From this node ----

  /**
   * Sends a message. Returns false if a full mailbox drops it, or if more than `limits.highWaterBytes` bytes
   * are unsent on the connection. True does not mean that the message has arrived.
   * @param to - a destination, or the alias of a process on another node
   * @throws EncodeError if the message cannot be sent to another node; OptionsError if `to` is not a
   * destination
   */
  send(to: AnyDestination | Ref, message: unknown, from: Caller): boolean {
    // These methods are short, so that the compiler of Node.js can inline them.
    return to instanceof Pid ? this.#sendPid(from, to, message) : this.#sendElsewhere(from, to, message);
  }

  #sendPid(from: Caller, to: Pid, message: unknown): boolean {
    const system = this.#system;
    if (to.node !== system.node) return system.sink.send(from.pid, to, message);
    const process = system.lookup(to);
    // `outside` gets answers too, although it is no process.
    if (message instanceof Tuple && system.calls.takeAnswer(message)) return true;
    if (process === undefined) return true;
    return this.#sendLocal(from, process, message);
  }

  #sendLocal(from: Caller, to: Process, message: unknown): boolean {
    const { encodeLocal } = this.#system;
    return this.postOwn(to, encodeLocal === undefined ? message : encodeLocal(message), from.pid);
  }

  #sendElsewhere(from: Caller, to: Exclude<AnyDestination, Pid> | Ref, message: unknown): boolean {
    const system = this.#system;
    if (typeof to === 'string') return this.#sendNamed(from, to, message);
    if (to instanceof At) {
      if (to.node === system.node) return this.#sendNamed(from, to.name.name, message);
      return system.sink.sendName(from.pid, to.node, to.name, message);
    }
    if (to instanceof Ref) {
      if (to.node !== system.node) return system.sink.sendAlias(from.pid, to, message);
      this.deliverAlias(to, message);
      return true;
    }
    if (isRouted(to)) {
      system.router?.send(to, this.copy(message));
      return true;
    }
    const { name } = checkGlobal(to);
    const handover = system.handovers.of(name);
    if (handover !== undefined) return this.#holdOwn(handover, from, message);
    const pid = system.globals?.whereis(name);
    return pid === undefined ? true : this.sendCopy(from, pid, message);
  }

  /** Sends a message that its receiver must not share with the sender, even on this node. */
  sendCopy(from: Caller, to: Pid, message: unknown): boolean {
    const { node, encodeLocal } = this.#system;
    return this.#sendPid(from, to, to.node === node && encodeLocal === undefined ? copyOf(message) : message);
  }

  /** Copies a message to an entity or a global name. */
  copy(message: unknown): unknown {
    return (this.#system.encodeLocal ?? copyOf)(message);
  }

  #holdOwn(handover: Handover, from: Caller, message: unknown): boolean {
    const held = this.copy(message);
    return handover.hold((holder) => this.#sendPid(from, holder, held));
  }

  #sendNamed(from: Caller, name: string, message: unknown): boolean {
    const process = this.#system.named(name);
    return process === undefined || this.#sendLocal(from, process, message);
  }

  /**
   * Returns the process of a destination, its address if it is on another node, or undefined if there is no
   * such process. Returns a routed address unchanged if its process does not run on this node.
   * @throws OptionsError if `to` is not a destination
   */
  resolve(to: AnyDestination): Process | Pid | At | RoutedAddress | undefined {
    const system = this.#system;
    if (to instanceof Pid) return to.node === system.node ? system.lookup(to) : to;
    if (typeof to === 'string') return system.named(to);
    if (to instanceof At) return to.node === system.node ? system.named(to.name.name) : to;
    if (isRouted(to)) return system.router && (system.router.receiver(to) ?? to);
    const { name } = checkGlobal(to);
    const pid = system.globals?.whereis(name);
    if (pid === undefined) return undefined;
    return pid.node === system.node ? system.lookup(pid) : pid;
  }

  // ---- From another node ----

  deliver(to: Pid, message: unknown, from?: Pid): void {
    const system = this.#system;
    if (message instanceof Tuple && system.isLocal(to) && system.calls.takeAnswer(message)) return;
    const process = system.lookup(to);
    if (process === undefined) this.#holdForRestart(to, message, from);
    else this.#deliverTo(process, message, from);
  }

  /** Another node sends to the old pid of a global name until the restarted process is registered. */
  #holdForRestart(to: Pid, message: unknown, from: Pid | undefined): void {
    const { handovers, signals, node, outside, sink } = this.#system;
    const handover = handovers.from(to);
    if (handover === undefined) return;
    if (!isRequest(message)) {
      handover.hold((holder) =>
        holder.node === node ? this.deliver(holder, message, from) : sink.send(outside.pid, holder, message),
      );
      return;
    }
    const [caller, tag] = message.elements[1] instanceof Tuple ? message.elements[1].elements : [];
    if (!(caller instanceof Pid && isOfCallByName(tag))) return;
    // A call that is refused or cancelled by then has no monitor.
    handover.waiting.push(() => this.#deliverTo(signals.watcherOf(caller, tag)?.target, message, from));
  }

  deliverName(name: Atom, message: unknown, from?: Pid): void {
    this.#deliverTo(this.#system.named(name.name), message, from);
  }

  #deliverTo(process: Process | undefined, message: unknown, from: Pid | undefined): void {
    if (process === undefined) return;
    const { answers, draining } = this.#system;
    if (process.fromBeam !== undefined && (from === undefined || this.#system.isBeam(from))) {
      try {
        message = process.fromBeam(message);
      } catch (error) {
        this.drop(process, message, error);
        return;
      }
    }
    if (draining && isRequest(message) && this.#system.refusesCalls(process))
      answers.refuseDropped(message, DRAINING);
    else this.post(process, message, from);
  }

  /** On Beamish nodes, only the references of calls are aliases. */
  deliverAlias(alias: Ref, message: unknown): void {
    const { calls, refs, telemetry } = this.#system;
    if (message instanceof Tuple && calls.takeAnswer(message)) return;
    telemetry.count(refs.callNumberOf(alias) === undefined ? 'alias.unknown' : 'call.late_answer');
  }

  // ---- Messages that cannot be handled ----

  /** Reports a message that a process cannot handle. If it is a call, the call fails with `{badarg, Why}`. */
  drop(process: Process, message: unknown, error: unknown): void {
    const { answers, calls } = this.#system;
    const term = message instanceof PendingCall || message instanceof Cast ? message.method : message;
    this.reportDropped(
      process.label,
      `the message ${showTerm(term, SHOWN_CHARACTERS)}`,
      error,
      process.fullKey,
    );
    this.#system.topics.miss(process.pid, 1, messageOf(error));
    const reason = tuple(BADARG, cut(messageOf(error), SHOWN_CHARACTERS));
    if (message instanceof PendingCall) calls.fail(message, 'refused', reason, error);
    else answers.refuseDropped(message, reason);
  }

  /**
   * A message has waited for its connection, and then could not be encoded. A call fails. Any other message
   * ends the process that has sent it, as the error would have done if the send had thrown it.
   */
  notSent(from: Pid, message: unknown, error: Error): void {
    const system = this.#system;
    // The call of a request may have ended already, for example by its timeout.
    if (system.calls.failOf(message, error) || isRequest(message)) return;
    const sender = system.lookup(from);
    if (sender !== undefined && (isOfProgram(sender) || sender.fullKey !== undefined))
      system.fail(sender, error);
  }

  /** Counts each message, and logs one a minute for each receiver. An entity's keys count as one. */
  reportDropped(receiver: string, what: string, error: unknown, key?: string): void {
    const { logger, telemetry } = this.#system;
    telemetry.count('process.bad_message');
    const why = cut(messageOf(error), SHOWN_CHARACTERS);
    logger.report('MESSAGE_DROPPED', `${receiver} has dropped ${what}: ${why}`, {
      key,
      per: receiver.split('/', 1)[0],
    });
  }

  // ---- Into the mailbox ----

  /** Like `post`, for a sender on this node. @throws LimitError if a stand-in has no room for a call */
  postOwn(process: Process, message: unknown, from: Pid): boolean {
    const keep = process.extras?.keep;
    return this.post(process, keep === undefined ? message : keep(message), from);
  }

  /** Returns false if the mailbox is full. */
  post(process: Process, message: unknown, from: Pid | undefined): boolean {
    if (process.extras?.intake !== undefined) {
      process.extras.intake(message);
      return true;
    }
    const length = process.mailbox?.length ?? 0;
    const limit = process.extras?.limit;
    if (limit !== undefined && length >= limit.max) {
      this.#mailboxFull(process, length, limit, message);
      return false;
    }
    this.#system.meter?.arrived(process, message);
    process.post(message);
    if ((length >= FIRST_CHECK && (length & (length - 1)) === 0) || process.extras?.backlog !== undefined)
      this.#longMailboxes.grew(process, length, message, from);
    return true;
  }

  /** This code is not in `post`, because its closure would make each call of `post` allocate memory. */
  #mailboxFull(process: Process, length: number, limit: MailboxOptions, message: unknown): void {
    const { answers, telemetry } = this.#system;
    telemetry.emit('process.mailbox_full', () => ({ pid: process.pid, length }));
    if (limit.onFull === 'exit') this.#system.end(process, MAILBOX_FULL, undefined);
    else answers.refuseDropped(message, MAILBOX_FULL);
  }
}
