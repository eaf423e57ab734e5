/** Loads the modules of a simulated program. */
import type { Guest } from '../functions/index.ts';
import { ModuleInstances, prepareModules } from '../program-modules.ts';

export { toOriginalPlaces } from '../program-modules.ts';

/**
 * Does what must happen in real time before a start.
 * @throws OptionsError if the file is missing, or the transpiler that it needs
 */
export function prepareProgram(file: string): Promise<void> {
  return prepareModules(file);
}

/** Runs the main module. The caller is in the context of the guest. May return a promise. */
export function runProgram(file: string, _guest: Guest, _shared: readonly string[] | boolean): unknown {
  return new ModuleInstances(console).run(file);
}
