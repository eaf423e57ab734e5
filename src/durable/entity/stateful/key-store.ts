/**
 * Connects one key with `state` to its storage, and tells the key's host what follows from each write: when
 * the key next needs a process, and how much heap it takes. For each write, `writer` calls `take`,
 * `earlierReads`, and then `written` or `failed`.
 *
 * No failure is retried here, and neither is fencing. The gate fails, and a new process loads the key.
 */
import { FencedError, messageOf } from '../../../core/errors.ts';
import { storageFailedReason } from '../../../core/process/index.ts';
import { abilitiesOf } from '../../storage/contract/abilities.ts';
import { DamagedError } from '../../storage/contract/reader.ts';
import type { RowPage, RowRange } from '../../storage/contract/rows.ts';
import { AS_FINISHED, isFinished } from '../../storage/contract/sweeper.ts';
import { dueMsOf, type Envelope } from '../../storage/formats/envelope.ts';
import { firstAlarm } from '../../storage/formats/stored-alarms.ts';
import { earliest } from '../../storage/formats/stored-tasks.ts';
import type { Life } from '../key/life.ts';
import { asHandlerWait } from '../key/origins.ts';
import { WAKE } from '../key/own-messages.ts';
import type { RowsOwner } from '../state/rows.ts';
import { ALARMS_BYTES, KEY_BYTES, TASK_CODE_BYTES, weightOf } from '../state/weight.ts';
import { Writer, type WriteSource } from '../state/writer.ts';
import type { TaskCode, Tasks } from '../tasks/index.ts';
import { envelopeOf, type StoredParts } from './envelopes.ts';
import { isTooHeavy, type WeightLimit } from './weight-limit.ts';

/** The key. `durable-key.ts` implements this. */
interface StoreOwner extends StoredParts {
  readonly taskCodes: readonly TaskCode[];
  readonly tasks: Tasks | undefined;
  readonly scale: WeightLimit;
  readonly hasSetup: boolean;
}

export class KeyStore implements WriteSource, RowsOwner {
  readonly life: Life;
  readonly writer: Writer;
  /**
   * When the stored envelope needs a process, for an alarm, a task, a send or the expiry of receipts. While a
   * write is in flight, or after it has failed, the storage may have the old envelope or the new one, so this
   * is the earlier of their times.
   */
  wakeMs: number | undefined;
  readonly #key: StoreOwner;
  /** The heap of the receipts, in bytes. If the storage can look one up, only a first write counts them. */
  #receiptsWeight = 0;

  constructor(key: StoreOwner) {
    this.life = key.life;
    this.#key = key;
    this.writer = new Writer(key.life, key.owner, key.gate, this);
  }

  // ---- Reads ----

  /** Notes what the storage has at the start of the process. */
  loaded(stored: Envelope | undefined): void {
    this.wakeMs = stored && dueMsOf(stored);
    this.#key.alarms.loaded(stored && firstAlarm(stored));
    this.#noteStuckSends(stored);
    this.#weighReceipts(stored);
  }

  /** Whether the storage keeps rows outside of the envelope. */
  get keepsApart(): boolean {
    return this.writer.keepsApart;
  }

