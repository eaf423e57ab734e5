/**
 * Handles the messages SPAWN_REQUEST and SPAWN_REPLY in both directions.
 *
 * Other nodes can spawn an actor of the option `actors` by `Module:start` or `Module:start_link`, with its
 * name as the module. They can also spawn the functions of the option `exports`, directly or through `erpc`.
 * For any other function they get a process that ends with `undef`, Erlang's reason for a function that does
 * not exist.
 *
 * A spawn with a timeout or a signal must leave no orphan. If the reply is late, we kill the process. But the
 * reply can also be lost with the connection. So a process without a link to its caller starts with a link to
 * a *guard*, a pid of this node that has no process. We remove that link when the reply arrives in time.
 */

import { checkText } from '../checks.ts';
import type { Connection } from '../cluster/connection.ts';
import type { Connections } from '../cluster/connections.ts';
import type { SpawnHandler, SpawnRequest } from '../cluster/inbound.ts';
import type { Outbound } from '../cluster/outbound.ts';
import {
  CallTimeoutError,
  ConnectionError,
  ExitError,
  HandshakeError,
  NameTakenError,
  NotSpawnableError,
  OptionsError,
} from '../errors.ts';
import { waitFor, within } from '../platform/wait.ts';
import {
  type AnyActor,
  claimName,
  DRAINING,
  deadError,
  Global,
  KILL,
  letRun,
  localOptions,
  Mfa,
  mailboxToTerm,
  NOPROC,
  NumberTable,
  type Process,
  type ProcessSystem,
  type RemoteSpawner,
  type RemoteSpawnOptions,
  type Self,
  type SpawnTies,
  UNDEF,
  unreachableError,
} from '../process/index.ts';
import { argsToJson } from '../process/json-messages.ts';
import { Atom, atom } from '../term/atom.ts';
import { copyArgs } from '../term/copy.ts';
import { OpaqueFun } from '../term/fun.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { inspectTerm } from '../term/print.ts';
import { type Tuple, tuple } from '../term/tuple.ts';
import { showTerm } from '../term/value-text.ts';
import { ERPC, EXECUTE_CALL, erpcFunction, reportFailedCast, spawnedFunction, TOOLS } from './erpc.ts';
import type { Exports } from './exports.ts';
import {
  BEAMISH_ACTOR,
  BEAMISH_GLOBAL,
  BEAMISH_GUARD,
  BEAMISH_MAILBOX,
  BEAMISH_NAME,
  LINK,
  MONITOR,
  readSpawnOptions,
} from './spawn-options.ts';

const BADARG = atom('badarg');
const BADOPT = atom('badopt');
const NOTSUP = atom('notsup');
const NAME_TAKEN = atom('name_taken');
const NO_GLOBAL = atom('no_global_names');
const ABANDONED = atom('abandoned');
const SYSTEM_LIMIT = atom('system_limit');
const DBG = atom('dbg');
const DO_RELAY = atom('do_relay');
const START = atom('start');
const START_LINK = atom('start_link');

/** The process that runs `code`. Its exit reason answers the caller, so it must not be logged as a crash. */
async function rpc(
  self: Self,
  code: (self: Self) => Promise<unknown>,
  processes: ProcessSystem,
): Promise<void> {
  const reason = await code(self);
  // If the function has set `trapExit`, the signal would become a message, and the reason would be lost.
  if (processes.isAlive(self.pid)) self.trapExit = false;
  processes.exit(self.pid, reason);
}

/**
 * Whether a request to spawn comes from `dbg:n/1`, which adds a node to Erlang's tracer `dbg`. We refuse the
 * request if the new process would end at once, because `dbg` waits for a message of this process without a
 * time limit. The last argument must be a pid: any other value describes a port (a file or a socket of
 * Erlang), which cannot exist here. OTP 23 sends a closure instead of the name of the function.
 */
function isRelayOfDbg(module: Atom, fn: Atom, args: readonly unknown[]): boolean {
  const [first] = args;
  return (module === DBG && fn === DO_RELAY) || (first instanceof OpaqueFun && first.module === DBG);
}

/** SPAWN_REPLY flags: the other node links the new process to the caller, or monitors it for the caller. */
const LINKED = 1;
const MONITORED = 2;

const REFUSALS: Readonly<Record<string, string>> = {
  notsup: 'it does not support requests to spawn',
  badarg:
    'the module, the function or the arguments have a wrong type, or the arguments exceed its limits or its heap (--max-old-space-size). In that case, its log has their size',
  badopt: 'it is not a Beamish node and can only run functions: use mfa(...) instead of an actor',
  undef: 'start it with the option `actors`, which must list this actor',
  system_limit: 'it has reached its limit of processes',
  no_global_names: 'it is hidden or has the option `registry: false`. Use a local name',
  shutdown: 'it is stopping',
  draining: 'it stops soon. Use another node, or retry later',
};

