/** The names in the folder of `files()`. A key is found by its name alone, so no name or hash may change. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';

/** Longer names are replaced by a hash. File systems allow 255 bytes. */
const MAX_NAME = 200;
/** The name for a singleton, which has no key. No key has this name. */
export const SINGLETON = '~';
/** All names that `nameOf` returns. Other files, such as `.DS_Store` or `42.bak`, are not ours. */
const NAME = /^(?:~(?:[0-9a-f]{64})?|%|(?:[a-z0-9_-]|%[0-9a-f]{2}|\+[0-9a-f]{4})+)$/;

/** Returns the path of a key, such as `room/42`, below a folder of the storage. */
export function pathOf(folder: string, key: string): string {
  const slash = key.indexOf('/');
  if (slash === -1) return join(folder, nameOf(key), SINGLETON);
  return join(folder, nameOf(key.slice(0, slash)), nameOf(key.slice(slash + 1)));
}

/** Whether the names in the path of a key do not contain the whole key. */
export function isHashed(key: string): boolean {
  return /~./.test(pathOf('', key));
}

/** Returns a name that every file system can keep, even if it does not distinguish `a` and `A`. */
export function nameOf(text: string): string {
  const name = text.replace(/[^a-z0-9_-]/g, (unit) => {
    const code = unit.charCodeAt(0).toString(16);
    return code.length > 2 ? `+${code.padStart(4, '0')}` : `%${code.padStart(2, '0')}`;
  });
  return name.length > MAX_NAME ? `~${hash(text)}` : name || '%';
}

export function isName(name: string): boolean {
  return NAME.test(name);
}

/** The reverse of `nameOf`. Returns undefined for a hash. */
export function textOf(name: string): string | undefined {
  if (name.startsWith('~')) return undefined;
  const text = (_: string, long?: string, short?: string): string =>
    String.fromCharCode(Number.parseInt(long ?? short!, 16));
  return name === '%' ? '' : name.replace(/\+(....)|%(..)/g, text);
}

/** Returns the hash of the UTF-16 units, because a key may contain half of a surrogate pair. */
export function hash(text: string): string {
  return createHash('sha256').update(Buffer.from(text, 'utf16le')).digest('hex');
}

/** Returns the key that a text has in quotes, or undefined if a crash has left only a part of it. */
export function quotedKey(text: string): string | undefined {
  if (!text.startsWith('"')) return undefined;
  try {
    return JSON.parse(text) as string;
  } catch {
    return undefined;
  }
}
