/**
 * The process `global_name_server`. It passes events to `machine.ts`, and performs its actions.
 *
 * The locker is a second process, because messages of the protocol contain its pid. Each lock has a holder
 * process, whose end frees the lock even on nodes that `del_lock` does not reach. All these processes are
 * linked to the name server.
 *
 * If the name server ends, its supervisor starts a new name server, which disconnects from all nodes,
 * connects again, and joins them again. The names of this node's own processes are still in the table.
 */

import { actor } from '../../actor/actor.ts';
import type { ActorSelf } from '../../actor/actor-self.ts';
import { CallTimeoutError, messageOf } from '../../errors.ts';
import type { Logger } from '../../platform/logger.ts';
import type { GlobalConflict } from '../../process/global-registry.ts';
import {
  type AnyActor,
  type AnyPid,
  type Deferred,
  type Down,
  GEN_CAST,
  KILLED,
  NOCONNECTION,
  NORMAL,
  NodeDown,
  NodeUp,
  type Process,
  type ProcessSystem,
  type Self,
} from '../../process/index.ts';
import { Atom, atom } from '../../term/atom.ts';
import { Pid, type Ref } from '../../term/identifiers.ts';
import { equalTerms } from '../../term/order.ts';
import { isTerm } from '../../term/term-map.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { showTerm } from '../../term/value-text.ts';
import type { Action, Role } from './actions.ts';
import type { Claims } from './claims.ts';
import { resolveClashes } from './clashes.ts';
import type { KeptNames } from './kept-names.ts';
import { hold } from './locks.ts';
import { ConnectFirst, cannotReach, expulsionCause } from './loopback-name.ts';
import { LostPeers } from './lost-peers.ts';
import { type GlobalEvent, GlobalMachine, type MachineView, MS_PER_NAME } from './machine.ts';
import { delLock, GLOBAL, GLOBAL_NAME_SERVER, keepLock, setLock } from './messages.ts';
import type { NameTable } from './names.ts';
import { type Net, nameServerOf } from './net.ts';
import { NewMembers } from './new-members.ts';
import type { Patience } from './patience.ts';
import type { Change } from './registrar.ts';
import { MALFORMED } from './requests.ts';
import type { Resolvers } from './resolvers.ts';
import { Witnesses } from './witnesses.ts';

interface ServerListener {
  nodeUp(node: string): void;
  /** The watch on other nodes has news. */
  checked(): void;
  conflict(conflict: GlobalConflict): void;
  /** `machine` belongs to the name server that has just started. */
  started(machine: MachineView): void;
}

interface ServerOptions {
  readonly processes: ProcessSystem;
  readonly logger: Logger;
  readonly net: Net;
  readonly table: NameTable;
  readonly kept: KeptNames;
  readonly claims: Claims;
  readonly patience: Patience;
  readonly resolvers: Resolvers;
  readonly listener: ServerListener;
  readonly preventOverlappingPartitions: boolean;
  /** This node disconnects from a member that takes longer to answer a call or to join. */
  readonly answerLimitMs: number;
}

/** The reason of a `NodeDown` if a new connection has replaced the old connection. */
const REPLACED = atom('replaced');

/**
 * `{beamish_timeout, Timer}` waits in the mailbox, behind the messages that arrived in time. Otherwise a name
 * server that is suspended or behind would disconnect a peer whose answer it has not read yet.
 */
const TIMEOUT = atom('beamish_timeout');

/** The watch on other nodes has news. */
const CHECK = atom('beamish_check');

const MAX_LOSS_CAUSES = 1_024;

const CASTS = ['init_connect', 'exchange', 'resolved', 'new_nodes', 'in_sync', 'lock_set'] as const;
const CALLS = [
  'register',
  'unregister',
  'register_ext',
  'set_lock',
  'del_lock',
  'get_known',
  'get_synced',
  'get_protocol_version',
  'get_names_ext',
  'beamish_keep',
  'beamish_held',
] as const;

export function globalNameServer(options: ServerOptions): AnyActor {
  return actor(GLOBAL_NAME_SERVER, (self) => new NameServer(self, options).handlers());
}

