/** Reads the folder of `files()` without a fence, and deletes files that cannot be read. */

import { opendir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  entityOf,
  type Inspection,
  KEYS_PER_PAGE,
  type KeyFilter,
  MissingStorageError,
} from '../../contract/reader.ts';
import { peek, readKey, readState } from '../../earlier/files-format-1.ts';
import { inBatches, SortedKeys } from '../../formats/sorted-keys.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import { headOfBytes, snapshotOfBytes } from '../journal-reader.ts';
import { checkKind } from './checks.ts';
import { collect, isDone, list, listFilesInPages, readIfThere } from './disk.ts';
import { takeFence } from './fence.ts';
import { isName, nameOf, pathOf, SINGLETON, textOf } from './names.ts';
import { keysOf } from './saved-keys.ts';
import { damaged, isAbsentLine, parseFile, parseLine, REMOVED, readLine } from './state-file.ts';

/** A key is in `migrating` alone if a program was killed while it converted the key from format 1. */
const FOLDERS = ['keys', 'migrating'];

/** @param removedKeys - returns what `keysOf` needs */
export function inspectionOfFiles(
  root: string,
  codec: StateCodec,
  removedKeys: () => Promise<ReadonlySet<string> | undefined>,
): Inspection {
  const checkRoot = async (): Promise<void> => {
    const opening = opendir(root).then((folder) => folder.close());
    if (!(await isDone(opening, 'ENOENT', 'ENOTDIR')))
      throw new MissingStorageError(`there is no folder ${root}. Give the folder of files()`);
    await checkKind(root);
  };

  async function* keysOfHost(entity: string): AsyncGenerator<string[]> {
    const folder = join(root, 'keys');
    const removed = await removedKeys();
    for await (const files of listFilesInPages(join(folder, nameOf(entity)), KEYS_PER_PAGE))
      yield (await keysOf(folder, entity, removed, files)).map((key) => `${entity}/${key}`);
  }

  async function* keyPages(query: KeyFilter): AsyncGenerator<string[]> {
    await checkRoot();
    if (query.asHost && query.entity !== undefined) return yield* keysOfHost(query.entity);
    const migrating = new Set<string>();
    for await (const page of keysIn(join(root, 'migrating'), query))
      for (const key of page) migrating.add(key);
    yield [...migrating];
    for await (const page of keysIn(join(root, 'keys'), query))
      yield page.filter((key) => !migrating.has(key));
  }

  /** @param parse - gets an encoded state or a journal, or undefined if the key has no value */
  const read = async <T>(
    key: string,
    parse: (codec: StateCodec, state: Buffer | undefined) => T,
  ): Promise<T> => {
    const [file, waiting] = FOLDERS.map((name) => pathOf(join(root, name), key)) as [string, string];
    const decode = (state: Buffer | undefined): T => {
      try {
        return parse(codec, state);
      } catch (error) {
        throw damaged(file, 'its state cannot be decoded', error);
      }
    };
    let bytes = await readIfThere(file);
    if (bytes === undefined) {
      const old = await readState(root, key);
      if (old !== undefined) return decode(old);
      // In this order, because a conversion moves the state from the first file to the second.
      bytes = (await readIfThere(waiting)) ?? (await readIfThere(file));
    }
    if (bytes !== undefined) return decode(parseFile(file, bytes).state);
    await checkRoot();
    return decode(undefined);
  };

  return {
    reader: () => ({
      keyPages,
      head: (key) => read(key, headOfBytes),
      snapshot: async (key, work) => await work(await read(key, snapshotOfBytes)),
    }),
    discard: async (key) => {
      await checkKind(root);
      await takeFence(pathOf(join(root, 'open'), key));
      for (const name of FOLDERS) await rm(pathOf(join(root, name), key), { recursive: true, force: true });
    },
  };
}

async function* keysIn(folder: string, query: KeyFilter): AsyncGenerator<string[]> {
  const entities = query.entity === undefined ? await list(folder) : [nameOf(query.entity)];
  for (const entity of entities.filter(isName)) {
    // All names come first, so that the folder changes little while it is listed, and no name counts twice.
    const names = new SortedKeys();
    for await (const files of listFilesInPages(join(folder, entity), KEYS_PER_PAGE))
      for (const [name] of files) if (isName(name)) names.add(name);
    for (const page of inBatches(names, KEYS_PER_PAGE))
      yield await collect(page, (name) => keyAt(folder, entity, name, query));
  }
}

/** Returns undefined if the file has no value that the query wants. */
async function keyAt(
  folder: string,
  entityName: string,
  name: string,
  { withAbsent, unknown }: KeyFilter,
): Promise<string | undefined> {
  const path = join(folder, entityName, name);
  const entity = textOf(entityName);
  const key = textOf(name);
  const rest = name === SINGLETON ? '' : key === undefined ? undefined : `/${key}`;
  const named = entity === undefined || rest === undefined ? undefined : entity + rest;
  try {
    const line = await readLine(path);
    if (line === undefined ? (await peek(path)) === undefined : line === REMOVED) return undefined;
    if (!withAbsent && isAbsentLine(line)) return undefined;
    if (named !== undefined) return named;
    const written = line === undefined ? await readKey(path) : parseLine(path, line)?.key;
    if (written === undefined) throw damaged(path, 'it does not contain its key');
    // Somebody may have renamed the folder of the entity.
    return entity === undefined ? written : entity + written.slice(entityOf(written).length);
  } catch (error) {
    if (named === undefined) unknown(path, error);
    return named;
  }
}
