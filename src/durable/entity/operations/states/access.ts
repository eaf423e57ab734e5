/**
 * One operation's use of one storage, for the functions of `index.ts`. Keys are full keys.
 *
 * Before the first change, call `reserve`, which keeps hosts away, and before each key call `reserved`. A
 * change then needs the token from `open`. With `readsByOpening`, reserve before reads too. `close` comes
 * last.
 */

import { randomBytes, randomUUID } from 'node:crypto';
import { isListening } from '../../../../core/cluster/index.ts';
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { hostOf } from '../../../../core/node-name.ts';
import { clock } from '../../../../core/platform/node/clock.ts';
import { streams } from '../../../../core/platform/node/streams.ts';
import { turns } from '../../../storage/backends/files/turns.ts';
import { livingHosts, nameOfHost } from '../../../storage/backends/hosts/index.ts';
import { checkNoRestore } from '../../../storage/backup/paths.ts';
import { abilitiesOf, inspectionOf } from '../../../storage/contract/abilities.ts';
import type { AppendingStorage } from '../../../storage/contract/appending.ts';
import type { HostRow } from '../../../storage/contract/arbiter.ts';
import {
  DamagedError,
  entityOf,
  type Inspection,
  isOf,
  type KeyFilter,
  keysWithAlarms,
  type Reader,
} from '../../../storage/contract/reader.ts';
import {
  COPY_MARKS,
  type CopyMark,
  changeCopyMark,
  copyTargets,
  isCopyMark,
  keeperOfMarks,
} from '../../../storage/contract/reserved-keys/copy-marks.ts';
import {
  FIELD_RECORDS,
  isFieldRecord,
  openFieldRecord,
} from '../../../storage/contract/reserved-keys/field-records.ts';
import {
  addStamps,
  COPIED_STAMPS,
  STAMPS,
  stampsIn,
} from '../../../storage/contract/reserved-keys/stamps.ts';
import { isPlaceMark, shardsOf } from '../../../storage/contract/shards.ts';
import { limited } from '../../../storage/contract/time-limit.ts';
import { type Envelope, isStaged } from '../../../storage/formats/envelope.ts';
import type { Storage } from '../../../storage/index.ts';
import { type Needs, needsSnapshot, type Value, valueIn } from '../stored-value.ts';
import { Claim, type OnWait } from './claim.ts';
import { isSame, readLists } from './rows.ts';
import { usersOf } from './users.ts';
import { DamagedHeadError, envelopeOf, save } from './values.ts';
import { HostWatch } from './watch.ts';

/** What the command line adds to `states()`. */
export interface Hooks {
  /** Throws if a host in another program may run one of the entities with this storage. */
  readonly checkNodes?: (storage: Storage, entities: readonly string[]) => Promise<void>;
  readonly onWait?: OnWait;
  readonly onWarning?: (text: string) => void;
  /** Gets the error of each key that a copy lacks. The report has only its message. */
  readonly onFailedKey?: (error: unknown) => void;
  /** What advice calls the option `repair`. */
  readonly repairFlag?: string;
}

/** A value is damaged, and the message does not say that `put` can replace it. The command line adds that. */
export class RepairableError extends Error {}

function unreadable(what: string, cause: unknown): Error {
  const isRepairable = cause instanceof DamagedError ? !cause.namesRepair : cause instanceof DamagedHeadError;
  return new (isRepairable ? RepairableError : Error)(`cannot read ${what}: ${messageOf(cause)}`, { cause });
}

/** A key that is ready for one change. */
export interface OpenKey {
  readonly token: unknown;
  readonly envelope: Envelope | undefined;
  /** Whether the storage has nothing at all for it. */
  readonly isNew: boolean;
  /** Whether a save may append. Then the envelope lacks its receipts. */
  readonly canAppend: boolean;
  /** Whether the storage keeps rows apart. Then a save without rows keeps those of its tables. */
  readonly keepsApart: boolean;
}

/** How many keys are worked on in pages at a time. Each takes memory, and a connection of a database. */
const LARGE_KEYS = 2;

export const nextTurn = (): Promise<void> => new Promise((resolve) => clock.setImmediate(resolve));

export const newTableId = (): string => randomBytes(8).toString('hex');

/** The kernel of a frozen host still accepts connections. A host that is cut off looks the same. */
const isThere = async ({ node, port }: HostRow): Promise<boolean> =>
  Boolean(port) && (await isListening(streams, clock, hostOf(node), port!));

