/** Connects an entity's `slots.ts` with its keys, and with the sends from SQL that wait for slots. */
import type { Progress } from '../../../../core/process/index.ts';
import { type Envelope, ONLY_IF_STORED } from '../../../storage/formats/envelope.ts';
import { receiptIdOf } from '../../outbox/delivery.ts';
import { Backlog } from '../../outbox/inbox-backlog.ts';
import type { IdleStops } from './idle-stops.ts';
import type { KeyHost } from './key-host.ts';
import type { KeyProcess } from './key-process.ts';
import { Slots } from './slots.ts';

interface Entity extends Pick<KeyHost, 'system' | 'alarms'> {
  readonly steps: { readonly isDraining: boolean };
  readonly idleStops: IdleStops;
  owns(key: string): boolean;
  start(key: string, state: Envelope): unknown;
  progressOf(key: string): Progress | undefined;
  keyProcessOf(key: string): KeyProcess | undefined;
  keyProcesses(): Iterable<KeyProcess>;
}

export class SlotsByTask extends Map<string, Slots> {
  readonly backlog: Backlog;
  readonly #entity: Entity;

  /** The entity has none of its other parts yet, so only the callbacks may read it. */
  constructor(entity: Entity) {
    super();
    this.#entity = entity;
    this.backlog = new Backlog({
      queuesOf: (key, sinceMs) => {
        const tasks = entity.keyProcessOf(key)?.state.tasks;
        const isNew = (task: string): boolean => (tasks?.named(task)?.run?.head.startedMs ?? -1) >= sinceMs;
        return [...this].flatMap(([task, slots]) => (isNew(task) ? slots : []));
      },
      stopWaiting: (queue) => {
        for (const one of entity.keyProcesses()) if (queue.isQueued(one.key)) entity.idleStops.stopEarly(one);
      },
      hasDeferred: (key, id) =>
        entity.keyProcessOf(key)?.owesReply === true &&
        !!entity.progressOf(key)?.deferred.includes(receiptIdOf(id)),
    });
  }

  of(task: string): Slots {
    const entity = this.#entity;
    const slots =
      this.get(task) ??
      new Slots({
        nowMs: () => entity.system.clock.nowMs(),
        awaitedInDrain: () => (entity.steps.isDraining ? this.awaitedKeys() : undefined),
        wake: (key) => this.#wake(key),
        advanced: () => this.backlog.advanced(),
        hasProcess: (key) => entity.keyProcessOf(key) !== undefined,
      });
    this.set(task, slots);
    return slots;
  }

  /** Yields the keys for whose tasks a caller waits. */
  *awaitedKeys(): Generator<string> {
    for (const { key, state } of this.#entity.keyProcesses())
      if ((state.tasks?.waiter ?? 'nobody') !== 'nobody') yield key;
  }

  #wake(key: string): boolean {
    const entity = this.#entity;
    const keyProcess = entity.keyProcessOf(key);
    if (keyProcess === undefined) {
      // A shard that is about to move may stay after all, and then the search must find the key.
      entity.alarms.skipped.delete(key);
      return entity.owns(key) && entity.start(key, ONLY_IF_STORED) !== undefined;
    }
    // The process may be about to end, and then the next process must take the slot.
    if (keyProcess.isLeaving) entity.alarms.set(key, entity.system.clock.wallMs());
    keyProcess.state.tasks?.wake();
    return true;
  }
}