const globalTaken = ({ name }: Global): NameTakenError =>
  new NameTakenError(name, `the global name ${showTerm(name)} is taken`);

interface Pending {
  /** Whether a process that starts after the caller has stopped waiting is killed. */
  readonly endsLate: boolean;
  readonly guard: Pid | undefined;
  readonly node: string;
  readonly ties: SpawnTies | undefined;
  /** The caller has stopped waiting. The link and the monitor are removed when the reply arrives. */
  abandoned: boolean;
  resolve(pid: Pid): void;
  reject(error: unknown): void;
}

export class Spawner implements RemoteSpawner, SpawnHandler {
  readonly #processes: ProcessSystem;
  readonly #connections: Connections;
  readonly #outbound: Outbound;
  readonly #actors: ReadonlyMap<string, AnyActor>;
  readonly #exports: Exports;
  readonly #pending = new NumberTable<Pending>();

  constructor(
    processes: ProcessSystem,
    connections: Connections,
    outbound: Outbound,
    actors: readonly AnyActor[],
    exports: Exports,
  ) {
    this.#processes = processes;
    this.#connections = connections;
    this.#outbound = outbound;
    this.#exports = exports;
    this.#actors = new Map(actors.map((actor) => [actor.name, actor]));
  }

  // ---- requests of other nodes ----

