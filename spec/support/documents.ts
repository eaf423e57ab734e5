/** Lists documents. It is apart from `guides.ts`, which needs programs that the suite `quick` must not load. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the paths, relative to `root`, of all files in a folder and its subfolders whose names have this ending. */
export function filesIn(root: string, folder: string, ending: string): string[] {
  return (readdirSync(join(root, folder), { recursive: true }) as string[])
    .filter((path) => path.endsWith(ending) && !path.includes('node_modules'))
    .map((path) => join(folder, path));
}

/** The pages of docs/ that people write. The others are generated. */
export const writtenPages = (root: string): string[] =>
  filesIn(root, 'docs', '.md').filter((path) => !path.startsWith('docs/reference/'));
