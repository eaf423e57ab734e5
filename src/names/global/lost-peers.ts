/**
 * Applies the verdicts of `cluster/watch.ts` to the name server.
 *
 * A silent node stays connected, but both name servers act as after a new connection. This one *suspends* the
 * peer: it sends `RESET`, and ignores the peer until `RESET_ACK` shows that all older messages have arrived.
 *
 * A lost node keeps its names (`kept-names.ts`) while it may live, and the locks of its program until it is
 * forgotten.
 */
import type { Watch } from '../../cluster/index.ts';
import { Atom, atom } from '../../term/atom.ts';
import type { Pid } from '../../term/identifiers.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import type { KeptNames } from './kept-names.ts';
import type { GlobalEvent, GlobalMachine } from './machine.ts';
import { readMessage } from './messages.ts';
import type { Net } from './net.ts';
import type { Testimony } from './witnesses.ts';

const RESET = atom('beamish_reset');
const RESET_ACK = atom('beamish_reset_ack');

export interface LostPeersOptions {
  readonly self: string;
  readonly net: Net;
  readonly machine: GlobalMachine;
  readonly kept: KeptNames;
  readonly step: (event: GlobalEvent) => void;
  readonly send: (node: string, message: Tuple) => void;
  /** The processes of a node that the name server monitors. */
  readonly monitored: (node: string) => Pid[];
  readonly monitorAgain: (pid: Pid) => void;
  /** Ends the monitor, and frees the names and locks of the process. @param isLost - it may still run */
  readonly down: (pid: Pid, isLost: boolean) => void;
  /** Stops waiting for the answers of a node. */
  readonly abandonCalls: (node: string) => void;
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
    const { self, step, send } = this.#o;
    const [tag, from] = message instanceof Tuple ? message.elements : [];
    if ((tag !== RESET && tag !== RESET_ACK) || !(from instanceof Atom)) {
      const read = this.#suspended.size > 0 ? readMessage(message, () => {}) : undefined;
      return read !== undefined && read.type !== 'lost_connection' && this.#suspended.has(read.node);
    }
    const node = from.name;
    if (!this.#o.net.isConnected(node)) return true;
    if (tag === RESET) send(node, tuple(RESET_ACK, atom(self)));
    if (tag === RESET_ACK ? !this.#suspended.delete(node) : this.#suspended.has(node)) return true;
    if (tag === RESET_ACK) this.#watch.answered(node);
    step({ type: 'nodedown', node, replaced: true });
    step({ type: 'nodeup', node });
    return true;
  }

  nodeUp(node: string): void {
    for (const pid of this.#unmonitored) if (pid.node === node) this.#monitorAgain(pid);
  }

  nodeDown(node: string): void {
    this.#suspended.delete(node);
    this.#askAbout(node);
  }

  /** The connection to the node of a monitored process has ended. */
  disconnected(pid: Pid): void {
    const { machine, net, down } = this.#o;
    if (!this.#watch.isWatched(pid.node)) down(pid, false);
    else if (!machine.holdsUserLock(pid)) down(pid, true);
    else if (net.isConnected(pid.node)) this.#monitorAgain(pid);
    else this.#unmonitored.add(pid);
  }

  #monitorAgain(pid: Pid): void {
    this.#unmonitored.delete(pid);
    if (this.#o.machine.holdsUserLock(pid)) this.#o.monitorAgain(pid);
  }

  /** Called at each check while a node is missing. */
  check(): void {
    const { net, machine, step, down } = this.#o;
    const watch = this.#watch;
    for (const node of net.visible()) if (watch.isSilent(node)) this.#suspend(node);
    for (const node of machine.known)
      if (watch.isSilent(node)) step({ type: 'unreachable', node, why: 'it does not answer' });
    for (const pid of this.#unmonitored) {
      if (watch.isWatched(pid.node)) continue;
      this.#unmonitored.delete(pid);
      down(pid, false);
    }
    this.settleNames();
    step({ type: 'check' });
    for (const node of new Set([...watch.peers, ...machine.known])) this.#askAbout(node);
  }

  /** Drops the kept names of the nodes that are back, or given up. */
  settleNames(): void {
    const { kept, machine } = this.#o;
    for (const node of kept.nodes) if (machine.isSynced(node) || !this.#watch.mayLive(node)) kept.drop(node);
    this.#watch.joined();
  }

  #suspend(node: string): void {
    const { self, machine, step, send, monitored, down, abandonCalls } = this.#o;
    if (this.#suspended.has(node)) return;
    this.#suspended.add(node);
    send(node, tuple(RESET, atom(self)));
    step({ type: 'nodedown', node });
    for (const pid of monitored(node)) if (!machine.holdsUserLock(pid)) down(pid, true);
    abandonCalls(node);
  }

  #askAbout(node: string): void {
    const { machine, monitored, askWitnesses } = this.#o;
    if (!this.#watch.isDoubtful(node) && !machine.isNewMember(node) && !this.#suspended.has(node)) return;
    askWitnesses(
      node,
      monitored(node).filter((pid) => machine.holdsUserLock(pid)),
    );
  }

  told(node: string, { names, ended }: Testimony): void {
    const { machine, kept, down } = this.#o;
    if (!machine.known.includes(node)) kept.replace(node, names);
    for (const pid of ended) {
      this.#unmonitored.delete(pid);
      down(pid, false);
    }
  }
}
