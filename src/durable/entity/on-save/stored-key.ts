/**
 * One key in its storage. Its writes reach the storage one after the other, so that an older state never
 * overwrites a newer one, also if a write takes long.
 *
 * It remembers a hash of the last state, so that a process that ends writes nothing if nothing has changed.
 */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { FencedError } from '../../../core/errors.ts';
import { currentScope, type Scope } from '../../../core/platform/scope.ts';
import { isUnsendable } from '../../../core/process/index.ts';
import { copyOf } from '../../../core/term/copy.ts';
import { type Envelope, open, pack } from '../../storage/formats/envelope.ts';
import { StateCodec } from '../../storage/formats/state-codec.ts';
import { firstAlarm } from '../../storage/formats/stored-alarms.ts';
import type { Storage } from '../../storage/index.ts';

interface StoredKeyOptions {
  readonly storage: Storage;
  readonly fullKey: string;
  readonly shard: number;
  /**
   * Called after each write, before the next one begins. `alarmMs` is the time of the key's first alarm.
   * After a removal, both arguments are undefined.
   */
  readonly saved: (alarmMs: number | undefined, state: unknown) => void;
  /** Returns a promise if the next write must wait for its turn at the storage. */
  readonly turn: () => Promise<void> | undefined;
}

const codec = new StateCodec();

/**
 * Returns undefined for a state that only the user's own storage can encode. It always counts as changed. A
 * process that ends saves no change of a field that is missing here.
 */
function hashOf({ state, version, alarms, moreAlarms, schedules, deaths }: Envelope): number | undefined {
  try {
    const times = Object.entries(alarms).sort();
    const bytes = codec.encode([state, version, times, moreAlarms, schedules, deaths]);
    return Number.parseInt(hash('sha256', bytes).slice(0, 12), 16);
  } catch {
    return undefined;
  }
}

/** Returns undefined for a state that only the user's own storage understands. */
function exactCopy({ deaths: _, ...envelope }: Envelope): Envelope | undefined {
  try {
    const state = copyOf(envelope.state);
    return isDeepStrictEqual(state, envelope.state) ? { ...envelope, state } : undefined;
  } catch {
    return undefined;
  }
}

export class StoredKey {
  readonly #options: StoredKeyOptions;
  #token: unknown;
  /** Whether `#token` is valid. `remove` makes it invalid. */
  #isOpen = false;
  #lastWrite: Promise<void> | undefined;
  /** Of the state that needs no write. Undefined after a write that has failed. */
  #hash: number | undefined;
  /** The last write, if it has not begun. The storage sees the stores of the call whose state it gets. */
  #waiting: { envelope: Envelope; scope: Scope } | undefined;
  /**
   * While the key has deaths: a copy of what the storage has, with which they can be stored in the middle of
   * a handler. It is empty until its write has landed. Without a copy, deaths wait for the next save.
   */
  #copy: { envelope: Envelope | undefined } | undefined;

  constructor(options: StoredKeyOptions) {
    this.#options = options;
  }

  async open(): Promise<Envelope | undefined> {
    return open(await this.#open());
  }

  async #open(): Promise<unknown> {
    const { storage, fullKey } = this.#options;
    const { state, token } = await storage.open(fullKey);
    this.#token = token;
    this.#isOpen = true;
    return state;
  }

  /**
   * @param replaces - whether this state takes the place of an older one that still waits for its write
   * @throws FencedError if another process has opened the key
   */
  save(envelope: Envelope, replaces = false): Promise<void> {
    const copy = envelope.deaths && exactCopy(envelope);
    const pending: { envelope: Envelope | undefined } | undefined = copy && { envelope: undefined };
    this.#copy = pending;
    const write = this.#save(envelope, replaces);
    // The caller gets a failure from `write`.
    if (pending !== undefined) write.then(() => (pending.envelope = copy)).catch(() => {});
    return write;
  }

  /** Call this before the setup, with the loaded envelope if the key has deaths. */
  keepCopy(loaded: Envelope | undefined): void {
    this.#copy = loaded && { envelope: exactCopy(loaded) };
  }

  /** Call this after `settled`. It never rejects, because the next save reports a failure. */
  saveDeaths(deaths: { saved(): Partial<Envelope> | undefined }): Promise<void> {
    const envelope = this.#copy?.envelope;
    // Without a copy, a newer save may be on its way.
    if (envelope === undefined) return this.settled();
    return this.#save({ ...envelope, ...deaths.saved() }).catch(() => {});
  }

  #save(given: Envelope, replaces = false): Promise<void> {
    const { storage, fullKey, shard, saved, turn } = this.#options;
    if (replaces && this.#waiting !== undefined) {
      Object.assign(this.#waiting, { envelope: given, scope: currentScope() });
      return this.#lastWrite!;
    }
    const write = { envelope: given, scope: currentScope() };
    this.#waiting = write;
    return this.#afterWrites(async () => {
      const waits = turn();
      if (waits !== undefined) await waits;
      if (this.#waiting === write) this.#waiting = undefined;
      const { envelope, scope } = write;
      const alarm = firstAlarm(envelope);
      this.#hash = undefined;
      if (!this.#isOpen) await this.#openAgain();
      const written = hashOf(envelope);
      try {
        await scope.run(() => storage.save(fullKey, pack(envelope), this.#token, { shard, alarm }));
      } catch (error) {
        if (isUnsendable(error)) error.message = `the state of ${fullKey} cannot be saved: ${error.message}`;
        throw error;
      }
      this.#hash = written;
      saved(alarm, envelope.state);
    });
  }

  /** Call this after the setup. If that has not written, its state needs no write: each setup makes it. */
  begins(read: () => Envelope | undefined): void {
    const envelope = this.#lastWrite === undefined ? read() : undefined;
    if (envelope !== undefined) this.#hash = hashOf(envelope);
  }

  /** Resolves after the pending writes. */
  async settled(): Promise<void> {
    await this.#lastWrite?.catch(() => {});
  }

  /** Whether this state needs no write. */
  has(envelope: Envelope): boolean {
    return this.#hash !== undefined && this.#hash === hashOf(envelope);
  }

  /** Called when the key is saved after it was removed. */
  async #openAgain(): Promise<void> {
    const state = await this.#open();
    if (state === undefined || state === null) return;
    // Another process has started with this key since.
    this.#isOpen = false;
    throw new FencedError(this.#options.fullKey);
  }

  remove(): Promise<void> {
    this.#waiting = this.#copy = undefined;
    return this.#afterWrites(async () => {
      this.#hash = undefined;
      if (!this.#isOpen) return;
      await this.#options.storage.remove(this.#options.fullKey, this.#token);
      this.#isOpen = false;
      this.#options.saved(undefined, undefined);
    });
  }

  /** A failed write does not stop the next one. */
  #afterWrites(write: () => Promise<void>): Promise<void> {
    this.#lastWrite = (this.#lastWrite ?? Promise.resolve()).then(write, write);
    return this.#lastWrite;
  }
}
