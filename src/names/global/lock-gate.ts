/**
 * Keeps this node from taking the lock on names while it is still connecting to a member (`new-members.ts`).
 *
 * Whatever happens under that lock must reach every member. If this node took the lock and then waited for a
 * connection, no other node could change a name or join meanwhile. So it waits first, without the lock.
 */
import type { Actions } from './actions.ts';
import type { Members } from './partitions.ts';

export interface LockGateOptions {
  readonly members: Members;
  readonly actions: Actions;
  /** After this wait, the members that are not connected count as lost. */
  readonly limitMs: number;
  /** Whether the lock is still wanted. */
  readonly isWanted: () => boolean;
  /** Called when the wait is over. */
  readonly resume: () => void;
  readonly giveUp: (node: string, why: string) => void;
}

export class LockGate {
  readonly #o: LockGateOptions;
  /** `nodes` are the members that were not connected when the wait began. */
  #wait: { readonly nodes: readonly string[]; readonly timer: number } | undefined;

  constructor(options: LockGateOptions) {
    this.#o = options;
  }

  /** Returns true if all members are connected. Otherwise `resume` is called later. */
  pass(): boolean {
    const { members, actions, limitMs } = this.#o;
    const nodes = members.unconnected();
    if (nodes.length === 0) return true;
    this.#wait ??= { nodes, timer: actions.startTimer(limitMs, () => this.#expire()) };
    return false;
  }

  /** Must be called after each event. */
  check(): void {
    const { members, actions, resume } = this.#o;
    if (this.#wait === undefined || this.#wait.nodes.some((node) => members.isUnconnected(node))) return;
    actions.stopTimer(this.#wait.timer);
    this.#wait = undefined;
    resume();
  }

  /** Also gives up the members that were added during the wait, so that each does not cause another wait. */
  #expire(): void {
    const { members, limitMs, isWanted, giveUp } = this.#o;
    if (!isWanted()) this.#wait = undefined;
    else for (const node of members.unconnected()) giveUp(node, `global names have waited for ${limitMs} ms`);
  }
}
