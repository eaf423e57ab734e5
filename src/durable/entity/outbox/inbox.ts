/**
 * Delivers the sends of a database's inbox (`../../storage/contract/inbox.ts`), with the attempts and the
 * retry policy of an outbox. The table is the queue: a host has only the sends in memory that it attempts
 * now, at most one for each key.
 *
 * A renewal of the lease names the entities that have due sends. The host then goes through the keys of each
 * such entity in *rounds*, and takes one send of each key in a round. So the backlog of one key delays no
 * other key. The statement that takes sends also stores the outcomes of earlier attempts. Each outcome
 * asks for another round, so a backlog needs no further renewal.
 *
 * A row is deleted only after its receiver has committed it. After a crash, another host repeats the attempt,
 * and the receiver recognizes the idempotency key. The same makes it harmless if two hosts attempt one send
 * while its key moves. `inbox-trials.ts` stops a send that causes the crashes, `inbox-heap.ts` paces long
 * sends, and `inbox-backlog.ts` leaves sends in the table while their jobs would only wait.
 */
import { ConnectionError, ExitError, LimitError, messageOf, ofCall } from '../../../core/errors.ts';
import { contextFrom, inContext } from '../../../core/platform/call-context.ts';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import type { Heap } from '../../../core/platform/index.ts';
import { atMost, delay } from '../../../core/platform/wait.ts';
import {
  addressOf,
  type Caller,
  type EntityAddress,
  type ProcessSystem,
} from '../../../core/process/index.ts';
import { HEAP_FULL } from '../../../core/process/reasons.ts';
import {
  EVERY_HOST,
  flawError,
  type HeldMethod,
  INBOX_TASK,
  type InboxChange,
  type InboxListener,
  type InboxMarks,
  type InboxTable,
  type LongArgs,
  type SendPlace,
  type TakenSend,
} from '../../storage/contract/inbox.ts';
import type { Message } from '../../storage/formats/messages.ts';
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import type { DeathWatch } from '../key/deaths/watch.ts';
import { whyStuck } from '../key/deaths/work.ts';
import { isOfLoad, waitInLine } from './backpressure.ts';
import { callerOn, deliver, receiptIdOf } from './delivery.ts';
import type { Backlog } from './inbox-backlog.ts';
import { InboxHeap } from './inbox-heap.ts';
import { InboxTrials, workOf } from './inbox-trials.ts';
import { afterFailure } from './message-changes.ts';
import { mayBeCommitted } from './retry.ts';

/** For each entity. Retries get only half of the attempts, so that they hold back no healthy receiver. */
const MAX_ATTEMPTS = 1_000;
const MAX_BYTES = 16_000_000;
/** The most that one statement takes. A busy server needs seconds to print many megabytes. */
const BATCH = 250;
const BATCH_BYTES = 1_000_000;
/** How often a host that has paused looks whether it has room for keys again. */
const ROOM_MS = 100;
/** The keys that ask about their receipts within this time share a statement. */
const QUESTIONS_MS = 100;
/** How long a node that stops waits for its last outcomes to be stored. */
const CLOSE_MS = 1_000;

interface InboxHost {
  readonly system: ProcessSystem;
  readonly isEnding: boolean;
  readonly heap?: Heap | undefined;
  /** Tells whether the heap has room for another key. */
  readonly budget: { admits(nowMs: number): boolean };
  /** Undefined if the node does not know the entity. */
  isSingleton(entity: string): boolean | undefined;
  /** Releases the receipt of a send whose row is gone, if its key runs here. Any other key asks later. */
  sendEnded(to: EntityAddress, id: string): void;
}

/** The work for one entity. */
interface Rounds {
  /** By lane, which names a key: the sends whose outcomes are not stored yet. */
  readonly taken: Map<string, TakenSend>;
  /** Each has a send and its new row. An outcome without a new row deletes the send. */
  readonly outcomes: InboxChange[];
  /** The crash marks (`inbox-trials.ts`) that are not stored yet. */
  readonly marks: (readonly [marks: InboxMarks, onStored: () => void])[];
  /** The lane at which the present round stands. Undefined between rounds. */
  after?: string | undefined;
  /** Whether a send may have become due since the last round began. */
  needsRound: boolean;
  /** Whether the backlog has asked for a statement since the last one was planned. */
  isWoken?: boolean;
  /** Set from a failed statement until the next renewal. The outcomes are kept, and other entities go on. */
  hasFailed?: boolean;
}

const newRounds = (): Rounds => ({ taken: new Map(), outcomes: [], marks: [], needsRound: false });