  requested(connection: Connection, spawnRequest: SpawnRequest): void {
    const processes = this.#processes;
    const { request, from, groupLeader, mfa, options, args } = spawnRequest;
    const reply = (flags: number, result: Pid | Atom) =>
      connection.signal(({ encoder, writer }) => encoder.spawnReply(writer, request, from, flags, result));
    const [module, fn] = mfa;
    if (!(module instanceof Atom && fn instanceof Atom && Array.isArray(args))) {
      reply(0, BADARG);
      return;
    }
    // Operators need the tools most while a node drains. Their requests are no work that delays the drain.
    const isOfTool = module === ERPC && fn === EXECUTE_CALL && args[1] === TOOLS;
    if (processes.draining && !isOfTool) {
      reply(0, DRAINING);
      return;
    }
    const known = readSpawnOptions(options);
    if (known === undefined) {
      reply(0, BADOPT);
      return;
    }
    const { linked, monitored, fromBeamish, globalName, guard } = known;
    const actor = fn === START || fn === START_LINK ? this.listed(module.name) : undefined;
    if (actor === undefined && fromBeamish) {
      reply(0, UNDEF);
      return;
    }
    if (
      isRelayOfDbg(module, fn, args) &&
      !(this.#exports.has(module, fn, args.length) && args.at(-1) instanceof Pid)
    ) {
      reply(0, UNDEF);
      return;
    }
    const failed = (what: Tuple, reason: unknown) => reportFailedCast(processes, what, reason);
    const functions = connection.isBeamish ? this.#exports : this.#exports.forBeam;
    const code =
      erpcFunction(functions, module, fn, args, failed) ??
      // A link or a monitor tells the caller the reason. So we log a failure only if the caller has neither.
      spawnedFunction(functions, [module, fn, args], linked || monitored ? () => {} : failed);
    let process: Process;
    try {
      process =
        actor !== undefined
          ? processes.start(actor, fromBeamish ? args : argsToJson(actor, args), localOptions(known))
          : processes.start(rpc, [code, processes]);
    } catch (error) {
      if (error instanceof NameTakenError || error instanceof OptionsError) {
        reply(0, error instanceof NameTakenError ? NAME_TAKEN : BADARG);
        return;
      }
      // This node is stopping.
      if (!(error instanceof ExitError)) throw error;
      reply(0, error.reason instanceof Atom ? error.reason : SYSTEM_LIMIT);
      return;
    }
    if (isOfTool) process.supervised = true;
    const accept = (): void => {
      if (fromBeamish) processes.failedSetups.watch(process);
      process.extra.parent = linked ? from : undefined;
      process.extra.guard = guard;
      process.extra.groupLeader = groupLeader;
      // The reply must arrive before any signal from the new process.
      reply((linked ? LINKED : 0) | (monitored ? MONITORED : 0), process.pid);
      const partner = linked ? from : guard;
      if (partner !== undefined) processes.signals.linkFrom(partner, process.pid);
      if (monitored) processes.signals.monitorFrom(from, process.pid, request);
    };
    if (globalName === undefined) {
      accept();
      return;
    }
    void claimName(process, globalName)
      .then(
        (holder) => (holder === process.pid ? undefined : NAME_TAKEN),
        (error) => {
          if (error instanceof OptionsError) return NO_GLOBAL;
          return error instanceof ExitError && error.reason instanceof Atom ? error.reason : BADARG;
        },
      )
      .then((refusal) => {
        if (this.#connections.up(from.node) !== connection) processes.end(process, ABANDONED, undefined);
        else if (refusal !== undefined) reply(0, refusal);
        else {
          accept();
          letRun(process);
        }
      });
  }

  // ---- requests to other nodes ----

  listed(name: string): AnyActor | undefined {
    return this.#actors.get(name);
  }

  async spawnOn(
    nodeName: string,
    what: AnyActor | Mfa,
    args: readonly unknown[],
    options: RemoteSpawnOptions = {},
  ): Promise<Pid> {
    checkText('node', nodeName, 'the name of a node, such as worker@10.0.0.5');
    const { node, clock } = this.#processes;
    const { timeout: timeoutMs } = options;
    const failed = (): string =>
      `cannot spawn ${what instanceof Mfa ? inspectTerm(what.function) : what.name} on ${nodeName}`;
    const endsLate = Number.isFinite(timeoutMs) || (options.signal !== undefined && !options.endsOnlyWait);
    let spawned: Promise<Pid> | undefined;
    const spawn = (signal: AbortSignal | undefined): Promise<Pid> => {
      spawned =
        nodeName === node && !(what instanceof Mfa)
          ? this.#spawnHere(what, args, { ...options, signal })
          : this.#spawnOn(nodeName, what, args, { ...options, signal }, endsLate);
      return spawned;
    };
    try {
      if (timeoutMs === undefined) return await spawn(options.signal);
      const who = options.name instanceof Global ? 'all nodes of the cluster answer' : 'the node answers';
      const late = (): Error =>
        new CallTimeoutError(`${failed()} within ${timeoutMs} ms. Check that ${who}`, timeoutMs);
      return await within([options.signal], spawn, { clock, timeoutMs, late });
    } catch (error) {
      // The wait can end in the same turn in which the pid arrives.
      if (endsLate) spawned?.then((pid) => this.#kill(pid, options.ties)).catch(() => {});
      if (options.signal?.aborted || !(error instanceof ConnectionError || error instanceof HandshakeError))
        throw error;
      throw unreachableError(failed(), nodeName, error);
    }
  }

  #kill(pid: Pid, ties: SpawnTies | undefined): void {
    if (ties?.link && ties.parent.alive) this.#processes.signals.unlink(ties.parent, pid);
    this.#processes.exit(pid, KILL);
  }

  async #spawnHere(what: AnyActor, args: readonly unknown[], options: RemoteSpawnOptions): Promise<Pid> {
    const { signal, ties, name } = options;
    const processes = this.#processes;
    // The worker of a pool sends only the name of the actor.
    const actor = what.behave === undefined ? this.listed(what.name) : what;
    if (actor === undefined)
      throw new NotSpawnableError(`${processes.node} refuses to spawn ${what.name}: ${REFUSALS.undef}`);
    const process = processes.start(actor, copyArgs(args), localOptions(options));
    if (name instanceof Global && (await claimName(process, name.name, signal)) !== process.pid)
      throw globalTaken(name);
    if (ties !== undefined) {
      const { parent } = ties;
      if (!parent.alive) {
        processes.end(process, ABANDONED, undefined);
        throw deadError(parent);
      }
      processes.inheritGroupLeader(process, parent);
      if (ties.link) {
        process.extra.parent = parent.pid;
        processes.signals.link(parent, process.pid);
      }
      const ref = ties.monitor ? processes.signals.monitor(parent, process.pid) : undefined;
      if (ref !== undefined) ties.monitored?.(ref);
    }
    processes.failedSetups.watch(process);
    letRun(process);
    return process.pid;
  }

  #makeGuard(): Pid {
    const processes = this.#processes;
    const number = processes.reserveNumbers(1);
    return new Pid(processes.node, number % 0x8000, Math.floor(number / 0x8000), processes.creation);
  }

