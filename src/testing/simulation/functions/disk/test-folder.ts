/**
 * An addon opens files without `node:fs`, so its relative paths begin in the real working directory: the
 * folder of the test. That cannot be prevented, so a wait of the test fails if it has happened.
 *
 * A system does not tell who has changed a file. The folder is listed before the first call of an addon, and
 * again when the wait ends. Each change counts, unless a program has made it through `node:fs`.
 */
import { join, relative } from 'node:path';
import { lineOfUser, traceHere } from '../callers.ts';
import { type Guest, outside } from '../guest.ts';
import { attempt, real } from './real.ts';

/** The listing ends here, after the files that are nearest to the top. */
const MAX_ENTRIES = 20_000;
const MAX_NAMED = 3;

/** Not listed, because test runners, git and editors write there during ordinary runs. */
const FOLDERS_OF_TOOLS =
  /^(?:node_modules|coverage|__snapshots__|\.(?:git|idea|vscode|nyc_output)|beamish-sim-.*)$/;

/** Functions of C, C++ and libuv that change files, or lead to other code. A byte 0 ends each name. */
const FILE_FUNCTIONS =
  /(?:open|creat|link|remove|rename|mkdir|rmdir|truncate|mk[sd]o?s?temps?)(?:at2?)?(?:64)?(?:_2)?\0|(?:syscall|system|dlsym|fork)\0|posix_spawn|uv_(?:fs_|spawn)|basic_(?:o?fstream|filebuf)|filesystem/;
const OTHER_LIBRARY = /\0(?!(?:lib(?:c|m|dl|rt|pthread|gcc_s|stdc\+\+)|ld-[\w-]+)\.so)[\w+.-]+\.so[.\d]*\0/;

/**
 * False only for a binary of Linux that names none of these. This guess stays because, without it, a test
 * that only hashes a password would fail whenever another program writes a log into the folder.
 */
export function canChangeFiles(addon: string): boolean {
  const code = outside(() => attempt(() => real.readFileSync(addon, 'latin1')));
  return !code?.startsWith('\x7fELF') || FILE_FUNCTIONS.test(code) || OTHER_LIBRARY.test(code);
}

export interface Addon {
  readonly file: string;
  /** Undefined until simulated code uses it. */
  canChangeFiles?: boolean;
  /** Whether it has functions that cannot be wrapped. */
  hasUnseenCalls?: boolean;
}

/** Simulated code has loaded or called an addon. */
interface Use {
  readonly guest: Guest;
  readonly addon: Addon;
  readonly origin: Error;
  /** The calls and the work that have not ended. */
  open: number;
}

interface Listing {
  readonly root: string;
  /** By path. The string differs after a change, except for a folder. */
  readonly entries: Map<string, string>;
}

function list(root: string): Listing {
  const entries = new Map<string, string>();
  const paths = [root];
  for (const path of paths) {
    const stats = attempt(() => real.lstatSync(path));
    if (stats === undefined) continue;
    entries.set(path, stats.isDirectory() ? '' : `${stats.ctimeMs} ${stats.size} ${stats.ino}`);
    if (!stats.isDirectory() || paths.length >= MAX_ENTRIES) continue;
    for (const name of attempt(() => real.readdirSync(path)) ?? [])
      if (!FOLDERS_OF_TOOLS.test(name)) paths.push(join(path, name));
  }
  return { root, entries };
}

/** Watches the folder of the test for one simulation. It does nothing until an addon is used. */
export class TestFolder {
  #before: Listing | undefined;
  /** The first use of each function, or of each addon's file. */
  readonly #uses = new Map<unknown, Use>();
  readonly #byPrograms = new Set<string>();
  readonly #noteProgram = (_event: string, path: string): void => {
    if (this.#before !== undefined) this.#byPrograms.add(path);
  };
  #waits = 0;

  /**
   * An addon runs for simulated code until the returned function is called.
   * @param key - what is called
   */
  begin(guest: Guest, addon: Addon, key: unknown = addon.file): () => void {
    this.#listOnce();
    guest.disk.watchers.add(this.#noteProgram);
    const use = this.#uses.get(key) ?? { guest, addon, origin: traceHere(), open: 0 };
    this.#uses.set(key, use);
    use.open += 1;
    return () => {
      use.open -= 1;
      // Only after it has loaded is all known about an addon.
      if (addon.canChangeFiles === false) this.#uses.delete(key);
    };
  }

  #listOnce(): void {
    this.#before ??= outside(() => list(process.cwd()));
  }

  beginWait(): void {
    this.#waits += 1;
    if (this.#uses.size > 0) this.#listOnce();
  }

  /** Returns the parts of an `EscapeError` if the folder has changed since an addon was used. */
  endWait(): Record<'what' | 'where' | 'node' | 'why', string> | undefined {
    this.#waits -= 1;
    const before = this.#before;
    if (before === undefined) return undefined;
    const after = outside(() => list(before.root));
    const changed = [...new Set([...after.entries.keys(), ...before.entries.keys()])].filter(
      (path) => before.entries.get(path) !== after.entries.get(path) && !this.#byPrograms.has(path),
    );
    const uses = [...this.#uses.values()];
    // A function without a wrapper may run whenever the test waits.
    for (const [key, { open, addon }] of this.#uses)
      if (open === 0 && !addon.hasUnseenCalls) this.#uses.delete(key);
    this.#byPrograms.clear();
    const goesOn = uses.some(({ open }) => open > 0) || (this.#uses.size > 0 && this.#waits > 0);
    this.#before = goesOn ? after : undefined;
    if (changed.length === 0 || uses.length === 0) return undefined;
    const { guest, origin } = uses.at(-1)!;
    const names = changed.slice(0, MAX_NAMED).map((path) => relative(before.root, path));
    const more = changed.length > MAX_NAMED ? ` and ${changed.length - MAX_NAMED} more` : '';
    return {
      node: guest.name,
      what: `the native addon ${[...new Set(uses.map(({ addon }) => addon.file))].join(' or ')}`,
      why: `during that wait, ${names.join(', ')}${more} changed in the test's real folder ${before.root}. An addon does not know the folder of its program: give it an absolute path there, such as path.resolve('data'). If another program has made the change, let it write elsewhere`,
      where: lineOfUser(origin) ?? 'an unknown line',
    };
  }
}
