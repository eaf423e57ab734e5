/** Copies the values of keys. It keeps no record of its own: a second run compares the values. */
import { messageOf, OptionsError } from '../../../errors.ts';
import type { Envelope } from '../../../storage/envelope.ts';
import { isStaged } from '../../../storage/envelope.ts';
import { DamagedError, entityOf } from '../../../storage/reader.ts';
import { stepsOf } from '../../../storage/stored-tasks.ts';
import { type Access, forEachKey, newTableId, nextTurn } from './access.ts';
import { isSame, lacksRows, readThrough, SMALL_BYTES, stage, type Value, withRows } from './rows.ts';

/** The options of `states(storage).copy()`. */
export interface CopyOptions {
  /**
   * The names of the entities and singletons. Required for a custom backend. Include the children and
   * limiters for which their runs wait. @default all
   */
  readonly entities?: readonly string[] | undefined;
  /**
   * The new name of the entity. `entities` must have exactly one name. Stored sends, parents and children
   * keep the old name in their addresses, so let them end first.
   *
   * With `files()`, you can instead stop all nodes, rename the entity's folder in `keys`, and delete the
   * folder `alarms`, which is rebuilt. Then call each very long key once: its file name is a hash, and until
   * then `entityKeys()` and its alarms use the old name.
   */
  readonly as?: string | undefined;
  /**
   * Whether a different state in the target is replaced. A key with many rows loses that state when the copy
   * of its rows begins. @default false
   */
  readonly overwrite?: boolean | undefined;
  /** Called after each key. */
  readonly onProgress?: ((progress: { readonly done: number; readonly total: number }) => void) | undefined;
  /** Stops the copy, which then rejects with the reason. The keys that were copied stay. */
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
  /** The keys of the source that could not be read or written. */
  readonly failed: readonly { readonly key: string; readonly error: string }[];
}

/** So many errors in a row mean that a storage has failed, and not a key. */
const MAX_FAILURES_IN_A_ROW = 1_000;

type Outcome = 'copied' | 'unchanged' | 'gone' | 'differs';

export async function copy(source: Access, target: Access, options: CopyOptions): Promise<CopyReport> {
  const { entities, as, overwrite = false, onProgress, signal } = options;
  const failed: { key: string; error: string }[] = [];
  const fail = (key: string, error: unknown): void => void failed.push({ key, error: messageOf(error) });
  const renamed = (key: string): string => (as === undefined ? key : as + key.slice(entityOf(key).length));

  if (source.readsByOpening && entities !== undefined) await source.reserve(entities);
  const lists: string[][] = [];
  for (const entity of entities === undefined ? [undefined] : new Set(entities)) {
    const known = failed.length;
    const keys = await source.keys({ entity, withAbsent: true, unknown: fail });
    const mayBeSingleton = keys.length === 0 && entity !== undefined && source.readsByOpening;
    if (mayBeSingleton && (await source.read(entity)) !== undefined) keys.push(entity);
    if (keys.length === 0 && failed.length === known)
      throw new OptionsError(
        'entities',
        `${source.place} has no states${entity === undefined ? '' : ` of ${entity}`}, so nothing was copied. Check the name`,
      );
    lists.push(keys);
  }
  const keys = lists.flat();
  await target.reserve([...new Set(keys.map((key) => entityOf(renamed(key))))]);

  /** Called before each key and each page. */
  const proceed = async (): Promise<void> => {
    signal?.throwIfAborted();
    await source.reserved();
    await target.reserved();
  };
  /** SQLite reads without a pause, in which the lease could be renewed or the signal could come. */
  const paced = (envelope: Envelope, read: Value['readRows']): Value => ({
    envelope,
    readRows:
      read &&
      ((range) =>
        nextTurn()
          .then(proceed)
          .then(() => read(range))),
  });

  const write = async (key: string, value: Value): Promise<Outcome> => {
    const opened = await target.open(key, overwrite);
    const old = opened.envelope && paced(opened.envelope, target.rowsOf(key));
    const differs = (error: unknown): false => {
      if (overwrite && error instanceof DamagedError) return false;
      throw error;
    };
    if (await isSame(value, old).catch(differs)) return 'unchanged';
    if (old !== undefined && !overwrite) return 'differs';
    const whole = await withRows(value, opened.keepsApart ? SMALL_BYTES : Number.POSITIVE_INFINITY);
    if (whole !== undefined) {
      // An append puts the rows apart at once, but would keep the events and receipts of an old value.
      await target.save(
        key,
        whole,
        opened,
        opened.keepsApart && opened.isNew && whole.lists?.rows !== undefined,
      );
      return 'copied';
    }
    // The old value must not go for one that is damaged.
    if (old !== undefined) await readThrough(value);
    await stage(value, newTableId, (part, appends) =>
      proceed().then(() => target.save(key, part, opened, appends)),
    );
    return 'copied';
  };

  const awaited = new Set<string>();
  const copyKey = async (key: string): Promise<Outcome> => {
    const writeIfAny = async (envelope: Envelope | undefined, rows?: Value['readRows']): Promise<Outcome> =>
      envelope === undefined || isStaged(envelope)
        ? 'gone'
        : await write(renamed(key), paced(envelope, rows));
    const head = await source.read(key);
    for (const entity of awaitedBy(head)) awaited.add(entity);
    if (!lacksRows(head) || isStaged(head)) return await writeIfAny(head);
    // Few snapshots run at a time, so that of a small key ends before the write.
    const small = await source.snapshot(
      key,
      async (envelope, { rows }) => envelope && (await withRows(paced(envelope, rows), SMALL_BYTES)),
    );
    if (small !== undefined) return await writeIfAny(small);
    return await source.snapshot(key, (envelope, { rows }) => writeIfAny(envelope, rows));
  };

  const counts = { copied: 0, unchanged: 0, gone: 0 };
  const conflicts: string[] = [];
  let [done, failuresInARow] = [0, 0];
  await forEachKey(keys, async (key) => {
    await proceed();
    try {
      const outcome = await copyKey(key);
      if (outcome === 'differs') conflicts.push(renamed(key));
      else counts[outcome] += 1;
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
    onProgress?.({ done, total: keys.length });
  });
  const missing = [...awaited].filter((entity) => entities?.includes(entity) === false).sort();
  if (missing.length > 0)
    source.warn(`copied runs wait for ${missing.join(', ')}. Copy these too, or the runs cannot go on`);
  failed.sort((one, other) => (one.key < other.key ? -1 : 1));
  return { copied: counts.copied, unchanged: counts.unchanged, conflicts: conflicts.sort(), failed };
}

/** Returns the entities that have the children and the limiters for which a key's runs wait. */
function awaitedBy(envelope: Envelope | undefined): string[] {
  const { lists } = envelope ?? {};
  const steps = lists?.tasks?.flatMap((task) => stepsOf(task, lists)) ?? [];
  const waiting = steps.filter(({ end, awaits, asksMs }) => end === undefined && (awaits || asksMs));
  return waiting.map(({ to, limiter }) => entityOf((limiter ?? to)!));
}
