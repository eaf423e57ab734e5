/**
 * The files of a simulated machine. They are real files in a temporary folder (`folder.ts`), where the
 * relative paths of its programs begin (`paths.ts`).
 *
 * A call of `node:fs` arrives in `binding.ts`, which hands it to the `kernel.ts` of its process. That does it
 * on the real disk, and notes in `page-cache.ts` how to undo it. A sync drops these notes. A loss of power
 * undoes some of the rest (`torn-writes.ts`). Files outside of the folder are the test's own: nothing there
 * is ever undone.
 *
 * `whole-files.ts`, `trees.ts`, `watch.ts` and this file replace what does not pass through the binding.
 * `sqlite.ts` redirects the files of SQLite, and `test-folder.ts` notices those of other native code.
 */
import fs from 'node:fs';
import fsPromises from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import util from 'node:util';
import { type Replacement, replace } from '../replace.ts';
import { replaceBinding } from './binding.ts';
import { hasBinding } from './native.ts';
import { absolute } from './paths.ts';
import { real } from './real.ts';
import { replaceNodeSqlite } from './sqlite.ts';
import { TREES } from './trees.ts';
import { WATCHERS } from './watch.ts';

export { type DiskSettings, Folder } from './folder.ts';
export { TestFolder } from './test-folder.ts';

/** If functions are not simulated, a call of one of these is an escape. */
const ESCAPES = [fs, fsPromises].flatMap((object) =>
  ['readFile', 'writeFile', 'appendFile', 'readdir', 'stat', 'open'].map(
    (name): Replacement => ({ object, name, label: `fs.${name}`, simulated: (call) => call.real() }),
  ),
);

const OTHERS: readonly Replacement[] = [
  ...['openAsBlob', 'openAsBlobSync'].map(
    (name): Replacement => ({
      object: fs,
      name,
      simulated: ({ guest, args: [path, options], real: open }) => {
        // The real one would read later, in another thread. It checks the arguments.
        const opened = open([absolute(guest, path), options]);
        const blob = new Blob([real.readFileSync(path as string)], options as { type?: string });
        return opened instanceof Promise ? Promise.resolve(blob) : blob;
      },
    }),
  ),
  {
    object: process,
    name: 'loadEnvFile',
    simulated: ({ guest, args: [path], real: load }) => {
      if (guest.process === undefined) return load();
      for (const [name, value] of Object.entries(
        util.parseEnv(real.readFileSync((path ?? '.env') as string, 'utf8')),
      ))
        guest.process.variables[name] ??= value;
      return undefined;
    },
  },
];

/** Without the binding, a relative path would reach the folder of the test. */
const refusals = (): Replacement[] =>
  [fs, fsPromises].flatMap((object) =>
    Object.keys(object)
      .filter((name) => /^[a-z]/.test(name))
      .map((name) => ({
        object,
        name,
        simulated: ({ guest, args: [path], real: call }) =>
          guest.process !== undefined &&
          typeof path === 'string' &&
          (!isAbsolute(path) || guest.disk.has(path))
            ? guest.refuse(
                `fs.${name}`,
                'files are simulated only on Node.js, without its option --permission',
              )
            : call(),
      })),
  );

export function replaceDisk(): (() => void)[] {
  if (!hasBinding) return [...[...ESCAPES, ...refusals()].map(replace), ...replaceNodeSqlite()];
  return [
    ...replaceBinding(),
    ...[...ESCAPES, ...TREES, ...WATCHERS, ...OTHERS].map(replace),
    ...replaceNodeSqlite(),
  ];
}