  async #spawnOn(
    nodeName: string,
    what: AnyActor | Mfa,
    args: readonly unknown[],
    { signal, ties, name, mailbox }: RemoteSpawnOptions,
    endsLate: boolean,
  ): Promise<Pid> {
    const isActor = !(what instanceof Mfa);
    const module = isActor ? atom(what.name) : what.module;
    const fn = isActor ? START : what.function;
    const list = isActor ? args : what.args;
    const mfa = tuple(module, fn, list.length);
    const spawnOptions: unknown[] = isActor ? [BEAMISH_ACTOR] : [];
    if (mailbox !== undefined) spawnOptions.push(tuple(BEAMISH_MAILBOX, mailboxToTerm(mailbox)));
    // The caller may change the arguments as soon as we wait.
    const snapshot = this.#outbound.snapshotIfWaiting(nodeName, list);
    if (snapshot !== undefined) await this.#connections.connect(nodeName, signal);
    const connection = this.#connections.up(nodeName);
    if (connection === undefined) throw new ConnectionError(`the connection to ${nodeName} was lost`);
    if (ties !== undefined && !ties.parent.alive) throw deadError(ties.parent);
    const processes = this.#processes;
    const caller = ties?.parent.pid ?? processes.outside.pid;
    // Erlang's protocol has one pid for both the link and the monitor. Only Beamish nodes take a second pid.
    const guard = endsLate && !ties?.link && (isActor || !ties?.monitor) ? this.#makeGuard() : undefined;
    const from = isActor ? caller : (guard ?? caller);
    const leader = (ties && processes.groupLeaderOf(ties.parent)) ?? processes.whereis('user') ?? caller;
    const number = processes.refs.next();
    const request = processes.refs.ref(number);
    if (ties?.link === true || from === guard) spawnOptions.push(LINK);
    if (isActor && guard !== undefined) spawnOptions.push(tuple(BEAMISH_GUARD, guard));
    if (ties?.monitor === true) spawnOptions.push(MONITOR);
    if (name !== undefined)
      spawnOptions.push(
        name instanceof Global ? tuple(BEAMISH_GLOBAL, name.name) : tuple(BEAMISH_NAME, name),
      );
    const refused = (reason: Atom): NotSpawnableError | NameTakenError | ExitError => {
      if (reason === NAME_TAKEN && name instanceof Global) return globalTaken(name);
      if (reason === NAME_TAKEN) return new NameTakenError(name, `the name ${name} is taken on ${nodeName}`);
      const lacksMailbox = reason === BADOPT && connection.isBeamish && mailbox !== undefined;
      const why = lacksMailbox ? 'upgrade it, or leave out the option `mailbox`' : REFUSALS[reason.name];
      const target = `${inspectTerm(module)}:${inspectTerm(fn)}/${mfa.elements[2]}`;
      const text = `${nodeName} refuses to spawn ${target} (${reason.name})${why === undefined ? '' : `: ${why}`}`;
      return reason === DRAINING ? new ExitError(reason, nodeName, text) : new NotSpawnableError(text);
    };
    return await waitFor<Pid>([signal], (resolve, reject) => {
      let sent = false;
      this.#outbound.write(connection, () => {
        sent = connection.encoder.spawnRequest(
          connection.writer,
          request,
          from,
          leader,
          mfa,
          spawnOptions,
          snapshot?.for(connection) ?? list,
        );
      });
      if (!sent) throw refused(NOTSUP);
      const pending: Pending = {
        node: nodeName,
        ties,
        endsLate,
        guard,
        abandoned: false,
        resolve,
        reject: (error) => reject(error instanceof Atom ? refused(error) : error),
      };
      this.#pending.set(number, pending);
      return (error) => {
        pending.abandoned = error !== undefined;
      };
    });
  }

  /** Makes the link and the monitor at once, because the next message may be the exit of the new process. */
  replied(request: Ref, flags: number, result: Pid | Atom): void {
    const number = this.#processes.refs.numberOf(request) ?? 0;
    const pending = this.#pending.get(number);
    if (pending === undefined) return;
    this.#pending.delete(number);
    if (!(result instanceof Pid)) {
      pending.reject(result);
      return;
    }
    const { ties, guard, abandoned } = pending;
    const { sink, outside } = this.#processes;
    if (abandoned && pending.endsLate) sink.exit2(outside.pid, result, KILL);
    else if (guard !== undefined) sink.unlink(1n, guard, result);
    if (ties !== undefined) this.#tie(ties, abandoned, request, ties.link ? flags : flags & ~LINKED, result);
    pending.resolve(result);
  }

  #tie(ties: SpawnTies, abandoned: boolean, request: Ref, flags: number, child: Pid): void {
    const { parent } = ties;
    const { signals, sink } = this.#processes;
    if (parent.alive && !abandoned) {
      if ((flags & LINKED) !== 0) signals.linked(parent, child);
      if ((flags & MONITORED) !== 0) {
        signals.monitored(parent, child, request);
        ties.monitored?.(request);
      }
      return;
    }
    // As in Erlang, a linked child gets an exit signal if its parent has ended or no longer waits for it.
    const reason = parent.alive ? ABANDONED : (parent.exit?.reason ?? NOPROC);
    if ((flags & LINKED) !== 0) sink.exit(parent.pid, child, reason);
    if ((flags & MONITORED) !== 0) sink.demonitor(parent.pid, child, request);
  }

  nodeDown(nodeName: string): void {
    for (const [number, pending] of this.#pending.entries()) {
      if (pending.node !== nodeName) continue;
      this.#pending.delete(number);
      pending.reject(
        new ConnectionError(`the connection to ${nodeName} was lost before it answered the spawn`),
      );
    }
  }
}
