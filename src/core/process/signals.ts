/**
 * Links, monitors and exit signals, by the rules of the Erlang reference manual (Processes; Links, Monitors,
 * Signals).
 *
 * A signal between two processes of this node takes effect at once. A signal that becomes a message (an
 * `Exit` or a `Down`) goes to the end of the mailbox, behind the messages that its sender sent earlier.
 * Signals to and from other nodes use the same connection as messages, so their order is kept too. When we
 * remove a link to another node, we remember this link until that node has acknowledged the removal. Until
 * then, we ignore exit signals that belong to the link (erl_dist_protocol, Link Protocol).
 *
 * Methods whose names end with `From` handle the control messages of other nodes.
 */
import { EncodeError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { cancelFrom } from './cancel.ts';
import { At } from './destination.ts';
import type { Handover } from './name-handovers.ts';
import type { Caller, PendingCall } from './pending-calls.ts';
import { DEAD, Monitor, type Process } from './process.ts';
import {
  copiedReason,
  KILL,
  KILLED,
  NOCONNECTION,
  NOPROC,
  NORMAL,
  notRunReason,
  reasonAsText,
} from './reasons.ts';
import { cancelledBy, isOfCall, isOfCallByName, watchKey } from './refs.ts';
import type { ProcessSystem } from './system.ts';
import { Down, Exit } from './system-messages.ts';

/**
 * Our links, monitors and calls to one other node, and its monitors on our processes. They end with the
 * connection.
 */
class Peer {
  /** Our processes with a link to that node. One that unlinks stays until that node has acknowledged it. */
  readonly linked = new Set<Process>();
  readonly monitors = new Set<Monitor>();
  /** The monitors with which processes of that node watch ours, by `watchKey`. */
  readonly watchers = new Map<string | number, Monitor>();
  /** The numbers of our calls. A set of the calls would keep their answers alive: see `number-table.ts`. */
  readonly calls = new Set<number>();
}

export class Signals {
  readonly #system: ProcessSystem;
  readonly #peers = new Map<string, Peer>();
  #lastUnlinkId = 0n;

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  // ---- Links ----

  link(process: Process, given: Pid): void {
    const system = this.#system;
    const to = system.genuine(given);
    if (to.node === system.node) {
      const other = system.lookup(to);
      if (other === process) return;
      if (other === undefined) {
        this.receiveExit(process, to, NOPROC, 'link');
        return;
      }
      process.links ??= new Set();
      process.links.add(other);
      other.links ??= new Set();
      other.links.add(process);
      return;
    }
    if (this.#remoteLinkOf(process, to) === 0n) return;
    this.#addRemoteLink(process, to);
    system.sink.link(process.pid, to);
  }

  /** Another node has started the process `to` with a link to `process`. Stores this link. */
  linked(process: Process, to: Pid): void {
    if (this.#remoteLinkOf(process, to) === undefined) this.#addRemoteLink(process, to);
  }

  unlink(process: Process, given: Pid): void {
    const system = this.#system;
    const to = system.genuine(given);
    if (to.node === system.node) {
      const other = system.lookup(to);
      if (other !== undefined && process.links?.delete(other)) other.links?.delete(process);
      return;
    }
    if (this.#remoteLinkOf(process, to) !== 0n) return;
    this.#lastUnlinkId += 1n;
    process.extra.remoteLinks!.set(to, this.#lastUnlinkId);
    system.sink.unlink(this.#lastUnlinkId, process.pid, to);
  }

  /**
   * LINK: a process on another node links itself to a process of this node. If our UNLINK_ID for the same
   * link is not acknowledged yet, we ignore LINK: the other node removes the link when UNLINK_ID arrives.
   */
  linkFrom(from: Pid, to: Pid): void {
    const process = this.#system.lookup(to);
    if (process === undefined) {
      this.#system.sink.exit(to, from, NOPROC);
      return;
    }
    if (this.#remoteLinkOf(process, from) === undefined) this.#addRemoteLink(process, from);
  }

  /**
   * UNLINK_ID: a process on another node removes a link. We always acknowledge it. Old nodes send UNLINK,
   * which has no `id`.
   */
  unlinkFrom(id: bigint | undefined, from: Pid, to: Pid): void {
    const process = this.#system.lookup(to);
    if (process !== undefined && this.#remoteLinkOf(process, from) === 0n)
      this.#dropRemoteLink(process, from);
    if (id !== undefined) this.#system.sink.unlinkAck(id, to, from);
  }

  /** UNLINK_ID_ACK: another node acknowledges that we have removed a link. */
  unlinkAckFrom(id: bigint, from: Pid, to: Pid): void {
    const process = this.#system.lookup(to);
    if (process !== undefined && this.#remoteLinkOf(process, from) === id)
      this.#dropRemoteLink(process, from);
  }

  /** EXIT: a linked process on another node has ended. */
  exitFrom(from: Pid, to: Pid, reason: unknown): void {
    const process = this.#system.lookup(to);
    if (process === undefined || this.#remoteLinkOf(process, from) !== 0n) return;
    this.#dropRemoteLink(process, from);
    this.receiveExit(process, from, reason, 'link');
  }

  /** EXIT2: a process on another node sends an exit signal, with Erlang's exit/2. */
  exit2From(from: Pid, to: Pid, reason: unknown): void {
    const process = this.#system.lookup(to);
    if (process !== undefined) this.receiveExit(process, from, reason, 'exit2');
  }

  /** Returns 0 if there is a link. After `unlink`, returns the id of our unacknowledged UNLINK_ID. */
  #remoteLinkOf(process: Process, to: Pid): bigint | undefined {
    return process.extras?.remoteLinks?.get(to);
  }

  #addRemoteLink(process: Process, to: Pid): void {
    const extra = process.extra;
    extra.remoteLinks ??= new Map();
    extra.remoteLinks.set(to, 0n);
    this.peer(to.node).linked.add(process);
  }

  #dropRemoteLink(process: Process, to: Pid): void {
    const links = process.extras!.remoteLinks!;
    links.delete(to);
    for (const other of links.keys()) if (other.node === to.node) return;
    this.#peers.get(to.node)?.linked.delete(process);
  }

  // ---- Exit signals ----

  exit(from: Caller, to: Pid, reason: unknown): void {
    const system = this.#system;
    if (to.node !== system.node) {
      system.sink.exit2(from.pid, to, reason);
      return;
    }
    const process = system.lookup(to);
    const sent = system.encodeLocal === undefined ? reason : system.encodeLocal(reason);
    if (process !== undefined) this.receiveExit(process, from.pid, sent, 'exit2');
  }

  /**
   * The reason `kill` ends a process that has set `trapExit` only if the signal comes from exit/2, not if a
   * linked process has ended with that reason.
   */
  receiveExit(process: Process, from: Pid, reason: unknown, kind: 'link' | 'exit2'): void {
    if (reason === KILL && kind === 'exit2') {
      this.#system.end(process, KILLED, undefined);
    } else if (process.trapExit && from !== process.extras?.guard) {
      process.post(new Exit(from, reason));
      process.extras?.onTrapped?.(from);
    } else if (reason !== NORMAL || (kind === 'exit2' && from === process.pid)) {
      this.#system.terminate(process, reason, undefined);
    }
  }

  // ---- Monitors ----

  /** @param number - the number of the monitor's reference, if that exists already */
  monitor(process: Process, given: Pid | At, number: number = this.#system.refs.next()): Ref {
    const system = this.#system;
    const isNamed = given instanceof At;
    const to = isNamed ? given : system.genuine(given);
    const ref = system.refs.ref(number);
    if (to.node !== system.node) {
      this.#monitorRemote(process, to, number, ref);
      system.sink.monitor(process.pid, to, ref);
      return ref;
    }
    const target = isNamed ? system.named(given.name.name) : system.lookup(to as Pid);
    if (target === undefined) process.post(new Down(ref, to, NOPROC));
    else this.#monitorLocal(process, target, to, number, ref);
    return ref;
  }

  /** Monitors a process whose pid is unknown before `found` resolves. @param address - a local process */
  monitorLater(process: Process, address: At, found: Promise<Pid | undefined>): Ref {
    const { refs } = this.#system;
    const number = refs.next();
    const ref = refs.ref(number);
    const monitor = new Monitor(ref, number, process, undefined, address);
    process.monitors ??= new Map();
    process.monitors.set(number, monitor);
    void found.then((pid) => {
      // The process has ended, or has removed the monitor.
      if (process.monitors?.get(number) !== monitor) return;
      process.monitors.delete(number);
      if (pid === undefined) process.post(new Down(ref, address, NOPROC));
      else this.monitor(process, pid, number);
    });
    return ref;
  }

  monitorStarted(process: Process, target: Process): Ref {
    const number = this.#system.refs.next();
    const ref = this.#system.refs.ref(number);
    this.#monitorLocal(process, target, target.pid, number, ref);
    return ref;
  }

  /** Another node has started the process `to` with a monitor for `process`. Stores this monitor. */
  monitored(process: Process, to: Pid, ref: Ref): void {
    this.#monitorRemote(process, to, this.#system.refs.numberOf(ref)!, ref);
  }

  #monitorLocal(process: Process, target: Process, address: Pid | At, number: number, ref: Ref): void {
    const monitor = new Monitor(ref, number, process, target, address);
    process.monitors ??= new Map();
    process.monitors.set(number, monitor);
    target.addWatcher(monitor);
  }

  #monitorRemote(process: Process, to: Pid | At, number: number, ref: Ref): void {
    const monitor = new Monitor(ref, number, process, undefined, to);
    process.monitors ??= new Map();
    process.monitors.set(number, monitor);
    this.peer(to.node).monitors.add(monitor);
  }

  /** Returns false if there is no such monitor, or if its `Down` was sent. */
  demonitor(process: Process, ref: Ref): boolean {
    const monitor = this.#monitorOf(process, ref);
    if (monitor === undefined) return false;
    process.monitors?.delete(monitor.number);
    this.#unwatch(process, monitor);
    return true;
  }

  #monitorOf(process: Process, ref: Ref): Monitor | undefined {
    const number = this.#system.refs.numberOf(ref);
    return number === undefined ? undefined : process.monitors?.get(number);
  }

  #unwatch(process: Process, monitor: Monitor): void {
    const { target, address, ref } = monitor;
    if (target !== undefined) {
      target.removeWatcher(monitor);
      return;
    }
    // `monitorLater` still waits for the pid, so no other node has this monitor.
    if (address.node === this.#system.node) return;
    this.#peers.get(address.node)?.monitors.delete(monitor);
    this.#system.sink.demonitor(process.pid, address, ref);
  }

  /** MONITOR_P: a process on another node wants to monitor a process of this node. */
  monitorFrom(from: Pid, to: Pid | Atom, ref: Ref): Monitor | undefined {
    const system = this.#system;
    const target = to instanceof Pid ? system.lookup(to) : system.named(to.name);
    if (target === undefined) {
      this.#refuseMissing(from, to, ref);
      return undefined;
    }
    const { watchers } = this.peer(from.node);
    // A second monitor with the same reference would never be removed from its target.
    const key = watchKey(from, ref);
    if (watchers.has(key)) return undefined;
    const address = to instanceof Pid ? to : new At(system.node, to);
    const monitor = new Monitor(ref, 0, from, target, address);
    target.addWatcher(monitor);
    watchers.set(key, monitor);
    return monitor;
  }

  #refuseMissing(from: Pid, to: Pid | Atom, ref: Ref): void {
    const { failedSetups, handovers } = this.#system;
    const failure = isOfCall(ref) ? failedSetups.reasonOf(to instanceof Pid ? to : to.name) : undefined;
    const refuse = (): void =>
      sendReason(failure ?? NOPROC, (reason) => this.refuseUnwatched(from, to, ref, reason));
    const handover = handovers.from(to);
    if (handover === undefined) refuse();
    else if (!isOfCallByName(ref)) handover.waiting.push(refuse);
    else {
      // The call goes to the restarted process. `Messages.deliver` holds its request behind this monitor.
      const peer = this.peer(from.node);
      handovers.calls.add(ref.key);
      handover.waiting.push(() => {
        if (!handovers.calls.delete(ref.key) || this.#peers.get(from.node) !== peer) return;
        const { next } = handover;
        if (next === undefined) refuse();
        else this.monitorFrom(from, next.pid, ref);
      });
    }
  }

  /** Answers a monitor, or a call, that has reached no process. */
  refuseUnwatched(from: Pid, to: Pid | Atom, ref: Ref, reason: unknown): void {
    const { sink } = this.#system;
    sink.monitorExit(to, from, ref, isOfCall(ref) ? notRunReason(reason) : reason);
  }

  /** DEMONITOR_P: a process on another node removes its monitor, or cancels its call. */
  demonitorFrom(from: Pid, ref: Ref): void {
    const cancelled = cancelledBy(ref);
    const monitor = this.#removeWatcher(from, cancelled ?? ref);
    if (cancelled !== undefined) {
      if (monitor === undefined) this.#system.handovers.calls.delete(cancelled.key);
      else cancelFrom(monitor);
    }
    monitor?.onGone?.();
  }

  watcherOf(watcher: Pid, ref: Ref): Monitor | undefined {
    const monitor = this.#peers.get(watcher.node)?.watchers.get(watchKey(watcher, ref));
    // A node that has restarted numbers its calls from 1 again, while its old calls may still be open here.
    return monitor?.ref.creation === ref.creation ? monitor : undefined;
  }

  /** MONITOR_P_EXIT: a process on another node has ended. One of our processes monitors or calls it. */
  monitorExitFrom(from: Pid | Atom, to: Pid, ref: Ref, reason: unknown): void {
    const system = this.#system;
    const call = system.calls.pendingCallOf(ref);
    if (call !== undefined) {
      const byNode = from instanceof Pid ? from.node : undefined;
      system.calls.fail(call, from === to ? 'refused' : 'exited', reason, undefined, byNode);
      return;
    }
    const process = system.lookup(to);
    const monitor = process && this.#monitorOf(process, ref);
    if (monitor === undefined || monitor.target !== undefined) return;
    const { address } = monitor;
    if (from instanceof Pid && address instanceof Pid && from !== address) return;
    this.#peers.get(address.node)?.monitors.delete(monitor);
    this.#sendDown(monitor, process!, reason);
  }

  #sendDown({ ref, number, address }: Monitor, watcher: Process, reason: unknown): void {
    watcher.monitors?.delete(number);
    if (watcher.state !== DEAD) watcher.post(new Down(ref, address, reason));
  }

  /**
   * Refuses a call from another node: reports to the caller's monitor that the target has ended, though the
   * target still runs. To a Beamish node, we send the caller's own pid as the process that has ended. This
   * shows that the call is refused. Returns false if `caller` has no monitor with this reference.
   */
  refuse(caller: Pid, ref: Ref, reason: unknown): boolean {
    const monitor = this.#removeWatcher(caller, ref);
    if (monitor === undefined) return false;
    this.#system.sink.monitorExit(isOfCall(ref) ? caller : wireAddress(monitor), caller, ref, reason);
    return true;
  }

  /**
   * Answers a call from another node with REPLY, which also removes the caller's monitor. Returns false if
   * the caller has no monitor, or if its node does not understand REPLY.
   */
  reply(from: Pid, caller: Pid, ref: Ref, value: unknown): boolean {
    const monitor = this.watcherOf(caller, ref);
    if (monitor === undefined) return false;
    if (this.#system.sink.sendReply?.(from, caller, ref, value) !== true) return false;
    this.#dropWatcher(caller, monitor);
    return true;
  }

  #removeWatcher(watcher: Pid, ref: Ref): Monitor | undefined {
    const monitor = this.watcherOf(watcher, ref);
    if (monitor !== undefined) this.#dropWatcher(watcher, monitor);
    return monitor;
  }

  /** Does nothing if the loss of the connection has removed the monitor meanwhile. */
  #dropWatcher(watcher: Pid, monitor: Monitor): void {
    if (this.#peers.get(watcher.node)?.watchers.delete(watchKey(watcher, monitor.ref)))
      monitor.target!.removeWatcher(monitor);
  }

  // ---- The end of a process ----

  announceEnd(process: Process, ownReason: unknown, handover?: Handover): void {
    const system = this.#system;
    const reason = system.encodeLocal === undefined ? ownReason : copiedReason(ownReason, system.encodeLocal);
    const { links, extras, monitors } = process;
    if (links !== undefined) {
      process.links = undefined;
      for (const other of links) {
        other.links?.delete(process);
        if (other.state !== DEAD) this.receiveExit(other, process.pid, reason, 'link');
      }
    }
    if (extras?.remoteLinks !== undefined) {
      for (const [pid, unlinkId] of extras.remoteLinks) {
        this.#peers.get(pid.node)?.linked.delete(process);
        if (unlinkId === 0n) sendReason(reason, (sent) => system.sink.exit(process.pid, pid, sent));
      }
    }
    if (handover === undefined) this.#tellWatchers(process, reason);
    else handover.waiting.push(() => this.#tellWatchers(process, reason));
    if (monitors !== undefined) {
      for (const monitor of monitors.values()) this.#unwatch(process, monitor);
      process.monitors = undefined;
    }
  }

  #tellWatchers(process: Process, reason: unknown): void {
    for (let monitor = process.watchers; monitor !== undefined; monitor = process.watchers) {
      process.removeWatcher(monitor);
      this.#tellWatcher(monitor, reason);
    }
  }

  #tellWatcher(monitor: Monitor, reason: unknown): void {
    const { watcher, ref } = monitor;
    if (!(watcher instanceof Pid)) {
      this.#sendDown(monitor, watcher, reason);
      return;
    }
    this.#peers.get(watcher.node)?.watchers.delete(watchKey(watcher, ref));
    sendReason(reason, (sent) => this.#system.sink.monitorExit(wireAddress(monitor), watcher, ref, sent));
  }

  // ---- The loss of a connection ----

  peer(node: string): Peer {
    let peer = this.#peers.get(node);
    if (peer === undefined) {
      peer = new Peer();
      this.#peers.set(node, peer);
    }
    return peer;
  }

  callsToOthers(): PendingCall[] {
    return [...this.#peers.values()].flatMap((peer) => this.callsTo(peer));
  }

  callsTo(peer: Peer | undefined): PendingCall[] {
    const { pending } = this.#system.calls;
    return [...(peer?.calls ?? [])].flatMap((number) => pending.byNumber(number) ?? []);
  }

  findPeer(node: string): Peer | undefined {
    return this.#peers.get(node);
  }

  /** Ends every link, monitor and call to a node with `noconnection`. @param why - the errors' `cause` */
  nodeDown(node: string, why: Error): void {
    const peer = this.#peers.get(node);
    if (peer === undefined) return;
    // This comes first, so that nothing below sends a signal to that node.
    this.#peers.delete(node);
    for (const monitor of peer.watchers.values()) {
      monitor.target!.removeWatcher(monitor);
      monitor.onGone?.();
    }
    const { calls } = this.#system;
    for (const number of peer.calls) {
      const call = calls.pending.byNumber(number);
      if (call !== undefined) calls.fail(call, 'unreachable', NOCONNECTION, why);
    }
    for (const monitor of peer.monitors) this.#sendDown(monitor, monitor.watcher as Process, NOCONNECTION);
    for (const process of peer.linked) {
      for (const [pid, unlinkId] of process.extras?.remoteLinks ?? []) {
        if (pid.node !== node) continue;
        process.extras!.remoteLinks!.delete(pid);
        if (unlinkId === 0n && process.state !== DEAD) this.receiveExit(process, pid, NOCONNECTION, 'link');
      }
    }
  }
}

/** Returns the target of a monitor as control messages contain it: its pid, or its name without the node. */
function wireAddress({ address }: Monitor): Pid | Atom {
  return address instanceof At ? address.name : address;
}

/** A reason that cannot be encoded is sent as text. */
function sendReason(reason: unknown, send: (reason: unknown) => void): void {
  try {
    send(reason);
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    send(reasonAsText(reason));
  }
}