class NameServer {
  readonly #self: ActorSelf;
  readonly #o: ServerOptions;
  readonly #machine: GlobalMachine;
  readonly #roles: Readonly<Record<Role, Process>>;
  readonly #newMembers: NewMembers;
  readonly #connectFirst: ConnectFirst;
  readonly #witnesses: Witnesses;
  readonly #lostPeers: LostPeers;
  /** For each call, a function that stops waiting for one node, and the request. */
  readonly #calls = new Map<(node: string) => void, Tuple>();
  readonly #monitors = new Map<Pid, Ref>();
  /** Processes of this node. The kill from a resolver arrives before the news of the conflict. */
  readonly #killed = new WeakSet<Pid>();
  readonly #timers = new Map<number, unknown>();
  readonly #requests = new Map<number, Deferred>();
  /** Nodes that were connected when this name server started. It has to connect to them again. */
  readonly #reconnect = new Set<string>();

  constructor(self: ActorSelf, options: ServerOptions) {
    this.#self = self;
    this.#o = options;
    const { processes, net, table, kept, listener } = options;
    const { watch } = net;
    const { random } = processes;
    const server = processes.lookup(self.pid)!;
    // This keeps the names 1 and 1.0 different.
    server.extra.keepsFloats = true;
    server.extra.replicates = true;
    // A late answer would undo a `disconnect()`.
    server.extra.mayAnswer = (node) => net.isConnected(node);
    this.#roles = { server, locker: this.#adopt(self.spawn(forward, [self.pid], { link: true })) };
    // The names of processes on other nodes come back when this node joins the other nodes again.
    for (const { name, pid } of [...table.all()]) {
      if (pid.node === self.node && processes.isAlive(pid)) continue;
      table.delete(name);
      kept.unregistered(name, pid, watch.mayLive(pid.node));
    }
    this.#machine = new GlobalMachine({
      self: self.node,
      pids: { server: self.pid, locker: this.#roles.locker.pid },
      startHolder: () => this.#adopt(self.spawn(hold, [], { link: true })).pid,
      table,
      random,
      isBeamish: (node) => net.isBeamish(node),
      isAlive: (pid) => processes.isAlive(pid),
      watched: {
        isWatched: (node) => watch.isWatched(node),
        isAwaited: (node) => watch.isAwaited(node),
        isDoubtful: (node) => watch.isDoubtful(node),
        isUninformed: (node) => watch.isUninformed(node),
        isUnreached: (node) => watch.isUnreached(node),
        isCutOff: (node) => this.#lostPeers.isCutOff(node),
        isIncomplete: (node) => (node === self.node ? !watch.isWhole : watch.isIncomplete(node)),
        missesLiveNode: () => this.#lostPeers.missesLiveNode(),
        beginWait: (nodes) => options.patience.begin(nodes),
        whereis: (name) => kept.whereis(name),
      },
      preventOverlappingPartitions: options.preventOverlappingPartitions,
      joinLimitMs: options.answerLimitMs,
      // The lower 32 bits are the creation, and the next 20 are random. Together they are a safe integer.
      incarnation: (random.u32() & 0xfffff) * 2 ** 32 + processes.creation,
    });
    this.#newMembers = new NewMembers({
      clock: processes.clock,
      signal: self.signal,
      limitMs: options.answerLimitMs / 2,
      connect: (node, asksMapper) => net.connect(node, asksMapper),
      isMember: (node) => this.#machine.known.includes(node),
      unreachable: (node, error) => this.#stepLater({ type: 'unreachable', node, why: messageOf(error) }),
    });
    this.#connectFirst = new ConnectFirst(self.node, net, (message) =>
      this.#stepLater({ type: 'message', message }),
    );
    this.#lostPeers = this.#makeLostPeers();
    this.#witnesses = new Witnesses({
      processes,
      net,
      table,
      signal: self.signal,
      told: (node, testimony) => this.#lostPeers.told(node, testimony),
    });
    watch.watcher = {
      changed: () => processes.send(self.pid, CHECK),
      hasJoined: (nodes) =>
        nodes.every((node) => this.#machine.isSynced(node)) &&
        this.#machine.known.every((node) => net.isConnected(node)),
    };
    self.signal.addEventListener('abort', () => this.#stopTimers());
    self.onDown((down) => this.#down(down));
    self.onMessage((message) => this.#receive(message));
    self.monitorNodes(true, { nodeType: 'visible' });
    this.#perform(this.#machine.start(watch.peers));
    for (const node of net.visible()) {
      this.#reconnect.add(node);
      net.disconnect(node, true);
    }
    listener.started(this.#machine);
  }

  #makeLostPeers(): LostPeers {
    const { processes, net, kept } = this.#o;
    return new LostPeers({
      self: this.#self.node,
      net,
      kept,
      machine: this.#machine,
      logger: this.#o.logger,
      step: (event) => this.#step(event),
      keepLock: (lock, pid) => this.#perform(this.#machine.serve(keepLock(lock), pid).actions),
      send: (node, message) => processes.send(nameServerOf(node), message, this.#roles.server),
      monitored: (node) => [...this.#monitors.keys()].filter((pid) => pid.node === node),
      monitorAgain: (pid) => this.#performOne({ type: 'monitor', pid }),
      down: (pid, isLost) => {
        this.#performOne({ type: 'demonitor', pid });
        this.#stepLater({ type: 'down', pid, isLost });
      },
      abandonCalls: (node, which) => {
        const lock = tuple(GLOBAL, this.#self.pid);
        for (const [abandon, request] of [...this.#calls])
          if (which === 'all' || [setLock(lock), delLock(lock)].some((one) => equalTerms(one, request)))
            abandon(node);
      },
      askWitnesses: (node, pids) => this.#witnesses.ask(node, pids),
    });
  }

  /** The process counts as supervised, so that a stopping node does not end it before the name server. */
  #adopt(pid: AnyPid): Process {
    const process = this.#o.processes.lookup(pid)!;
    process.supervised = true;
    return process;
  }

  // ---- events

  handlers(): Record<string, (...args: unknown[]) => unknown> {
    const handlers: Record<string, (...args: unknown[]) => unknown> = {};
    for (const name of CASTS) {
      const tag = atom(name);
      handlers[name] = (...args) => this.#receive(new Tuple([tag, ...args]));
    }
    for (const name of CALLS) handlers[name] = (...args) => this.#serve(atom(name), args);
    handlers.beamish_change = (request, kind, name, pid, resolver) => {
      const change = { kind: (kind as Atom | undefined)?.name, name, pid, resolver } as Change;
      return this.#request(request, () => ({ type: 'change', request: request as number, change }));
    };
    handlers.beamish_sync = (request, nodes) =>
      this.#request(request, () => ({
        type: 'sync',
        request: request as number,
        nodes: (nodes as Atom[]).map(({ name }) => name),
      }));
    handlers.beamish_claim = (name, rival) =>
      isTerm(name) && rival instanceof Atom && this.#o.claims.claim(name, rival.name);
    handlers.beamish_claim_of = (node, name, rival) => {
      if (!(node instanceof Atom && isTerm(name) && rival instanceof Atom)) return false;
      const reply = this.#self.deferReply();
      void this.#o.claims.relay(node.name, name, rival.name).then((claim) => reply.reply(claim));
      return reply;
    };
    handlers.beamish_testify = (pids) => this.#witnesses.testify(pids);
    handlers.beamish_relay = (node, pids) => {
      const reply = this.#self.deferReply();
      this.#witnesses.relay(reply, node, pids);
      return reply;
    };
    handlers.beamish_withdraw = (request) => {
      this.#requests.get(request as number)?.fail('withdrawn');
      this.#requests.delete(request as number);
      this.#step({ type: 'withdraw', request: request as number });
    };
    return handlers;
  }

  #serve(tag: Atom, args: readonly unknown[]): unknown {
    const deferred = this.#self.deferReply();
    if (deferred.from === undefined) {
      this.#o.processes.telemetry.count('global.ignored.malformed');
      return deferred;
    }
    const request = args.length === 0 ? tag : new Tuple([tag, ...args]);
    const { reply, actions } = this.#machine.serve(request, deferred.from);
    if (reply === MALFORMED) deferred.fail(tuple(atom('badarg'), request));
    else deferred.reply(reply);
    this.#perform(actions);
    return deferred;
  }

  /** The action `settle` with the same number answers the request. */
  #request(request: unknown, event: () => GlobalEvent): Deferred {
    const deferred = this.#self.deferReply();
    if (deferred.from?.node !== this.#self.node || typeof request !== 'number') deferred.fail('badarg');
    else {
      this.#requests.set(request, deferred);
      this.#step(event());
    }
    return deferred;
  }

  #receive(message: unknown): void {
    if (message instanceof Tuple && message.elements[0] === TIMEOUT)
      this.#step({ type: 'timeout', timer: message.elements[1] as number });
    else if (message === CHECK) {
      this.#o.listener.checked();
      this.#lostPeers.check();
      this.#witnesses.forgetHeard();
    } else if (message instanceof NodeUp) {
      this.#o.processes.lossCauses.delete(message.node);
      this.#step({ type: 'nodeup', node: message.node });
      this.#lostPeers.nodeUp(message.node);
      this.#o.listener.nodeUp(message.node);
    } else if (message instanceof NodeDown) {
      this.#connectFirst.nodeDown(message.node);
      this.#step({ type: 'nodedown', node: message.node, replaced: message.reason === REPLACED });
      this.#lostPeers.nodeDown(message.node);
      if (this.#reconnect.delete(message.node)) this.#o.net.repair(message.node).catch(() => {});
    } else if (!this.#lostPeers.receive(message) && !this.#connectFirst.holds(message))
      this.#step({ type: 'message', message });
  }

  #down({ pid, ref, reason }: Down): void {
    if (!(pid instanceof Pid)) return;
    if (reason === KILLED && pid.node === this.#self.node) this.#killed.add(pid);
    const isCurrent = (): boolean => this.#roles.server.alive && this.#monitors.get(pid)?.key === ref.key;
    const ended = (): void => {
      if (!isCurrent()) return;
      if (reason === NOCONNECTION) this.#lostPeers.disconnected(pid);
      else if (this.#monitors.delete(pid)) this.#stepLater({ type: 'down', pid });
    };
    const watchAgain = (): void => {
      if (isCurrent()) this.#monitors.set(pid, this.#self.monitor(pid));
    };
    // A failed attempt to connect to a new member ends the monitor, but the process keeps its names.
    const isNew = reason === NOCONNECTION && this.#machine.isNewMember(pid.node);
    const connecting = isNew ? this.#newMembers.connecting(pid.node) : undefined;
    if (connecting !== undefined) void connecting.then(watchAgain, ended);
    else if (isNew && this.#o.net.isConnected(pid.node)) watchAgain();
    else ended();
  }

  #step(event: GlobalEvent): void {
    this.#perform(this.#machine.step(event));
    if (event.type === 'message') this.#lostPeers.settleNames();
  }

  /** For events outside of message handlers. An error ends the name server, as in a handler. */
  #stepLater(event: GlobalEvent): void {
    const { server } = this.#roles;
    if (!server.alive) return;
    try {
      this.#step(event);
    } catch (error) {
      this.#o.processes.fail(server, error);
    }
  }

  // ---- actions

  #perform(actions: readonly Action[]): void {
    for (const action of actions) this.#performOne(action);
  }

  #performOne(action: Action): void {
    const { processes, logger, net, kept, listener } = this.#o;
    switch (action.type) {
      case 'cast':
        if (net.isConnected(action.node))
          processes.send(
            nameServerOf(action.node),
            tuple(GEN_CAST, action.message),
            this.#roles[action.from],
          );
        return;
      case 'send':
        if (net.isConnected(action.node))
          processes.send(nameServerOf(action.node), action.message, this.#roles.server);
        return;
      case 'send_pid':
        processes.send(action.to, action.message, this.#roles[action.from]);
        return;
      case 'call':
        this.#call(action);
        return;
      case 'end_holder': {
        const holder = processes.lookup(action.pid);
        if (holder !== undefined) processes.end(holder, NORMAL, undefined);
        return;
      }
      case 'start_timer':
        this.#startTimer(action.timer, action.delayMs);
        return;
      case 'stop_timer':
        processes.clock.clearTimeout(this.#timers.get(action.timer));
        this.#timers.delete(action.timer);
        return;
      case 'monitor':
        this.#monitors.set(action.pid, this.#self.monitor(action.pid));
        return;
      case 'demonitor': {
        const ref = this.#monitors.get(action.pid);
        this.#monitors.delete(action.pid);
        if (ref !== undefined) this.#self.demonitor(ref);
        return;
      }
      case 'connect':
        if (this.#machine.known.includes(action.node)) this.#newMembers.connect(action.node);
        else net.repair(action.node).catch(() => {});
        return;
      case 'expelled':
        this.#explainExpulsion(action.node);
        return;
      case 'disconnect':
        net.disconnect(action.node, action.isFinal !== true);
        return;
      case 'inquire':
        this.#witnesses.ask(action.node, []);
        return;
      case 'resolve':
        this.#self.spawn(async (self) => {
          const answers = await resolveClashes(self, action.clashes, this.#o);
          this.#stepLater({ type: 'clashes_resolved', node: action.node, tag: action.tag, answers });
        });
        return;
      case 'settle': {
        const { done, holder } = action.outcome;
        this.#requests.get(action.request)?.reply(tuple(done, holder));
        this.#requests.delete(action.request);
        return;
      }
      case 'registered':
        kept.registered(action.name, action.pid);
        return;
      case 'unregistered':
        kept.unregistered(
          action.name,
          action.pid,
          action.isLost === true && net.watch.mayLive(action.pid.node),
        );
        return;
      case 'conflict': {
        const { name, pids, winner } = action;
        logger.debug('registry', () => `name conflict name=${showTerm(name)} winner=${winner}`);
        for (const pid of pids)
          if (pid !== winner && this.#killed.has(pid)) this.#o.resolvers.reportKill(name, pid, winner);
        listener.conflict({ name, pids, winner });
        return;
      }
      case 'count':
        processes.telemetry.count(action.counter);
        return;
      case 'info':
        logger.info('registry', action.text);
        return;
      case 'warn':
        logger.report('GLOBAL_PEER_UNRESPONSIVE', action.text);
        return;
      default:
        action satisfies never;
    }
  }

  #explainExpulsion(node: string): void {
    const { processes, logger, net } = this.#o;
    const { lossCauses } = processes;
    const cause = expulsionCause(processes.node, node);
    if (lossCauses.size >= MAX_LOSS_CAUSES) lossCauses.clear();
    lossCauses.set(node, `: ${cause}`);
    const text = `disconnecting ${node}: ${cause}`;
    // Among Beamish nodes, this is an ordinary step of healing a network partition.
    if (net.isBeamish(node) && !cannotReach(node, processes.node)) logger.info('registry', text);
    else logger.report('GLOBAL_DISCONNECT_REQUESTED', text);
  }

  #call({ id, from, nodes, request }: Extract<Action, { type: 'call' }>): void {
    const { processes, net, table, answerLimitMs } = this.#o;
    const holder = processes.lookup(from)!;
    // Calls share a timer only if they have the same timeout, so it grows in whole seconds.
    const timeout = answerLimitMs + 1_000 * Math.floor((MS_PER_NAME * table.size) / 1_000);
    // Without a monitor, a call wakes up the receiver once instead of twice. If the other node has no name
    // server, the call ends with the time limit.
    const options = { timeout, monitor: false };
    const replies: [string, unknown][] = [];
    const late: string[] = [];
    // An attempt to connect to a lost node would keep the lock on all other nodes.
    const open = new Set(nodes.filter((node) => net.isConnected(node) && !this.#lostPeers.isSuspended(node)));
    const finish = (): void => {
      this.#calls.delete(settle);
      if (late.length > 0) this.#stepLater({ type: 'no_reply', nodes: late });
      this.#stepLater({ type: 'replies', id, replies });
    };
    const settle = (node: string): void => {
      if (open.delete(node) && open.size === 0) void Promise.resolve().then(finish);
    };
    this.#calls.set(settle, request);
    if (open.size === 0) void Promise.resolve().then(finish);
    for (const node of open)
      processes.askTerm(nameServerOf(node), request, options, holder).then(
        (reply) => {
          if (open.has(node)) replies.push([node, reply]);
          settle(node);
        },
        (error: unknown) => {
          if (open.has(node) && error instanceof CallTimeoutError) late.push(node);
          settle(node);
        },
      );
  }

  #startTimer(timer: number, delayMs: number): void {
    const { processes } = this.#o;
    const { clock } = processes;
    const fire = (): void => {
      if (this.#timers.delete(timer)) processes.send(this.#self.pid, tuple(TIMEOUT, timer));
    };
    if (delayMs > 0) this.#timers.set(timer, clock.setTimeout(fire, delayMs));
    else {
      this.#timers.set(timer, undefined);
      clock.setImmediate(fire);
    }
  }

  #stopTimers(): void {
    for (const handle of this.#timers.values()) this.#o.processes.clock.clearTimeout(handle);
    this.#timers.clear();
  }
}

/** Runs in the locker's process, and passes its messages on to the name server. */
async function forward(self: Self, server: Pid): Promise<void> {
  for await (const message of self) self.send(server, message);
}
