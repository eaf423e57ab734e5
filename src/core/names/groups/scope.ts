/**
 * One scope of process groups: its process carries out what `scope-machine.ts` decides, and its methods are
 * the API of `node.groups`.
 */

import { actor } from '../../actor/actor.ts';
import type { ActorSelf } from '../../actor/actor-self.ts';
import { checkOneOf, show, wrongOption } from '../../checks.ts';
import type { Clock, TimerHandle } from '../../platform/clock.ts';
import type { Telemetry } from '../../platform/events.ts';
import { tellEach } from '../../platform/listeners.ts';
import type { Logger } from '../../platform/logger.ts';
import type * as api from '../../process/groups.ts';
import type { GroupEvent, GroupListener, GroupMonitor } from '../../process/groups.ts';
import {
  type AnyActor,
  type AnyPid,
  At,
  asService,
  NodeDown,
  NodeUp,
  type Process,
  type ProcessSystem,
  READY,
} from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import { Pid, type Ref } from '../../term/identifiers.ts';
import { copyTerm } from '../../term/index.ts';
import { TermMap } from '../../term/term-map.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { showTerm } from '../../term/value-text.ts';
import { type ScopeAction, type ScopeEvent, ScopeMachine } from './scope-machine.ts';

/** As in OTP. Topics are groups of this scope. */
export const DEFAULT_SCOPE = 'pg';

export interface ScopeOptions {
  readonly processes: ProcessSystem;
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  /** Names of connected nodes that are not hidden. */
  visibleNodes(): readonly string[];
  isConnected(node: string): boolean;
}

export class Scope implements api.Scope {
  readonly name: string;
  /** The scope process. If it ends and restarts, local members stay in their groups. @internal */
  readonly actor: AnyActor;
  readonly #o: ScopeOptions;
  readonly #machine = new ScopeMachine();
  #process: Process | undefined = undefined;
  #self: ActorSelf | undefined = undefined;
  readonly #monitors = new Map<Pid, Ref>();
  readonly #timers = new Set<TimerHandle>();
  readonly #listeners = { join: new Set<GroupListener>(), leave: new Set<GroupListener>() };
  readonly #groupListeners = new TermMap<Set<(event: GroupEvent) => unknown>>();
  /** Changes that wait for their turn to be reported to the listeners. */
  readonly #unreported: GroupEvent[] = [];
  #isReporting = false;
  /** Changes are numbered from 1. These are the numbers of the newest, and of the one that is reported. */
  #lastChange = 0;
  #reportedChange = 0;
  /** Calls that wait for the scope process to start. */
  #waiting: { readonly resolve: () => void; readonly reject: (error: unknown) => void }[] = [];
  #failure: unknown = undefined;

