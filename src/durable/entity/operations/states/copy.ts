/**
 * Copies the values of keys. The target is marked meanwhile, and a second run compares the values.
 *
 * The mark of an entity stays if the copy is interrupted, a key fails, or a host uses the source. Until a
 * copy from that source has finished, the target takes the entity from no other. The source may meanwhile
 * change or remove keys that the target has. If the mark `isFresh`, the next copy lists both kinds as
 * conflicts, and the mark stays until none is left. Only `overwrite` resolves them, because the target may
 * have got data of its own since. A target that had keys of that entity before takes no copy of a source in
 * use, because no later copy could tell the two apart.
 */
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { entityOf } from '../../../storage/contract/reader.ts';
import { COPY_MARKS, type CopyMark } from '../../../storage/contract/reserved-keys/copy-marks.ts';
import { isStaged } from '../../../storage/formats/envelope.ts';
import { SortedKeys } from '../../../storage/formats/sorted-keys.ts';
import { openSteps, type Value } from '../stored-value.ts';
import { type Access, forEachKey, isDamage, newTableId, nextTurn } from './access.ts';
import { strandedByRename } from './rename.ts';
import { isSame, limitsOfOneWrite, readThrough, SMALL, stage, whole } from './rows.ts';
import type { HostWatch } from './watch.ts';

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
   * loses that state when their copy begins. After a copy that has not finished, or whose source was in use,
   * it also deletes the keys that the source lacks, unless the target had keys of that entity before that
   * copy. @default false
   */
  readonly overwrite?: boolean | undefined;
  /** Called after each key. */
  readonly onProgress?: ((progress: { readonly done: number; readonly total: number }) => void) | undefined;
  /** Stops the copy, which then rejects with the reason. Nodes refuse the target until a copy ends. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of `states(storage).copy()`. The copy has all keys if `conflicts` and `failed` are empty. */
export interface CopyReport {
  /** How many keys were written. */
  readonly copied: number;
  /** How many keys the target had already, with the same value. */
  readonly unchanged: number;
  /** The keys of the target that were kept, although they differ from the source, or it has removed them. */
  readonly conflicts: readonly string[];
  /** The keys of the source that could not be read, written or renamed. */
  readonly failed: readonly { readonly key: string; readonly error: string }[];
}

/** So many errors in a row mean that a storage has failed, and not a key. */
const MAX_FAILURES_IN_A_ROW = 1_000;

type Outcome = 'copied' | 'unchanged' | 'gone' | 'differs';

export async function copy(source: Access, target: Access, options: CopyOptions): Promise<CopyReport> {
  const { entities } = options;
  await source.checkNoSends(entities);
  if (source.readsByOpening && entities !== undefined) await source.reserve(entities);
  // This fails if the source does not exist, so it comes before the watch.
  const lacking = (await source.unfinished()).filter((entity) => entities?.includes(entity) !== false);
  const watch = source.newWatch();
  return await watch.during(() => copyWatched(source, target, watch, lacking, options));
}

