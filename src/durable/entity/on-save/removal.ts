/**
 * Keeps a removed key removed. From `self.remove()` on, `saved-state.ts` passes each write to `create` or
 * `update`, where it waits for the outcome of the removal. If the key is gone, only the *remover*, the
 * handler that removed it, can create it again. The writes of `onStop`, timers and streams resolve without
 * effect: a rejection would end the program or skip a cleanup.
 *
 * A timer can save while the remover still runs, and even with its origin. So `remove()` puts a *label* into
 * the async context of the code after it. Whether a write is the remover's depends on where the removal was:
 *
 * - Before the handler's first `await`: all the rest of the handler has the label, so only the label counts.
 * - Later: the caller of a function that awaits and then removes lacks the label, so the origin counts too.
 * - In code without an origin of this key, such as the callback of a pool: the running handler is the
 *   remover.
 *
 * A write that may be the remover's, and cannot prove it, has no effect and is logged.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Life } from '../key/life.ts';
import { currentOrigin, type Origin } from '../key/origins.ts';
import { here, warn } from '../key/warnings.ts';

type Write = () => Promise<void>;

/** Not the storage of origins, because a handler of another key may be the caller of `remove()`. */
const currentLabel = new AsyncLocalStorage<object>();

export interface RemovalOwner {
  readonly life: Life;
  /** The origin of the running handler. */
  readonly handler: Origin | undefined;
  isInHandler(): boolean;
  /** Whether the running handler has not come to its first `await`. */
  readonly isBeginning: boolean;
  /** Whether the process has a deferred reply or a stream. */
  owesAnswer(): boolean;
}

/** One call of `self.remove()`. */
interface Request {
  /** Undefined unless a handler has made the call. */
  readonly handler: Origin | undefined;
  /** The labels of the code after each removal of that handler. */
  readonly labels: readonly object[];
  /** Whether the handler's first removal came before its first `await`. */
  readonly wasBeginning: boolean;
  /** The origin of the call. Later handlers, such as `onStop`, may inherit its label, but not its origin. */
  readonly origin: Origin | undefined;
}

export class Removal {
  /** Whether the key was removed, and not created again. */
  isRemoved = false;
  readonly #owner: RemovalOwner;
  #last: Request | undefined;
  /** Resolves after the last write. Undefined if no write is pending. */
  #queue: Promise<void> | undefined;

  constructor(owner: RemovalOwner) {
    this.#owner = owner;
  }

  /** False if the key exists and no write is pending. */
  get isActive(): boolean {
    return this.isRemoved || this.#queue !== undefined;
  }

  get isWriting(): boolean {
    return this.#queue !== undefined;
  }

  async settled(): Promise<void> {
    while (this.#queue !== undefined) await this.#queue;
  }

  /** Whether the running code comes after a removal of the running handler. */
  get followsRemoval(): boolean {
    const last = this.#last;
    return (
      last?.handler !== undefined &&
      last.handler === this.#owner.handler &&
      last.labels.includes(currentLabel.getStore()!)
    );
  }

  /** Whether no handler of this key has started the running code. */
  get #isForeign(): boolean {
    return currentOrigin()?.pid !== this.#owner.life.process.pid;
  }

  /** Call this in `self.remove()` before any `await`, or the user's code does not get the label. */
  remove(write: Write): Promise<void> {
    const owner = this.#owner;
    const handler = owner.isInHandler() || this.#isForeign ? owner.handler : undefined;
    const earlier = handler !== undefined && this.#last?.handler === handler ? this.#last : undefined;
    const labels = [...(earlier?.labels ?? []), {}];
    const wasBeginning = earlier?.wasBeginning ?? owner.isBeginning;
    currentLabel.enterWith(labels.at(-1)!);
    this.#last = { handler, labels, origin: currentOrigin(), wasBeginning };
    return this.#enqueue(async () => {
      await write();
      this.isRemoved = true;
    });
  }

  /** Tells whose write the running code makes, by the rules at the top. `unproven` may be the remover's. */
  #author({ handler, wasBeginning }: Request): 'remover' | 'unproven' | 'other' {
    if (handler === undefined || handler !== this.#owner.handler) return 'other';
    if (this.#owner.isBeginning || this.followsRemoval) return 'remover';
    // After a removal before the first `await`, code of this origin without the label is a timer or a branch.
    if (handler.isCurrent) return wasBeginning ? 'unproven' : 'remover';
    return this.#isForeign ? 'unproven' : 'other';
  }

  /** Writes if the key exists, or if the remover asks. Call this only after `remove`. */
  async create(write: Write): Promise<void> {
    const last = this.#last!;
    const author = this.#author(last);
    if (author === 'remover')
      return this.#enqueue(async () => {
        await write();
        this.isRemoved = false;
      });
    const site = author === 'unproven' ? here() : undefined;
    const hasRemoved = last.labels.at(-1) === currentLabel.getStore() && last.origin === currentOrigin();
    await this.update(write);
    if (!this.isRemoved) return;
    // The code that has removed the key would tell its caller that the new state is saved.
    if (hasRemoved && this.#owner.owesAnswer())
      throw new Error(
        'nothing was saved, because the key was removed and its handler has returned. Call self.remove() and self.save() in a method that does not yield or defer its reply',
      );
    const what = 'has saved nothing, because a running handler has removed it';
    const cure =
      "If that code is the handler's own callback, wrap it in AsyncResource.bind() in the handler, after self.remove()";
    if (site !== undefined) warn(this.#owner.life, { code: 'SAVE_AFTER_REMOVAL', what, site, cure });
  }

  /** Writes if the key exists. */
  update(write: Write): Promise<void> {
    return this.#enqueue(async () => (this.isRemoved ? undefined : write()));
  }

  #enqueue(write: Write): Promise<void> {
    const result = (this.#queue ?? Promise.resolve()).then(write);
    const forget = (): void => {
      if (this.#queue === queue) this.#queue = undefined;
    };
    const queue = result.then(forget, forget);
    this.#queue = queue;
    return result;
  }
}
