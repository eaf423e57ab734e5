/**
 * Connects to the nodes that a join has made members of this node's partition.
 *
 * If this fails, the node counts as lost, and all members disconnect it (`partitions.ts`). But on a busy
 * machine an attempt can fail although both nodes are well, and each disconnection makes the machine busier.
 * So only several failures in a row count. Meanwhile this node does not take the lock on names
 * (`lock-gate.ts`).
 */
import type { Clock } from '../../platform/clock.ts';
import { backoffMs, delay } from '../../platform/wait.ts';

const ATTEMPTS = 6;
const FIRST_PAUSE_MS = 100;

interface NewMembersOptions {
  readonly clock: Clock;
  /** Ends all attempts. */
  readonly signal: AbortSignal;
  /** No attempt begins after this time. */
  readonly limitMs: number;
  /** @param asksMapper - false: use the address from discovery, if there is one */
  connect(node: string, asksMapper: boolean): Promise<void>;
  isMember(node: string): boolean;
  unreachable(node: string, error: unknown): void;
}

export class NewMembers {
  readonly #o: NewMembersOptions;
  readonly #connecting = new Map<string, Promise<void>>();

  constructor(options: NewMembersOptions) {
    this.#o = options;
  }

  connect(node: string): void {
    if (this.#connecting.has(node)) return;
    const connected = this.#try(node).finally(() => this.#connecting.delete(node));
    this.#connecting.set(node, connected);
    connected.catch((error: unknown) => this.#o.unreachable(node, error));
  }

  /** Returns undefined unless `connect` is at work for the node. */
  connecting(node: string): Promise<void> | undefined {
    return this.#connecting.get(node);
  }

  async #try(node: string): Promise<void> {
    const { clock, signal, limitMs, connect, isMember } = this.#o;
    const giveUpMs = clock.nowMs() + limitMs;
    for (let attempt = 1; ; attempt++) {
      try {
        // All members connect at the same time, which would overload a port mapper. But the address from
        // discovery may be out of date.
        return await connect(node, attempt % 2 === 0);
      } catch (error) {
        if (attempt === ATTEMPTS || clock.nowMs() >= giveUpMs || !isMember(node)) throw error;
        await delay(clock, backoffMs(attempt, FIRST_PAUSE_MS, limitMs), signal);
        if (!isMember(node)) throw error;
      }
    }
  }
}
