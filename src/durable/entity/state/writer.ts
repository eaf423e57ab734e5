/**
 * Loads and writes one key with `state`, for `../stateful/key-store.ts`. One write is in flight, and the next
 * one carries all commit points that were made meanwhile. After a failed write, nothing more is written.
 *
 * Call `load` first. After each `gate.addCommit()`, call `request`. A write then calls `take` and
 * `earlierReads` of its source, saves, calls `written` or `failed`, and at last lets the gate release the
 * outputs.
 */
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { indexOf } from '../../storage/contract/abilities.ts';
import type { AppendingStorage, FindReceipt } from '../../storage/contract/appending.ts';
import type { RowPage, RowRange } from '../../storage/contract/rows.ts';
import { type Envelope, ONLY_IF_STORED, open, pack, wakeMsOf } from '../../storage/formats/envelope.ts';
import { withFailures } from '../key/indexed-failures.ts';
import { fieldsOf } from '../key/indexed-fields.ts';
import type { Life, StateOwner } from '../key/life.ts';
import { type Peeks, peeksOf } from '../key/peeks.ts';
import { type Rules, survivor } from '../key/survivor.ts';
import type { Gate } from './gate.ts';

export interface WriteSource {
  /** Returns the last commit point, or undefined if nothing is left to store. */
  take(isWhole: boolean): Envelope | undefined;
  /** Returns a promise if the write of the last `take` must wait for reads. */
  earlierReads(): Promise<unknown> | undefined;
  written(envelope: Envelope | undefined): void;
  /** Brings the weight of the key up to date. */
  weigh(): void;
  /** All is written, and the key may stay idle for long. */
  rest(): void;
  failed(error: unknown): void;
}

/**
 * How long a change of `requestSoon` waits for another write. The tools lag behind by this time. Keep it
 * below `FIRST_PAUSE_MS` of `../stateful/held-receipts.ts`, after which a receiver's question forces the
 * write.
 */
const SOON_MS = 900;

export class Writer {
  /** Undefined if the storage needs whole values. */
  findReceipt: FindReceipt | undefined;
  /** Whether the storage keeps rows apart from the value. */
  keepsApart = false;
  /** Whether the storage has a value for the key. */
  isStored = false;
  readonly #life: Life;
  readonly #owner: StateOwner;
  readonly #storage: AppendingStorage;
  readonly #shard: number;
  readonly #gate: Gate;
  readonly #source: WriteSource;
  readonly #peeks: Peeks | undefined;
  #token: unknown;
  /** Whether a write is scheduled or in flight. It stays true after a failure, so that no write follows. */
  #isWriting = false;
  /** Whether the callers that were answered last have not called again at once, as if over a network. */
  #hasFarCallers = false;
  /** The last commit point of a write that has ended, until the gate learns of it. Otherwise 0. */
  #unreleased = 0;
  /** Runs while the storage lacks a change of `requestSoon`. */
  #soonTimer: TimerHandle | undefined;

  constructor(life: Life, owner: StateOwner, gate: Gate, source: WriteSource) {
    this.#life = life;
    this.#owner = owner;
    this.#storage = owner.storage!;
    this.#shard = owner.shardOf(life.key);
    this.#gate = gate;
    this.#source = source;
    this.#peeks = peeksOf(owner);
  }

