/**
 * One key with `state` in one process: the `KeyState` that the key's process drives. A *key* is one instance
 * of an entity, and its *setup* is the user's function that returns the methods. This class builds the parts
 * of the key, and connects them with the process (`life`), its host (`owner`) and the storage (`#writer`).
 *
 * - A *handler* is one run of a method, an alarm or the setup. Its end is a *commit point*, at which
 *   `transaction` takes the changes of all parts together. One write may carry several commit points.
 * - The *gate* holds answers and messages back until the commit points before them are durable. After a
 *   failure of the storage its phase is `failed` for good, and the process leaves.
 * - A *part* is stored beside the state: alarms, feeds (logs of events), rows (of tables), kept lists (the
 *   entries of the outbox and of task queues), tasks and the outbox. The last two are *working parts*, which
 *   also act between handlers. Most keys have only a state, so a part is made when it is first needed.
 * - A *receipt* is the stored outcome of a call with an idempotency key.
 * - An *envelope* is the stored value. Its `lists` have the receipts and the parts, apart from alarms. It is
 *   *absent* if the key does not exist, but still has receipts or an outbox.
 * - The *token* fences writes: the storage refuses this process once another one has opened the key.
 *
 * | Section | What it does |
 * |---|---|
 * | The parts | makes each part at its first use |
 * | The start | `load` reads the storage, and `begin` runs the setup |
 * | Messages, For `self` | pass messages, alarms and the uses of `self` on to the parts |
 * | Commit points | asks for writes |
 * | For `Rows`, For the `Writer` | `take` builds the envelope of each write. A failure restarts the process |
 * | For the host | says whether the key has work, and when it next needs a process |
 * | The end | `stop` lets the parts finish, and `ended` closes them |
 *
 * A process can also run *without its setup*, for a key that does not exist. Such a process only delivers the
 * outbox of a removed key, or answers Beamish's own messages, and then leaves.
 *
 * After `load`, a key is in one of four cases. `transaction.existence` tells them apart as of the last commit
 * point: `#exists` and `isRemoved` only read that field. `#hasSetup` never changes after `load`.
 *
 * | Case | `existence` | `#hasSetup` | What a write stores |
 * |---|---|---|---|
 * | A state was loaded, or a commit has changed something | `exists` | true | an envelope with the state |
 * | No state was loaded, and no commit has changed anything | `new` | true | an absent envelope |
 * | No state was loaded, and the setup must not run | `new` | false | an absent envelope |
 * | `self.remove()` has committed, and the process leaves | `removed` | true | an absent envelope, or none |
 *
 * Two other flags describe the storage, which lags behind the commit points. `isAbsent` marks an absent
 * envelope, and `load` takes that for no state. `#writer.isStored` says whether the storage has any envelope,
 * absent or not. So a key may exist and not be stored yet, or be stored and not exist.
 */