  async readRows(range: RowRange): Promise<RowPage> {
    try {
      if (this.#key.gate.phase !== 'failed') {
        const { origin } = this.#key.handlers;
        const page = await asHandlerWait(this.life, origin, this.writer.readRows(range));
        this.#key.scale.read(page);
        return page;
      }
    } catch (error) {
      if (isTooHeavy(error)) throw this.#key.scale.unreadable();
      // A restart would not repair a damaged row, so only this read fails.
      if (error instanceof DamagedError) throw error;
      if (this.#key.gate.phase !== 'failed') this.restart(error);
    }
    throw this.#key.lostError();
  }

  // ---- Writes ----

  /**
   * Returns the value to write, or undefined to remove the key.
   * @param isWhole - false if the storage appends, and so needs only the new events and rows
   */
  take(isWhole: boolean): Envelope | undefined {
    this.wakeMs = this.withWakesOfParts(this.wakeMs);
    const envelope = envelopeOf(this.#key, isWhole);
    if (!this.#key.gate.hasWritten) this.#receiptsWeight = weightOf(envelope?.lists?.receipts);
    this.wakeMs = earliest(this.wakeMs, envelope && firstAlarm(envelope));
    if (envelope === undefined || !this.#isLeftToSweep(envelope)) return envelope;
    return { ...envelope, lists: { ...envelope.lists!, ...AS_FINISHED } };
  }

  /** Whether the key has only receipts, its process is about to leave, and the sweep can delete the key. */
  #isLeftToSweep({ lists }: Envelope): boolean {
    if (!lists?.isAbsent || lists.tasks || lists.tables || lists.kept || lists.receiptsUntilMs === 0)
      return false;
    const leaves = this.#key.transaction.isRemoved || !this.#key.hasSetup;
    return leaves && abilitiesOf(this.life.definition.options.storage).sweeper?.deletesFinished === true;
  }

  /** Returns the earliest of this time and those at which the working parts need a process. */
  withWakesOfParts(atMs: number | undefined): number | undefined {
    return this.#key.working.reduce((first, { wakeMs }) => earliest(first, wakeMs), atMs);
  }

  /** Returns a promise if the write must wait for reads of rows, which must not see it. */
  earlierReads(): Promise<unknown> | undefined {
    return this.#key.usedRows?.earlierReads();
  }

  written(envelope: Envelope | undefined): void {
    this.#key.usedRows?.written();
    this.#key.usedOutbox?.messages.written();
    this.#key.usedReceipts?.written(envelope?.lists?.receipts ?? []);
    this.wakeMs = envelope === undefined || isFinished(envelope.lists) ? undefined : dueMsOf(envelope);
    this.#key.owner.alarms.set(this.life.key, this.wakeMs);
    this.#noteStuckSends(envelope);
    this.#weighReceipts(envelope);
    this.weigh();
  }

  /** Tells the host of a removed key's stuck sends, because no index of the storage has such a key. */
  #noteStuckSends(stored: Envelope | undefined): void {
    const { stuckSends } = this.#key.owner.alarms;
    const stuck = stored?.lists?.isAbsent
      ? stored.lists.tasks?.filter(({ status }) => status === 'stuck')
      : undefined;
    if (stuck?.length) stuckSends.set(this.life.key, stuck);
    else if (stuckSends.size > 0) stuckSends.delete(this.life.key);
  }

  /** Called when all is written. Frees memory. */
  rest(): void {
    // A process without the user's setup checks at this empty message whether its work is done.
    if (!this.#key.hasSetup) this.life.process.post(WAKE);
    this.life.process.shrink();
  }

  // ---- Memory ----

  #weighReceipts(stored: Envelope | undefined): void {
    this.#receiptsWeight = this.writer.findReceipt === undefined ? weightOf(stored?.lists?.receipts) : 0;
  }

  grows(bytes: number): void {
    this.#key.transaction.grows(bytes);
  }

  /** Tells the host an estimate of the key's heap, by which it evicts keys. */
  weigh(): void {
    let parts = this.#key.alarms.exist ? ALARMS_BYTES + this.#key.alarms.weight : 0;
    parts += TASK_CODE_BYTES * this.#key.taskCodes.length;
    for (const { weight } of this.#key.working) parts += weight;
    const lists =
      (this.#key.usedFeeds?.weight ?? 0) +
      (this.#key.usedRows?.weight ?? 0) +
      (this.#key.usedKept?.weight ?? 0) +
      this.#receiptsWeight;
    this.life.weighs(KEY_BYTES + parts + this.#key.transaction.shadow.weight + lists);
  }

  // ---- Failures ----

  failed(error: unknown): void {
    if (!(error instanceof FencedError)) this.#key.tasks?.writeFailed(error);
    this.restart(error);
  }

  /** The process starts anew from the storage, which may or may not have its last write. */
  restart(error: unknown): void {
    const { life } = this;
    // Fencing is routine, and is logged only if it shows a conflict over a file of the storage.
    if (!(error instanceof FencedError))
      life.report(
        'STATE_WRITE_FAILED',
        `the storage of ${life.fullKey} has failed, so its process restarts from the stored state: ${messageOf(error)}`,
      );
    else if (error.file !== undefined) life.report('STORAGE_FILE_CONFLICT', error.message);
    this.#key.gate.fail(storageFailedReason(error));
    // A process with an order leaves already, but after `idle` it might still stay.
    if ((this.life.order ?? 'idle') === 'idle') this.life.leave('fenced');
  }
}
