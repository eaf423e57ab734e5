/** One start of a program, and which modules it shares with the others. */
import { isAbsolute, sep } from 'node:path';
import { isInPackage } from '../functions/callers.ts';
import { currentGuest, type Guest } from '../functions/index.ts';
import { type Namespace, nextNumber, OWN_PATH } from './native.ts';
import { findAlias, isPath } from './resolve.ts';

/** Nodes of a program must find the simulation, and they exchange objects of XState with the program. */
const ALWAYS_SHARED = ['beamish', 'xstate'];

/** How `hooks.ts` loads ES modules, which the files that it imports need too. The URLs are those of files. */
export interface EsModules {
  import(start: Start, url: string): Promise<Namespace>;
  require(start: Start, url: string): Namespace;
}

const starts = new WeakMap<Guest, Start>();

export function currentStart(): Start | undefined {
  const guest = currentGuest();
  return guest && starts.get(guest);
}

const packageOf = (specifier: string): string =>
  /^(?:@[^/\\]+[/\\])?[^/\\]*/.exec(specifier)![0].replace('\\', '/');

export class Start {
  readonly id = nextNumber();
  readonly guest: Guest;
  readonly main: string;
  readonly esModules: EsModules;
  /** The files that it has instances of. */
  readonly files = new Set<string>();
  /** Its values for the members of `Module`, which `commonjs.ts` lists. */
  readonly members: Record<string, unknown> = {};
  readonly #shared: readonly string[] | boolean;

  constructor(guest: Guest, main: string, shared: readonly string[] | boolean, esModules: EsModules) {
    this.guest = guest;
    this.main = main;
    this.esModules = esModules;
    this.#shared = shared;
    this.files.add(main);
    starts.set(guest, this);
  }

  #lists(name: string): boolean {
    const shared = this.#shared;
    return ALWAYS_SHARED.includes(name) || (typeof shared === 'boolean' ? shared : shared.includes(name));
  }

  /** Whether the file is part of a shared package. */
  sharesFile(file: string): boolean {
    if (file.startsWith(OWN_PATH)) return true;
    return isInPackage(file) && this.#lists(packageOf(file.split(`${sep}node_modules${sep}`).at(-1)!));
  }

  /** Whether a module of this start gets the shared instance of a file. */
  shares(specifier: string, from: string, file: string): boolean {
    if (file.startsWith(OWN_PATH)) return true;
    // The main module may be part of a package, too.
    if (isPath(specifier) || specifier.startsWith('#'))
      return this.sharesFile(file) && !this.sharesFile(from);
    return this.#lists(packageOf(specifier)) && findAlias(specifier, from) === undefined;
  }
}

/** A shared package gets shared modules, except for the program's files, such as routes and migrations. */
export function isFileOfProgram(specifier: string, file: string): boolean {
  return (
    (isAbsolute(specifier) || specifier.startsWith('file:')) &&
    !isInPackage(file) &&
    !file.startsWith(OWN_PATH)
  );
}