/** How many operations use each storage. The last one closes it. */
const uses = new WeakMap<Storage, number>();

export class Access {
  readonly place: string;
  readonly hooks: Hooks;
  readonly #given: Storage;
  readonly #storage: AppendingStorage;
  readonly #inspection: Inspection | undefined;
  readonly #reader: Reader | undefined;
  readonly #inTurn = turns(LARGE_KEYS);
  #entities: readonly string[] = [];
  #claim: Claim | undefined;

  constructor(storage: Storage, hooks: Hooks) {
    const { onDisk } = abilitiesOf(storage);
    if (onDisk !== undefined) checkNoRestore(onDisk.path);
    this.place = storage.place ?? 'the storage';
    this.#given = storage;
    this.#inspection = inspectionOf(storage);
    this.#storage = this.#inspection === undefined ? limited(storage, clock) : storage;
    this.#reader = this.#inspection?.reader();
    this.hooks = hooks;
    uses.set(storage, (uses.get(storage) ?? 0) + 1);
  }

  warn(text: string): void {
    this.hooks.onWarning?.(text);
  }

  /** Whether a read calls `open`, which disturbs a running process as a change does. */
  get readsByOpening(): boolean {
    return this.#reader === undefined;
  }

  /** Whether only a second read shows its use: `copies()` needs hosts, and the example's table lists none. */
  get isReadTwice(): boolean {
    return this.#inspection?.whyReadOnly !== undefined;
  }

