/** One operation's use of one storage: it reads, keeps hosts away before it changes, and cleans up. */

import { randomBytes, randomUUID } from 'node:crypto';
import { messageOf, OptionsError } from '../../../errors.ts';
import { clock } from '../../../platform/node/clock.ts';
import { abilitiesOf, inspectionOf } from '../../../storage/abilities.ts';
import { type AppendingStorage, isAppended } from '../../../storage/appended.ts';
import type { Envelope } from '../../../storage/envelope.ts';
import { isStaged } from '../../../storage/envelope.ts';
import { turns } from '../../../storage/files/turns.ts';
import type { Storage } from '../../../storage/index.ts';
import { limited } from '../../../storage/limited.ts';
import {
  type Inspection,
  isOf,
  type KeyFilter,
  keysWithAlarms,
  type Reader,
  type Snapshot,
} from '../../../storage/reader.ts';
import { isPlaceMark, shardsOf } from '../../../storage/shards.ts';
import { Claim, type OnWait } from './claim.ts';
import { isSame, type Value } from './rows.ts';
import { usersOf } from './users.ts';
import { envelopeOf, save } from './values.ts';

/** What the command line adds to `states()`. */
export interface Hooks {
  /** Throws if a host in another program may run one of the entities with this storage. */
  readonly checkNodes?: (storage: Storage, entities: readonly string[]) => Promise<void>;
  readonly onWait?: OnWait;
  readonly onWarning?: (text: string) => void;
}

/** A key that is ready for one change. */
export interface OpenKey {
  readonly token: unknown;
  readonly envelope: Envelope | undefined;
  /** Whether the storage has nothing at all for it. */
  readonly isNew: boolean;
  /** Whether the storage keeps rows apart. Then a save without rows keeps those of its tables. */
  readonly keepsApart: boolean;
}

/** How many keys are worked on in pages at a time. Each takes memory, and a connection of a database. */
const LARGE_KEYS = 2;

export const nextTurn = (): Promise<void> => new Promise((resolve) => clock.setImmediate(resolve));

export const newTableId = (): string => randomBytes(8).toString('hex');

/** How many operations use each storage. The last one closes it. */
const uses = new WeakMap<Storage, number>();

export class Access {
  readonly place: string;
  readonly #given: Storage;
  readonly #storage: AppendingStorage;
  readonly #inspection: Inspection | undefined;
  readonly #reader: Reader | undefined;
  readonly #hooks: Hooks;
  readonly #inTurn = turns(LARGE_KEYS);
  #entities: readonly string[] = [];
  #claim: Claim | undefined;

  constructor(storage: Storage, hooks: Hooks) {
    this.place = storage.place ?? 'the storage';
    this.#given = storage;
    this.#inspection = inspectionOf(storage);
    this.#storage = this.#inspection === undefined ? limited(storage, clock) : storage;
    this.#reader = this.#inspection?.reader();
    this.#hooks = hooks;
    uses.set(storage, (uses.get(storage) ?? 0) + 1);
  }

  warn(text: string): void {
    this.#hooks.onWarning?.(text);
  }

  /** Whether `read` calls `open`, which disturbs a running process as a change does. */
  get readsByOpening(): boolean {
    return this.#reader === undefined;
  }

