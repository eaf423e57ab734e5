/**
 * The alarms of one key in one process, for both kinds of state: their handler, their failures, and the
 * deaths of OS processes (`deaths/`), whose counts the key's tasks share. `alarms.ts` has their times and
 * timer.
 *
 * When an alarm is due, it becomes a message to the process. At its turn, the kind of state runs
 * `callHandler` between `begin` and `done`, in its own way of handlers, and stores the result.
 */
import { describeReason, describeThrown, type ProcessSystem, reasonOf } from '../../process/index.ts';
import { deathsIn, type Envelope, type StoredDeaths } from '../../storage/envelope.ts';
import { entriesOf, type SavedAlarms } from '../../storage/stored-alarms.ts';
import { Alarms, type AlarmTime } from './alarms.ts';
import { DeathCounts } from './deaths/counts.ts';
import type { Blame } from './deaths/watch.ts';
import { alarmIn, describeWork, whyStuck } from './deaths/work.ts';
import type { Leave } from './key-machine.ts';
import { type Life, mayHaveRival, type StateOwner } from './life.ts';
import { Due } from './own-messages.ts';
import { warn } from './warnings.ts';

/** To fire this many takes seconds, and twice as many four times as long. */
const MANY_ALARMS = 1_000;

export type AlarmHandler = (name: string, details: { readonly attempt: number }) => unknown;

/** What each kind of state does in its own way. */
export interface AlarmRunner {
  /** Runs the handler of an alarm that is due. */
  ring(name: string): unknown;
  /** Stores the deaths without the changes of a running handler. Never rejects. */
  storeDeaths(): Promise<unknown>;
  /** Stores a change of the alarms that no handler has made. */
  storeAlarms(): Promise<void>;
}

export class KeyAlarms {
  /** Undefined unless the key has tasks, or alarms that may have ended an OS process. */
  deaths: DeathCounts | undefined;
  readonly #life: Life;
  readonly #owner: StateOwner;
  readonly #kind: AlarmRunner;
  #alarms: Alarms | undefined;
  #onAlarm: AlarmHandler | undefined;
  /** Of the last handler. */
  #origin: Blame | undefined;
  /** Whether the process has started without a message, and no alarm has rung since. */
  #isStartedForAlarm = false;

  constructor(life: Life, owner: StateOwner, kind: AlarmRunner) {
    this.#life = life;
    this.#owner = owner;
    this.#kind = kind;
  }