  /** Reads the key, and invalidates the earlier token. Unless `isWhole`, writes then append if they can. */
  async open(isWhole: boolean): Promise<Envelope | undefined> {
    const { key, fullKey, process } = this.#life;
    const peek = this.#peeks?.ended(key);
    if (peek !== undefined) await peek;
    const toAppend = !isWhole && this.#owner.appends;
    const opened = await (toAppend ? this.#storage.open(fullKey, true) : this.#storage.open(fullKey));
    this.#token = opened.token;
    this.findReceipt = toAppend ? opened.findReceipt : undefined;
    this.keepsApart = toAppend && opened.keepsApart === true;
    const stored = open(opened.state);
    this.isStored = stored !== undefined;
    this.#peeks?.opened(process, stored, this.#life.definition.options.version ?? 1);
    return stored;
  }

  /** Reads the key. If the states of earlier processes have more than the storage, it first writes that. */
  async load(states: readonly Envelope[], rules: Rules): Promise<Envelope | undefined> {
    const isStored = (state: Envelope): boolean => state.isStored === true && !this.#owner.copiesStates;
    if (states.every((state) => state === ONLY_IF_STORED || isStored(state))) return await this.open(false);
    const stored = await this.open(true);
    const chosen = survivor(states, rules, { state: stored, isCopy: this.#owner.copiesStates });
    if (chosen !== stored && chosen !== ONLY_IF_STORED) {
      await this.#save(chosen!, false);
      this.#landed(chosen);
    }
    return await this.open(false);
  }

  readRows(range: RowRange): Promise<RowPage> {
    return this.#storage.readRows!(this.#life.fullKey, this.#token, range);
  }

  async remove(): Promise<void> {
    await this.#storage.remove(this.#life.fullKey, this.#token);
    this.isStored = false;
    this.#peeks?.written(this.#life.process, undefined);
  }

  #save(envelope: Envelope, appends: boolean): Promise<void> {
    const { key, fullKey, definition } = this.#life;
    const { index, storage, version = 1 } = definition.options;
    // An older state comes from another host. Its `upgrade` may fail, which must not lose it.
    const isIndexed = index !== undefined && envelope.version === version && indexOf(storage) !== undefined;
    if (index !== undefined) fieldsOf(definition).checkOrdered(this.#life.system.logger, key, envelope.state);
    const queued = envelope.lists?.tasks?.find(({ awaitsSlot }) => awaitsSlot);
    const ofFields = isIndexed ? fieldsOf(definition).entryOf(key, envelope) : undefined;
    const entry = indexOf(storage) && withFailures(definition.name, key, envelope, ofFields);
    const details = {
      shard: this.#shard,
      alarm: wakeMsOf(envelope),
      ...(appends && { appends }),
      ...(appends && queued && { queueLength: this.#owner.slotsOf(queued.name).queueLength }),
      ...(entry && { entry }),
    };
    return this.#storage.save(fullKey, pack(envelope), this.#token, details);
  }

  /** Called after a commit point that has changed something. The handlers of this turn share the write. */
  request(): void {
    if (this.#isWriting) return;
    this.#isWriting = true;
    this.#life.clock.setImmediate(() => void this.#write());
  }

  /** Called after a commit point whose change may wait for the next write. */
  requestSoon(): void {
    this.#soonTimer ??= this.#life.clock.setTimeout(() => this.flushSoon(), SOON_MS);
  }

  /** Writes a change of `requestSoon` now, if there is one. */
  flushSoon(): void {
    if (this.#soonTimer === undefined) return;
    this.forgetSoon();
    this.#gate.addCommit();
    this.request();
  }

  forgetSoon(): void {
    if (this.#soonTimer !== undefined) this.#life.clock.clearTimeout(this.#soonTimer);
    this.#soonTimer = undefined;
  }

  /** A simulation lists each write, also if the process or its node has ended meanwhile. */
  #landed(envelope: Envelope | undefined): void {
    this.#life.system.calls.pending.listener?.saved(this.#life.process, envelope?.state);
  }

  /** Whether a simulation has ended the process on this side of the write. */
  #crashesAt(side: 'before' | 'after', envelope: Envelope | undefined): boolean {
    const { process, system, fullKey: key } = this.#life;
    const { listener } = system.calls.pending;
    return listener?.crashesAt({ key, side, tasks: envelope?.lists?.tasks ?? [] }, process) === true;
  }

  get #hasFailed(): boolean {
    return this.#gate.phase === 'failed';
  }

  async #write(): Promise<void> {
    const gate = this.#gate;
    if (this.#hasFailed) return;
    const { committed } = gate;
    const appends = this.findReceipt !== undefined;
    let envelope: Envelope | undefined;
    this.forgetSoon();
    try {
      envelope = this.#source.take(!appends);
      const reads = this.#source.earlierReads();
      if (reads !== undefined) await reads;
      if (this.#hasFailed || this.#crashesAt('before', envelope)) return;
      const write = envelope === undefined ? this.remove() : this.#save(envelope, appends);
      if (!gate.hasWritten) {
        this.#source.weigh();
        this.#owner.starts.writes(this.#life.definition.name, write, this.#life.weight);
      }
      await write;
      this.#landed(envelope);
      if (this.#crashesAt('after', envelope)) return;
    } catch (error) {
      this.#release();
      if (!this.#hasFailed) this.#source.failed(error);
      return;
    }
    this.#release();
    if (this.#hasFailed) return;
    this.isStored = envelope !== undefined;
    this.#isWriting = false;
    this.#peeks?.written(this.#life.process, envelope);
    this.#source.written(envelope);
    if (gate.committed > committed && this.#owner.leases !== undefined) return this.#overlap(committed);
    if (gate.committed > committed) this.request();
    gate.written(committed);
    if (!this.#isWriting) this.#source.rest();
  }

  /**
   * Begins the next write to a database server, after the write of `committed`. If callers call again as soon
   * as they have their answers, the answers go first, so that those calls share the next write. For far
   * callers the write goes first, so that the server works while this node sends the answers.
   */
  #overlap(committed: number): void {
    const { clock } = this.#life;
    const writesFirst = this.#hasFarCallers;
    let committedAtAnswers = 0;
    this.#unreleased = committed;
    this.#isWriting = true;
    if (writesFirst) void this.#write();
    // The answers leave after the storage has sent that write. If the write ends sooner, it releases them.
    clock.setImmediate(() => {
      committedAtAnswers = this.#gate.committed;
      this.#release();
    });
    // Near callers have made their next commit points between these two callbacks.
    clock.setImmediate(() => {
      this.#hasFarCallers = this.#gate.committed === committedAtAnswers;
      if (!writesFirst) void this.#write();
    });
  }

  /** Tells the gate of the write that `#overlap` has held back. Call it before any later `gate.written`. */
  #release(): void {
    const committed = this.#unreleased;
    this.#unreleased = 0;
    if (committed > 0 && !this.#hasFailed) this.#gate.written(committed);
  }
}