  /** @internal */
  constructor(name: string, options: ScopeOptions) {
    this.name = name;
    this.#o = options;
    this.actor = asService(actor('pg', (self) => this.#run(self)));
  }

  async join(group: unknown, pids: AnyPid | readonly AnyPid[]): Promise<void> {
    await this.#change('join', group, pids);
  }

  async leave(group: unknown, pids: AnyPid | readonly AnyPid[]): Promise<boolean> {
    return await this.#change('leave', group, pids);
  }

  members<T = unknown>(group: unknown): Pid<T>[] {
    this.#catchUp();
    return this.#machine.members(group) as Pid<T>[];
  }

  localMembers<T = unknown>(group: unknown): Pid<T>[] {
    this.#catchUp();
    return this.#machine.localMembers(group) as Pid<T>[];
  }

  which(): unknown[] {
    this.#catchUp();
    return this.#machine.which();
  }

  /**
   * Returns the groups that the scope process knows now. Unlike the other methods, this does not handle
   * messages that wait in its mailbox, so it changes nothing. @internal
   */
  seen(): readonly { readonly group: unknown; readonly members: readonly Pid[] }[] {
    return this.#machine.which().map((group) => ({ group, members: this.#machine.members(group) }));
  }

  whichLocal(): unknown[] {
    this.#catchUp();
    return this.#machine.whichLocal();
  }

  on(event: 'join' | 'leave', listener: GroupListener): () => void {
    const listeners = this.#listeners[checkOneOf('event', event, ['join', 'leave'])];
    listeners.add(listener);
    return () => void listeners.delete(listener);
  }

  monitor(group: unknown, listener: (event: GroupEvent) => unknown): GroupMonitor {
    const kept = copyTerm(group);
    const members = this.members(kept);
    const listeners = this.#groupListeners.get(kept) ?? new Set();
    this.#groupListeners.set(kept, listeners);
    // If a listener calls this method, `members` already contains changes that are still to be reported.
    const known = this.#lastChange;
    const notify = (event: GroupEvent) => (this.#reportedChange > known ? listener(event) : undefined);
    listeners.add(notify);
    const stop = (): void => {
      listeners.delete(notify);
      if (listeners.size === 0 && this.#groupListeners.get(kept) === listeners)
        this.#groupListeners.delete(kept);
    };
    return { members, stop, [Symbol.dispose]: stop };
  }

  /** Removes the processes of this node from their groups, when the node begins to drain. @internal */
  leaveAll(): void {
    for (const group of this.whichLocal()) {
      const pids = this.localMembers(group).filter((pid) => !this.#stays(pid));
      if (pids.length > 0) this.#step({ type: 'leave', group, pids });
    }
  }

  #stays(pid: Pid): boolean {
    return this.#o.processes.lookup(pid)?.extras?.staysInGroups === true;
  }

  /**
   * The scope process cannot start, or the node stops. Calls that change a group fail from now on. @internal
   */
  fail(error: unknown): void {
    this.#failure = error;
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  // ---- changes

  /** Returns whether the group has changed. */
  async #change(type: 'join' | 'leave', group: unknown, pids: AnyPid | readonly AnyPid[]): Promise<boolean> {
    const list = this.#checkLocal(pids);
    const kept = copyTerm(group);
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#self === undefined)
      await new Promise<void>((resolve, reject) => this.#waiting.push({ resolve, reject }));
    this.#catchUp();
    if (type === 'join' && this.#o.processes.draining && !list.every((pid) => this.#stays(pid))) return false;
    return this.#step({ type, group: kept, pids: list }) > 0;
  }

  #checkLocal(pids: AnyPid | readonly AnyPid[]): Pid[] {
    const list = (Array.isArray(pids) ? pids : [pids]) as readonly Pid[];
    const { processes } = this.#o;
    for (const pid of list)
      if (!(pid instanceof Pid) || !processes.isLocal(pid))
        throw wrongOption(
          'pids',
          `processes of ${processes.node}`,
          pid instanceof Pid ? showTerm(pid) : show(pid),
        );
    return list.map((pid) => processes.genuine(pid));
  }

  /**
   * Handles the messages that wait in the mailbox of the scope process. One of them may announce a member
   * that the caller already knows of, and expects to find.
   */
  #catchUp(): void {
    const process = this.#process;
    if (process === undefined) return;
    while (process.state === READY && (process.mailbox?.length ?? 0) > 0) process.run();
  }

  // ---- the scope process

  #run(self: ActorSelf) {
    const { processes, telemetry, visibleNodes } = this.#o;
    this.#self = self;
    this.#process = processes.lookup(self.pid)!;
    // This keeps the groups 1 and 1.0 different.
    this.#process.extra.keepsFloats = true;
    this.#process.extra.replicates = true;
    self.signal.addEventListener('abort', () => this.#ended(self));
    self.monitorNodes(true, { nodeType: 'visible' });
    self.onDown(({ ref, pid }) => {
      if (!(pid instanceof Pid) || this.#monitors.get(pid)?.key !== ref.key) return;
      this.#monitors.delete(pid);
      this.#step({ type: 'down', pid });
    });
    self.onMessage((message) => {
      if (message instanceof NodeUp) this.#step({ type: 'nodeup', node: message.node });
      else if (message instanceof NodeDown) this.#step({ type: 'nodedown', node: message.node });
      else if (message instanceof Tuple) this.#receive(message);
      else telemetry.count('groups.ignored.malformed');
    });
    self.onGetState(() => tuple(atom('pg'), this.#machine.peers(), this.#machine.which()));
    this.#step({ type: 'start', self: self.pid, nodes: visibleNodes() });
    for (const { resolve } of this.#waiting.splice(0)) resolve();
    return {
      sync: (...args: readonly unknown[]) => this.#receive(tuple(atom('sync'), ...args)),
      local_data: (...args: readonly unknown[]) => this.#receive(tuple(atom('local_data'), ...args)),
    };
  }

  #ended(self: ActorSelf): void {
    if (this.#self !== self) return;
    this.#self = undefined;
    this.#process = undefined;
    this.#monitors.clear();
    for (const timer of this.#timers) this.#o.clock.clearTimeout(timer);
    this.#timers.clear();
    this.#step({ type: 'stop' });
  }

  #receive(message: Tuple): void {
    const peer = message.elements[1];
    // If the node is disconnected, a monitor on its process would connect it again.
    if (peer instanceof Pid && !this.#o.isConnected(peer.node))
      this.#o.telemetry.count('groups.ignored.unknown_peer');
    else this.#step({ type: 'message', message });
  }

  #step(event: ScopeEvent): number {
    const actions = this.#machine.step(event);
    for (const action of actions) this.#perform(action);
    this.#report();
    return actions.length;
  }

  #perform(action: ScopeAction): void {
    switch (action.type) {
      case 'send':
        this.#send(action.to, action.message);
        return;
      case 'monitor':
        if (this.#self !== undefined) this.#monitors.set(action.pid, this.#self.monitor(action.pid));
        return;
      case 'demonitor': {
        const ref = this.#monitors.get(action.pid);
        this.#monitors.delete(action.pid);
        if (ref !== undefined) this.#self?.demonitor(ref, { flush: true });
        return;
      }
      case 'peer_back':
        if (this.name === DEFAULT_SCOPE) this.#o.processes.topics.peerIsBack();
        return;
      case 'start_timer': {
        const { node, delayMs } = action;
        const timer = this.#o.clock.setTimeout(() => {
          this.#timers.delete(timer);
          this.#step({ type: 'timeout', node });
        }, delayMs);
        this.#timers.add(timer);
        return;
      }
      case 'notify':
        this.#unreported.push(action);
        this.#lastChange += 1;
        return;
      case 'ignore':
        this.#o.telemetry.count(`groups.ignored.${action.why}`);
        return;
      default:
        action satisfies never;
    }
  }

  #send(to: Pid | string, message: Tuple): void {
    const node = to instanceof Pid ? to.node : to;
    // A message to a disconnected node would connect it again. When the node is back, it is discovered again.
    if (!this.#o.isConnected(node)) return;
    this.#self?.send(to instanceof Pid ? to : new At(to, atom(this.name)), message);
  }

  /**
   * A listener can cause another step, by changing a group or through `#catchUp`. The changes of that step
   * wait, so that no listener learns of a leave before the join.
   */
  #report(): void {
    if (this.#isReporting) return;
    this.#isReporting = true;
    try {
      while (this.#unreported.length > 0)
        for (const event of this.#unreported.splice(0)) {
          this.#reportedChange += 1;
          this.#notify(event);
        }
    } finally {
      this.#isReporting = false;
    }
  }

  #notify(event: GroupEvent): void {
    const { change, group, pids } = event;
    const { telemetry, logger, processes } = this.#o;
    telemetry.emit(`group.${change}`, () => ({ scope: this.name, group, pids }));
    const who = `a listener for ${change} in the scope ${this.name}`;
    processes.startScope.run(() => {
      tellEach(logger, who, this.#listeners[change], group, pids);
      if (this.#groupListeners.size > 0) tellEach(logger, who, this.#groupListeners.get(group) ?? [], event);
    });
  }
}