  get #system(): ProcessSystem {
    return this.#life.process.system;
  }

  /** Undefined if no alarm was ever set in this process. */
  saved(): SavedAlarms | undefined {
    return this.#alarms?.saved();
  }

  savedDeaths(): Pick<Envelope, 'deaths'> {
    return deathsIn({ deaths: this.deaths?.stored() });
  }

  /** Whether the alarm has this schedule already. */
  follows(name: string, at: AlarmTime | undefined): boolean {
    return this.#alarms?.follows(name, at) === true;
  }

  clear(): void {
    this.#alarms?.clear();
  }

  /** Returns false if the alarm is not due any more. */
  begin(name: string): boolean {
    return this.#alarms!.begin(name);
  }

  /**
   * Called when the end of the handler is stored or committed, so that a crash is no failure of the alarm.
   */
  attemptEnded(): void {
    this.#alarms!.attempted = undefined;
  }

  onAlarm(handler: AlarmHandler): void {
    if (this.#onAlarm !== undefined && this.#onAlarm !== handler) {
      const line = `${this.#life.fullKey} has called self.onAlarm() again, which replaces the first handler. Set one handler for all alarms, and tell them apart by its argument, the name`;
      this.#system.logger.oncePerHour('process', `onAlarm of ${this.#owner.definition.name}`, line, 'warn');
    }
    this.#onAlarm = handler;
  }

  has(name: string): boolean {
    return this.#alarms?.timeOf(name) !== undefined;
  }

  get exist(): boolean {
    return this.#alarms !== undefined && this.#alarms.size > 0;
  }

  /** In milliseconds since 1970. */
  get nextMs(): number | undefined {
    const leftMs = this.#alarms?.leftMs;
    return leftMs === undefined ? undefined : this.#system.clock.wallMs() + leftMs;
  }

  /** Called when the wall clock has jumped, for example because the machine has slept. */
  restartTimers(): void {
    this.#alarms?.restart();
  }

  /** Called when the process has ended. A timer would keep the process in memory, and the program running. */
  stopTimers(): void {
    this.#alarms?.stop();
  }

  /** Tells the host when the stored key is due, as a save does, in case that this process crashes before. */
  loaded(dueMs: number | undefined): void {
    this.#isStartedForAlarm = !this.#life.process.mailbox?.length;
    if (dueMs !== undefined) this.#owner.alarms.set(this.#life.key, dueMs);
  }

  /** Returns whether an alarm was ringing. With a storage, it is repeated then. */
  crashed(reason: unknown): boolean {
    const { alarms, storage } = this.#owner;
    const alarm = this.#alarms?.attempted;
    if (alarm === undefined) {
      if (this.#isStartedForAlarm) alarms.startFailed(this.#life.key);
      return false;
    }
    this.#alarmFailed(alarm, reason);
    if (storage !== undefined) this.#warnOfRepeat(alarm);
    alarms.set(this.#life.key, this.#system.clock.wallMs());
    return true;
  }

  /**
   * Called as soon as it is certain that the process leaves. What it interrupts has caused no death. Only the
   * first call counts, and the moment depends on the order:
   *
   * - `shutdown`: when the order arrives, because the running handler may outlast the node.
   * - `idle`: after the final state, because the process may still stay.
   * - others: after the running handler, which may still end the OS process.
   */
  leaves(why: Leave): void {
    const hasMarks = this.deaths?.close(why === 'moved' && !this.#owner.deathWatch.isLeaving());
    // The write of a rival would fail. Its node stays, so its marks do not count.
    if (hasMarks && !mayHaveRival(why, this.#owner)) void this.#kind.storeDeaths();
  }

  makeDeaths(stored?: StoredDeaths): DeathCounts {
    this.deaths ??= new DeathCounts(
      this.#owner.deathWatch,
      this.#life.fullKey,
      () => this.#kind.storeDeaths(),
      stored,
    );
    return this.deaths;
  }

  /** Takes the alarms and the deaths of the stored state. */
  load(loaded: Envelope): void {
    const { storage, alarms, deathWatch } = this.#owner;
    if (loaded.deaths !== undefined) this.makeDeaths(loaded.deaths);
    const entries = entriesOf(loaded);
    for (const [alarm, atMs] of entries) {
      const isInherited = atMs <= alarms.claimedMs && alarms.failing.attempts(this.#life.key, alarm) === 0;
      if (isInherited && storage !== undefined) this.makeDeaths().inherit({ alarm });
    }
    if (entries.length > 0) this.#makeAlarms().load(loaded);
    for (const alarm of this.#stuckAlarms()) {
      const [work, { fullKey }] = [{ alarm }, this.#life];
      deathWatch.logStuck(
        work,
        fullKey,
        `${describeWork(work, fullKey)} is stuck: ${whyStuck(work, fullKey)}`,
      );
    }
  }

  #stuckAlarms(): string[] {
    return this.deaths?.stuck().flatMap((id) => alarmIn(id) ?? []) ?? [];
  }

  /** Lets a stuck alarm ring again, or skips this time of it. Returns false if it is not stuck. */
  async release(name: string, rings: boolean): Promise<boolean> {
    if (!this.#stuckAlarms().includes(name)) return false;
    this.deaths!.clear({ alarm: name });
    if (rings) this.#alarms!.restart();
    else this.#alarms!.skip(name);
    await this.#kind.storeAlarms();
    this.forgetFailures();
    return true;
  }

  #ringOrWait(name: string): unknown {
    const [alarms, work] = [this.#alarms!, { alarm: name }];
    const restart = (): void => alarms.restart();
    const needsTrial = this.deaths?.has(work) || this.#owner.deathWatch.turns.holdsOthers;
    const mustWait =
      needsTrial && this.#isDue(name) && this.makeDeaths().ask(work, restart, false) !== 'runs';
    return mustWait ? restart() : this.#kind.ring(name);
  }

  #isDue(name: string): boolean {
    return this.#alarms!.isDue(name) || this.#alarms!.timeOf(name)! <= this.#system.clock.wallMs();
  }

  /** For a handler that has succeeded. */
  done(name: string): void {
    this.#alarms!.done(name);
    this.deaths?.clear({ alarm: name });
    if (this.#origin !== undefined) this.#origin.countsUntilMs = Number.NEGATIVE_INFINITY;
  }

  #makeAlarms(): Alarms {
    this.#alarms ??= new Alarms({
      clock: this.#system.clock,
      ring: (name) => this.#life.process.post(new Due(() => this.#ringOrWait(name))),
      pace: (work) => this.#owner.pacer.add('alarms', 'message', work),
      pauseMs: (name) =>
        this.deaths?.holds({ alarm: name })
          ? Number.POSITIVE_INFINITY
          : this.#owner.alarms.failing.pauseMs(this.#life.key, name),
    });
    return this.#alarms;
  }

  set(name: string, at: AlarmTime | undefined, isSetup: boolean): void {
    const alarms = this.#makeAlarms();
    if (alarms.follows(name, at)) return;
    // The setup and the handler run again after a failure. They must not shorten the pause.
    if (!isSetup && name !== alarms.attempted)
      this.#owner.alarms.failing.forget(this.#life.key, (one) => one === name);
    if (typeof at === 'number' && alarms.repeats(name))
      warn(this.#life, {
        what: `has replaced the cron schedule of its alarm "${name}" with one time, so it repeats no more`,
        cure: 'Give each alarm its own name, as in self.alarm(at, name). To end a schedule, set undefined first',
      });
    if (alarms.size === MANY_ALARMS && !this.has(name) && at !== undefined)
      warn(this.#life, {
        what: `has more than ${MANY_ALARMS} alarms, and each write of the key stores all of them`,
        cure: 'Keep the times in a table, and set one alarm for the earliest',
      });
    alarms.set(name, at, isSetup);
    // A postponed alarm must not keep its turn or its mark.
    if (this.deaths?.has({ alarm: name }) && !this.#isDue(name)) {
      this.deaths.withdraw({ alarm: name });
      alarms.restart();
    }
    this.#forgetDeaths();
  }

  callHandler(name: string): unknown {
    const { alarms, logError, deathWatch } = this.#owner;
    this.#isStartedForAlarm = false;
    alarms.startSucceeded(this.#life.key);
    if (this.#onAlarm === undefined)
      logError(`${this.#life.fullKey} has no handler for its alarm "${name}": add self.onAlarm()`);
    const call = (): unknown =>
      this.#onAlarm?.(name, { attempt: alarms.failing.attempts(this.#life.key, name) + 1 });
    const work = { alarm: name };
    this.#origin = this.deaths?.begin(work) ?? deathWatch.origin(this.#life.fullKey, work);
    return deathWatch.run(this.#origin, call);
  }

  /** For a handler that has failed, if the process goes on. */
  repeat(name: string, error: unknown): void {
    this.#owner.logError(`an alarm of ${this.#life.fullKey} failed: ${describeThrown(error)}`, error);
    this.#alarmFailed(name, reasonOf(error));
    this.#warnOfRepeat(name);
    this.#alarms!.attempted = undefined;
    this.#alarms!.failed();
    this.forgetFailures();
  }

  #alarmFailed(name: string, reason: unknown): void {
    const { alarms, definition } = this.#owner;
    alarms.failing.add(this.#life.key, name, describeReason(reason));
    this.#system.telemetry.count(`entity.alarm_failed.${definition.name}`);
  }

  #warnOfRepeat(name: string): void {
    const { alarms, definition } = this.#owner;
    const line = `the alarm "${name}" of ${this.#life.fullKey} has failed in attempt ${alarms.failing.attempts(this.#life.key, name)}, and is repeated. \`beamish entities\` lists the failing alarms`;
    this.#system.logger.oncePerMinute('process', `failing alarms of ${definition.name}`, line);
  }

  /** Forgets the failures of the alarms that are no longer due. */
  forgetFailures(): void {
    this.#owner.alarms.failing.forget(this.#life.key, (name) => this.#alarms?.isDue(name) !== true);
    this.#forgetDeaths();
  }

  /** An alarm keeps its deaths when it gets a new time, because a setup may set it at each start. */
  #forgetDeaths(): void {
    const { stuckAlarms } = this.#owner.alarms;
    this.deaths?.forget((id) => {
      const name = alarmIn(id);
      return name !== undefined && !this.has(name);
    });
    const stuck = this.#stuckAlarms().map((name) => ({ name, dueMs: this.#alarms!.timeOf(name)! }));
    if (stuck.length > 0) stuckAlarms.set(this.#life.key, stuck);
    else stuckAlarms.delete(this.#life.key);
  }
}