const hasChanges = ({ outcomes, marks }: Rounds): boolean => outcomes.length > 0 || marks.length > 0;

export class Inbox implements InboxListener {
  readonly table: InboxTable;
  readonly #host: InboxHost;
  readonly #caller: Caller;
  readonly #watch: DeathWatch;
  readonly #trials: InboxTrials;
  readonly #heap: InboxHeap;
  readonly #backlogs: ReadonlyMap<string, Backlog>;
  /** By entity, while it has work. */
  readonly #rounds = new Map<string, Rounds>();
  readonly #closing = new AbortController();
  #working: Promise<void> | undefined;
  /** The sends for which the next statement of `heldIds` asks, and its result. */
  readonly #asked: SendPlace[] = [];
  #answer: Promise<ReadonlySet<string>> | undefined;
  /**
   * Set after a receiver's node had no room for another key, until this node has room. A renewal also ends
   * the pause, because the sends to running keys need no room.
   */
  #pause: TimerHandle | undefined;

  /** @param backlogs - of the entities whose keys are in this database */
  constructor(
    host: InboxHost,
    open: (listener: InboxListener) => InboxTable,
    watch: DeathWatch,
    backlogs: ReadonlyMap<string, Backlog> = new Map(),
  ) {
    this.#host = host;
    this.#caller = callerOn(host.system);
    this.#watch = watch;
    this.#heap = new InboxHeap(host.heap);
    this.#trials = new InboxTrials(watch, (marks) => this.#storeMarks(marks));
    this.#backlogs = backlogs;
    for (const [entity, backlog] of backlogs)
      backlog.connect(this.#caller, () => {
        this.#roundsOf(entity).isWoken = true;
        this.#work();
      });
    this.table = open(this);
  }

  get delivers(): boolean {
    return !this.#host.isEnding;
  }

  get isIdle(): boolean {
    return this.#rounds.size === 0;
  }

  due(entities: readonly string[], heldBack: readonly HeldMethod[] = []): void {
    this.#endPause();
    for (const [name, backlog] of this.#backlogs)
      backlog.renewed(heldBack.flatMap(([entity, method]) => (entity === name ? method : [])));
    for (const rounds of this.#rounds.values()) rounds.hasFailed = false;
    for (const entity of entities) this.#roundsOf(entity).needsRound = true;
    this.#work();
  }

  #roundsOf(entity: string): Rounds {
    return this.#rounds.getOrInsertComputed(entity, newRounds);
  }

  #storeMarks(marks: InboxMarks): Promise<void> {
    return new Promise((resolve) => {
      this.#roundsOf(addressOf(marks.to).entity).marks.push([marks, resolve]);
      this.#work();
    });
  }

  failed(error: unknown): void {
    const line = `sends from SQL wait, because this node cannot read or change them: ${messageOf(error)}`;
    if (this.delivers) this.#host.system.logger.report('STORAGE_UNUSABLE', line, { per: 'sends' });
  }

  #pauseUntilRoom(): void {
    const { system, budget } = this.#host;
    this.#pause ??= system.clock.setTimeout(() => {
      this.#endPause();
      if (budget.admits(system.clock.nowMs())) this.#work();
      else this.#pauseUntilRoom();
    }, ROOM_MS);
  }

  #endPause(): void {
    this.#host.system.clock.clearTimeout(this.#pause);
    this.#pause = undefined;
  }

  /** Runs one statement at a time, so the inbox takes only one connection from loads and saves. */
  #work(): void {
    if (this.isIdle || this.#closing.signal.aborted) return;
    this.#working ??= Promise.resolve().then(async () => {
      for (let hasWork = true; hasWork;) {
        hasWork = false;
        for (const [entity, rounds] of [...this.#rounds])
          try {
            if (!rounds.hasFailed && (await this.#exchange(entity, rounds))) hasWork = true;
          } catch (error) {
            // Another entity may have got work during the statement.
            rounds.hasFailed = hasWork = true;
            this.#backlogs.get(entity)?.failed();
            this.failed(error);
          }
        hasWork ||= [...this.#rounds.values()].some(
          (rounds) => !rounds.hasFailed && (rounds.isWoken || hasChanges(rounds)),
        );
      }
      this.#working = undefined;
    });
  }

  /** Stores an entity's changes, and begins its next attempts. Returns false if there is nothing to do. */
  async #exchange(entity: string, rounds: Rounds): Promise<boolean> {
    // Attempts add to these two lists during the statement. So only what it has stored is removed below.
    const outcomes = [...rounds.outcomes];
    const marks = rounds.marks.map(([marks]) => marks);
    const ended = new Set(outcomes.map(([{ lane }]) => lane));
    const running = [...rounds.taken.values()].filter(({ lane }) => !ended.has(lane));
    const bytes = running.reduce((left, send) => left - send.bytes, MAX_BYTES);
    const isWanted = rounds.needsRound || rounds.after !== undefined;
    const mayTake = this.delivers && this.#pause === undefined && bytes > 0;
    const room = mayTake ? Math.max(0, Math.min(BATCH, MAX_ATTEMPTS - running.length)) : 0;
    const backlog = this.#backlogs.get(entity);
    rounds.isWoken = false;
    const plan = backlog?.plan(running, room) ?? { count: room };
    const { request } = plan;
    const count = isWanted ? plan.count : 0;
    if (count === 0 && !hasChanges(rounds) && !request?.resumes.length && !request?.awaited.length) {
      if (running.length === 0 && !rounds.isWoken && !(isWanted && this.delivers))
        this.#rounds.delete(entity);
      return false;
    }
    if (count > 0 && rounds.after === undefined) rounds.needsRound = false;
    const took = await this.table.take({
      ...{ entity, outcomes, marks, count, after: rounds.after ?? '' },
      bytes: Math.min(bytes, BATCH_BYTES),
      busy: running.map(({ lane }) => lane),
      retries: MAX_ATTEMPTS / 2 - running.filter(({ failures }) => failures).length,
      nowMs: this.#host.system.clock.wallMs(),
      isHeld: this.#host.system.router!.holdsReceipts,
      host: this.#watch.mark,
      backlog: request,
    });
    if (count > 0) rounds.after = took.after;
    rounds.outcomes.splice(0, outcomes.length);
    for (const [{ lane, id }, next] of outcomes) {
      if (next === undefined) this.#host.sendEnded(addressOf(rounds.taken.get(lane)!.to), receiptIdOf(id));
      rounds.taken.delete(lane);
    }
    for (const [, onStored] of rounds.marks.splice(0, marks.length)) onStored();
    if (request !== undefined) backlog!.took(request, took.backlog!, took.sends);
    for (const send of took.sends)
      if (!this.#host.system.stopping) this.#begin(rounds, send);
      // The statement has marked a send that will not begin here.
      else if (send.marks === undefined) rounds.marks.push([{ ...send, marks: [] }, () => {}]);
    return true;
  }

  #begin(rounds: Rounds, send: TakenSend): void {
    rounds.taken.set(send.lane, send);
    if (send.longArgs === undefined) void this.#attempt(rounds, send);
    else
      void this.#heap.inTurn(send.longArgs, async () => {
        if (!this.#host.system.stopping) await this.#attempt(rounds, send);
      });
  }

  async #attempt(rounds: Rounds, send: TakenSend): Promise<void> {
    let isDelivered = false;
    try {
      if (await this.#trials.begin(send)) {
        await inContext(contextFrom(send.context), () => this.#deliver(send));
        rounds.outcomes.push([send]);
        this.#trials.succeeded(send);
        isDelivered = true;
      } else rounds.outcomes.push([send, this.#afterCrashes(send)]);
    } catch (error) {
      // The next host of the key repeats an attempt that the end of this node has interrupted.
      if (this.#host.system.stopping) return;
      const next = this.#afterFailure(send, error);
      rounds.outcomes.push([send, next]);
      const isRefused = next.stuck !== undefined && next.stuck.host === undefined;
      // A refused send runs no more, and one without `sinceMs` has not reached its method.
      if (isRefused || next.sinceMs === undefined) this.#trials.takeBack(send.id);
    }
    this.#backlogs.get(addressOf(send.to).entity)?.ended(send, isDelivered);
    rounds.needsRound = true;
    this.#work();
  }

  #deliver(send: TakenSend): Promise<unknown> {
    const { system } = this.#host;
    const caller = this.#caller;
    const to = addressOf(send.to);
    const isSingleton = this.#host.isSingleton(to.entity);
    const wanted = isSingleton ? "is a singleton, so its key must be ''" : 'needs a key that is not empty';
    const flaw = isSingleton === (to.key !== '') ? `${to.entity} ${wanted}` : send.flaw;
    if (flaw !== undefined) throw flawError(flaw);
    // A call would wait for a host until its timeout, and the tools would show nothing meanwhile.
    if (system.router!.lacksHost(to))
      throw ofCall(new ConnectionError(`no connected node has ${to.entity} in its option entities`), false);
    const delivery = {
      id: send.id,
      sinceMs: send.sinceMs,
      heldFor: send.isHeld && { sender: INBOX_TASK, row: send.number },
    };
    const message = send.longArgs === undefined ? send : this.#longMessage(send, send.longArgs);
    return deliver(system, caller, message, delivery).catch((error: unknown) => {
      if (!isOfLoad(error) || system.stopping) throw error;
      return waitInLine(system, caller, message, { ...delivery, signal: this.#closing.signal }, error);
    });
  }

  /** Each call reads the arguments anew, because a method may change them. */
  #longMessage({ to, method }: TakenSend, args: LongArgs): Message {
    const heap = this.#heap;
    return {
      to,
      method,
      get args() {
        try {
          return heap.read(args);
        } catch (error) {
          throw error instanceof LimitError ? ofCall(error, false) : error;
        }
      },
    };
  }

  #afterFailure(send: TakenSend, error: unknown): StoredSend {
    const { clock, logger } = this.#host.system;
    const { to: key, method, isFirst } = send;
    // Backpressure uses no retry. The send stays due.
    if (error instanceof ExitError && error.reason === HEAP_FULL) {
      const { sinceMs: _, ...untried } = send;
      this.#pauseUntilRoom();
      return mayBeCommitted(error, isFirst) ? send : untried;
    }
    const nowMs = clock.wallMs();
    const host = this.#watch.mark;
    let next = afterFailure(send, { error, isFirst, nowMs, host })!;
    // Only another start of a node can have more heap.
    if (error instanceof LimitError && error.limit === 'max-old-space-size') {
      const { dueMs: _, ...failed } = next;
      next = { ...failed, stuck: { atMs: nowMs, host } };
    }
    const subject = `the send of ${method} from SQL to ${key}`;
    const fields = { key, per: `SQL ${method}`, thrown: error };
    if (next.stuck === undefined) {
      const line = `${subject} has failed in attempt ${next.failures}, and is retried: ${next.error}`;
      logger.report('OUTBOX_MESSAGE_FAILED', line, fields);
      return next;
    }
    const line = `${subject} is stuck, and holds back the later ones. \`beamish tasks\` can retry or drop it: ${next.error}`;
    logger.report('OUTBOX_MESSAGE_STUCK', line, fields);
    this.#countStuck(next);
    return next;
  }

  /** The send keeps its idempotency key for a retry, because it may have committed. */
  #afterCrashes(send: TakenSend): StoredSend {
    const work = workOf(send);
    const error = whyStuck(work, send.to);
    const stuck = { atMs: this.#host.system.clock.wallMs(), host: EVERY_HOST };
    const next = { ...send, failures: (send.failures ?? 0) + 1, error, stuck };
    const line = `the send of ${send.method} from SQL to ${send.to} is stuck, and holds back the later ones: ${error}`;
    this.#watch.logStuck(work, send.to, line);
    this.#countStuck(next);
    return next;
  }

  #countStuck({ to: key, method, error }: StoredSend): void {
    const { telemetry, calls } = this.#host.system;
    const { entity } = addressOf(key);
    // A sender can invent any number of names, and a counter is never deleted.
    if (this.#host.isSingleton(entity) !== undefined) telemetry.count(`entity.task_stuck.${entity}`);
    // Only a simulation has a listener.
    calls.pending.listener?.task?.({ key, task: INBOX_TASK, step: method, error, type: 'stuck' });
  }

  /** Returns the ids of the receipts that must still be held for these sends, among those of others. */
  heldIds(sends: readonly SendPlace[]): Promise<ReadonlySet<string>> {
    for (const send of sends) this.#asked.push(send);
    this.#answer ??= delay(this.#host.system.clock, QUESTIONS_MS, this.#closing.signal).then(async () => {
      this.#answer = undefined;
      return new Set((await this.table.attemptedIds(this.#asked.splice(0))).map(receiptIdOf));
    });
    return this.#answer;
  }

  /** Called when the last process has ended, and before the storage closes. */
  async close(): Promise<void> {
    const { calls, clock } = this.#host.system;
    const stopped = new ConnectionError('the node has stopped');
    this.#trials.close();
    this.#closing.abort(stopped);
    for (const backlog of this.#backlogs.values()) backlog.failed();
    this.#endPause();
    if (this.#caller.pendingCalls !== undefined) calls.pending.rejectAllOf(this.#caller, stopped);
    if (this.#working !== undefined) await atMost(clock, CLOSE_MS, this.#working);
    this.#rounds.clear();
  }
}
