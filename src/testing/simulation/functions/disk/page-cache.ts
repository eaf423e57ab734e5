/**
 * Knows which changes in the folder of a machine have not reached its disk, and undoes some of them at a
 * loss of power. The real files always hold what a running program would read.
 *
 * The rules are the weakest that hold on both ext4 and XFS:
 *
 * - The content of a file is durable after a sync of this file.
 * - Changes of names (create, rename, remove) go through one journal, so they reach the disk in order. A sync
 *   of a file or folder commits the journal up to the last change of this file, or in this folder.
 * - Everything is durable after 30 s.
 *
 * Native code and the test write without our knowledge. To notice that, each real file gets the same old
 * modification time after each simulated write. A file with another time counts as synced, with its name.
 * Programs see the times of `Inode`.
 *
 * All paths are absolute and have no symbolic links before their last part. Call it inside `outside`.
 */
import type { Stats } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import type { GuestRandom } from '../guest.ts';
import { attempt, real } from './real.ts';
import { below, tear, type Write } from './torn-writes.ts';

/** Linux's `dirty_expire_centisecs`. */
const WRITEBACK_MS = 30_000;
/** If the undo data of one file is larger, its oldest writes reach the disk. */
const MAX_UNDO_BYTES = 64 * 1024 * 1024;
const MARK_SECONDS = 1_000_000_000;

interface Change {
  /** Counts all changes of the machine. */
  readonly order: number;
  readonly atMs: number;
}

interface NameChange extends Change {
  /** For the timeline. */
  readonly what: string;
  readonly paths: readonly string[];
  /** A sync of one of these commits the change. */
  readonly inodes: readonly Inode[];
  readonly removed: Removed | undefined;
  readonly undo: (() => void) | undefined;
}

/** Something whose name is gone, but may come back. */
interface Removed {
  restore(): void;
  discard(): void;
}

/** A file, folder or symbolic link. Its times are those of the machine's clock. */
export interface Inode {
  /** Takes the place of the real number, which differs between runs. */
  readonly number: number;
  atimeMs: number;
  mtimeMs: number;
  ctimeMs: number;
  readonly birthtimeMs: number;
  /** Hard links in the trash, which programs must not see. */
  hiddenLinks: number;
  readonly writes: (Write & Change)[];
  undoBytes: number;
}

export class PageCache {
  /** The true time and the machine's time. The caller sets it before each use. */
  now = { trueMs: 0, wallMs: 0 };
  readonly #root: string;
  /** Keeps removed files, beside the root. */
  readonly #trash: string;
  /** By their real numbers. */
  readonly #inodes = new Map<number, Inode>();
  readonly #dirty = new Set<Inode>();
  readonly #journal: NameChange[] = [];
  #order = 0;

  constructor(root: string, trash: string) {
    this.#root = root;
    this.#trash = trash;
  }

  get isDirty(): boolean {
    return this.#dirty.size > 0 || this.#journal.length > 0;
  }

  /** Returns what is at a path. */
  find(path: string, stats: Stats = real.lstatSync(path)): Inode {
    const inode = this.#inodes.get(stats.ino) ?? this.#add(stats);
    if (!stats.isFile() || isMarked(stats)) return inode;
    this.#writtenByOthers(inode);
    const isAbove = (other: string): boolean => path === other || path.startsWith(other + sep);
    this.#commit(this.#journal.findLastIndex(({ paths }) => paths.some(isAbove)) + 1);
    mark(path);
    return inode;
  }

  /** Returns the size of an open file. */
  sizeOf(inode: Inode, fd: number): number {
    const stats = real.fstatSync(fd);
    if (stats.isFile() && !isMarked(stats)) {
      this.#writtenByOthers(inode);
      mark(fd);
    }
    return stats.size;
  }

