/**
 * The parts of one key with `state`, in one process. Its actor, its `self` and its parts all hold this
 * object, and reach each other through it. A part is made when it is first needed.
 *
 * To store something new with the state, write a `Part`, or a `WorkingPart` if it also acts between handlers,
 * and let `self` reach it through `Access.change`. It needs a getter here that adds it to `transaction`, and
 * a line in each of `loadParts`, `envelopeOf` (`envelopes.ts`), `KeyStore.weigh` and `WeightLimit.weight`.
 */
import { type BeamishError, OptionsError } from '../../../core/errors.ts';
import { deadError, describeReason, exitError, NORMAL } from '../../../core/process/index.ts';
import type { FeedHead, Receipt, StoredEvent } from '../../storage/formats/appended.ts';
import type { Envelope, Lists } from '../../storage/formats/envelope.ts';
import { HELD, OUTBOX, outlivesKey } from '../../storage/formats/stored-sends.ts';
import { tasksIn } from '../../storage/formats/stored-tasks.ts';
import type { AlarmTime } from '../key/alarms.ts';
import { type DeathStore, KeyDeaths } from '../key/deaths/index.ts';
import { feedOwnerOf } from '../key/feed.ts';
import type { Feed, FeedOptions } from '../key/feed-interface.ts';
import { type AlarmRunner, KeyAlarms } from '../key/key-alarms.ts';
import type { Life, StateOwner } from '../key/life.ts';
import { WAKE } from '../key/own-messages.ts';
import { strictChecksOf } from '../key/strict-hooks.ts';
import { Outbox } from '../outbox/index.ts';
import { Access } from '../state/access/index.ts';
import { AlarmChanges } from '../state/alarm-changes.ts';
import { takeFeed } from '../state/feed-takeover.ts';
import { Feeds } from '../state/feeds.ts';
import { Gate } from '../state/gate.ts';
import { Handlers } from '../state/handlers.ts';
import type { WorkingPart } from '../state/index.ts';
import { KeptLists } from '../state/kept-lists.ts';
import type { NewReceipt, Unanswered } from '../state/keyed-calls.ts';
import { Views } from '../state/latest.ts';
import { Receipts } from '../state/receipts.ts';
import { Rows } from '../state/rows.ts';
import { type TableWatcher, tableIn } from '../state/table.ts';
import { Transaction, type TransactionOwner } from '../state/transaction.ts';
import { Callers } from '../tasks/callers/callers.ts';
import { declareTask, type TaskCode, Tasks } from '../tasks/index.ts';
import type { Task, TaskOptions } from '../tasks/interface.ts';
import { DueQuestions, HeldReceipts } from './held-receipts.ts';
import { KeyStore } from './key-store.ts';
import { SYSTEM_MESSAGES } from './own-methods.ts';
import type { ActorParts } from './state-actor.ts';
import { WeightLimit } from './weight-limit.ts';

const NO_PARTS: readonly never[] = [];

export class DurableKey implements ActorParts, TransactionOwner, AlarmRunner, DeathStore {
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
  readonly store: KeyStore;
  readonly scale: WeightLimit = new WeightLimit(this);
  /** What the setup has declared with `self.task()`. */
  taskCodes: readonly TaskCode[] = NO_PARTS;
  /** Undefined unless the storage has a run, or this process has used a task. */
  tasks: Tasks | undefined;
  /** The readers of `self.latest()`. */
  views: Views | undefined;
  unanswered: Unanswered | undefined;
  dueQuestions: DueQuestions | undefined;
  /** A limiter sets these two: to keep its process from being idle, and to set its alarm anew. */
  staysWhile: (() => boolean) | undefined;
  onClockJump: (() => void) | undefined;
  /** Unlike the getters such as `feeds` and `outbox`, a read of these fields makes no part. */
  usedFeeds: Feeds | undefined;
  usedReceipts: Receipts | undefined;
  usedRows: Rows | undefined;
  usedKept: KeptLists | undefined;
  usedCallers: Callers | undefined;
  usedOutbox: Outbox | undefined;
  usedHeld: HeldReceipts | undefined;
  working: readonly WorkingPart[] = NO_PARTS;
  /** False if the process runs without its setup. */
  hasSetup = true;