  /** Returns sorted whole keys. A user's storage lists a singleton only if it has an alarm. */
  async keys(query: KeyFilter): Promise<string[]> {
    const keys = await (this.#reader?.keys(query) ?? this.#listedKeys(query));
    return keys.filter((key) => !isPlaceMark(key)).sort();
  }

  async #listedKeys({ entity, withAbsent }: KeyFilter): Promise<string[]> {
    if (entity === undefined)
      throw new OptionsError('entity', `${this.place} cannot list its entities, so name the entity`);
    const keys = (await this.#storage.keys(entity)).map((key) => `${entity}/${key}`);
    const waking = withAbsent ? await keysWithAlarms(this.#storage, shardsOf(false)) : [];
    return [...new Set([...keys, ...waking.filter((key) => isOf(entity, key))])];
  }

  /** The result may lack its rows. */
  async read(key: string): Promise<Envelope | undefined> {
    try {
      return envelopeOf(
        await (this.#reader?.read(key) ?? this.#storage.open(key).then(({ state }) => state)),
      );
    } catch (cause) {
      if (cause instanceof OptionsError) throw cause;
      throw new Error(`cannot read ${key}: ${messageOf(cause)}`, { cause });
    }
  }

  /** Reads a key again that lacks its rows, so that all reads of the work are of one commit. */
  snapshot<T>(key: string, work: (envelope: Envelope | undefined, of: Snapshot) => Promise<T>): Promise<T> {
    if (this.#reader?.snapshot === undefined)
      throw new Error(
        `${key} has tables, but ${this.place} has returned none of their rows. Let it keep the whole value`,
      );
    return this.#inTurn('open', () => this.#reader!.snapshot!(key, (of) => work(envelopeOf(of.value), of)));
  }

  /** For a key that is open, and so does not change. */
  rowsOf(key: string): Value['readRows'] {
    const reader = this.#reader;
    return reader?.rows && ((range) => reader.rows!(key, range));
  }

  /** A value that cannot be read counts too. */
  async has(key: string): Promise<boolean> {
    try {
      return (await this.read(key)) !== undefined;
    } catch (error) {
      if (error instanceof OptionsError) throw error;
      return true;
    }
  }

  /** Called once, before the first change. @throws OptionsError if a host may run one of the entities */
  async reserve(entities: readonly string[]): Promise<void> {
    const why = this.#inspection?.whyReadOnly;
    if (why !== undefined) throw new OptionsError('storage', why);
    this.#entities = entities;
    await this.reserved();
    const arbiter = abilitiesOf(this.#given).arbiter;
    if (arbiter === undefined) return await this.#hooks.checkNodes?.(this.#given, entities);
    this.#claim = new Claim(arbiter, clock, randomUUID(), this.#hooks.onWait);
    const obstacle = await this.#claim.take(entities);
    if (obstacle !== undefined) throw this.#refusal(obstacle);
  }

  /** Called before each key. Throws if a host may run it by now. */
  async reserved(): Promise<void> {
    if (this.#claim !== undefined) return await this.#claim.held();
    for (const { node, entity } of usersOf(this.#given))
      if (this.#entities.includes(entity)) throw this.#refusal(`${node} hosts ${entity}`);
  }

  #refusal(obstacle: string): OptionsError {
    const also = this.readsByOpening ? ' Also a read of this storage would end the process of its key.' : '';
    return new OptionsError('storage', `${obstacle} in ${this.place}.${also} Stop it, and try again`);
  }

  /** @param discards - whether a value that cannot be read counts as none. Otherwise it throws */
  async open(key: string, discards: boolean): Promise<OpenKey> {
    const { state, ...opened } = await this.#open(key).catch(async (error: unknown) => {
      const discard = this.#inspection?.discard;
      // If a second attempt reads the value, the storage has failed, and the value is sound.
      if (!discards || discard === undefined || (await succeeds(this.#reader!.read(key)))) throw error;
      await discard(key);
      return await this.#open(key);
    });
    try {
      const envelope = envelopeOf(state);
      return { ...opened, envelope: isStaged(envelope) ? undefined : envelope };
    } catch (cause) {
      if (discards) return { ...opened, envelope: undefined };
      throw new Error(`cannot read ${key} in ${this.place}: ${messageOf(cause)}`, { cause });
    }
  }

  /** Loads the receipts, but no rows that are kept apart. */
  async #open(key: string): Promise<Omit<OpenKey, 'envelope'> & { readonly state: unknown }> {
    const reader = this.#reader?.rows && this.#reader;
    const opened = await (reader ? this.#storage.open(key, true) : this.#storage.open(key));
    const { state, token, findReceipt, keepsApart = false } = opened;
    const whole = reader && findReceipt && isAppended(state) ? await reader.read(key) : state;
    return { state: whole, token, isNew: state === undefined, keepsApart };
  }

  /** @param appends - only with `keepsApart` */
  async save(key: string, envelope: Envelope, { token }: OpenKey, appends = false): Promise<void> {
    await save(this.#storage, key, envelope, token, appends);
    if (!this.readsByOpening) return;
    const saved = await this.read(key);
    if (saved === undefined || !(await isSame({ envelope }, { envelope: saved })))
      throw new Error(
        `${this.place} has saved ${key}, but returns another value. Let it keep values that JSON lacks, such as Date and Map`,
      );
  }

  remove(key: string, { token }: OpenKey): Promise<void> {
    return this.#storage.remove(key, token);
  }

  /** Closes the storage unless a node uses it, so that a script can end. */
  async close(): Promise<void> {
    await this.#claim?.release();
    await this.#reader?.close?.();
    const left = uses.get(this.#given)! - 1;
    uses.set(this.#given, left);
    if (left === 0 && usersOf(this.#given).size === 0) await this.#storage.close?.();
  }
}

const succeeds = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  );

/** More would not be faster: `sqlite()` and `postgres()` write this many keys together. */
const PARALLEL = 128;

/** Works on several keys at a time. After the first error it begins no more, and waits for the others. */
export async function forEachKey(
  keys: readonly string[],
  work: (key: string) => Promise<void>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    try {
      while (next < keys.length) await work(keys[next++]!);
    } finally {
      next = keys.length;
    }
  };
  for (const result of await Promise.allSettled(Array.from({ length: PARALLEL }, worker)))
    if (result.status === 'rejected') throw result.reason;
}
