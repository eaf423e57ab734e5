/**
 * Names for values that the file does not make: `Date.now` for a global, `uuid.v4` for an import, and
 * `#context.step` for something that Beamish passes to a function.
 */
import { type Node, nameOf, parentOf } from './syntax.ts';

export const SELF = '#self';
export const CONTEXT = '#context';
/** The state, or any part of it. */
export const STATE = '#self.state';
export const UNKNOWN = '#unknown';
/** Any other file of the user's project. Such a file may export the names of Beamish again. */
export const PROJECT = '#project';

/** Enough for `Temporal.Now.instant`. Without a limit, `node = node.next` would give endless names. */
const MAX_PARTS = 3;

export function memberName(object: string, key: string): string {
  if (object === STATE || object === UNKNOWN || key === 'default') return object;
  if (object === 'globalThis' || object === 'global') return key;
  return object.split('.').length < MAX_PARTS ? `${object}.${key}` : UNKNOWN;
}

export function moduleName(specifier: Node): string {
  const path = nameOf(specifier);
  return /^([./#~$]|@\/)/.test(path) ? PROJECT : path.replace(/^(node|npm):/, '');
}

export function importName(specifier: Node): string {
  const declaration = parentOf(specifier);
  if (declaration?.type !== 'ImportDeclaration') return UNKNOWN;
  const module = moduleName(declaration.source);
  return specifier.type === 'ImportSpecifier' ? memberName(module, nameOf(specifier.imported)) : module;
}