  constructor(life: Life, owner: StateOwner) {
    this.life = life;
    this.owner = owner;
    this.deaths = new KeyDeaths(life, owner, this);
    this.alarms = new KeyAlarms(life, owner, this, this.deaths);
    this.gate = new Gate(owner.leases);
    this.transaction = new Transaction(this.gate, this);
    this.alarmChanges = this.transaction.add(new AlarmChanges(this));
    this.handlers = new Handlers(life, this.transaction, this.gate);
    this.access = new Access(this);
    this.store = new KeyStore(this);
  }

  get key(): string {
    return this.life.key;
  }

  get fullKey(): string {
    return this.life.fullKey;
  }

  get nowMs(): number {
    return this.life.clock.wallMs();
  }

  /** As of the last commit point. False for a removed key, and for a new one that nothing has changed. */
  get exists(): boolean {
    return this.transaction.existence === 'exists';
  }

  // ---- The parts ----

  /** Makes the parts that the storage has, apart from alarms and tasks. Call this before any part is used. */
  async loadParts(lists: Lists): Promise<void> {
    const { feeds, events, receipts = [], receiptsUntilMs = 0, isAbsent } = lists;
    if (receipts.length > 0 || receiptsUntilMs > 0)
      this.usedReceipts = new Receipts(receipts, receiptsUntilMs, this.store.writer.findReceipt);
    // Of a removed key's tables, only the outbox and the held receipts count.
    const tables = lists.tables?.filter(({ name }) => !isAbsent || outlivesKey(name));
    // The rows come first, because `kept` would otherwise make them without the stored tables.
    if (tables?.length) this.#makeRows({ ...lists, tables });
    if (KeptLists.existIn(lists)) await this.kept.load(lists);
    if (this.usedKept?.has(OUTBOX)) this.outbox.wake();
    if (this.usedKept?.has(HELD)) this.#useHeld(lists.asksMs);
    if (feeds?.length) this.#makeFeeds(feeds, events);
  }

  /** Loads the alarms and the tasks. Call this after the transaction has its state, and before the setup. */
  loadWork(stored: Envelope): void {
    // The alarms come first, because they also load the crash counts. The tasks would make empty ones.
    this.alarmChanges.load(stored);
    if (tasksIn(stored.lists).length > 0) this.useTasks(stored.lists);
  }

  get receipts(): Receipts {
    this.usedReceipts ??= new Receipts([], 0, this.store.writer.findReceipt);
    return this.usedReceipts;
  }

  get feeds(): Feeds {
    return this.usedFeeds ?? this.#makeFeeds();
  }

