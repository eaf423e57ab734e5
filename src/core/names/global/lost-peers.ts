/**
 * Applies the verdicts of `cluster/watch.ts` to the name server.
 *
 * A silent node stays connected, but both name servers act as after a new connection. This one *suspends* the
 * peer: it sends `RESET`, and ignores the peer until `RESET_ACK` shows that all older messages have arrived.
 *
 * A lost node keeps its names (`kept-names.ts`) while it may live, and the locks of its program until it is
 * forgotten. Nodes that come later are told these locks, so that a rolling restart does not free them.
 */
import { DOUBTFUL_CHECKS, SILENT_CHECKS, type Watch } from '../../cluster/index.ts';
import type { Logger } from '../../platform/logger.ts';
import { Atom, atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import type { KeptNames } from './kept-names.ts';
import type { GlobalEvent, GlobalMachine } from './machine.ts';
import { type Lock, RESET, readLock, readMessage, reset } from './messages.ts';
import type { Net } from './net.ts';
import type { Testimony } from './witnesses.ts';

const RESET_ACK = atom('beamish_reset_ack');
/** `{beamish_locks, LostNode, SilentChecks, [{Lock, Holder}]}` */
const LOCKS = atom('beamish_locks');

interface LostPeersOptions {
  readonly self: string;
  readonly net: Net;
  readonly machine: GlobalMachine;
  readonly kept: KeptNames;
  readonly logger: Logger;
  readonly keepLock: (lock: Lock, holder: Pid) => void;
  readonly step: (event: GlobalEvent) => void;
  readonly send: (node: string, message: Tuple) => void;
  /** The processes of a node that the name server monitors. */
  readonly monitored: (node: string) => Pid[];
  readonly monitorAgain: (pid: Pid) => void;
  /** Ends the monitor, and frees the names and locks of the process. @param isLost - it may still run */
  readonly down: (pid: Pid, isLost: boolean) => void;
  /** Stops waiting for the answers of a node. The registrar can do without those about its lock. */
  readonly abandonCalls: (node: string, which: 'all' | 'of the registrar') => void;
  readonly askWitnesses: (node: string, pids: readonly Pid[]) => void;
}

export class LostPeers {
  readonly #o: LostPeersOptions;
  readonly #watch: Watch;
  readonly #suspended = new Set<string>();
  /** Holders of the program's locks whose monitor has ended with the connection. */
  readonly #unmonitored = new Set<Pid>();

  constructor(options: LostPeersOptions) {
    this.#o = options;
    this.#watch = options.net.watch;
  }

  isSuspended(node: string): boolean {
    return this.#suspended.has(node);
  }

  /** Whether the node can neither become a member, nor have names in the table. */
  isCutOff(node: string): boolean {
    return this.#suspended.has(node) || this.#watch.isSilent(node);
  }

  /** Returns true if the message has been dealt with. */
  receive(message: unknown): boolean {
    const [tag, node, ...more] = message instanceof Tuple ? message.elements : [];
    if (node instanceof Atom && tag === RESET) this.#reset(node.name);
    else if (node instanceof Atom && tag === RESET_ACK) this.#resume(node.name);
    else if (node instanceof Atom && tag === LOCKS) this.#adopt(node.name, more);
    else {
      const read = this.#suspended.size > 0 ? readMessage(message, () => {}) : undefined;
      return read !== undefined && read.type !== 'lost_connection' && this.#suspended.has(read.node);
    }
    return true;
  }

  #reset(node: string): void {
    const { self, net, step, send } = this.#o;
    if (!net.isConnected(node)) return;
    send(node, tuple(RESET_ACK, atom(self)));
    if (this.#suspended.has(node)) return;
    step({ type: 'nodedown', node, replaced: true });
    step({ type: 'nodeup', node });
  }

  #resume(node: string): void {
    if (!this.#o.net.isConnected(node) || !this.#suspended.delete(node)) return;
    this.#watch.answered(node);
    this.#o.step({ type: 'nodeup', node });
  }

  nodeUp(node: string): void {
    for (const pid of this.#unmonitored) if (pid.node === node) this.#monitorAgain(pid);
    if (this.#watch.isWatched(node))
      for (const lost of this.#watch.peers)
        if (this.#watch.silentChecks(lost) >= DOUBTFUL_CHECKS) this.#tellLocks(lost, [node]);
  }

  #tellLocks(lost: string, nodes: readonly string[]): void {
    const { machine, monitored, send } = this.#o;
    const locks = monitored(lost).flatMap((pid) => {
      const lock = machine.userLockOf(pid);
      return lock === undefined ? [] : [tuple(lock, pid)];
    });
    if (locks.length === 0 && !this.#watch.isAwaited(lost)) return;
    for (const node of nodes) send(node, tuple(LOCKS, atom(lost), this.#watch.silentChecks(lost), locks));
  }

  #adopt(lost: string, [checks, locks]: readonly unknown[]): void {
    if (!Number.isInteger(checks) || !Array.isArray(locks) || !this.#watch.adopt(lost, checks as number))
      return;
    for (const entry of locks) {
      const [term, pid] = entry instanceof Tuple ? entry.elements : [];
      const lock = readLock(term);
      if (lock !== undefined && pid instanceof Pid && pid.node === lost) this.#o.keepLock(lock, pid);
    }
  }

  nodeDown(node: string): void {
    this.#suspended.delete(node);
    this.#askAbout(node);
  }

  /** The connection to the node of a monitored process has ended. */
  disconnected(pid: Pid): void {
    const { machine, net, down } = this.#o;
    if (!this.#watch.isWatched(pid.node)) down(pid, false);
    else if (machine.userLockOf(pid) === undefined) down(pid, true);
    else if (net.isConnected(pid.node)) this.#monitorAgain(pid);
    else this.#unmonitored.add(pid);
  }

  #monitorAgain(pid: Pid): void {
    this.#unmonitored.delete(pid);
    if (this.#o.machine.userLockOf(pid)) this.#o.monitorAgain(pid);
  }

  /** Called at each check while a node is missing. */
  check(): void {
    const { net, machine, step, down } = this.#o;
    const watch = this.#watch;
    for (const node of net.visible()) if (watch.isSilent(node)) this.#suspend(node);
    for (const node of watch.peers) if (watch.isDoubtful(node)) this.#doubt(node);
    for (const node of machine.known)
      if (watch.isSilent(node)) step({ type: 'unreachable', node, why: 'it does not answer' });
    for (const pid of this.#unmonitored) {
      if (watch.isWatched(pid.node)) continue;
      this.#unmonitored.delete(pid);
      down(pid, false);
    }
    this.settleNames();
    step({ type: 'check' });
    for (const node of new Set([...watch.peers, ...machine.known, ...this.#suspended])) this.#askAbout(node);
    for (const node of [...watch.fading, ...watch.partedMajority]) this.#o.askWitnesses(node, []);
  }

  missesLiveNode(): boolean {
    return [...this.#watch.peers, ...this.#o.kept.nodes].some((node) => this.#isMissed(node));
  }

  /** Whether the node is neither back nor given up. */
  #isMissed(node: string): boolean {
    return !this.#o.machine.isSynced(node) && this.#watch.mayLive(node);
  }

  /** Drops the kept names of the nodes that are back, or given up. */
  settleNames(): void {
    const { kept } = this.#o;
    for (const node of kept.nodes) if (!this.#isMissed(node)) kept.drop(node);
    this.#watch.joined();
  }

  #doubt(node: string): void {
    const watch = this.#watch;
    const checks = watch.silentChecks(node);
    this.#o.abandonCalls(node, 'of the registrar');
    if (checks === DOUBTFUL_CHECKS)
      this.#tellLocks(
        node,
        watch.peers.filter((one) => !watch.isDoubtful(one)),
      );
    if (checks !== SILENT_CHECKS) return;
    const next = watch.isAwaited(node)
      ? 'wait for it, because this node has no majority'
      : 'go on without it';
    this.#o.logger.info('registry', `no answer from ${node}: global names and locks ${next}`);
  }

  #suspend(node: string): void {
    const { self, machine, step, send, monitored, down, abandonCalls } = this.#o;
    if (this.#suspended.has(node)) return;
    this.#suspended.add(node);
    send(node, reset(self));
    step({ type: 'nodedown', node });
    for (const pid of monitored(node)) if (machine.userLockOf(pid) === undefined) down(pid, true);
    abandonCalls(node, 'all');
  }

  #askAbout(node: string): void {
    const { machine, monitored, askWitnesses } = this.#o;
    if (!this.#watch.isDoubtful(node) && !machine.isNewMember(node) && !this.#suspended.has(node)) return;
    askWitnesses(
      node,
      monitored(node).filter((pid) => machine.userLockOf(pid)),
    );
  }

  told(node: string, { names, ended }: Testimony): void {
    const { machine, net, kept, down } = this.#o;
    // A change of names that was under way at a cut would keep its lock until the node is silent.
    if (machine.isLocked && net.isConnected(node) && this.#watch.isDoubtful(node)) this.#suspend(node);
    if (!machine.known.includes(node)) kept.replace(node, names);
    for (const pid of ended) {
      this.#unmonitored.delete(pid);
      down(pid, false);
    }
  }
}
