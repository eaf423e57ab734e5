/**
 * What a built-in storage can do beyond the interface `Storage`. A storage declares it with
 * `withAbilities`, and all other code asks `abilitiesOf`. A user's own storage has no abilities.
 *
 * Users wrap built-in storages, to log or to encrypt. An ability that would bypass the wrapper's methods, or
 * give them parts of a value, is *exclusive* to the storage itself. All others are *inherited*.
 *
 * | What the user passes | inherited | exclusive |
 * |---|---|---|
 * | the storage, also with a method replaced in place, or a `Proxy` of it | kept | kept |
 * | `{ ...storage, save }`, `Object.create(storage)` | kept | lost |
 * | an object or a class whose methods only call those of the storage | lost | lost |
 *
 * So `{ ...postgres(url), save }` is an arbiter, and its `save` gets whole values. `onNode` is inherited, so
 * a node does not call the methods of a wrapper that is made from `copies()`.
 */

import { showWord, wrongOption } from '../../../core/checks.ts';
import { OptionsError } from '../../../core/errors.ts';
import type { LockRows } from '../../../core/platform/lock-rows.ts';
import type { WarningCode } from '../../../core/platform/logger.ts';
import { FORMAT } from '../formats/appended.ts';
import type { Storage } from '../index.ts';
import type { AppendingStorage } from './appending.ts';
import type { Arbiter, HostRow } from './arbiter.ts';
import type { Inspection, Reader } from './reader.ts';
import type { Sweeper } from './sweeper.ts';
import type { TermIndex } from './term-index.ts';

/** A line that a storage gives to its host to log. */
export interface StorageWarning {
  readonly code: WarningCode;
  readonly text: string;
}

export type DangerListener = (text: string, code: WarningCode) => void;

export interface Health {
  /** Rejects if the storage as a whole cannot be used. A damaged key or a lock does not count. */
  check(): Promise<void>;
  /** Calls the listener as soon as something has endangered the data. Returns a function that ends this. */
  onError?(listener: DangerListener): () => void;
}

export interface OnDisk {
  /** The function that has made the storage. */
  readonly backend: 'local' | 'sqlite' | 'files';
  /** The absolute path of the states: a database file, or the folder `keys`. The path may not exist yet. */
  readonly path: string;
  readonly join: boolean;
}

/** Unites two stored values of a key that both sides of a partition have saved. `mine` has the newer. */
export type Merge = (mine: unknown, theirs: unknown, key: string) => unknown;

/** The part of a node that keeps states for `copies()`. */
export interface Keeper {
  readonly node: string;
  /** Returns the storage for this node's processes. @param wanted - how many hosts should have each state */
  storage(wanted: number, merge: Merge | undefined): AppendingStorage;
  /** Sends a request that only reads to all hosts, and returns their answers. */
  askHosts(method: 'open' | 'keys' | 'due', args: readonly unknown[]): Promise<unknown[]>;
  stop(): void;
}

/** `../backends/local.ts` passes on the abilities of `sqlite()` and `files()` one by one. */
export interface Abilities {
  /** The `FORMAT` of the copy of this package that has made the storage. `withAbilities` sets it. */
  readonly format?: number;
  /** The storage's name in errors. Set if it uses the real disk or network, which simulations refuse. */
  readonly realName?: string | undefined;
  /** Returns the line that a host logs at its start. @throws OptionsError if the storage is unusable here */
  readonly prepare?: () => string;
  /** Returns a danger that the storage has noticed since the last call, for the host's log. */
  readonly takeWarning?: () => StorageWarning | undefined;
  /** Set for a storage on disk. A host calls this function after `prepare`. */
  readonly health?: () => Health;
  /** Set if the states are in the file system, where the hosts list themselves beside them. */
  readonly onDisk?: OnDisk | undefined;
  /** Set if the states end with the OS process. */
  readonly isVolatile?: true;
  /** Decides which host owns which shard. */
  readonly arbiter?: Arbiter;
  /** Reads the rows of the arbiter, without a row of its own, and migrates nothing. */
  readonly hostRows?: () => Promise<HostRow[]>;
  /** Set if locks are also rows. A node calls this function once, at its first lock. */
  readonly locks?: () => LockRows;
  /** Returns a key of these entities, or of any, for which a send waits in the inbox (`inbox.ts`). */
  readonly keyWithSend?: (entities: readonly string[] | undefined) => Promise<string | undefined>;
  /** Set if the nodes keep the states. Returns the storage of one node. */
  readonly onNode?: (keeper: Keeper, merge: Merge | undefined) => Storage;
  /** Set if the storage is an `AppendingStorage` (`appending.ts`). */
  readonly appends?: true;
  /** Reads and searches the storage without a token. */
  readonly inspection?: Inspection;
  /** Deletes expired receipts, and the rows of keys without a value. */
  readonly sweeper?: Sweeper;
}