/** @param lacking - the entities whose copy into the source has not finished */
async function copyWatched(
  source: Access,
  target: Access,
  watch: HostWatch,
  lacking: readonly string[],
  options: CopyOptions,
): Promise<CopyReport> {
  const { entities, as, overwrite = false, onProgress, signal } = options;
  const failed: { key: string; error: string }[] = [];
  const fail = (key: string, error: unknown): void => {
    failed.push({ key, error: messageOf(error) });
    source.hooks.onFailedKey?.(error);
  };
  const renamed = (key: string): string => (as === undefined ? key : as + key.slice(entityOf(key).length));

  // They are read first, because a stamp promises all writes before it.
  const stamps = as === undefined ? await source.stamps(entities) : [];
  const keys = new SortedKeys();
  const names = new Set<string>();
  /** The names that may be those of singletons. */
  const singletons = new Set<string>();
  let total = 0;
  const add = (key: string): void => {
    keys.add(key);
    names.add(as ?? entityOf(key));
    if (key === entityOf(key)) singletons.add(as ?? key);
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
  for (const entity of lacking)
    source.warn(
      `a copy of ${entity} into ${source.place} has not finished, so nodes will refuse this copy too`,
    );
  await target.reserve([...names].sort());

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
  /** For each entity of the source, how many of its keys the target has. */
  const arrived = new Map<string, number>();
  let done = 0;
  let failuresInARow = 0;
  const copyAndCount = async (key: string): Promise<void> => {
    await proceed();
    try {
      const outcome = stranded?.has(key) ? 'refused' : await copyKey(key);
      if (outcome === 'differs') conflicts.push(renamed(key));
      else counts[outcome] += 1;
      if (outcome === 'copied' || outcome === 'unchanged') count(arrived, key);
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

  /** Goes through the source again, and returns the entities that have changed since their copy. */
  const changedEntities = async (): Promise<string[]> => {
    const skipped = new Set([...conflicts, ...failed.map(({ key }) => renamed(key))]);
    const same = new Map<string, number>();
    const changed: string[] = [];
    for (const entity of entities === undefined ? [undefined] : new Set(entities))
      for await (const page of source.keyPages({ entity, withAbsent: true, unknown: () => {} }))
        await forEachKey(page, async (key) => {
          await proceed();
          if (skipped.has(renamed(key)) || !names.has(as ?? entityOf(key))) return;
          const outcome = await copyKey(key);
          if (outcome === 'unchanged') count(same, key);
          else if (outcome !== 'gone') changed.push(entityOf(key));
        });
    return [...changed, ...[...arrived.keys()].filter((one) => arrived.get(one) !== same.get(one))];
  };

  /** Looks for the keys of an earlier copy that the source does not have. */
  const checkLeftovers = async (name: string): Promise<void> => {
    const present = new SortedKeys();
    await present.addAll(keysOf(target, name, singletons.has(name)));
    await forEachKey(present, async (key) => {
      await proceed();
      if (await source.has(as === undefined ? key : entities![0] + key.slice(as.length))) return;
      if (overwrite) await target.remove(key, await target.open(key, true));
      else conflicts.push(key);
    });
  };

  // A file that has lost its key may belong to any of the entities.
  const suspects = hasNameless ? (entities?.map(renamed) ?? names) : [];
  const incomplete = new Set([...lacking.map(renamed), ...suspects]);
  const hosted = (): string[] =>
    [...watch.seen.keys()].filter((one) => entities?.includes(one) ?? names.has(one));
  let used: string[] = [];
  const mark = { source: isRename ? `${entities![0]} in ${source.place}` : source.place };
  /** @param unowned - the entities of which the target has no keys of its own */
  const whyRefused = (
    earlier: ReadonlyMap<string, CopyMark>,
    unowned: readonly string[],
  ): string | undefined => {
    for (const [name, other] of earlier)
      if (other.source !== mark.source)
        return `a copy of ${name} from ${other.source} into ${target.place} has not finished, so nothing was copied. Finish it first, with its source in that place. To give it up, remove the keys that it has copied, and then the key ${COPY_MARKS}/${name}`;
    const occupied = source.isReadTwice ? undefined : hosted().find((one) => !unowned.includes(renamed(one)));
    if (occupied === undefined) return undefined;
    return `${watch.seen.get(occupied)} hosts ${occupied} in ${source.place}, and ${target.place} has keys of ${renamed(occupied)} already, so nothing was copied. Stop the nodes, or copy into an empty storage`;
  };

  /** Adds the entities that the source has emptied since an unfinished copy, and returns their marks. */
  const addEmptied = async (marked: ReadonlySet<string>): Promise<Map<string, CopyMark>> => {
    const others = await target.markIfUnmarked(new Set(await target.unfinished()).difference(marked));
    const emptied = new Map(others.entries().filter(([, other]) => other.source === mark.source));
    for (const name of emptied.keys()) {
      names.add(name);
      singletons.add(name);
      if (hasNameless) incomplete.add(name);
    }
    return emptied;
  };

  await target.asCopyTarget(async () => {
    const marked = names.union(incomplete);
    const earlier = await target.markIfUnmarked(marked, mark);
    // This follows the marking, because a new target cannot be listed before its first write.
    if (entities === undefined) for (const [name, old] of await addEmptied(marked)) earlier.set(name, old);
    const fresh = [...earlier.keys()].filter((name) => earlier.get(name)!.isFresh);
    const empty: string[] = [];
    for (const name of names) if (await isEmpty(keysOf(target, name, singletons.has(name)))) empty.push(name);
    const refusal = whyRefused(earlier, [...empty, ...fresh]);
    if (refusal !== undefined) {
      await target.mark(marked.difference(new Set(earlier.keys())), undefined);
      throw new Error(refusal);
    }
    await target.mark(empty, { ...mark, isFresh: true });
    await forEachKey(keys, copyAndCount);
    for (const name of fresh) await checkLeftovers(name);
    for (const key of conflicts) if (fresh.includes(entityOf(key))) incomplete.add(entityOf(key));
    // The target's own record may accept code that has never met these keys.
    for (const entity of arrived.keys())
      await target.setFieldRecord(as ?? entity, await source.fieldRecord(entity));
    for (const { key } of failed) incomplete.add(as ?? entityOf(key));
    await watch.look();
    used = [...new Set(source.isReadTwice ? await changedEntities() : hosted())].sort();
    for (const entity of used) incomplete.add(renamed(entity));
    // Senders need no node, so they may have gone on during the copy.
    await source.checkNoSends(entities);
    if (incomplete.size + conflicts.length === 0) await target.addStamps(stamps);
    await target.mark(names.difference(incomplete), undefined);
  });
  if (used.length > 0) {
    const [why, cure] = source.isReadTwice
      ? [`${used[0]} has changed in ${source.place} during the copy`, 'Stop the changes']
      : [`${watch.seen.get(used[0]!)} hosts ${used[0]} in ${source.place}`, 'Stop the nodes'];
    target.warn(
      `${why}, so the copied keys are from different moments, and nodes refuse ${used.map(renamed).join(', ')} in ${target.place}. ${cure}, and copy again with --overwrite`,
    );
  }
  if (failed.length > 0 || conflicts.some((key) => incomplete.has(entityOf(key))))
    target.warn(`nodes refuse ${[...incomplete].sort().join(', ')} in ${target.place} until a copy succeeds`);
  const missing = [...awaited].filter((entity) => entities?.includes(entity) === false).sort();
  if (missing.length > 0)
    source.warn(`copied runs wait for ${missing.join(', ')}. Copy these too, or the runs cannot go on`);
  failed.sort((one, other) => (one.key < other.key ? -1 : 1));
  return { copied: counts.copied, unchanged: counts.unchanged, conflicts: conflicts.sort(), failed };
}

function count(counts: Map<string, number>, key: string): void {
  counts.set(entityOf(key), (counts.get(entityOf(key)) ?? 0) + 1);
}

/** Yields the pages of an entity's keys. A user's storage lists a singleton only if it has an alarm. */
async function* keysOf(access: Access, entity: string, mayBeSingleton: boolean): AsyncGenerator<string[]> {
  let listsSingleton = !access.readsByOpening;
  for await (const page of access.keyPages({ entity, withAbsent: true, unknown: () => {} })) {
    listsSingleton ||= page.includes(entity);
    yield page;
  }
  if (mayBeSingleton && !listsSingleton && (await access.has(entity))) yield [entity];
}

async function isEmpty(pages: AsyncIterable<string[]>): Promise<boolean> {
  for await (const page of pages) if (page.length > 0) return false;
  return true;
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
