/** The option `files` of a program: what its folder has before it starts. */
import fs from 'node:fs';
import { dirname, isAbsolute, join, normalize, resolve } from 'node:path';
import { checkPlain, show, showName, wrongOption } from '../../core/checks.ts';

/** The path of a folder, or the contents of files by their relative paths. */
export type FirstFiles = string | Readonly<Record<string, string | Uint8Array>>;

export function checkFiles(files: FirstFiles): void {
  if (typeof files === 'string') {
    if (fs.statSync(files, { throwIfNoEntry: false })?.isDirectory()) return;
    throw wrongOption('files', 'the path of a folder', showName(resolve(files)));
  }
  for (const [name, content] of Object.entries(checkPlain('files', files))) {
    if (isAbsolute(name) || /^\.\.?(?:[\\/]|$)/.test(normalize(name)))
      throw wrongOption('files', "relative paths inside the program's folder", showName(name));
    if (typeof content !== 'string' && !(content instanceof Uint8Array))
      throw wrongOption(`files.${name}`, 'a string or bytes', show(content));
  }
}

/** Keeps the files that the folder has. New ones get the time `now`, so that each run is the same. */
export function addFiles(files: FirstFiles, folder: string, now: Date): void {
  const add = (name: string, make: (path: string) => void): void => {
    const path = join(folder, name);
    if (fs.existsSync(path)) return;
    fs.mkdirSync(dirname(path), { recursive: true });
    make(path);
    fs.lutimesSync(path, now, now);
  };
  // Links are followed, so that a program cannot change the originals.
  const copy = (root: string, name: string, above: readonly string[]): void => {
    const from = join(root, name);
    const found = fs.statSync(from, { throwIfNoEntry: false });
    if (found?.isFile()) add(name, (path) => fs.copyFileSync(from, path));
    if (!found?.isDirectory()) return;
    const real = fs.realpathSync(from);
    if (real === folder || above.includes(real)) return;
    add(name, fs.mkdirSync);
    for (const entry of fs.readdirSync(from)) {
      const next = join(name, entry);
      if (entry === 'node_modules') add(next, (path) => fs.symlinkSync(join(real, entry), path, 'junction'));
      else if (entry !== '.git') copy(root, next, [...above, real]);
    }
  };
  if (typeof files === 'string') copy(files, '', []);
  else
    for (const [name, content] of Object.entries(files)) add(name, (path) => fs.writeFileSync(path, content));
}