/** Other copies of this package find an ability under the same symbol. */
const propertyOf = (ability: string): symbol => Symbol.for(`beamish.storage.${ability}`);

const KINDS: Readonly<Record<keyof Abilities, 'inherited' | 'exclusive'>> = {
  format: 'inherited',
  realName: 'inherited',
  prepare: 'inherited',
  takeWarning: 'inherited',
  health: 'inherited',
  onDisk: 'inherited',
  isVolatile: 'inherited',
  arbiter: 'inherited',
  hostRows: 'inherited',
  locks: 'inherited',
  keyWithSend: 'inherited',
  onNode: 'inherited',
  appends: 'exclusive',
  inspection: 'exclusive',
  sweeper: 'exclusive',
};

/** Each write of a key asks, so each storage is examined once. */
const known = new WeakMap<Storage, Abilities>();

/** Changes the storage, and returns it. Call this before the storage's first use. */
export function withAbilities<S extends Storage>(storage: S, abilities: Abilities): S {
  Object.assign(storage, { [propertyOf('unwrapped')]: { ...storage } });
  for (const [name, value] of Object.entries({ ...abilities, format: FORMAT })) {
    if (value === undefined) continue;
    if (KINDS[name as keyof Abilities] === 'inherited') Object.assign(storage, { [propertyOf(name)]: value });
    else Object.defineProperty(storage, propertyOf(name), { value });
  }
  return storage;
}

/** Returns a built-in storage with the methods that it had before any wrapper. This is inherited too. */
export const unwrappedOf = (storage: Storage): Storage | undefined =>
  Reflect.get(storage, propertyOf('unwrapped'));

export function abilitiesOf(storage: Storage | undefined): Abilities {
  if (storage === undefined) return {};
  if (!known.has(storage)) {
    const found = Object.entries(KINDS).map(([name, kind]) => [
      name,
      kind === 'inherited'
        ? Reflect.get(storage, propertyOf(name))
        : Object.getOwnPropertyDescriptor(storage, propertyOf(name))?.value,
    ]);
    known.set(storage, Object.fromEntries(found));
  }
  return known.get(storage)!;
}

const METHODS = ['open', 'save', 'remove', 'due', 'keys'] as const;

export function checkStorage(option: string, storage: Storage): Storage {
  if (!METHODS.every((method) => typeof storage?.[method] === 'function'))
    throw wrongOption(option, `an object with the methods ${METHODS.join(', ')}`, showWord(storage));
  const abilities = abilitiesOf(storage);
  const isBuiltIn = Object.values(abilities).some((ability) => ability !== undefined);
  // A built-in storage looks into the values, so it must know their format.
  if (isBuiltIn && abilities.format !== FORMAT)
    throw new OptionsError(
      option,
      `${option} was made by another release of Beamish. Let the program use only one: \`npm ls beamish\` lists them`,
    );
  return storage;
}

export const isCopies = (storage: Storage): boolean => abilitiesOf(storage).onNode !== undefined;

export const inspectionOf = (storage: Storage): Inspection | undefined => abilitiesOf(storage).inspection;

export const indexOf = (storage: Storage | undefined): TermIndex | undefined =>
  abilitiesOf(storage).inspection?.index;

/** A storage that has nothing but a reader. */
export function onlyReadable(place: string, whyReadOnly: string, reader: () => Reader): Storage {
  const refuse = (): Promise<never> => Promise.reject(new Error(whyReadOnly));
  const storage = { place, open: refuse, save: refuse, remove: refuse, due: refuse, keys: refuse };
  return withAbilities(storage, { inspection: { reader, whyReadOnly } });
}
