/**
 * The alarms of one key in one process, for both kinds of state: their handler and their failures.
 * `alarms.ts` has their times, and `deaths/` holds back those in a crash loop. An alarm that is due becomes a
 * message, at which `AlarmRunner.ring` must call, in this order:
 *
 * 1. `begin`, and nothing more if that returns false. Then `callHandler`, as a handler of the key.
 * 2. After a success: `done`, and `attemptEnded` when that is committed or saved.
 * 3. After a failure: `repeat`, unless the process ends. Its host then calls `crashed`.
 *
 * With `state`, `set`, `done` and `clear` run inside a commit point, so they must not throw.
 */
import { describeReason, describeThrown, reasonOf } from '../../../core/process/index.ts';
import type { Envelope } from '../../storage/formats/envelope.ts';
import { entriesOf, type SavedAlarms } from '../../storage/formats/stored-alarms.ts';
import { Alarms, type AlarmTime, isSchedule } from './alarms.ts';
import type { KeyDeaths } from './deaths/index.ts';
import type { Life, StateOwner } from './life.ts';
import { Due } from './own-messages.ts';
import { warn } from './warnings.ts';

/** With this many, each write of the key takes about a millisecond longer. */
const SLOW_ALARMS = 1_000;
const ID_BYTES = 12;

type AlarmHandler = (name: string, details: { readonly attempt: number }) => unknown;

/** What each kind of state does in its own way. */
export interface AlarmRunner {
  readonly isInSetup: boolean;
  /** Runs the handler of an alarm that is due. */
  ring(name: string): unknown;
  /** Stores a change of the alarms that no handler has made. */
  storeAlarms(): Promise<void>;
  /** Whether the handler can start runs and fill an outbox, whose ids come from that of the alarm. */
  readonly needsAlarmIds?: boolean;
  /** Whether many alarms become rows, which a write leaves alone. */
  readonly keepsAlarmsApart?: boolean;
}

export class KeyAlarms {
  /** Set by `../state/kept-alarms.ts` while it stores the alarms: the names whose entries it must renew. */
  changed: Set<string> | undefined;
  readonly #life: Life;
  readonly #owner: StateOwner;
  readonly #runner: AlarmRunner;
  readonly #deaths: KeyDeaths;
  #alarms: Alarms | undefined;
  #onAlarm: AlarmHandler | undefined;
  /** Whether the process has started without a message, and no alarm has rung since. */
  #isStartedForAlarm = false;

  constructor(life: Life, owner: StateOwner, runner: AlarmRunner, deaths: KeyDeaths) {
    this.#life = life;
    this.#owner = owner;
    this.#runner = runner;
    this.#deaths = deaths;
  }

  /** For the head of the key. Undefined if no alarm was ever set in this process. */
  saved(): SavedAlarms | undefined {
    return this.changed === undefined ? this.#alarms?.saved() : this.#alarms!.savedFirst();
  }

  names(): string[] {
    return this.#alarms?.names() ?? [];
  }

  /** Returns the entry of a kept list, which changes whenever the stored form of this one alarm does. */
  savedOf(name: string): string {
    return this.#makeAlarms().savedOf(name);
  }

  /** Whether `set` would change nothing. */
  ignores(name: string, at: AlarmTime | undefined, isSetup: boolean): boolean {
    return this.#alarms?.ignores(name, at, isSetup) === true;
  }

  clear(): void {
    this.#alarms?.clear();
  }

  /** Returns false if the alarm is not due any more. */
  begin(name: string): boolean {
    return this.#alarms!.begin(name);
  }

  repeats(name: string): boolean {
    return this.#alarms!.repeats(name);
  }

  causeOf(name: string): string | undefined {
    return this.#alarms!.causeOf(name);
  }

  renewId(name: string): void {
    if (this.has(name)) this.#alarms!.renewId(name);
    this.changed?.add(name);
  }

  /** From now on, a crash of the process is no failure of the alarm. */
  attemptEnded(): void {
    this.#alarms!.attempted = undefined;
  }

