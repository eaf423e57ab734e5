/** Copies the values of keys. The target is marked meanwhile, and a second run compares the values. */
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { entityOf } from '../../../storage/contract/reader.ts';
import { isStaged } from '../../../storage/formats/envelope.ts';
import { SortedKeys } from '../../../storage/formats/sorted-keys.ts';
import { openSteps, type Value } from '../stored-value.ts';
import { type Access, forEachKey, isDamage, newTableId, nextTurn } from './access.ts';
import { strandedByRename } from './rename.ts';
import { isSame, limitsOfOneWrite, readThrough, SMALL, stage, whole } from './rows.ts';

/** The options of `states(storage).copy()`. */
export interface CopyOptions {
  /**
   * The names of the entities and singletons. Required for a custom backend. Include the children and
   * limiters for which their runs wait. @default all
   */
  readonly entities?: readonly string[] | undefined;
  /**
   * The new name of the entity. `entities` must have exactly one name. Sleeping tasks, alarms and messages to
   * other entities survive the rename. But stored work keeps the old name in its addresses. So a key is not
   * copied, and is listed in `failed`, while it has an open call, child, parent or request for a permit, or
   * while a send to the old name is in an outbox. The copy cannot see a send that waits in another storage.
   * That send keeps the old name, and becomes stuck, so let it arrive first.
   *
   * With `files()`, you can instead stop all nodes, rename the entity's folder in `keys`, and delete the
   * folder `alarms`, which is rebuilt. Then call each very long key once: its file name is a hash, and until
   * then `entityKeys()` and its alarms use the old name.
   */
  readonly as?: string | undefined;
  /**
   * Whether a different state in the target is replaced. A key with many rows, events or idempotency keys
   * loses that state when their copy begins. @default false
   */
  readonly overwrite?: boolean | undefined;
  /** Called after each key. */
  readonly onProgress?: ((progress: { readonly done: number; readonly total: number }) => void) | undefined;
  /** Stops the copy, which then rejects with the reason. Nodes refuse the target until a copy ends. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of `states(storage).copy()`. The copy is complete if `conflicts` and `failed` are empty. */
export interface CopyReport {
  /** How many keys were written. */
  readonly copied: number;
  /** How many keys the target had already, with the same value. */
  readonly unchanged: number;
  /** The keys of the target that have another value, which was kept. */
  readonly conflicts: readonly string[];
  /** The keys of the source that could not be read, written or renamed. */
  readonly failed: readonly { readonly key: string; readonly error: string }[];
}

/** So many errors in a row mean that a storage has failed, and not a key. */
const MAX_FAILURES_IN_A_ROW = 1_000;

type Outcome = 'copied' | 'unchanged' | 'gone' | 'differs';

export async function copy(source: Access, target: Access, options: CopyOptions): Promise<CopyReport> {
  const { entities, as, overwrite = false, onProgress, signal } = options;
  const failed: { key: string; error: string }[] = [];
  const fail = (key: string, error: unknown): void => {
    failed.push({ key, error: messageOf(error) });
    source.hooks.onFailedKey?.(error);
  };
  const renamed = (key: string): string => (as === undefined ? key : as + key.slice(entityOf(key).length));

  await source.checkNoSends(entities);
  if (source.readsByOpening && entities !== undefined) await source.reserve(entities);
  // They are read first, because a stamp promises all writes before it.
  const stamps = as === undefined ? await source.stamps(entities) : [];
  const keys = new SortedKeys();
  const names = new Set<string>();
  let total = 0;
  const add = (key: string): void => {
    keys.add(key);
    names.add(as ?? entityOf(key));
    total += 1;
  };
  for (const entity of entities === undefined ? [undefined] : new Set(entities)) {
    const known = total + failed.length;
    const hasNone = (): boolean => total + failed.length === known;
    for await (const page of source.keyPages({ entity, withAbsent: true, unknown: fail })) page.forEach(add);
    const mayBeSingleton = hasNone() && entity !== undefined && source.readsByOpening;
    if (mayBeSingleton && (await source.head(entity)) !== undefined) add(entity);
    if (hasNone())
      throw new OptionsError(
        'entities',
        `${source.place} has no states${entity === undefined ? '' : ` of ${entity}`}, so nothing was copied. Check the name`,
      );
  }
  const hasNameless = failed.length > 0;
  const lacking = (await source.unfinished()).filter((entity) => entities?.includes(entity) !== false);
  for (const entity of lacking)
    source.warn(
      `a copy of ${entity} into ${source.place} has not finished, so nodes will refuse this copy too`,
    );
  await target.reserve([...names].sort());
  const host = as !== undefined && source.place === target.place && (await target.listedHostOf(entities!));
  if (host) target.warn(`${host}, so ${as} will lack its later changes. Stop the nodes before a real rename`);

  /** Called before each key and each page. */
  const proceed = async (): Promise<void> => {
    signal?.throwIfAborted();
    await source.reserved();
    await target.reserved();
  };
  /** Some storages read without a pause, in which the lease could be renewed or the signal could come. */
  const pause = (): Promise<void> => nextTurn().then(proceed);

  const write = async (key: string, value: Value): Promise<Outcome> => {
    const opened = await target.open(key, overwrite);
    const old = opened.envelope;
    const differs = (error: unknown): false => {
      if (overwrite && isDamage(error)) return false;
      throw error;
    };
    const compare = (other: Value | undefined): Promise<boolean> =>
      isSame(value, other && paced(other, pause));
    if (await target.lookAtOpen(key, opened, compare).catch(differs)) return 'unchanged';
    if (old !== undefined && !overwrite) return 'differs';
    const all = await whole(value, limitsOfOneWrite(opened, old !== undefined));
    if (all !== undefined) {
      // An append puts the rows apart at once, but would keep the events and receipts of an old value.
      await target.save(key, all, opened, opened.keepsApart && opened.isNew && all.lists?.rows !== undefined);
      return 'copied';
    }
    // The old value must not go for one that is damaged.
    if (old !== undefined) await readThrough(value);
    await stage(value, newTableId, (part, appends) =>
      proceed().then(() => target.save(key, part, opened, appends)),
    );
    return 'copied';
  };

  const isRename = as !== undefined && as !== entities![0];
  const stranded = isRename ? await strandedByRename(source, entities![0]!, pause) : undefined;
  for (const [key, error] of stranded ?? []) failed.push({ key, error });

  const awaited = new Set<string>();
  const copyKey = async (key: string): Promise<Outcome> => {
    const look = <T>(work: (value: Value) => Promise<T>): Promise<T | 'gone'> =>
      source.look(key, 'rows', async (value) =>
        value === undefined || isStaged(value.envelope) ? 'gone' : await work(paced(value, pause)),
      );
    // Few snapshots run at a time, so that of a small key ends before the write.
    const small = await look(async (value) => {
      for (const entity of await awaitedBy(value)) awaited.add(entity);
      return value.rows === undefined ? value.envelope : ((await whole(value, SMALL)) ?? ('large' as const));
    });
    if (small === 'large') return await look((value) => write(renamed(key), value));
    return small === 'gone' ? small : await write(renamed(key), { envelope: small });
  };

  const counts = { copied: 0, unchanged: 0, gone: 0, refused: 0 };
  const conflicts: string[] = [];
  /** The entities of the source whose keys the target has. */
  const arrived = new Set<string>();
  let done = 0;
  let failuresInARow = 0;
  const copyAndCount = async (key: string): Promise<void> => {
    await proceed();
    try {
      const outcome = stranded?.has(key) ? 'refused' : await copyKey(key);
      if (outcome === 'differs') conflicts.push(renamed(key));
      else counts[outcome] += 1;
      if (outcome === 'copied' || outcome === 'unchanged') arrived.add(entityOf(key));
      failuresInARow = 0;
    } catch (cause) {
      signal?.throwIfAborted();
      fail(key, cause);
      if (++failuresInARow >= MAX_FAILURES_IN_A_ROW)
        throw new Error(
          `the copy has stopped, because ${MAX_FAILURES_IN_A_ROW} keys in a row have failed, at last ${key}: ${messageOf(cause)}`,
          { cause },
        );
    }
    done += 1;
    onProgress?.({ done, total });
  };
  // A file that has lost its key may belong to any of the entities.
  const suspects = hasNameless ? (entities?.map(renamed) ?? names) : [];
  const incomplete = new Set([...lacking.map(renamed), ...suspects]);
  await target.whileMarked(incomplete, async () => {
    await forEachKey(keys, copyAndCount);
    // The target's own record may accept code that has never met these keys.
    for (const entity of arrived) await target.setFieldRecord(as ?? entity, await source.fieldRecord(entity));
    for (const { key } of failed) incomplete.add(as ?? entityOf(key));
    // Senders need no node, so they may have gone on during the copy.
    await source.checkNoSends(entities);
    if (incomplete.size + conflicts.length === 0) await target.addStamps(stamps);
  });
  if (failed.length > 0)
    target.warn(`nodes refuse ${[...incomplete].sort().join(', ')} in ${target.place} until a copy succeeds`);
  const missing = [...awaited].filter((entity) => entities?.includes(entity) === false).sort();
  if (missing.length > 0)
    source.warn(`copied runs wait for ${missing.join(', ')}. Copy these too, or the runs cannot go on`);
  failed.sort((one, other) => (one.key < other.key ? -1 : 1));
  return { copied: counts.copied, unchanged: counts.unchanged, conflicts: conflicts.sort(), failed };
}

/** Returns a value that awaits `pause` with each page. */
function paced({ envelope, rows, lists }: Value, pause: () => Promise<void>): Value {
  return {
    envelope,
    ...(rows && { rows: (range) => pause().then(() => rows(range)) }),
    lists: lists && {
      ...lists,
      events: (range) => pause().then(() => lists.events(range)),
      async *receipts() {
        for await (const page of lists.receipts()) {
          await pause();
          yield page;
        }
      },
    },
  };
}

/** Returns the entities that have the children and the limiters for which a key's runs wait. */
async function awaitedBy(value: Value): Promise<string[]> {
  const waiting = (await openSteps(value)).filter(({ awaits, asksMs }) => awaits || asksMs);
  return waiting.map(({ to, limiter }) => entityOf((limiter ?? to)!));
}