  #writtenByOthers(inode: Inode): void {
    this.#touch(inode);
    this.beginSync(inode)();
  }

  #add({ ino }: Stats): Inode {
    const { wallMs } = this.now;
    const times = { atimeMs: wallMs, mtimeMs: wallMs, ctimeMs: wallMs, birthtimeMs: wallMs };
    const inode = { number: ++this.#order, ...times, hiddenLinks: 0, writes: [], undoBytes: 0 };
    this.#inodes.set(ino, inode);
    return inode;
  }

  #touch(inode: Inode): void {
    inode.mtimeMs = inode.ctimeMs = this.now.wallMs;
  }

  /** Call it after the real write. */
  written(inode: Inode, file: number | string, write: Write): void {
    mark(file);
    this.#touch(inode);
    inode.writes.push({ ...write, order: ++this.#order, atMs: this.now.trueMs });
    inode.undoBytes += write.replaced.length;
    this.#dirty.add(inode);
    this.#flush(inode, (one) => this.#isOld(one) || inode.undoBytes > MAX_UNDO_BYTES);
  }

  /** Call it after a file, folder or symbolic link was made. */
  created(path: string): Inode {
    const stats = real.lstatSync(path);
    const inode = this.#add(stats);
    if (stats.isFile()) mark(path);
    const remove = stats.isDirectory() ? real.rmdirSync : real.unlinkSync;
    this.#log('creation of', [path], inode, undefined, () => remove(path));
    return inode;
  }

  /** Call it after a hard link was made. */
  linked(path: string): void {
    this.#log('creation of', [path], this.find(path), undefined, () => real.unlinkSync(path));
  }

  /** @param remove - removes it really */
  remove(path: string, remove: () => void): void {
    const inode = attempt(() => this.find(path));
    const removed = this.#keep(path, remove);
    this.#log('removal of', [path], inode!, removed, undefined);
  }

  /** @param rename - renames it really */
  rename(from: string, to: string, rename: () => void): void {
    const [inode, replaced] = [from, to].map((path) => attempt(() => this.find(path)));
    if (inode === undefined || inode === replaced) rename();
    else this.#log('rename of', [from, to], inode, this.#keep(to, rename), () => real.renameSync(to, from));
  }

  /** Keeps what is at a path, and calls the function that removes it. */
  #keep(path: string, remove: () => void): Removed | undefined {
    const stats = attempt(() => real.lstatSync(path));
    const removed = stats && this.#copyOf(path, stats);
    try {
      remove();
    } catch (error) {
      removed?.discard();
      throw error;
    }
    if (stats?.isFile() === false) this.#inodes.delete(stats.ino);
    return removed;
  }

  #copyOf(path: string, stats: Stats): Removed {
    if (stats.isDirectory()) return { restore: () => real.mkdirSync(path, stats.mode), discard() {} };
    if (stats.isSymbolicLink()) {
      const target = real.readlinkSync(path);
      return { restore: () => real.symlinkSync(target, path), discard() {} };
    }
    const inode = this.find(path, stats);
    const kept = join(this.#trash, String(++this.#order));
    real.mkdirSync(this.#trash, { recursive: true });
    real.linkSync(path, kept);
    inode.hiddenLinks += 1;
    return {
      restore: () => real.linkSync(kept, path),
      discard: () => {
        inode.hiddenLinks -= 1;
        if (real.lstatSync(kept).nlink === 1) {
          this.#inodes.delete(stats.ino);
          this.#flush(inode, () => true);
        }
        real.unlinkSync(kept);
      },
    };
  }

  #log(verb: string, paths: string[], inode: Inode, removed?: Removed, undo?: () => void): void {
    const folders = paths.map((path) => this.find(dirname(path)));
    for (const folder of folders) this.#touch(folder);
    inode.ctimeMs = this.now.wallMs;
    const what = `${verb} ${paths.map((path) => relative(this.#root, path)).join(' to ')}`;
    const change = { order: ++this.#order, atMs: this.now.trueMs };
    this.#journal.push({ ...change, what, paths, inodes: [inode, ...folders], removed, undo });
    this.#commitOld();
  }

  /** Returns the function that ends the sync. Changes between the two calls do not become durable. */
  beginSync(inode: Inode): () => void {
    const last = this.#order;
    return () => {
      this.#flush(inode, ({ order }) => order <= last);
      this.#commit(this.#journal.findLastIndex((one) => one.order <= last && one.inodes.includes(inode)) + 1);
    };
  }

  /** Makes all names durable, before a change that cannot be undone. */
  commitNames(): void {
    this.#commit(this.#journal.length);
  }

  #isOld({ atMs }: Change): boolean {
    return atMs + WRITEBACK_MS <= this.now.trueMs;
  }

  #flush(inode: Inode, isDurable: (write: Change) => boolean): void {
    let count = 0;
    for (const write of inode.writes) {
      if (!isDurable(write)) break;
      inode.undoBytes -= write.replaced.length;
      count += 1;
    }
    inode.writes.splice(0, count);
    if (inode.writes.length === 0) this.#dirty.delete(inode);
  }

  #commit(count: number): void {
    for (const { removed } of this.#journal.splice(0, count)) removed?.discard();
  }

  #commitOld(): void {
    const young = this.#journal.findIndex((change) => !this.#isOld(change));
    this.#commit(young < 0 ? this.#journal.length : young);
  }

  /** Returns a line for each loss. Afterwards, all that is left is durable. */
  losePower(random: GuestRandom): string[] {
    this.#commitOld();
    for (const inode of this.#dirty) this.#flush(inode, (write) => this.#isOld(write));
    if (!this.isDirty) return [];
    for (const path of filesIn(this.#root)) this.find(path);
    const { length } = this.#journal;
    this.#commit([0, below(random, length), length][below(random, 3)]!);
    const lines = this.#journal.map(({ what }) => `${what} lost`);
    for (const { undo, removed } of this.#journal.toReversed()) {
      // Native code may have removed the file.
      attempt(() => undo?.());
      attempt(() => removed?.restore());
    }
    this.commitNames();
    for (const path of filesIn(this.#root)) {
      const inode = this.find(path);
      const how = inode.writes.length > 0 && damage(path, inode.writes, random);
      if (how) lines.push(`${relative(this.#root, path)}: ${how}`);
      this.#flush(inode, () => true);
    }
    this.#dirty.clear();
    return lines;
  }
}

const isMarked = ({ mtimeMs }: Stats): boolean => mtimeMs === MARK_SECONDS * 1_000;

function mark(file: number | string): void {
  if (typeof file === 'number') real.futimesSync(file, MARK_SECONDS, MARK_SECONDS);
  else real.utimesSync(file, MARK_SECONDS, MARK_SECONDS);
}

function filesIn(folder: string): string[] {
  return (attempt(() => real.readdirSync(folder, { withFileTypes: true })) ?? []).flatMap((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? filesIn(path) : entry.isFile() ? path : [];
  });
}

/** Returns undefined if nothing is lost. */
function damage(path: string, writes: readonly Write[], random: GuestRandom): string | undefined {
  const { mode } = real.statSync(path);
  real.chmodSync(path, 0o600);
  const content = real.readFileSync(path);
  const { left, how } = tear(content, writes, random);
  const isSame = left.equals(content);
  if (!isSame) real.writeFileSync(path, left);
  mark(path);
  real.chmodSync(path, mode);
  return isSame ? undefined : `${how}; it has ${left.length} bytes, and had ${content.length}`;
}
