/**
 * Loads the modules of simulated programs. Each start gets new instances of all its modules, packages too, so
 * nothing in them survives a crash or a run. They run in the context of the program, with its environment,
 * its folder and its clock. Loading takes no virtual time, and reads the real disk.
 *
 * | what | where |
 * |---|---|
 * | one start, and what it shares with others | `start.ts` |
 * | from a specifier to a file | `resolve.ts`, `project.ts` |
 * | from a file to code, once for all starts | `sources.ts`, `transpilers.ts`, `syntax.ts` |
 * | CommonJS | `commonjs.ts` |
 * | ES modules | `hooks.ts` |
 * | `import()` and `import.meta` | `helpers.ts` |
 */
import { realpathSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { OptionsError } from '../../../core/errors.ts';
import { type Guest, outside } from '../functions/index.ts';
import { giveMembers, requireMain, separateMembers } from './commonjs.ts';
import { installHooks } from './hooks.ts';
import { loadForAll, useUpWarnings } from './native.ts';
import { forgetProjects, statFile } from './project.ts';
import { sourceOf } from './sources.ts';
import { type EsModules, Start } from './start.ts';

export { hasGrownLarge } from './memory.ts';
export { toOriginalPlaces } from './sources.ts';

let installed: EsModules | undefined;

/** This is never undone, because a module can load another one at any time. */
function install(): EsModules {
  installed ??= loadForAll(() => {
    useUpWarnings();
    separateMembers();
    return installHooks();
  });
  return installed;
}

/**
 * Checks the main module before a start.
 * @throws OptionsError if the file is missing, or the transpiler that it needs
 */
export async function prepareProgram(file: string): Promise<void> {
  if (!statFile(file))
    throw new OptionsError('program', `there is no file ${file}. Give the path of the program's main module`);
  install();
  forgetProjects();
  sourceOf(realpathSync.native(file));
}

/** Runs the main module. The caller is in the context of the guest. Returns a promise for an ES module. */
export function runProgram(file: string, guest: Guest, shared: readonly string[] | boolean): unknown {
  const main = outside(() => realpathSync.native(file));
  const start = new Start(guest, main, shared, install());
  giveMembers(start);
  if (sourceOf(main).format !== 'module') return requireMain(main);
  return start.esModules.import(start, pathToFileURL(main).href).then(() => {});
}