import { isPlain, show } from '../../checks.ts';
import { type BeamishError, FencedError, messageOf, OptionsError } from '../../errors.ts';
import {
  asStorageWait,
  deadError,
  describeReason,
  exitError,
  NORMAL,
  type Progress,
  storageFailedReason,
} from '../../process/index.ts';
import {
  COMPOSED_FORMAT,
  type FeedHead,
  type Receipt,
  ROWS_FORMAT,
  type StoredEvent,
} from '../../storage/appended.ts';
import { dueMsOf, type Envelope, isStaged, ONLY_IF_STORED } from '../../storage/envelope.ts';
import { DamagedError } from '../../storage/reader.ts';
import type { RowPage, RowRange } from '../../storage/rows.ts';
import { firstAlarm } from '../../storage/stored-alarms.ts';
import { OUTBOX } from '../../storage/stored-sends.ts';
import { earliest, tasksIn } from '../../storage/stored-tasks.ts';
import { copyOf } from '../../term/copy.ts';
import type { AlarmTime } from '../key/alarms.ts';
import { type DeathStore, KeyDeaths } from '../key/deaths/key-deaths.ts';
import { feedOwnerOf } from '../key/feed.ts';
import type { Feed, FeedOptions } from '../key/feed-interface.ts';
import { type AlarmRunner, KeyAlarms } from '../key/key-alarms.ts';
import type { Leave } from '../key/key-machine.ts';
import type { KeyState, TaskCommand, TaskCommanded } from '../key/key-state.ts';
import { type Life, mayHaveRival, type StateOwner } from '../key/life.ts';
import type { Origin } from '../key/origins.ts';
import { asHandlerWait } from '../key/origins.ts';
import { Due, isOwn, WAKE } from '../key/own-messages.ts';
import { deletedFrom, upgraded, withDefaults } from '../key/upgrade.ts';
import { type Site, warn } from '../key/warnings.ts';
import { Outbox } from '../outbox/index.ts';
import { BEAT_MS } from '../placement/failure-detector.ts';
import { Access } from '../state/access/index.ts';
import { AlarmChanges } from '../state/alarm-changes.ts';
import { audit, warnIfLarge, warnOfGetter } from '../state/audit.ts';
import { Feeds, takeFeed } from '../state/feeds.ts';
import { Gate } from '../state/gate.ts';
import { Handlers } from '../state/handlers.ts';
import type { WorkingPart } from '../state/index.ts';
import { KeptLists } from '../state/kept-lists.ts';
import { Views } from '../state/latest.ts';
import { pauseBeforeRepeats } from '../state/pause.ts';
import { Receipts } from '../state/receipts.ts';
import { Rows, type RowsOwner } from '../state/rows.ts';
import type { Shadow } from '../state/shadow.ts';
import { tableIn } from '../state/table.ts';
import { Transaction, type TransactionOwner } from '../state/transaction.ts';
import { Upgrading } from '../state/upgrading.ts';
import { ALARMS_BYTES, KEY_BYTES, weightOf } from '../state/weight.ts';
import { Writer, type Written } from '../state/writer.ts';
import { Callers } from '../tasks/callers.ts';
import { Tasks } from '../tasks/index.ts';
import { commandTask } from './commands.ts';
import { isOwnCall, SYSTEM_MESSAGES } from './own-methods.ts';
import { type ActorParts, StateActor } from './state-actor.ts';

/** A key can have 1,000 tables, but a log line names only this many. */
const MAX_NAMED = 5;

const NO_PARTS: readonly never[] = [];

/** A failure of `load` that no repetition of a call cures. */
class InterruptedCopyError extends Error {}