  newWatch(): HostWatch {
    return new HostWatch(this.#given, clock);
  }

  /** Yields keys in any order. A user's storage lists a singleton only if it has an alarm. */
  async *keyPages(query: KeyFilter): AsyncGenerator<string[]> {
    for await (const page of this.#reader ? this.#reader.keyPages(query) : [await this.#listedKeys(query)])
      yield page.filter((key) => !isPlaceMark(key) && !isCopyMark(key) && !isFieldRecord(key));
  }

  /** Returns the entities whose copy into this storage has not finished. */
  async unfinished(): Promise<string[]> {
    const query = { entity: COPY_MARKS, withAbsent: false, unknown: () => {} };
    const marks: string[] = [];
    for await (const page of this.#reader?.keyPages(query) ?? [await this.#listedKeys(query)])
      marks.push(...page);
    return marks.map((key) => key.slice(COPY_MARKS.length + 1));
  }

  /** Returns undefined if the entity has no record of its fields, or a damaged one. */
  async fieldRecord(entity: string): Promise<string | undefined> {
    if (this.#reader === undefined) {
      const keeper = limited(keeperOfMarks(this.#given), clock);
      // `open` may create a row.
      if (!(await keeper.keys(FIELD_RECORDS)).includes(entity)) return undefined;
      return (await openFieldRecord(this.#given, entity, clock)).text;
    }
    try {
      const { value } = await this.#reader.head(`${FIELD_RECORDS}/${entity}`);
      return typeof value === 'string' ? value : undefined;
    } catch (error) {
      if (isDamage(error) && !isTooLarge(error)) return undefined;
      throw error;
    }
  }

  async setFieldRecord(entity: string, text: string | undefined): Promise<void> {
    if (text !== (await this.fieldRecord(entity)))
      await (await openFieldRecord(this.#given, entity, clock)).replace(text);
  }

  /** Tells the hosts of this program that the marks belong to a running copy. */
  async asCopyTarget(work: () => Promise<void>): Promise<void> {
    const keeper = keeperOfMarks(this.#given);
    copyTargets.add(keeper);
    await work().finally(() => copyTargets.delete(keeper));
  }

  /**
   * Returns the marks that the entities have already, and leaves them as they are.
   * @param mark - for the entities that have none. Without it, they get none
   */
  async markIfUnmarked(entities: Iterable<string>, mark?: CopyMark): Promise<Map<string, CopyMark>> {
    const keeper = limited(keeperOfMarks(this.#given), clock);
    const marks = new Map<string, CopyMark>();
    await forEachKey(entities, (entity) =>
      changeCopyMark(keeper, entity, (old) => {
        if (old !== undefined) marks.set(entity, old);
        return old ?? mark;
      }),
    );
    return marks;
  }

  mark(entities: Iterable<string>, mark: CopyMark | undefined): Promise<void> {
    const keeper = limited(keeperOfMarks(this.#given), clock);
    return forEachKey(entities, (entity) => changeCopyMark(keeper, entity, () => mark));
  }

  /**
   * Returns the stamps that a copy of the entities may carry. A stamp speaks for the whole storage, so there
   * are none if that lists a further entity.
   */
  async stamps(entities: readonly string[] | undefined): Promise<string[]> {
    if (this.#reader === undefined) return stampsIn((await this.#storage.open(STAMPS)).state);
    const head = await this.#reader.head(STAMPS).catch((error: unknown) => {
      if (!isDamage(error)) throw error;
    });
    if (head?.value !== undefined && entities !== undefined)
      for await (const page of this.keyPages({ entity: undefined, withAbsent: true, unknown: () => {} }))
        if (page.some((key) => !entities.includes(entityOf(key)))) return [];
    return stampsIn(head?.value);
  }

  async addStamps(stamps: readonly string[]): Promise<void> {
    if (stamps.length > 0) await addStamps(this.#storage, stamps.slice(0, COPIED_STAMPS));
  }

  async #listedKeys({ entity, withAbsent }: KeyFilter): Promise<string[]> {
    if (entity === undefined)
      throw new OptionsError('entity', `${this.place} cannot list its entities, so name the entity`);
    const keys = (await this.#storage.keys(entity)).map((key) => `${entity}/${key}`);
    const waking = withAbsent ? await keysWithAlarms(this.#storage, shardsOf(false)) : [];
    return [...new Set([...keys, ...waking.filter((key) => isOf(entity, key))])];
  }

  /** The result may lack its events, receipts and rows. */
  async head(key: string): Promise<Envelope | undefined> {
    return (await this.#head(key)).envelope;
  }

  async #head(key: string): Promise<{ readonly envelope: Envelope | undefined; readonly hasLists: boolean }> {
    try {
      const { value, hasLists } = this.#reader
        ? await this.#reader.head(key)
        : { value: (await this.#storage.open(key)).state, hasLists: true };
      return { envelope: envelopeOf(value), hasLists };
    } catch (cause) {
      if (cause instanceof OptionsError) throw cause;
      throw unreadable(key, cause);
    }
  }

  /** Lets `work` read one commit of a key. Few large keys are read at a time, so do not nest calls. */
  async look<T>(key: string, needs: Needs, work: (value: Value | undefined) => Promise<T>): Promise<T> {
    const { envelope, hasLists } = await this.#head(key);
    if (!needsSnapshot(needs, envelope, hasLists)) return await work(envelope && { envelope });
    if (this.#reader?.snapshot === undefined)
      throw new Error(
        `${key} has tables, but ${this.place} has returned none of their rows. Let it keep the whole value`,
      );
    return await this.#inTurn('open', () => this.#reader!.snapshot!(key, (of) => work(valueIn(of))));
  }

  /** Like `look`, for a key that is open. That key does not change, so its rows need no snapshot. */
  lookAtOpen<T>(
    key: string,
    { envelope, canAppend }: OpenKey,
    work: (value: Value | undefined) => Promise<T>,
  ): Promise<T> {
    if (!canAppend || envelope?.lists === undefined) return work(envelope && { envelope });
    return this.look(key, 'lists', (value) =>
      work(value && { rows: (range) => this.#reader!.rows!(key, range), ...value }),
    );
  }

  /** A value that cannot be read counts too. */
  async has(key: string): Promise<boolean> {
    try {
      return (await this.head(key)) !== undefined;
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
    if (arbiter === undefined) await this.hooks.checkNodes?.(this.#given, entities);
    else this.#claim = new Claim(arbiter, clock, randomUUID(), this.hooks.onWait, isThere);
    const obstacle = await (this.#claim?.take(entities) ?? this.#listedHostOf(entities));
    if (obstacle !== undefined) throw this.#refusal(obstacle, this.#claim?.advice);
  }

  /** @throws OptionsError if a send from SQL waits for one of the entities, or for any */
  async checkNoSends(entities: readonly string[] | undefined): Promise<void> {
    const key = await abilitiesOf(this.#given).keyWithSend?.(entities);
    if (key === undefined) return;
    const cure =
      'Stop the senders, and let a node deliver the sends. Retry or drop stuck ones with "beamish tasks"';
    throw new OptionsError(
      'storage',
      `a send from SQL waits for ${key} in ${this.place}, and a copy would lack it. ${cure}`,
    );
  }

  /** Says which living host of a folder or an SQLite database has one of the entities. */
  async #listedHostOf(entities: readonly string[]): Promise<string | undefined> {
    const { onDisk } = abilitiesOf(this.#given);
    for (const host of onDisk ? await livingHosts(onDisk.path) : []) {
      const entity = host.entities.find((name) => entities.includes(name));
      if (entity !== undefined) return `${nameOfHost(host)} hosts ${entity}`;
    }
    return undefined;
  }

  /** Called before each key. Throws if a host may run it by now. */
  async reserved(): Promise<void> {
    if (this.#claim !== undefined) return await this.#claim.held();
    for (const { node, entity } of usersOf(this.#given))
      if (this.#entities.includes(entity)) throw this.#refusal(`${node} hosts ${entity}`);
  }

  #refusal(obstacle: string, advice = 'Stop it, and try again'): OptionsError {
    const also = this.readsByOpening ? ' Also a read of this storage would end the process of its key.' : '';
    return new OptionsError('storage', `${obstacle} in ${this.place}.${also} ${advice}`);
  }

  /** @param discards - whether a value that cannot be read counts as none. Otherwise it throws */
  async open(key: string, discards: boolean): Promise<OpenKey> {
    const { state, ...opened } = await this.#open(key).catch(async (error: unknown) => {
      const discard = this.#inspection?.discard;
      if (!discards || discard === undefined) throw error;
      // The storage may have failed, and the value be sound. Only a read that finds damage shows otherwise.
      if (!(await this.look(key, 'lists', readLists).then(() => false, isDamage))) throw error;
      await discard(key);
      return await this.#open(key);
    });
    try {
      const envelope = envelopeOf(state);
      return { ...opened, envelope: isStaged(envelope) ? undefined : envelope };
    } catch (cause) {
      if (discards) return { ...opened, envelope: undefined };
      throw unreadable(`${key} in ${this.place}`, cause);
    }
  }

  /** Loads what the process of the key would: no receipts, and no rows that are kept apart. */
  async #open(key: string): Promise<Omit<OpenKey, 'envelope'> & { readonly state: unknown }> {
    const opened = await (this.#reader?.snapshot ? this.#storage.open(key, true) : this.#storage.open(key));
    const { state, token, findReceipt, keepsApart = false } = opened;
    return { state, token, isNew: state === undefined, canAppend: findReceipt !== undefined, keepsApart };
  }

  /** @param appends - only with `canAppend` */
  async save(key: string, envelope: Envelope, { token }: OpenKey, appends = false): Promise<void> {
    await save(this.#storage, key, envelope, token, appends);
    if (!this.readsByOpening) return;
    const saved = await this.head(key);
    if (saved === undefined || !(await isSame({ envelope }, { envelope: saved })))
      throw new Error(
        `${this.place} has saved ${key}, but returns another value. Let it keep values that JSON lacks, such as Date and Map`,
      );
  }

  remove(key: string, { token }: OpenKey): Promise<void> {
    return this.#storage.remove(key, token);
  }

  /** Deletes the rows of dropped tables, which would otherwise stay until a node runs. Nothing expires. */
  async sweep(): Promise<void> {
    const { sweeper } = abilitiesOf(this.#given);
    // Such a sweeper changes only the keys of its host.
    if (sweeper === undefined || sweeper.usesTokens) return;
    const slowestClock = async () => ({ ms: 0, hosts: 1 });
    const host = { nowMs: () => 0, slowestClock, holderOf: () => undefined };
    for await (const _ of sweeper.sweep(host));
    await sweeper.finish?.();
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

/** Whether an error of `look` means that the value is damaged, and not that the storage has failed. */
export const isDamage = (error: unknown): boolean =>
  error instanceof DamagedError || (error as Error | undefined)?.cause instanceof DamagedError;

/** Such a value is sound, and only lacks room in the heap. */
const isTooLarge = (error: unknown): boolean =>
  [error, (error as Error).cause].some((one) => one instanceof DamagedError && one.isTooLarge);

/** More would not be faster: `sqlite()` and `postgres()` write this many keys together. */
const PARALLEL = 128;

/** Works on several keys at a time. After the first error it begins no more, and waits for the others. */
export async function forEachKey(
  keys: Iterable<string>,
  work: (key: string) => Promise<void>,
): Promise<void> {
  // A loop that throws ends this generator, and so the other loops.
  const left = (function* () {
    yield* keys;
  })();
  const worker = async (): Promise<void> => {
    for (const key of left) await work(key);
  };
  for (const result of await Promise.allSettled(Array.from({ length: PARALLEL }, worker)))
    if (result.status === 'rejected') throw result.reason;
}
