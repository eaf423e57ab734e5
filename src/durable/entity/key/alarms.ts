/**
 * The times of one key's alarms, and their one timer. Only `key-alarms.ts` calls this class.
 *
 * An alarm is first *planned*. When its time comes, the timer posts `ring` to the process, and `begin` makes
 * the alarm *due*. It stays due until `done`: after `failed`, it rings again. So one name can have two times,
 * a due one and the next one. Times follow the wall clock, so call `restart` when that has jumped.
 *
 * With `state`, an alarm also has an *id*, from which the ids of its handler's runs and sends follow
 * (`causeOf`, and `../state/ids.ts`). New work must never get the cause of earlier work.
 */
import type { Clock, TimerHandle } from '../../../core/platform/clock.ts';
import { type KeptAlarm, type SavedAlarms, toSaved } from '../../storage/formats/stored-alarms.ts';
import { nextTime, type Schedule } from './cron.ts';
import { Timetable } from './timetable.ts';

/** Milliseconds since 1970, such a time that was given as a delay, or all times of a schedule. */
export type AlarmTime = number | { readonly delayEndsMs: number } | Schedule;

export const isSchedule = (at: AlarmTime | undefined): at is Schedule =>
  typeof at === 'object' && 'cron' in at;

/**
 * Begins the id of an alarm that a handler with a cause has set with a delay. After a restore, that handler
 * runs at another time, so the id alone must name the alarm, and fires only once. It is stored, and no other
 * id begins with it, because those are Base64URL.
 */
const DELAYED = '~';

interface AlarmsOwner {
  readonly clock: Clock;
  /** Runs `work` as a message of the process. */
  post(work: () => unknown): void;
  /** Called in such a message when an alarm is due. Its handler must run between `begin` and `done`. */
  ring(name: string): unknown;
  /** Runs `work` when the node has time for it. */
  pace(work: () => void): void;
  /** How long an alarm must wait because its handler has failed. Infinity if it waits for `restart`. */
  pauseMs(name: string): number;
  /** Returns a random id. Undefined if the key has no `state`, and so neither tasks nor an outbox. */
  newId(): string | undefined;
}

export class Alarms {
  /** The alarm whose handler runs, or whose end is being saved. */
  attempted: string | undefined;
  readonly #clock: Clock;
  readonly #owner: AlarmsOwner;
  readonly #planned = new Timetable();
  /**
   * Alarms whose handler has begun, or whose time was missed. They stay here until the handler is done, so
   * that a crash does not lose them, even if the handler has already set the next alarm of the same name.
   */
  readonly #due = new Timetable();
  readonly #schedules = new Map<string, Schedule>();
  /** An alarm keeps its id only while its times advance, so an id and a time never fire together twice. */
  readonly #ids = new Map<string, string>();
  /** The alarm whose handler runs. */
  #ringing: string | undefined;
  /** The id of the last alarm that has rung, if that id begins with `DELAYED`. */
  #usedId: string | undefined;
  /** How many calls of `ring` wait in the mailbox. A timer would post them again, so none runs meanwhile. */
  #posted = 0;
  #timer: TimerHandle | undefined;

  constructor(owner: AlarmsOwner) {
    this.#clock = owner.clock;
    this.#owner = owner;
  }

  isDue(name: string): boolean {
    return this.#due.has(name);
  }

  /** Whether the alarm is due, or its planned time has come. */
  hasCome(name: string): boolean {
    return this.#due.has(name) || this.#planned.get(name)! <= this.#clock.wallMs();
  }

  /** When the alarm of this name is or was due. Undefined if there is none. */
  timeOf(name: string): number | undefined {
    return this.#due.get(name) ?? this.#planned.get(name);
  }

  /** Names this one time of the alarm. Undefined if it has no id, as when 0.3.0 has set it. */
  causeOf(name: string): string | undefined {
    const id = this.#ids.get(name);
    return this.#delayedId(name) ?? (id && `${id} ${this.timeOf(name)}`);
  }