export class CommittedState
  implements KeyState, ActorParts, TransactionOwner, AlarmRunner, DeathStore, Written, RowsOwner
{
  readonly life: Life;
  readonly owner: StateOwner;
  readonly alarms: KeyAlarms;
  /** The crash counts of the key's steps and alarms, which detect crash loops. */
  readonly deaths: KeyDeaths;
  readonly gate: Gate;
  readonly transaction: Transaction;
  readonly alarmChanges: AlarmChanges;
  readonly handlers: Handlers;
  /** Decides what a use of `self` does, by whether a handler or other code makes it. */
  readonly access: Access;
  actor: StateActor | undefined;
  /** Undefined unless the code or the storage has a task. */
  tasks: Tasks | undefined;
  /** The readers of `self.latest()`. */
  views: Views | undefined;
  /** A limiter sets these two: to keep its process from being idle, and to set its alarm anew. */
  staysWhile: (() => boolean) | undefined;
  onClockJump: (() => void) | undefined;
  /** Set if `load` has failed. The waiting calls with idempotency keys then go to the next process. */
  repeatsCalls = false;
  readonly #writer: Writer;
  #feeds: Feeds | undefined;
  #receipts: Receipts | undefined;
  #rows: Rows | undefined;
  #kept: KeptLists | undefined;
  /** Unlike `callers` and `outbox`, a read of these two fields makes nothing. */
  usedCallers: Callers | undefined;
  usedOutbox: Outbox | undefined;
  /** The tasks and the outbox, as far as they exist, in that order. */
  #working: readonly WorkingPart[] = NO_PARTS;
  /** False if the key does not exist, and the process only delivers its outbox, or answers Beamish itself. */
  #hasSetup = true;
  /** From `load` until `begin`. */
  #loaded: Envelope | undefined;
  /**
   * When the stored envelope needs a process. While a write is in flight, or after it has failed, the storage
   * may have the old envelope or the new one, so this is the earlier of their times. `nextAlarmMs` is the
   * counterpart for the alarms and working parts in memory.
   */
  #wakeMs: number | undefined;
  /** The heap of the receipts, in bytes. They count only if the storage cannot look one up. */
  #receiptsWeight = 0;

  constructor(life: Life, owner: StateOwner) {
    this.life = life;
    this.owner = owner;
    this.deaths = new KeyDeaths(life, owner, this);
    this.alarms = new KeyAlarms(life, owner, this, this.deaths);
    this.gate = new Gate(owner.leases);
    this.transaction = new Transaction(this.gate, this);
    this.alarmChanges = this.transaction.add(new AlarmChanges(this.alarms));
    this.handlers = new Handlers(life.process, this.transaction, this.gate);
    this.access = new Access(this);
    this.#writer = new Writer(life, owner, this.gate, this);
  }

  get key(): string {
    return this.life.key;
  }

  get fullKey(): string {
    return this.life.fullKey;
  }

  get nowMs(): number {
    return this.life.process.system.clock.wallMs();
  }

  // ---- The parts ----

  get receipts(): Receipts {
    this.#receipts ??= new Receipts([], 0, this.#writer.findReceipt);
    return this.#receipts;
  }

  get feeds(): Feeds {
    return this.#makeFeeds();
  }

  #makeFeeds(heads?: readonly FeedHead[], events?: readonly StoredEvent[]): Feeds {
    this.#feeds ??= this.transaction.add(
      new Feeds(feedOwnerOf(this.life, this.owner), this.access, (what) => this.rowsFor(what), heads, events),
    );
    return this.#feeds;
  }

  get kept(): KeptLists {
    this.#kept ??= this.transaction.add(new KeptLists(() => this.#makeRows()));
    return this.#kept;
  }

  /** Those who wait for the outcomes of the tasks' runs. */
  get callers(): Callers {
    this.usedCallers ??= new Callers(this);
    return this.usedCallers;
  }

  /** The first read declares a newer storage format. The entity's keys then avoid hosts that lack it. */
  get outbox(): Outbox {
    if (this.usedOutbox === undefined) {
      this.owner.usesFormat(COMPOSED_FORMAT);
      this.usedOutbox = this.transaction.add(new Outbox(this, this.kept.named(OUTBOX), SYSTEM_MESSAGES));
      this.#working = [...this.#working, this.usedOutbox];
    }
    return this.usedOutbox;
  }

  /** Throws if the entity has the option `merge`. @param what - the feature that rules that option out */
  refuseMerge(what: string): void {
    const { name, options } = this.life.definition;
    if (options.merge !== undefined)
      throw new OptionsError(
        'merge',
        `${name} has the option merge, which unites only states, so it cannot have ${what}. Keep the data in self.state, or remove merge and use postgres() or a quorum, with which no key runs twice`,
      );
  }

  rowsFor(what: string): Rows {
    this.refuseMerge(what);
    return this.#makeRows();
  }

  #makeRows(lists?: Envelope['lists']): Rows {
    if (this.#rows === undefined) this.owner.usesFormat(ROWS_FORMAT);
    this.#rows ??= this.transaction.add(new Rows(this, lists));
    return this.#rows;
  }

  #makeTasks(lists?: Envelope['lists']): Tasks {
    if (this.tasks === undefined) {
      // Tasks add to feeds while they commit. Of two parts, the one that was added later commits first.
      this.#makeFeeds();
      this.tasks = this.transaction.add(new Tasks(this, lists));
      this.#working = [this.tasks, ...this.#working];
    }
    return this.tasks;
  }

  // ---- The start ----

  /**
   * Reads the key. Returns false if it does not exist and has no work, so that `begin` must not run.
   * @param states - what earlier processes have handed over. `ONLY_IF_STORED` stands for a key that may have
   *   been removed, and that this start must not create
   */
  async load(states: readonly Envelope[]): Promise<boolean> {
    try {
      return await this.#load(states);
    } catch (error) {
      if (error instanceof InterruptedCopyError) throw error;
      this.repeatsCalls = true;
      await pauseBeforeRepeats(this.life);
      throw error;
    }
  }

  async #load(states: readonly Envelope[]): Promise<boolean> {
    const stored = await this.#writer.load(states, {
      key: this.fullKey,
      options: this.life.definition.options,
      report: (text) => this.life.process.system.logger.report('MERGE_FAILED', text, { key: this.fullKey }),
    });
    if (isStaged(stored))
      throw new InterruptedCopyError(
        `the copy of ${this.fullKey} to this storage was interrupted, and other keys may be missing too. Stop the nodes, and copy again into an empty storage: they may have changed this one`,
      );
    const { feeds, events, receipts = [], receiptsUntilMs = 0, isAbsent } = stored?.lists ?? {};
    if (receipts.length > 0 || receiptsUntilMs > 0)
      this.#receipts = new Receipts(receipts, receiptsUntilMs, this.#writer.findReceipt);
    // Of a removed key's tables, only the outbox counts.
    const tables = stored?.lists?.tables?.filter(({ name }) => !isAbsent || name === OUTBOX);
    // The rows come first, because `kept` would otherwise make them without the stored tables.
    if (tables?.length) this.#makeRows({ ...stored!.lists!, tables });
    if (stored?.lists && KeptLists.existIn(stored.lists)) await this.kept.load(stored.lists);
    if (this.#kept?.has(OUTBOX)) this.outbox.wake();
    if (feeds?.length) this.#makeFeeds(feeds, events);
    this.#wakeMs = stored && dueMsOf(stored);
    this.alarms.loaded(stored && firstAlarm(stored));
    this.#noteStuckSends(stored);
    this.#weighReceipts(stored);
    this.#loaded = isAbsent ? undefined : stored;
    if (this.#loaded !== undefined) {
      this.transaction.existence = 'exists';
      return true;
    }
    // The key does not exist, and its setup could create it. So the setup must not run if only Beamish itself
    // asks the key something, or if the start is meant only for a stored key.
    const [isAsked, isOnlyIfStored] = [this.#hasOnlyOwnCalls(), states.includes(ONLY_IF_STORED)];
    if (!isOnlyIfStored && !isAsked) return true;
    this.#hasSetup = false;
    if (isAsked || this.usedOutbox !== undefined) return true;
    // Nothing is left to do. The host can drop what it knows of the failing and stuck alarms of the key.
    this.alarms.forgetFailures();
    // The absent envelope was kept only for its receipts, and the last one has expired.
    if (isAbsent && receiptsUntilMs <= this.nowMs) await this.#writer.remove();
    return false;
  }

  /** Whether the process was started for calls of Beamish itself, and has no message of the user. */
  #hasOnlyOwnCalls(): boolean {
    const { mailbox } = this.life.process;
    const messages = Array.from({ length: mailbox?.length ?? 0 }, (_, at) => mailbox!.at(at));
    return messages.some(isOwnCall) && messages.every((one) => isOwn(one) || isOwnCall(one));
  }

  /**
   * Runs the setup. Its changes are stored, but the defaults from the option `state` alone cause no write.
   */
  begin(): unknown {
    const { options, getter } = this.life.definition;
    const loaded = this.#loaded;
    this.#loaded = undefined;
    const isOld = loaded !== undefined && loaded.version !== (options.version ?? 1);
    // `Upgrading` watches the user's `upgrade`, to warn of the fields that it loses.
    const upgrading = isOld && isPlain(loaded.state) ? new Upgrading(loaded.state as object) : undefined;
    const given = upgrading ? { ...loaded!, state: upgrading.argument } : loaded;
    const { state: saved, deleted } = upgraded(given, options, this.fullKey) ?? {};
    if (saved !== undefined && !isPlain(saved))
      throw new Error(
        `the saved state of ${this.fullKey} is ${show(saved)}, and the option state needs an object. Raise the option version, and let upgrade return an object`,
      );
    // `upgrade` and `merge` may have used one object twice, or one of the program.
    const state = withDefaults(copyOf(saved), options, deleted);
    upgrading?.warnOfLosses(this.life, saved as Record<string, unknown>);
    this.transaction.open(state, isOld);
    warnIfLarge(this, this.transaction.shadow);
    if (getter !== undefined) warnOfGetter(this.life, getter, 'its option state');
    // The alarms come first, because they also load the crash counts. The tasks would make empty ones.
    if (loaded !== undefined) this.alarms.load(loaded);
    if (tasksIn(loaded?.lists).length > 0) this.#makeTasks(loaded!.lists);
    this.alarms.forgetFailures();
    const actor = new StateActor(this, this.#hasSetup);
    this.actor = actor;
    this.weigh();
    return this.handlers.run(() => actor.init(), this.handlers.plain('setup'));
  }

  // ---- Messages ----

  /** Returns a promise if the next message must wait: for a backlog of unwritten rows, or for the tasks. */
  takeTurns(): Promise<void> | undefined {
    if (this.#rows?.isBacklogged)
      return asStorageWait(this.life.process, this.gate.emptied()).then(() => this.tasks?.takeTurns());
    return this.tasks?.takeTurns();
  }

  /**
   * Whether a process without its setup must leave. It leaves for a message of the user, which the next
   * process handles with the setup. It also leaves at a `WAKE`, an empty message, if no work is left.
   */
  leavesFor(message: unknown): boolean {
    if (this.#hasSetup || isOwnCall(message)) return false;
    if (message !== WAKE) return !isOwn(message);
    const { mailbox, extras } = this.life.process;
    return !(this.isWorking || mailbox?.length || extras?.streams?.size);
  }

  handle(message: unknown): unknown {
    // Without its setup, the process leaves when it has nothing to do.
    if (!this.#hasSetup) this.life.process.post(WAKE);
    // A `Due` is a function that the key has posted to itself, for example from a timer.
    if (message instanceof Due) return message.run();
    // A call from another node arrives as a tuple, from which `toCall` takes its idempotency key.
    const { process } = this.life;
    return this.actor!.handle(process.system.answers.toCall(process, message));
  }

  get handler(): Origin | undefined {
    return this.handlers.origin;
  }

  commandTask(task: string, command: TaskCommand, run?: string): Promise<TaskCommanded | undefined> {
    return commandTask(this, task, command, run);
  }

  /** Runs the handler of an alarm, unless that is no longer due. If the handler throws, it is repeated. */
  ring(name: string): unknown {
    const { alarms, alarmChanges, transaction, gate } = this;
    if (!alarms.begin(name)) return undefined;
    return this.handlers.run(() => alarms.callHandler(name), {
      returned: () => {
        alarmChanges.done(name);
        transaction.commit();
        alarms.attemptEnded();
      },
      thrown: (error) => {
        if (gate.phase !== 'failed') alarms.repeat(name, error);
      },
    });
  }

  // ---- For `self` ----

  save(): Promise<void> {
    return this.access.save();
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    return this.access.alarm(name, at);
  }

  remove(): Promise<void> {
    return this.access.remove();
  }

  feed<T>(name: string, options: FeedOptions | undefined): Feed<T> {
    // A stored state may have the result of `feed.state()`. In the setup, that moves into the feed.
    const takeOver = () =>
      takeFeed(this.transaction.value as Record<string, unknown>, name, this.life.definition.options.state!);
    return this.feeds.named(name, options, this.handlers.running?.kind === 'setup' ? takeOver : undefined);
  }

  table(name: string): unknown {
    return tableIn(this.rowsFor('tables'), this.access, name);
  }

  task(...definition: Parameters<Tasks['define']>): ReturnType<Tasks['define']> {
    return this.#makeTasks().define(...definition);
  }

  latest(select: (state: never) => unknown): AsyncIterableIterator<unknown> {
    this.views ??= new Views(this.life, this.gate, () =>
      this.isRemoved ? undefined : { shadow: this.transaction.shadow, tasks: this.tasks?.statuses() },
    );
    return this.views.make(select);
  }

  // ---- Commit points ----

  /** Asks for a write of the last commit point, and of this receipt. Later outputs wait for that write. */
  write(receipt?: Receipt): void {
    if (receipt !== undefined) this.receipts.add(receipt);
    this.gate.addCommit();
    this.#writer.request();
    this.views?.changed();
  }

  stateCommitted(shadow: Shadow, before: Shadow): void {
    audit(this.life, shadow, before);
    warnIfLarge(this, this.transaction.shadow);
    this.views?.changed();
  }

  /** The process leaves at its next message. */
  removed(): void {
    this.#rows?.removed();
    this.life.process.post(WAKE);
  }

  /** Warns that a handler has taken back its own `self.remove()`. @param kept - names what stays */
  keptAnyway(site: Site, kept: readonly string[]): void {
    const some = kept.slice(0, MAX_NAMED).join(', ') + (kept.length > MAX_NAMED ? ' and more' : '');
    const what = `is not removed and keeps ${some}, because after self.remove() its handler has saved, set an alarm or started a task`;
    const cure =
      'Let self.remove() be the last of these: the end of the handler stores it. To begin anew, use the next call';
    warn(this.life, { code: 'REMOVAL_TAKEN_BACK', what, site, cure });
  }

  /** Stores a receipt alone. A removed key gets one only while other receipts keep it in the storage. */
  addReceipt(receipt: Receipt): void {
    if (!this.isRemoved || this.receipts.untilMs > this.nowMs) this.write(receipt);
  }

  async receiptOf(id: string): Promise<Receipt | undefined> {
    try {
      const receipt = await this.receipts.byId(id, this.nowMs);
      return receipt && receipt.untilMs > this.nowMs ? receipt : undefined;
    } catch (error) {
      if (this.gate.phase !== 'failed') this.#restart(error);
      throw this.lostError();
    }
  }

  /** Only the envelope of a key that exists has crash counts, so any other key needs no write. */
  storeDeaths(): Promise<unknown> {
    if (this.#exists) this.write();
    return this.gate.emptied();
  }

  async storeAlarms(): Promise<void> {
    this.write();
    if (!(await this.gate.emptied())) throw this.lostError();
  }

  get #exists(): boolean {
    return this.transaction.existence === 'exists';
  }

  #weighReceipts(stored: Envelope | undefined): void {
    if (this.#writer.findReceipt === undefined) this.#receiptsWeight = weightOf(stored?.lists?.receipts);
  }

  /** Tells the host an estimate of the key's heap, by which it evicts keys. */
  weigh(): void {
    let parts = this.alarms.exist ? ALARMS_BYTES : 0;
    for (const { weight } of this.#working) parts += weight;
    const lists =
      (this.#feeds?.weight ?? 0) +
      (this.#rows?.weight ?? 0) +
      (this.#kept?.weight ?? 0) +
      this.#receiptsWeight;
    this.life.weighs(KEY_BYTES + parts + this.transaction.shadow.weight + lists);
  }

  // ---- For `Rows` ----

  /** Whether the storage keeps rows outside of the envelope. */
  get keepsApart(): boolean {
    return this.#writer.keepsApart;
  }

  async readRows(range: RowRange): Promise<RowPage> {
    try {
      if (this.gate.phase !== 'failed')
        return await asHandlerWait(this.life.process, this.handlers.origin, this.#writer.readRows(range));
    } catch (error) {
      // A restart would not repair a damaged row, so only this read fails.
      if (error instanceof DamagedError) throw error;
      if (this.gate.phase !== 'failed') this.#restart(error);
    }
    throw this.lostError();
  }

  // ---- For the `Writer` ----

  /**
   * Returns the value to write, or undefined to remove the key.
   * @param isWhole - false if the storage appends, and so needs only the new events and rows
   */
  take(isWhole: boolean): Envelope | undefined {
    const savedMs = this.nowMs;
    const { version = 1 } = this.life.definition.options;
    const { untilMs = 0 } = this.#receipts ?? {};
    const receiptsUntilMs = untilMs > savedMs ? untilMs : 0;
    const lists = { receipts: this.#receipts?.toWrite(savedMs) ?? [], receiptsUntilMs, savedMs };
    const rows = this.#rows?.take(isWhole);
    // The stored field `tasks` has the records of both working parts: the tasks, and the outbox's summary.
    const workRecords = this.#working.flatMap((part) => part.stored());
    const hasWorkRecords = workRecords.length > 0;
    const others = { ...(hasWorkRecords && { tasks: workRecords }), ...this.#kept?.stored(), ...rows };
    this.#wakeMs = this.#withWakesOfParts(this.#wakeMs);
    // A key that does not exist can still have receipts and an outbox.
    if (!this.#exists) {
      const absent = { ...lists, feeds: [], events: [], isAbsent: true, ...others };
      // A removal from the storage makes the token invalid. So a `new` key, whose process goes on, stores an
      // absent envelope even if that is empty.
      const isGone = receiptsUntilMs === 0 && !hasWorkRecords && this.isRemoved;
      return isGone ? undefined : { state: undefined, version, alarms: {}, lists: absent };
    }
    const state = this.transaction.committedState();
    const envelope = {
      state,
      version,
      ...deletedFrom(state, this.life.definition.options),
      ...(this.alarms.saved() ?? { alarms: {} }),
      ...this.deaths.saved(),
    };
    this.#wakeMs = earliest(this.#wakeMs, firstAlarm(envelope));
    // A key without lists keeps the plain format, which all releases read. A new list needs a test here, and
    // in `isGone` if it outlives a removal. Kept lists need none: their task or outbox has a work record.
    if (receiptsUntilMs === 0 && !this.#feeds?.hasEvents && !hasWorkRecords && rows?.tables === undefined)
      return envelope;
    const feeds = this.#feeds?.stored(isWhole) ?? { feeds: [], events: [] };
    return { ...envelope, lists: { ...lists, ...feeds, ...others } };
  }

  /** Returns the earliest of this time and those at which the working parts need a process. */
  #withWakesOfParts(atMs: number | undefined): number | undefined {
    return this.#working.reduce((first, { wakeMs }) => earliest(first, wakeMs), atMs);
  }

  earlierReads(): Promise<unknown> | undefined {
    return this.#rows?.earlierReads();
  }

  written(envelope: Envelope | undefined): void {
    this.#rows?.written();
    this.#receipts?.written(envelope?.lists?.receipts ?? []);
    this.#wakeMs = envelope && dueMsOf(envelope);
    this.owner.alarms.set(this.life.key, this.#wakeMs);
    this.#noteStuckSends(envelope);
    this.#weighReceipts(envelope);
    this.weigh();
  }

  /** Tells the host of a removed key's stuck sends, because no index of the storage has such a key. */
  #noteStuckSends(stored: Envelope | undefined): void {
    const { stuckSends } = this.owner.alarms;
    const stuck = stored?.lists?.isAbsent
      ? stored.lists.tasks?.filter(({ status }) => status === 'stuck')
      : undefined;
    if (stuck?.length) stuckSends.set(this.key, stuck);
    else if (stuckSends.size > 0) stuckSends.delete(this.key);
  }

  /** Called when all is written. Frees memory, and lets a process without its setup check for its end. */
  rest(): void {
    if (!this.#hasSetup) this.life.process.post(WAKE);
    this.life.process.shrink();
  }

  failed(error: unknown): void {
    if (!(error instanceof FencedError)) this.tasks?.writeFailed(error);
    this.#restart(error);
  }

  /** The process starts anew from the storage, which may or may not have its last write. */
  #restart(error: unknown): void {
    const { logger } = this.life.process.system;
    const key = this.fullKey;
    // Fencing is routine, and is logged only if it shows a conflict over a file of the storage.
    if (!(error instanceof FencedError))
      logger.report(
        'STATE_WRITE_FAILED',
        `the storage of ${key} has failed, so its process restarts from the stored state: ${messageOf(error)}`,
        { key },
      );
    else if (error.file !== undefined) logger.report('STORAGE_FILE_CONFLICT', error.message, { key });
    this.gate.fail(storageFailedReason(error));
    // An `order` is the reason for which the process already leaves. After `idle`, it might still stay.
    if ((this.life.order ?? 'idle') === 'idle') this.life.leave('fenced');
  }

  /** Called when another host may run the key now, so that nothing more may leave this process. */
  overtaken(error: FencedError): void {
    this.gate.fail(storageFailedReason(error));
  }

  /** Returns the error for code that still waits for a write or a read when the process ends. */
  lostError(): BeamishError {
    if (!this.life.process.alive) return deadError(this.life.process);
    const { reason = NORMAL } = this.gate;
    const text = `the process of ${this.fullKey} ends, so this change may not be stored (${describeReason(reason)})`;
    return exitError(reason, this.fullKey, text);
  }

  // ---- For the host ----

  get keepsState(): boolean {
    return true;
  }

  /** Whether the end of the process would interrupt work. The key is not idle then. */
  get isWorking(): boolean {
    const hasWork =
      !this.gate.isOpen ||
      this.#working.some(({ isWorking }) => isWorking) ||
      this.staysWhile?.() === true ||
      this.deaths.counts?.isWaiting === true;
    return hasWork && this.gate.phase !== 'failed';
  }

  get progress(): Progress | undefined {
    return this.actor?.progress;
  }

  get nextAlarmMs(): number | undefined {
    return this.#withWakesOfParts(this.alarms.nextMs);
  }

  get hasAlarms(): boolean {
    return this.alarms.exist;
  }

  get holdsAnswers(): boolean {
    return !this.gate.isOpen;
  }

  flush(): Promise<unknown> {
    return this.gate.emptied();
  }

  stopTimers(): void {
    this.alarms.stopTimers();
  }

  restartTimers(): void {
    this.alarms.restartTimers();
    for (const part of this.#working) part.restartTimer();
    this.onClockJump?.();
  }

  /**
   * Asks the host for a new process in which tasks and sends go on, unless the setup is what has failed.
   * Returns whether an alarm was ringing. In that case, `alarms` has already asked for a process at once.
   */
  crashed(reason: unknown): boolean {
    const wasRinging = this.alarms.crashed(reason);
    if (this.#working.some(({ hasRun }) => hasRun) && !wasRinging)
      this.owner.alarms.set(this.life.key, this.#wakeMs);
    return wasRinging;
  }

  get isRemoved(): boolean {
    return this.transaction.isRemoved;
  }

  /** Called when another host may have run this key. Ends the process if its state may be out of date. */
  async check(): Promise<void> {
    // A process with an `order` leaves anyway.
    if (this.life.order !== undefined || this.isRemoved) return;
    // Only a write shows whether the token is valid, and a key that was only read must not get one.
    if (!this.#exists) this.life.leave('merge');
    else this.write();
    await this.gate.emptied();
  }

  // ---- The end ----

  /** Returns no envelope, because all that was committed is in the storage. */
  async finalState(): Promise<{ readonly envelope: undefined }> {
    await this.gate.emptied();
    return { envelope: undefined };
  }

  /**
   * Ends the work, and tells the host when the key next needs a process. Returns what that process gets in
   * `load`: usually nothing, because the storage has all that anybody has seen.
   */
  async stop(
    _: Envelope | undefined,
    onStop: () => Promise<void>,
    why: Leave,
  ): Promise<Envelope | undefined> {
    this.deaths.leaves(why);
    // `onStop` sees the results of the last steps, and may still send through the outbox.
    if (this.gate.phase !== 'failed') await this.tasks?.leave();
    else this.tasks?.close();
    await onStop();
    if (this.gate.phase !== 'failed') await this.usedOutbox?.leave();
    const isWritten = await this.gate.emptied();
    this.handlers.close();
    for (const part of this.#working) part.close();
    const isStuck = isWritten && this.#working.some((part) => part.isStuck);
    this.owner.alarms.set(this.life.key, this.#nextStartMs(isWritten), isStuck);
    if (!isWritten) await pauseBeforeRepeats(this.life);
    // Both envelopes that this may hand over need the whole value, not only the last changes.
    const isWhole = true;
    // The next host cannot read this storage, so it gets what is stored here.
    if (this.owner.hostsWithOtherStorage.has(this.life.newOwner ?? ''))
      return await this.#writer.open(isWhole).catch((error: unknown) => {
        const line = `${this.fullKey} moves to a host with another storage without its state, which cannot be read: ${messageOf(error)}`;
        return void this.life.process.system.logger.report('KEY_MOVED_WITHOUT_STATE', line, {
          key: this.fullKey,
        });
      });
    if (!isWritten || !this.life.hasBegun) return undefined;
    // The next process must not create the key again by running its setup.
    if (this.isRemoved || !this.#hasSetup) return ONLY_IF_STORED;
    // A *rival* is a second process that has run this key, for example during a network partition. The next
    // process needs both states to merge them.
    const isMerge = mayHaveRival(why, this.owner) && this.#exists;
    return isMerge ? { ...this.take(isWhole)!, isStored: true } : undefined;
  }

  /**
   * Returns when the host must start the key again after `stop`, or undefined if only a message needs to.
   * @param isWritten - whether all commit points are durable
   */
  #nextStartMs(isWritten: boolean): number | undefined {
    // The next process loads what the storage has, which may differ from the alarms and parts in memory.
    if (!isWritten) return this.#wakeMs;
    // An alarm, a task or a send is pending. Unlike the stored time, this has the pause of a failing alarm.
    const { nextAlarmMs } = this;
    if (nextAlarmMs !== undefined) return nextAlarmMs;
    // Nothing is due in the storage either.
    if (!this.#writer.isStored || this.#wakeMs === undefined) return undefined;
    // Only the stored envelope names a time, so that one holds.
    if (this.#exists) return this.#wakeMs;
    // A key that has only receipts is removed by a start after they have expired. The host starts keys up to
    // one heartbeat early, which would be too early for that.
    return this.#wakeMs + BEAT_MS;
  }

  /** Called when the process has ended. */
  ended(): void {
    this.gate.fail(this.life.process.exit!.reason);
    this.views?.close();
    this.handlers.close();
    for (const part of this.#working) part.close();
  }
}
