/**
 * Detects a handler that waits for its own feed, view or task, which usually only a later handler could
 * change. Feeds and views pass each read through `guard`, and tasks report each read of a status to `polls`.
 *
 * A read counts if it has the origin of the running handler. Nobody knows whether the handler awaits that
 * read, or whether a timer, a signal or a race will end the wait. And the failure of a read that nobody
 * awaits ends Node.js. So a read fails only after the caller's timeout, but not before the default timeout,
 * or after `PATIENCE_MS` if there is none. A read of a task's status never fails, because a batch or a timer
 * may make it too. Errors and the log only name it.
 */
import { ReplyError } from '../../../core/errors.ts';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import {
  DEFAULT_CALL_TIMEOUT_MS,
  type Follower,
  methodOf,
  type PendingCall,
} from '../../../core/process/index.ts';
import type { KeyState } from './key-state.ts';
import type { Life, Waits, Wanted } from './life.ts';
import type { Origin } from './origins.ts';
import { warn } from './warnings.ts';

export interface WaitingKey extends Life {
  readonly state: KeyState;
  /** The call that the running handler answers. */
  readonly call: PendingCall | undefined;
}

/**
 * Takes the place of the caller's timeout if there is none, or if it is unknown. In `../host/keys/`, it also
 * decides when a handler counts as long, and limits the wait of a move for deferred replies.
 */
export const PATIENCE_MS = 30_000;
/** How often it looks whether a read must fail. */
const LOOK_MS = 250;

interface Read {
  readonly follower: Follower<unknown>;
  readonly wanted: Wanted;
  fail(error: ReplyError): void;
}

const describe = ({ what, cure }: Wanted): string =>
  `${what}, which has not come while this handler blocks the key. ${cure}`;

export class OwnWaits implements Waits {
  readonly #key: WaitingKey;
  /** The last handler that has made a read. The other fields belong to it. */
  #origin: Origin | undefined;
  #firstMs = 0;
  readonly #reads = new Set<Read>();
  #polled: { readonly wanted: Wanted; readonly isRepeated: boolean } | undefined;
  #timer: TimerHandle;

  constructor(key: WaitingKey) {
    this.#key = key;
  }

  /** What blocks the running handler. It follows "waits for". */
  get text(): string | undefined {
    if (this.#origin !== this.#key.state.handler) return undefined;
    const read = this.#starved()[0];
    if (read !== undefined) return describe(read.wanted);
    if (!this.#polled?.isRepeated) return undefined;
    return `a promise of its own code, perhaps for ${describe(this.#polled.wanted)}`;
  }

  guard<T>(next: Promise<T>, follower: Follower<unknown>, wanted: Wanted): Promise<T> {
    if (!this.#isOfHandler()) return next;
    const promise = new Promise<T>((resolve, reject) => {
      const fail = (error: ReplyError): void => {
        // It may have lost a race.
        promise.catch(() => {});
        reject(error);
      };
      const read: Read = { follower, wanted, fail };
      const forget = (): void => void this.#reads.delete(read);
      this.#reads.add(read);
      next.then(forget, forget);
      next.then(resolve, reject);
    });
    this.#lookLater();
    return promise;
  }

  polls(wanted: Wanted): void {
    if (this.#isOfHandler()) this.#polled = { wanted, isRepeated: this.#polled !== undefined };
  }

  forget(): void {
    this.#key.clock.clearTimeout(this.#timer);
    this.#origin = this.#polled = this.#timer = undefined;
    this.#reads.clear();
  }

  #isOfHandler(): boolean {
    const origin = this.#key.state.handler;
    if (origin?.isCurrent !== true) return false;
    if (origin === this.#origin) return true;
    this.forget();
    this.#origin = origin;
    this.#firstMs = this.#nowMs;
    return true;
  }

  get #nowMs(): number {
    return this.#key.clock.nowMs();
  }

  /** Until a wait fails. With `onSave`, any timer may push, so only a caller sets a limit. */
  get #leftMs(): number {
    const { call, definition } = this.#key;
    const deadline = call?.deadline;
    if (deadline !== undefined)
      return Math.max(deadline.deadlineMs, this.#firstMs + DEFAULT_CALL_TIMEOUT_MS) - this.#nowMs;
    if (definition.options.state === undefined) return Number.POSITIVE_INFINITY;
    return this.#firstMs + PATIENCE_MS - this.#nowMs;
  }

  /** A write that is under way may still bring something. */
  #starved(): Read[] {
    return this.#key.state.holdsAnswers ? [] : [...this.#reads].filter(({ follower }) => follower.isStarved);
  }

  #lookLater(): void {
    if (this.#timer !== undefined) return;
    const leftMs = this.#leftMs;
    if (leftMs === Number.POSITIVE_INFINITY) return;
    const afterMs = leftMs > 0 ? Math.min(Math.ceil(leftMs), LOOK_MS) : LOOK_MS;
    this.#timer = this.#key.clock.setTimeout(() => this.#look(), afterMs);
  }

  #look(): void {
    this.#timer = undefined;
    if (this.#origin !== this.#key.state.handler) this.forget();
    for (const { follower, wanted, fail } of this.#leftMs > 0 ? [] : this.#starved()) {
      fail(this.#refusal(wanted));
      follower.close();
    }
    if (this.#reads.size > 0) this.#lookLater();
  }

  /** A `ReplyError` does not end the process of the key. */
  #refusal(wanted: Wanted): ReplyError {
    const call = this.#key.call;
    const method = call && (call.method ?? methodOf(call.request));
    const what = `was blocked by a handler${method ? ` (${method})` : ''} that waited for ${wanted.what}`;
    warn(this.#key, { code: 'HANDLER_WAITS_FOR_OWN_KEY', per: wanted.cure, what, cure: wanted.cure });
    return new ReplyError(`a handler of ${this.#key.fullKey} waits for ${describe(wanted)}`);
  }
}