  #delayedId(name: string): string | undefined {
    const id = this.#ids.get(name);
    return id?.startsWith(DELAYED) ? id : undefined;
  }

  renewId(name: string, id = this.#owner.newId()): void {
    if (id !== undefined) this.#ids.set(name, id);
  }

  /** The time until the next alarm rings. Undefined if there is none. */
  get leftMs(): number | undefined {
    if (this.size === 0) return undefined;
    const nowMs = this.#clock.wallMs();
    let leastMs = Number.POSITIVE_INFINITY;
    for (const times of [this.#due, this.#planned])
      for (const [name, atMs] of times.earliestFirst()) {
        if (atMs - nowMs >= leastMs) break;
        leastMs = Math.min(leastMs, Math.max(atMs - nowMs, this.#owner.pauseMs(name)));
      }
    return leastMs;
  }

  get size(): number {
    return this.#planned.size + this.#due.size;
  }

  get weight(): number {
    return this.#planned.weight + this.#due.weight;
  }

  load({ alarms, moreAlarms = [], schedules = [], alarmIds = [] }: SavedAlarms): void {
    for (const [name, id] of alarmIds) this.#ids.set(JSON.parse(name), id);
    for (const [name, cron, timeZone] of schedules) this.#schedules.set(JSON.parse(name), { cron, timeZone });
    const nowMs = this.#clock.wallMs();
    const more = moreAlarms.map(([name, atMs]) => [JSON.parse(name) as string, atMs] as const);
    for (const [name, atMs] of [...more, ...Object.entries(alarms)])
      (atMs <= nowMs && !this.#due.has(name) ? this.#due : this.#planned).set(name, atMs);
    this.restart();
  }

  saved(): SavedAlarms {
    const schedules = Array.from(
      this.#schedules,
      ([name, { cron, timeZone }]) => [JSON.stringify(name), cron, timeZone] as const,
    );
    const ids = Array.from(this.#ids, ([name, id]) => [JSON.stringify(name), id] as const);
    return toSaved([...this.#planned.all(), ...this.#due.all()], schedules, ids);
  }

  /** As `saved`, with only the time of the earliest alarm. */
  savedFirst(): SavedAlarms {
    const firsts = [this.#planned, this.#due].flatMap((times) => times.earliestFirst().take(1).toArray());
    const [first] = firsts.sort((one, other) => one[1] - other[1]);
    return toSaved(first === undefined ? [] : [[first[0], first[1]]], []);
  }

  names(): string[] {
    return [...this.#planned.all(), ...this.#due.all()].map(([name]) => name);
  }

  /** Returns all that `saved` has of this name, as JSON. */
  savedOf(name: string): string {
    const times = [this.#planned.get(name), this.#due.get(name)].filter((atMs) => atMs !== undefined);
    const schedule = this.#schedules.get(name);
    const id = this.#ids.get(name) ?? null;
    const kept: KeptAlarm = [name, times, id, schedule ? [schedule.cron, schedule.timeZone] : null];
    return JSON.stringify(kept);
  }

  repeats(name: string): boolean {
    return this.#schedules.has(name);
  }

  /**
   * Whether the alarm stays as it is, because it has this schedule already, or its next time comes before
   * the end of the setup's delay. Otherwise each restart would postpone it.
   */
  ignores(name: string, at: AlarmTime | undefined, isSetup: boolean): boolean {
    if (typeof at !== 'object') return false;
    const own = this.#schedules.get(name);
    if (isSchedule(at)) return own?.cron === at.cron && own.timeZone === at.timeZone;
    return isSetup && own === undefined && (this.#planned.get(name) ?? Infinity) <= at.delayEndsMs;
  }

  /**
   * Replaces the alarm of this name, even if it is due. But its own handler and the setup only plan the next
   * one: the handler may still fail, and the setup also runs when the process starts for that alarm.
   * @param causedId - the same each time the calling handler runs. Undefined if that handler has no cause
   */
  set(name: string, at: AlarmTime | undefined, isSetup: boolean, causedId?: string): void {
    const atMs =
      typeof at !== 'object' ? at : isSchedule(at) ? nextTime(at, this.#clock.wallMs()) : at.delayEndsMs;
    if (isSchedule(at)) this.#schedules.set(name, at);
    else this.#schedules.delete(name);
    const isNext = atMs !== undefined && (name === this.#ringing || (isSetup && atMs > this.#clock.wallMs()));
    if (atMs === undefined) this.#ids.delete(name);
    else this.#chooseId(name, atMs, typeof at === 'object' && !isSchedule(at), causedId);
    if (!isNext) this.#due.delete(name);
    if (atMs === undefined) this.#planned.delete(name);
    else this.#planned.set(name, atMs);
    this.restart();
  }

  /** Renews the id of an alarm if its new time needs that. Call this while `timeOf` has the old time. */
  #chooseId(name: string, atMs: number, isDelay: boolean, causedId: string | undefined): void {
    const oldMs = this.timeOf(name) ?? Number.POSITIVE_INFINITY;
    // The old id may have fired with this time.
    const mayRepeat = atMs < oldMs || (atMs === oldMs && name === this.#ringing);
    // A `DELAYED` id would hide the new time from `causeOf`.
    const replacesDelayed = causedId !== undefined && this.#delayedId(name) !== undefined;
    if (causedId !== undefined && isDelay) this.renewId(name, DELAYED + causedId);
    else if (mayRepeat || replacesDelayed) this.renewId(name, causedId);
  }

  /** Returns false if the alarm was removed or postponed since `ring` was called. */
  begin(name: string): boolean {
    if (!this.hasCome(name) || this.#owner.pauseMs(name) > 0) {
      this.restart();
      return false;
    }
    if (!this.#due.has(name)) {
      this.#due.set(name, this.#planned.get(name)!);
      this.#planned.delete(name);
    }
    this.#ringing = name;
    this.#usedId = this.#delayedId(name);
    this.attempted = name;
    return true;
  }

  /** The times of a schedule that have passed meanwhile are left out. */
  done(name: string): void {
    const schedule = this.#schedules.get(name);
    const nextMs = schedule && nextTime(schedule, Math.max(this.#clock.wallMs(), this.#due.get(name) ?? 0));
    if (nextMs === undefined) this.#schedules.delete(name);
    else this.#planned.set(name, nextMs);
    if (!this.#planned.has(name)) this.#ids.delete(name);
    else if (!this.#ids.has(name) || this.#ids.get(name) === this.#usedId) this.renewId(name);
    this.#ringing = undefined;
    this.#due.delete(name);
    this.restart();
  }

  /** Leaves out the time that `timeOf` returns, and a next one that is overdue too. */
  skip(name: string): void {
    if (!this.#due.has(name) || this.#planned.get(name)! <= this.#clock.wallMs()) this.#planned.delete(name);
    this.done(name);
  }

  /** Call this instead of `done` if the handler has thrown. The alarm stays due. */
  failed(): void {
    this.#ringing = undefined;
    this.restart();
  }

  clear(): void {
    this.#schedules.clear();
    this.#ids.clear();
    this.#planned.clear();
    this.#due.clear();
    this.#ringing = undefined;
    this.stop();
  }

  /** Sets the timer for the first alarm that may ring. Call this after each change. */
  restart(): void {
    this.stop();
    if (this.#posted > 0) return;
    const { leftMs } = this;
    if (leftMs === undefined || leftMs === Number.POSITIVE_INFINITY) return;
    // While this waits in the pacer, another timer may replace this one.
    const ring = (): unknown => this.#timer === timer && this.#ringDue();
    const timer: TimerHandle = this.#clock.setTimeout(() => this.#owner.pace(ring), Math.max(0, leftMs));
    this.#timer = timer;
  }

  #ringDue(): void {
    const nowMs = this.#clock.wallMs();
    for (const times of [this.#due, this.#planned])
      for (const [name, atMs] of times.earliestFirst()) {
        if (atMs > nowMs) break;
        if (this.#owner.pauseMs(name) > 0) continue;
        this.#posted += 1;
        this.#owner.post(() => {
          this.#posted -= 1;
          return this.#owner.ring(name);
        });
      }
    // Otherwise the last of these alarms starts the timer: in `done` or `failed`, or if it cannot begin.
    if (this.#posted === 0) this.restart();
  }

  stop(): void {
    this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}
