/**
 * Makes the crash counts of one key (`counts.ts`) when they are first needed, and applies them to its alarms
 * for `../key-alarms.ts`. Tasks use the same counts for their steps. *Admission* is the right of work to
 * begin.
 */
import { deathsIn, type Envelope, type StoredDeaths } from '../../../storage/formats/envelope.ts';
import { entriesOf } from '../../../storage/formats/stored-alarms.ts';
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

  /** Returns the counts, and makes them at the first call. Later calls ignore `stored`, so `load` first. */
  useCounts(stored?: StoredDeaths): DeathCounts {
    const store = (): Promise<unknown> => this.#store.storeDeaths();
    this.counts ??= new DeathCounts(this.#owner.deathWatch, this.#life.fullKey, store, stored);
    return this.counts;
  }

  /**
   * Takes the counts from the key's stored value. An alarm that was overdue when this host got the key's
   * shard (`claimedMs`) may have ended the OS process of the last host, so it starts with one death.
   */
  load(loaded: Envelope): void {
    const { storage, alarms } = this.#owner;
    const { key } = this.#life;
    if (loaded.deaths !== undefined) this.useCounts(loaded.deaths);
    for (const [alarm, atMs] of entriesOf(loaded)) {
      // An alarm with failed attempts has already rung on this host, and the OS process has survived.
      const isInherited = atMs <= alarms.claimedMs && alarms.failing.attempts(key, alarm) === 0;
      // Without a storage, an alarm would not have outlasted a crash of the last host.
      if (isInherited && storage !== undefined) this.useCounts().inherit({ alarm });
    }
  }

  /** Returns the field that each write of the key must include. */
  saved(): Pick<Envelope, 'deaths'> {
    return deathsIn({ deaths: this.counts?.stored() });
  }

  /**
   * Takes back the marks of this process, so that the work which its end interrupts does not count as a
   * crash. Call it as soon as it is certain that the process ends. Only the first call counts. The moment
   * depends on `why`:
   *
   * - `shutdown`: when the process is told to stop, because the running handler may outlast the node.
   * - `idle`: after the process has made its final state, because until then it may still stay.
   * - others: after the running handler, which may still end the OS process.
   */
  leaves(why: Leave): void {
    // After a move, code of the work may go on here and end this OS process, so some marks must stay.
    const nodeStays = why === 'moved' && !this.#owner.deathWatch.isLeaving();
    const hasMarks = this.counts?.close(nodeStays);
    // Skip the write if another process may have opened this key, because fencing would refuse it. The
    // marks that stay in the storage are harmless: they count as crashes only if this node has ended.
    if (hasMarks && !mayHaveRival(why, this.#owner)) void this.#store.storeDeaths();
  }

  // ---- Alarms ----

  /** Whether an alarm that is due must ask for admission, because it or other work is under suspicion. */
  mustAsk(alarm: string): boolean {
    return this.counts?.has({ alarm }) || this.#owner.deathWatch.turns.holdsOthers;
  }

  /** Returns whether the alarm may ring now. If the alarm must wait, `resume` is called when it may. */
  admit(alarm: string, resume: () => void): boolean {
    // No write precedes an alarm, so the counts must store its mark themselves.
    const isCommitting = false;
    return this.useCounts().ask({ alarm }, resume, isCommitting) === 'runs';
  }

  /** Whether the alarm is stuck, or waits for its admission. */
  holds(alarm: string): boolean {
    return this.counts?.holds({ alarm }) === true;
  }

  /** Runs the handler of an alarm, so that an end of the OS process can be blamed on that alarm. */
  watch(alarm: string, handler: () => unknown): unknown {
    const { deathWatch } = this.#owner;
    const work = { alarm };
    // An alarm that has not asked for admission has no mark, but still needs a blame.
    this.#lastAlarm = this.counts?.begin(work) ?? deathWatch.newBlame(this.#life.fullKey, work);
    return deathWatch.run(this.#lastAlarm, handler);
  }

  /** Clears the count of the alarm. A later uncaught error of its handler no longer counts against it. */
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
    const { stuckAlarms } = this.#owner.alarms;
    const { key } = this.#life;
    this.counts?.forget((id) => {
      // The id of a step has no alarm in it, and its count stays.
      const name = alarmIn(id);
      return name !== undefined && alarms?.timeOf(name) === undefined;
    });
    // `forget` has left only alarms that have a time.
    const stuck = this.#stuckAlarms().map((name) => ({ name, dueMs: alarms!.timeOf(name)! }));
    if (stuck.length > 0) stuckAlarms.set(key, stuck);
    else stuckAlarms.delete(key);
  }

  #stuckAlarms(): string[] {
    return this.counts?.stuck().flatMap((id) => alarmIn(id) ?? []) ?? [];
  }
}