  #makeFeeds(heads?: readonly FeedHead[], events?: readonly StoredEvent[]): Feeds {
    this.usedFeeds ??= this.transaction.add(
      new Feeds(feedOwnerOf(this.life, this.owner), this.access, (what) => this.rowsFor(what), heads, events),
    );
    return this.usedFeeds;
  }

  get kept(): KeptLists {
    this.usedKept ??= this.transaction.add(new KeptLists(() => this.#makeRows()));
    return this.usedKept;
  }

  /** Those who wait for the outcomes of the tasks' runs. */
  get callers(): Callers {
    this.usedCallers ??= new Callers(this);
    return this.usedCallers;
  }

  get outbox(): Outbox {
    if (this.usedOutbox === undefined) {
      this.usedOutbox = this.transaction.add(new Outbox(this, this.kept.named(OUTBOX), SYSTEM_MESSAGES));
      this.working = [...this.working, this.usedOutbox];
    }
    return this.usedOutbox;
  }

  #useHeld(storedWakeMs?: number): HeldReceipts {
    if (this.usedHeld === undefined) {
      this.usedHeld = this.transaction.add(new HeldReceipts(this, this.kept.named(HELD), storedWakeMs));
      this.working = [...this.working, this.usedHeld];
    }
    return this.usedHeld;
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
    this.usedRows ??= this.transaction.add(new Rows(this.store, lists));
    return this.usedRows;
  }

  useTasks(lists?: Envelope['lists']): Tasks {
    if (this.tasks === undefined) {
      // Tasks add to feeds while they commit. Of two parts, the one that was added later commits first.
      this.#makeFeeds();
      this.tasks = this.transaction.add(new Tasks(this, lists));
      this.working = [this.tasks, ...this.working];
      for (const code of this.taskCodes) this.tasks.define(code);
    }
    return this.tasks;
  }

  // ---- Alarms ----

  get isInSetup(): boolean {
    return this.handlers.running?.kind === 'setup';
  }

  get needsAlarmIds(): boolean {
    return true;
  }

  get keepsAlarmsApart(): boolean {
    return this.store.keepsApart && this.life.definition.options.merge === undefined;
  }

  /** Runs the handler of an alarm, unless that is no longer due. If the handler throws, it is repeated. */
  ring(name: string): unknown {
    const { alarms, alarmChanges, transaction, gate } = this;
    if (!alarms.begin(name)) return undefined;
    const { process, system } = this.life;
    const callHandler = (): unknown => {
      strictChecksOf(system)?.beforeHandler(process);
      return alarms.callHandler(name);
    };
    const cause = alarms.causeOf(name);
    return this.handlers.run(callHandler, {
      kind: alarms.repeats(name) ? 'cron' : undefined,
      cause: () => cause,
      // If the handler fails after a `self.save()`, its repetition commits anew, and so needs new ids.
      begun: (hasChanged) => void (hasChanged && alarms.renewId(name)),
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

  async storeAlarms(): Promise<void> {
    // A kept list changes only at a commit point.
    if (this.alarms.changed !== undefined) await this.access.commit(() => {});
    this.write();
    if (!(await this.gate.emptied())) throw this.lostError();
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
    return tableIn(this.rowsFor('tables'), this, name);
  }

  /** Only a task can overwrite a row with what it has read earlier, so other keys have no watcher. */
  get tableWatcher(): TableWatcher | undefined {
    return this.tasks?.rowGuard;
  }

  task(name: string, body: TaskCode['body'], options?: TaskOptions): Task<unknown[]> {
    return declareTask(this, name, body, options);
  }

  latest(select: (state: never) => unknown): AsyncIterableIterator<unknown> {
    this.views ??= new Views(this.life, this.gate, () =>
      this.transaction.isRemoved
        ? undefined
        : { shadow: this.transaction.shadow, tasks: this.tasks?.statuses() },
    );
    return this.views.make(select);
  }

  // ---- Commit points ----

  /** Asks for a write of the last commit point, and of this receipt. Later outputs wait for that write. */
  write(receipt?: NewReceipt): void {
    if (receipt?.heldFor !== undefined) {
      const { heldFor, ...plain } = receipt;
      this.#useHeld().add(plain, heldFor);
      this.receipts.add(plain);
    } else if (receipt !== undefined) this.receipts.add(receipt);
    this.gate.addCommit();
    this.store.writer.request();
    this.views?.changed();
  }

  writeSoon(): void {
    // The process of a removed key stays only until its outbox is empty in the storage. And after
    // failed writes, the tasks must learn whether the storage takes this change.
    if (!this.exists || this.tasks?.failedWrites.known !== undefined) this.write();
    else this.store.writer.requestSoon();
    this.views?.changed();
  }

  stateCommitted(): void {
    this.views?.changed();
  }

  /** The process leaves at its next message. */
  removed(): void {
    this.usedRows?.removed();
    this.life.process.post(WAKE);
  }

  /** Stores a receipt alone. A removed key gets one only while other receipts keep it in the storage. */
  addReceipt(receipt: Receipt): void {
    if (!this.transaction.isRemoved || this.receipts.untilMs > this.nowMs) this.write(receipt);
  }

  expectQuestion(): void {
    this.dueQuestions ??= new DueQuestions();
    this.dueQuestions.expect(this.nowMs);
  }

  async receiptOf(id: string): Promise<Receipt | undefined> {
    try {
      const receipt = this.usedHeld?.find(id) ?? (await this.receipts.byId(id, this.nowMs));
      return receipt && receipt.untilMs > this.nowMs ? receipt : undefined;
    } catch (error) {
      if (this.gate.phase !== 'failed') this.store.restart(error);
      throw this.lostError();
    }
  }

  /** Only the envelope of a key that exists has crash counts, so any other key needs no write. */
  storeDeaths(): Promise<unknown> {
    if (this.exists) this.write();
    return this.gate.emptied();
  }

  // ---- Failures ----

  /** Restarts the process, because the storage has failed. */
  failed(error: unknown): void {
    this.store.failed(error);
  }

  /** Returns the error for code that still waits for a write or a read when the process ends. */
  lostError(): BeamishError {
    if (!this.life.process.alive) return deadError(this.life.process);
    const { reason = NORMAL } = this.gate;
    const text = `the process of ${this.fullKey} ends, so this change may not be stored (${describeReason(reason)})`;
    return exitError(reason, this.fullKey, text);
  }
}
