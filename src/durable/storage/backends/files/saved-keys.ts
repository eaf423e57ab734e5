/**
 * Finds saved keys without a fence, for `keys`, the index of alarms and the sweep. If a path has no line, it
 * may be a folder of format 1 (`../../earlier/files-format-1.ts`).
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { peek, readKey } from '../../earlier/files-format-1.ts';
import type { SaveDetails } from '../../index.ts';
import { collect, list, listFiles } from './disk.ts';
import { isName, nameOf, pathOf, SINGLETON, textOf } from './names.ts';
import { isAbsentLine, parseFile, parseLine, REMOVED, readLine } from './state-file.ts';

/** Returns undefined if the key has no saved state. @throws Error if the file is damaged */
export async function detailsOf(keysAt: string, key: string): Promise<SaveDetails | undefined> {
  return await detailsAt(pathOf(keysAt, key));
}

async function detailsAt(path: string): Promise<SaveDetails | undefined> {
  const line = await readLine(path);
  if (line === undefined) return await peek(path);
  const parsed = parseLine(path, line);
  return parsed && (parsed.details ?? parseFile(path, await readFile(path)).details);
}

/**
 * Returns the keys of one entity, without its name. There may be a million files, so it looks only at those
 * that may have no state.
 *
 * @param removed - contains all removed keys, and perhaps others. Undefined if they are not known
 * @param files - a page of the entity's folder. The default is all files
 */
export async function keysOf(
  keysAt: string,
  entity: string,
  removed: ReadonlySet<string> | undefined,
  files?: readonly (readonly [name: string, isFile: boolean])[],
): Promise<string[]> {
  const folder = join(keysAt, nameOf(entity));
  const keys: string[] = [];
  const uncertain: string[] = [];
  for (const [name, isFile] of files ?? (await listFiles(folder))) {
    if (!isName(name) || name === SINGLETON) continue;
    const key = textOf(name);
    const isSaved = isFile && key !== undefined && removed?.has(`${entity}/${key}`) === false;
    if (isSaved) keys.push(key);
    else uncertain.push(name);
  }
  const others = await collect(uncertain, async (name) => {
    const path = join(folder, name);
    const isSaved = await hasState(path);
    return isSaved ? (textOf(name) ?? (await hashedKey(path))?.slice(entity.length + 1)) : undefined;
  });
  return keys.concat(others);
}

async function hasState(path: string): Promise<boolean> {
  const line = await readLine(path);
  return line === undefined ? (await peek(path)) !== undefined : line !== REMOVED && !isAbsentLine(line);
}

/** Returns the whole key of a file whose name is a hash, or undefined if the file is damaged. */
async function hashedKey(path: string): Promise<string | undefined> {
  try {
    const line = await readLine(path);
    return line === undefined ? await readKey(path) : parseLine(path, line)?.key;
  } catch {
    return undefined;
  }
}

/** Returns the whole key of a file, from the names of its folder and itself. */
export async function keyAt(keysAt: string, entity: string, name: string): Promise<string | undefined> {
  const first = textOf(entity);
  const last = name === SINGLETON ? '' : textOf(name);
  if (first === undefined || last === undefined) return await hashedKey(join(keysAt, entity, name));
  return name === SINGLETON ? first : `${first}/${last}`;
}

/**
 * Calls `see` for each key. Skips damaged files, whose keys report the damage when they are opened.
 *
 * @param see - gets no details if the key has no file or was removed
 */
export async function eachKey(
  keysAt: string,
  see: (key: string, details: SaveDetails | undefined, exists: boolean) => Promise<void>,
): Promise<void> {
  for (const entity of (await list(keysAt)).filter(isName)) {
    const folder = join(keysAt, entity);
    await collect((await list(folder)).filter(isName), async (name) => {
      const path = join(folder, name);
      const details = await detailsAt(path).catch(() => null);
      if (details === null) return;
      const key = await keyAt(keysAt, entity, name);
      // An absent key always has an alarm.
      const exists = details !== undefined && (details.alarm === undefined || (await hasState(path)));
      if (key !== undefined) await see(key, details, exists);
    });
  }
}
