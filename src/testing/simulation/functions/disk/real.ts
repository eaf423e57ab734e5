/** The functions of `node:fs` before any program's patch. They reach the real disk only inside `outside`. */
import fs from 'node:fs';
import { put } from '../replace.ts';

const names = Object.keys(fs).filter((name) => name.endsWith('Sync')) as (keyof typeof fs)[];

export const real = Object.fromEntries(names.map((name) => [name, fs[name]])) as typeof fs;

/** Returns undefined if the call fails, for example because there is no such file. */
export function attempt<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}

/** The user has not asked for the experimental or deprecated part of Node.js that `load` returns. */
export function withoutWarning<T>(load: () => T): T | undefined {
  const restore = put(process, 'emitWarning', () => {});
  const loaded = attempt(load);
  restore();
  return loaded;
}
