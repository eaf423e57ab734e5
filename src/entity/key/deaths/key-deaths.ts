/**
 * Crash-loop detection for one key in one process, for both kinds of state. `rules.ts` has the story.
 *
 * This file makes the key's crash counts (`counts.ts`) when they are first needed, and applies them to the
 * key's alarms. Tasks use the same counts for their steps.
 */
import { deathsIn, type Envelope, type StoredDeaths } from '../../../storage/envelope.ts';
import { entriesOf } from '../../../storage/stored-alarms.ts';
import type { Alarms } from '../alarms.ts';
import type { Leave } from '../key-machine.ts';
import { type Life, mayHaveRival, type StateOwner } from '../life.ts';
import { DeathCounts } from './counts.ts';
import type { Blame } from './watch.ts';
import { alarmIn, describeWork, whyStuck } from './work.ts';

export interface DeathStore {
  /** Stores the crash counts without the changes of a running handler. Never rejects. */
  storeDeaths(): Promise<unknown>;
}

export class KeyDeaths {
  /** Undefined unless the key has tasks, or alarms that may have ended an OS process. */
  counts: DeathCounts | undefined;
  readonly #life: Life;
  readonly #owner: StateOwner;
  readonly #store: DeathStore;
  /** What an uncaught error of the last alarm's handler is blamed on. */
  #lastAlarm: Blame | undefined;

  constructor(life: Life, owner: StateOwner, store: DeathStore) {
    this.#life = life;
    this.#owner = owner;
    this.#store = store;
  }

  useCounts(stored?: StoredDeaths): DeathCounts {
    const store = (): Promise<unknown> => this.#store.storeDeaths();
    this.counts ??= new DeathCounts(this.#owner.deathWatch, this.#life.fullKey, store, stored);
    return this.counts;
  }

  /** Takes the stored counts. An alarm that was overdue when this node got the key may have fired before. */
  load(loaded: Envelope): void {
    const [{ storage, alarms }, { key }] = [this.#owner, this.#life];
    if (loaded.deaths !== undefined) this.useCounts(loaded.deaths);
    for (const [alarm, atMs] of entriesOf(loaded)) {
      const isInherited = atMs <= alarms.claimedMs && alarms.failing.attempts(key, alarm) === 0;
      if (isInherited && storage !== undefined) this.useCounts().inherit({ alarm });
    }
  }

  saved(): Pick<Envelope, 'deaths'> {
    return deathsIn({ deaths: this.counts?.stored() });
  }

  /**
   * Called as soon as it is certain that the process leaves, so that the work which it interrupts does not
   * count as a crash. Only the first call counts, and the moment depends on the order:
   *
   * - `shutdown`: when the order arrives, because the running handler may outlast the node.
   * - `idle`: after the final state, because the process may still stay.
   * - others: after the running handler, which may still end the OS process.
   */
  leaves(why: Leave): void {
    const hasMarkers = this.counts?.close(why === 'moved' && !this.#owner.deathWatch.isLeaving());
    // Skip the write if another process may have opened this key, because fencing would refuse it. The
    // markers that stay in the storage are harmless: they count as crashes only if this node has ended.
    if (hasMarkers && !mayHaveRival(why, this.#owner)) void this.#store.storeDeaths();
  }

  // ---- Alarms ----

  /** Whether an alarm that is due must ask for admission, because it or other work is under suspicion. */
  mustAsk(alarm: string): boolean {
    return this.counts?.has({ alarm }) || this.#owner.deathWatch.turns.holdsOthers;
  }

  /** Returns whether the alarm may ring now. If the alarm must wait, `resume` is called when it may. */
  admit(alarm: string, resume: () => void): boolean {
    return this.useCounts().ask({ alarm }, resume, false) === 'runs';
  }

  /** Whether the alarm is stuck, or waits for its admission. */
  holds(alarm: string): boolean {
    return this.counts?.holds({ alarm }) === true;
  }

  /** Runs the handler of an alarm, so that an end of the OS process can be blamed on that alarm. */
  watch(alarm: string, handler: () => unknown): unknown {
    const [{ deathWatch }, work] = [this.#owner, { alarm }];
    this.#lastAlarm = this.counts?.begin(work) ?? deathWatch.newBlame(this.#life.fullKey, work);
    return deathWatch.run(this.#lastAlarm, handler);
  }

  succeeded(alarm: string): void {
    this.counts?.clear({ alarm });
    if (this.#lastAlarm !== undefined) this.#lastAlarm.countsUntilMs = Number.NEGATIVE_INFINITY;
  }

  /** Clears the count of a stuck alarm. Returns false if the alarm is not stuck. */
  release(alarm: string): boolean {
    if (!this.#stuckAlarms().includes(alarm)) return false;
    this.counts!.clear({ alarm });
    return true;
  }

  logStuckAlarms(): void {
    const { fullKey } = this.#life;
    for (const alarm of this.#stuckAlarms()) {
      const work = { alarm };
      const line = `${describeWork(work, fullKey)} is stuck: ${whyStuck(work, fullKey)}`;
      this.#owner.deathWatch.logStuck(work, fullKey, line);
    }
  }

  /**
   * Forgets the counts of the alarms that are gone, and tells the host which alarms are stuck. An alarm keeps
   * its count when it gets a new time, because a setup may set that time at each start.
   */
  alarmsChanged(alarms: Alarms | undefined): void {
    const [{ stuckAlarms }, { key }] = [this.#owner.alarms, this.#life];
    this.counts?.forget((id) => {
      const name = alarmIn(id);
      return name !== undefined && alarms?.timeOf(name) === undefined;
    });
    const stuck = this.#stuckAlarms().map((name) => ({ name, dueMs: alarms!.timeOf(name)! }));
    if (stuck.length > 0) stuckAlarms.set(key, stuck);
    else stuckAlarms.delete(key);
  }

  #stuckAlarms(): string[] {
    return this.counts?.stuck().flatMap((id) => alarmIn(id) ?? []) ?? [];
  }
}
