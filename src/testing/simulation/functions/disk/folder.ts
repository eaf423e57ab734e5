/** The folder of a simulated machine. It is made at its first use, and kept until `remove`. */
import { tmpdir } from 'node:os';
import { join, sep } from 'node:path';
import { type GuestRandom, outside } from '../guest.ts';
import { PageCache } from './page-cache.ts';
import { real } from './real.ts';

/** These belong to simulations that no test has ended. They are removed when Node.js ends. */
const open = new Set<Folder>();

function removeAll(): void {
  for (const folder of open) folder.remove();
}

const trashOf = (path: string): string => `${path}-removed`;

export type Watcher = (event: 'rename' | 'change', path: string) => void;

export interface DiskSettings {
  /** The longest virtual time that an asynchronous sync takes. */
  syncMs: number;
}

export class Folder {
  /** They hear of each change that a program of the machine makes, also outside of the folder. */
  readonly watchers = new Set<Watcher>();
  settings: DiskSettings = { syncMs: 0 };
  #path: string | undefined;
  #cache: PageCache | undefined;

  get path(): string {
    this.#path ??= outside(() => {
      if (open.size === 0) process.once('exit', removeAll);
      open.add(this);
      return real.realpathSync(real.mkdtempSync(join(tmpdir(), 'beamish-sim-')));
    });
    return this.#path;
  }

  /** Whether an absolute path begins in the folder. */
  has(path: string): boolean {
    const root = this.#path;
    return root !== undefined && path.startsWith(root) && (path[root.length] ?? sep) === sep;
  }

  get isDirty(): boolean {
    return this.#cache?.isDirty ?? false;
  }

  cacheAt(trueMs: number, wallMs: number): PageCache {
    this.#cache ??= new PageCache(this.path, trashOf(this.path));
    this.#cache.now = { trueMs, wallMs };
    return this.#cache;
  }

  /** Returns a line for each loss. */
  losePower(trueMs: number, wallMs: number, random: GuestRandom): string[] {
    return outside(() => this.cacheAt(trueMs, wallMs).losePower(random));
  }

  /** Replaces the path in a text, because it differs between runs. */
  hide(text: string, name: string): string {
    return this.#path === undefined ? text : text.replaceAll(this.#path, name);
  }

  remove(): void {
    const path = this.#path;
    this.#path = undefined;
    this.#cache = undefined;
    if (open.delete(this) && open.size === 0) outside(() => process.off('exit', removeAll));
    if (path === undefined) return;
    for (const one of [path, trashOf(path)])
      outside(() => real.rmSync(one, { recursive: true, force: true }));
  }
}
