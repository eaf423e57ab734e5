/** Reads the folder of `files()` without a fence, and deletes files that cannot be read. */

import { access, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isJournal, valueIn } from '../journal.ts';
import { entityOf, type Inspection, type KeyFilter, MissingStorageError } from '../reader.ts';
import type { StateCodec } from '../state-codec.ts';
import { checkKind, collect, isDone, list, readIfThere } from './disk.ts';
import { takeFence } from './fence.ts';
import { peek, readKey, readState } from './format-1.ts';
import { isName, nameOf, pathOf, SINGLETON, textOf } from './names.ts';
import { damaged, isAbsentHead, parseFile, parseHead, REMOVED, readLine } from './state-file.ts';

/** A key is in `migrating` alone if a program was killed while it converted the key from format 1. */
const FOLDERS = ['keys', 'migrating'];

export function inspectionOfFiles(root: string, codec: StateCodec): Inspection {
  const checkRoot = async (): Promise<void> => {
    if (!(await isDone(access(join(root, '/')), 'ENOENT', 'ENOTDIR')))
      throw new MissingStorageError(`there is no folder ${root}. Give the folder of files()`);
    await checkKind(root);
  };

  const keys = async (query: KeyFilter): Promise<string[]> => {
    await checkRoot();
    const found: string[][] = [];
    for (const folder of FOLDERS.map((name) => join(root, name)))
      for (const entity of query.entity === undefined ? await list(folder) : [nameOf(query.entity)]) {
        const names = isName(entity) ? (await list(join(folder, entity))).filter(isName) : [];
        found.push(await collect(names, (name) => keyAt(folder, entity, name, query)));
      }
    return [...new Set(found.flat())];
  };

  const decode = (file: string, state: Buffer | undefined): unknown => {
    try {
      return state && (isJournal(state) ? valueIn(codec, state, true) : codec.decode(state));
    } catch (error) {
      throw damaged(file, 'its state cannot be decoded', error);
    }
  };

  const read = async (key: string): Promise<unknown> => {
    const [file, waiting] = FOLDERS.map((name) => pathOf(join(root, name), key)) as [string, string];
    let bytes = await readIfThere(file);
    if (bytes === undefined) {
      const old = await readState(root, key);
      if (old !== undefined) return decode(file, old);
      // In this order, because a conversion moves the state from the first file to the second.
      bytes = (await readIfThere(waiting)) ?? (await readIfThere(file));
    }
    if (bytes !== undefined) return decode(file, parseFile(file, bytes).state);
    await checkRoot();
    return undefined;
  };

  return {
    reader: () => ({ keys, read }),
    discard: async (key) => {
      await checkKind(root);
      await takeFence(pathOf(join(root, 'open'), key));
      for (const name of FOLDERS) await rm(pathOf(join(root, name), key), { recursive: true, force: true });
    },
  };
}

/** Returns undefined if the file has no value that the query wants. */
async function keyAt(
  folder: string,
  entityName: string,
  name: string,
  { withAbsent, unknown }: KeyFilter,
): Promise<string | undefined> {
  const path = join(folder, entityName, name);
  const [entity, key] = [textOf(entityName), textOf(name)];
  const rest = name === SINGLETON ? '' : key === undefined ? undefined : `/${key}`;
  const named = entity === undefined || rest === undefined ? undefined : entity + rest;
  try {
    const line = await readLine(path);
    if (line === undefined ? (await peek(path)) === undefined : line === REMOVED) return undefined;
    if (!withAbsent && isAbsentHead(line)) return undefined;
    if (named !== undefined) return named;
    const written = line === undefined ? await readKey(path) : parseHead(path, line)?.key;
    if (written === undefined) throw damaged(path, 'it does not contain its key');
    // Somebody may have renamed the folder of the entity.
    return entity === undefined ? written : entity + written.slice(entityOf(written).length);
  } catch (error) {
    if (named === undefined) unknown(path, error);
    return named;
  }
}
