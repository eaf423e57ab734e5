/** Tells a storage of files from any project with a folder `keys` or `alarms`, which a typo may name. */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { OptionsError } from '../../../core/errors.ts';
import { ORIGIN } from '../backends/files/alarm-files.ts';
import { parseFile } from '../backends/files/state-file.ts';
import { keyNamesIn } from './files.ts';
import { hasState, readKey } from './key-file.ts';
import { companionsOf, kindAt, restoreMarkOf } from './paths.ts';

/** The name of a folder in `open/ENTITY/KEY` (`../backends/files/fence.ts`). */
const FENCE = /^\d+_.+_.+/;

/** @throws OptionsError if the folders of the storage have files, and nothing shows that they are ours */
export function checkNotForeign(keys: string): void {
  if (existsSync(join(keys, ORIGIN)) || existsSync(restoreMarkOf(keys))) return;
  for (const name of keyNamesIn(dirname(keys))) if (isKey(dirname(keys), name)) return;
  const foreign = [keys, ...companionsOf(keys, 'files')].find(hasFiles);
  if (foreign !== undefined)
    throw new OptionsError(
      'storage',
      `nothing was done, because ${dirname(keys)} is not a storage of Beamish: ${foreign} has other files. Check the path`,
    );
}

function isKey(root: string, name: string): boolean {
  try {
    const fences = join(root, 'open', name);
    if (existsSync(fences) && readdirSync(fences).some((one) => FENCE.test(one))) return true;
    const content = readKey(root, name, {})?.content;
    if (Buffer.isBuffer(content)) parseFile(name, content);
    return content !== undefined && hasState(content);
  } catch {
    return false;
  }
}

function hasFiles(path: string): boolean {
  if (kindAt(path) !== 'files') return existsSync(path);
  return readdirSync(path).some((name) => !name.startsWith('.') && hasFiles(join(path, name)));
}
