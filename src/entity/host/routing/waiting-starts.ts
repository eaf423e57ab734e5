/**
 * The keys that get no process yet, because too many of their entity are starting. A process that waits for
 * the storage takes several times the memory of a waiting message, so a large burst would fill the heap.
 */
import type { TimerHandle } from '../../../platform/clock.ts';
import { type EntityAddress, Mailbox } from '../../../process/index.ts';
import type { HostCore } from '../core.ts';

/** Thousands of keys are starting meanwhile, so the storage does not run out of work. */
const CHECK_MS = 10;

export class WaitingStarts<Waiting extends { readonly to: EntityAddress }> {
  readonly #core: HostCore;
  readonly #release: (waiting: Waiting) => void;
  readonly #byEntity = new Map<string, Mailbox<Waiting>>();
  #timer: TimerHandle | undefined;

  constructor(core: HostCore, release: (waiting: Waiting) => void) {
    this.#core = core;
    this.#release = release;
  }

  mustWait({ entity, key }: EntityAddress): boolean {
    const hosted = this.#core.hosted.get(entity);
    return hosted?.idleStops.isCrowded === true && hosted.processOf(key) === undefined && hosted.owns(key);
  }

  add(waiting: Waiting): void {
    const { entity } = waiting.to;
    if (!this.#byEntity.has(entity)) this.#byEntity.set(entity, new Mailbox());
    this.#byEntity.get(entity)!.push(waiting);
    this.#timer ??= this.#core.system.clock.setTimeout(() => this.#check(), CHECK_MS);
  }

  #check(): void {
    for (const [entity, keys] of this.#byEntity) {
      while (keys.length > 0 && !this.mustWait(keys.at(0).to)) this.#release(keys.shift());
      if (keys.length === 0) this.#byEntity.delete(entity);
    }
    const { clock } = this.#core.system;
    this.#timer = this.#byEntity.size > 0 ? clock.setTimeout(() => this.#check(), CHECK_MS) : undefined;
  }

  stop(): void {
    this.#core.system.clock.clearTimeout(this.#timer);
  }
}
