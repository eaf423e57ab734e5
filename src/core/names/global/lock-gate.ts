/**
 * Keeps this node from taking the lock on names while a new member is not ready, for example because this
 * node is still connecting to it (`new-members.ts`).
 *
 * Whatever happens under that lock must reach every member. If this node took the lock and then waited for a
 * connection, no other node could change a name or join meanwhile. So it waits first, without the lock.
 */
import type { Actions } from './actions.ts';
import type { Members } from './partitions.ts';

interface LockGateOptions {
  readonly members: Members;
  readonly actions: Actions;
  readonly isReady: (member: string) => boolean;
  /** After this wait, the members that are not ready count as lost. */
  readonly limitMs: number;
  readonly isWanted: () => boolean;
  /** Called when the wait is over. */
  readonly resume: () => void;
  readonly giveUp: (node: string, why: string) => void;
}

export class LockGate {
  readonly #o: LockGateOptions;
  /** `nodes` are the members that were not ready when the wait began. */
  #wait: { readonly nodes: readonly string[]; readonly timer: number } | undefined;

  constructor(options: LockGateOptions) {
    this.#o = options;
  }

  /** Returns true if all members are ready. Otherwise `resume` is called later. */
  pass(): boolean {
    const { actions, limitMs } = this.#o;
    const nodes = this.#awaited();
    if (nodes.length === 0) return true;
    this.#wait ??= { nodes, timer: actions.startTimer(limitMs, () => this.#expire()) };
    return false;
  }

  /** Must be called after each event. */
  check(): void {
    const { actions, resume } = this.#o;
    if (this.#wait === undefined || this.#awaited(this.#wait.nodes).length > 0) return;
    actions.stopTimer(this.#wait.timer);
    this.#wait = undefined;
    resume();
  }

  #awaited(nodes: Iterable<string> = this.#o.members.known.keys()): string[] {
    const { members, isReady } = this.#o;
    return [...nodes].filter((node) => members.known.has(node) && !isReady(node));
  }

  /** Also gives up the members that were added during the wait, so that each does not cause another wait. */
  #expire(): void {
    const { limitMs, isWanted, giveUp } = this.#o;
    if (!isWanted()) this.#wait = undefined;
    else for (const node of this.#awaited()) giveUp(node, `global names have waited for ${limitMs} ms`);
  }
}