  onAlarm(handler: AlarmHandler): void {
    if (this.#onAlarm !== undefined && this.#onAlarm !== handler && this.#runner.isInSetup)
      throw new TypeError(
        `the setup of ${this.#life.fullKey} calls self.onAlarm() twice, so the first handler would never run. Set one handler for all alarms, and tell them apart by its argument, the name`,
      );
    this.#onAlarm = handler;
  }

  get hasHandler(): boolean {
    return this.#onAlarm !== undefined;
  }

  has(name: string): boolean {
    return this.#alarms?.timeOf(name) !== undefined;
  }

  get size(): number {
    return this.#alarms?.size ?? 0;
  }

  get exist(): boolean {
    return this.size > 0;
  }

  get weight(): number {
    return this.#alarms?.weight ?? 0;
  }

  /** In milliseconds since 1970. */
  get nextMs(): number | undefined {
    const leftMs = this.#alarms?.leftMs;
    return leftMs === undefined ? undefined : this.#life.clock.wallMs() + leftMs;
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
    const { alarms, storage, definition } = this.#owner;
    const alarm = this.#alarms?.attempted;
    if (alarm === undefined) {
      if (this.#isStartedForAlarm) alarms.startFailed(this.#life.key);
      return false;
    }
    this.#alarmFailed(alarm, reason);
    if (storage !== undefined)
      this.#life.system.logger.infoOncePerHour(
        'process',
        'alarm repeated',
        this.#failureText(alarm),
        definition.name,
      );
    alarms.set(this.#life.key, this.#life.clock.wallMs());
    return true;
  }

  /** Takes the alarms of the stored state, and the crash counts. */
  load(loaded: Envelope): void {
    this.#deaths.load(loaded);
    if (entriesOf(loaded).length > 0) this.#makeAlarms().load(loaded);
    this.#deaths.logStuckAlarms();
  }

  /** Lets a stuck alarm ring again, or skips this time of it. Returns false if the alarm is not stuck. */
  async release(name: string, rings: boolean): Promise<boolean> {
    if (!this.#deaths.release(name)) return false;
    if (rings) this.#alarms!.restart();
    else this.#alarms!.skip(name);
    this.changed?.add(name);
    await this.#runner.storeAlarms();
    this.forgetFailures();
    return true;
  }

  #ringOrWait(name: string): unknown {
    const alarms = this.#alarms!;
    const restart = (): void => alarms.restart();
    const mustWait = this.#deaths.mustAsk(name) && alarms.hasCome(name) && !this.#deaths.admit(name, restart);
    return mustWait ? restart() : this.#runner.ring(name);
  }

  /** For a handler that has succeeded. */
  done(name: string): void {
    this.#alarms!.done(name);
    this.changed?.add(name);
    this.#deaths.succeeded(name);
  }

  #makeAlarms(): Alarms {
    this.#alarms ??= new Alarms({
      clock: this.#life.clock,
      post: (work) => this.#life.process.post(new Due(work, true)),
      ring: (name) => this.#ringOrWait(name),
      pace: (work) => this.#owner.pacer.add('alarms', 'message', work),
      newId: () =>
        this.#runner.needsAlarmIds
          ? Buffer.from(this.#life.system.random.bytes(ID_BYTES)).toString('base64url')
          : undefined,
      pauseMs: (name) =>
        this.#deaths.holds(name)
          ? Number.POSITIVE_INFINITY
          : this.#owner.alarms.failing.pauseMs(this.#life.key, name),
    });
    return this.#alarms;
  }

  /** @param causedId - from the cause of the handler that sets the alarm (`../state/ids.ts`) */
  set(name: string, at: AlarmTime | undefined, isSetup: boolean, causedId?: Buffer): void {
    const alarms = this.#makeAlarms();
    if (alarms.ignores(name, at, isSetup)) return;
    // The setup and the handler run again after a failure. They must not shorten the pause.
    if (!isSetup && name !== alarms.attempted)
      this.#owner.alarms.failing.forget(this.#life.key, (one) => one === name);
    if (at !== undefined && !isSchedule(at) && alarms.repeats(name))
      warn(this.#life, {
        code: 'ALARM_SCHEDULE_REPLACED',
        what: `has replaced the cron schedule of its alarm "${name}" with one time, so it repeats no more`,
        cure: 'Give each alarm its own name, as in self.alarm(at, name). To end a schedule, set undefined first',
      });
    if (alarms.size === SLOW_ALARMS && !this.has(name) && at !== undefined && !this.#runner.keepsAlarmsApart)
      warn(this.#life, {
        code: 'TOO_MANY_ALARMS',
        what: `has more than ${SLOW_ALARMS} alarms, and each write of the key stores all of them`,
        cure: 'Use the option state with SQLite or PostgreSQL, or set one alarm for the earliest time',
      });
    alarms.set(name, at, isSetup, causedId?.toString('base64url', 0, ID_BYTES));
    this.changed?.add(name);
    // A postponed alarm must not hold back other suspects of a crash loop, or count as begun.
    const { counts } = this.#deaths;
    if (counts?.has({ alarm: name }) && !alarms.hasCome(name)) {
      counts.withdraw({ alarm: name });
      alarms.restart();
    }
    this.#deaths.alarmsChanged(this.#alarms);
  }

  callHandler(name: string): unknown {
    const { alarms } = this.#owner;
    this.#isStartedForAlarm = false;
    alarms.startSucceeded(this.#life.key);
    const call = (): unknown => {
      if (this.#onAlarm === undefined)
        throw new TypeError(
          `${this.#life.fullKey} has no handler for its alarm "${name}". Call self.onAlarm() in the setup`,
        );
      return this.#onAlarm(name, { attempt: alarms.failing.attempts(this.#life.key, name) + 1 });
    };
    return this.#deaths.watch(name, call);
  }

  /** For a handler that has failed, if the process goes on. */
  repeat(name: string, error: unknown): void {
    this.#alarmFailed(name, reasonOf(error));
    this.#life.report('ALARM_FAILED', `${this.#failureText(name)}: ${describeThrown(error)}`, {
      thrown: error,
    });
    this.#alarms!.attempted = undefined;
    this.#alarms!.failed();
    this.forgetFailures();
  }

  #alarmFailed(name: string, reason: unknown): void {
    const { alarms, definition } = this.#owner;
    alarms.failing.add(this.#life.key, name, describeReason(reason));
    this.#life.system.telemetry.count(`entity.alarm_failed.${definition.name}`);
  }

  #failureText(name: string): string {
    const { key, fullKey } = this.#life;
    const attempt = this.#owner.alarms.failing.attempts(key, name);
    return `the alarm "${name}" of ${fullKey} has failed in attempt ${attempt}, and is repeated`;
  }

  /** Tells the host which alarms no longer fail or are stuck. Call this after each change of the alarms. */
  forgetFailures(): void {
    this.#owner.alarms.failing.forget(this.#life.key, (name) => this.#alarms?.isDue(name) !== true);
    this.#deaths.alarmsChanged(this.#alarms);
  }
}
