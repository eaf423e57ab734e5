/**
 * The system calls for files of one simulated process: it does them on the real disk, and tells the page
 * cache and the watchers of its machine. Files outside of the machine's folder are only passed through.
 *
 * All paths are absolute. Call it inside `outside`.
 */
import { constants, type Stats } from 'node:fs';
import { devNull, constants as os } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { type Guest, outside } from '../guest.ts';
import type { Inode, PageCache } from './page-cache.ts';
import { onDisk } from './paths.ts';
import { attempt, real } from './real.ts';

const { O_APPEND, O_CREAT, O_DSYNC = 0, O_RDWR, O_TRUNC, O_WRONLY } = constants;
const OUTPUT = /^\/(?:dev\/std(?:out|err)|(?:dev|proc\/self)\/fd\/[12])$/;
const NOTHING = Buffer.alloc(0);

interface Descriptor {
  readonly owner: Kernel;
  readonly path: string;
  readonly flags: number;
  /** The number of the real inode. */
  readonly ino: number;
  /** Undefined outside of the machine's folder. */
  readonly inode: Inode | undefined;
  /** Reads the bytes that a write replaces. The descriptor itself may not allow that. */
  readonly reader: number | undefined;
  offset: number;
  /** Takes the descriptor from its `FileHandle`, which would close it a second time. */
  release?: () => void;
}

/** Of all simulated processes, by their real numbers. */
const descriptors = new Map<number, Descriptor>();
const kernels = new WeakMap<Guest, Kernel>();

export function kernelOf(guest: Guest): Kernel {
  return kernels.getOrInsertComputed(guest, () => new Kernel(guest));
}

function forget(fd: number): void {
  const { reader, release } = descriptors.get(fd) ?? {};
  descriptors.delete(fd);
  release?.();
  if (reader !== undefined) real.closeSync(reader);
}

export class Kernel {
  readonly guest: Guest;

  constructor(guest: Guest) {
    this.guest = guest;
    // Nodes without a program share their modules with the test, and so perhaps their descriptors.
    if (guest.process !== undefined) guest.onEnd(() => outside(() => this.#closeAll()));
  }

  /** Code of the program can still run then, such as a `finally` after `process.exit()`. */
  get hasEnded(): boolean {
    return this.guest.process !== undefined && !this.guest.isAlive();
  }

  get #cache(): PageCache {
    const { disk, sharedClock, env } = this.guest;
    return disk.cacheAt(sharedClock.nowMs(), env.clock.wallMs());
  }

  #tell(event: 'rename' | 'change', path: string): void {
    for (const watcher of this.guest.disk.watchers) watcher(event, resolve(path));
  }

  // ---- descriptors

  open(given: string, flags: number, mode?: number): number {
    const changes = (flags & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC)) !== 0;
    const isVoid = this.#isOutputPath(given) || (this.hasEnded && changes);
    const before = isVoid ? undefined : attempt(() => real.statSync(given, { throwIfNoEntry: false }));
    if (before?.isFIFO()) this.guest.refuse(`the pipe ${given}`, 'it would block the simulation');
    let path = before && onDisk(this.guest, given, true);
    let inode = path === undefined ? undefined : this.#cache.find(path, before);
    const isCut = (flags & O_TRUNC) !== 0 && before?.isFile() === true;
    const replaced = (isCut && inode && attempt(() => real.readFileSync(given))) || NOTHING;
    const fd = isVoid ? real.openSync(devNull, O_RDWR) : real.openSync(given, flags, mode);
    if (before === undefined && !isVoid) {
      path = onDisk(this.guest, given, true);
      if (path !== undefined) inode = this.#cache.created(path);
      this.#tell('rename', given);
    } else if (isCut) {
      const write = { position: 0, length: undefined, replaced, sizeBefore: before.size };
      if (inode !== undefined) this.#cache.written(inode, fd, write);
      this.#tell('change', given);
    }
    const reader = changes && inode ? attempt(() => real.openSync(given, 'r')) : undefined;
    const { ino } = real.fstatSync(fd);
    forget(fd);
    descriptors.set(fd, { owner: this, path: given, flags, ino, inode, reader, offset: 0 });
    return fd;
  }

  withFile<T>(path: string, flags: number, mode: number | undefined, use: (fd: number) => T): T {
    const fd = this.open(path, flags, mode);
    try {
      return use(fd);
    } finally {
      this.close(fd);
    }
  }

  onClose(fd: number, release: () => void): void {
    descriptors.get(fd)!.release = release;
  }

  #describe(fd: number): Descriptor | undefined {
    const known = descriptors.get(fd);
    // The test may have closed it, and have got the same number for another file.
    if (known === undefined || attempt(() => real.fstatSync(fd).ino) === known.ino) return known;
    forget(fd);
    return undefined;
  }

  /** The numbers that an ended program remembers may belong to other files by now. */
  mayUse(fd: number): boolean {
    return !this.hasEnded || descriptors.get(fd)?.owner === this;
  }

  /** Whether it is the standard input, output or error of a program. */
  isStandard(fd: number): boolean {
    return this.guest.process !== undefined && (fd === 0 || fd === 1 || fd === 2);
  }

  #isOutputPath(path: string | undefined): boolean {
    return this.guest.process !== undefined && OUTPUT.test(path ?? '');
  }

  close(fd: number): void {
    if (this.isStandard(fd) || !this.mayUse(fd)) return;
    forget(fd);
    real.closeSync(fd);
  }

  #closeAll(): void {
    for (const [fd, { owner }] of descriptors) {
      if (owner !== this || this.#describe(fd) === undefined) continue;
      forget(fd);
      real.closeSync(fd);
    }
  }

  // ---- content

  /** Call it after a read without a position. */
  advance(fd: number, bytes: number): void {
    const file = descriptors.get(fd);
    if (file !== undefined) file.offset += bytes;
  }

  write(fd: number, bytes: Uint8Array, at?: number): number {
    if (this.hasEnded) return bytes.length;
    const file = this.#describe(fd);
    if (this.isStandard(fd) || this.#isOutputPath(file?.path)) {
      if (bytes.length > 0) this.guest.process!.output(Buffer.from(bytes).toString());
      return bytes.length;
    }
    const write = (): number => real.writeSync(fd, bytes, 0, bytes.length, at);
    if (file === undefined || bytes.length === 0) return write();
    let length = 0;
    if (file.inode === undefined) length = write();
    else {
      const cache = this.#cache;
      const sizeBefore = cache.sizeOf(file.inode, fd);
      const position = file.flags & O_APPEND ? sizeBefore : (at ?? file.offset);
      const replaced = readRange(file, position, Math.min(sizeBefore, position + bytes.length));
      length = write();
      if (at === undefined) file.offset = position + length;
      cache.written(file.inode, fd, { position, length, replaced, sizeBefore });
      // O_SYNC includes the bit of O_DSYNC on Linux only.
      if (file.flags & (O_DSYNC | constants.O_SYNC)) cache.beginSync(file.inode)();
    }
    this.#tell('change', file.path);
    return length;
  }

  truncate(fd: number, size: number): void {
    const file = this.#describe(fd);
    if (file?.inode === undefined) real.ftruncateSync(fd, size);
    else {
      const sizeBefore = this.#cache.sizeOf(file.inode, fd);
      const replaced = readRange(file, size, sizeBefore);
      real.ftruncateSync(fd, size);
      this.#cache.written(file.inode, fd, { position: size, length: undefined, replaced, sizeBefore });
    }
    if (file !== undefined) this.#tell('change', file.path);
  }

  /** Returns the function that ends the sync, or undefined if the real file must be synced. */
  beginSync(fd: number): (() => void) | undefined {
    const file = this.#describe(fd);
    if (this.isStandard(fd) || this.#isOutputPath(file?.path)) return () => {};
    return file?.inode && this.#cache.beginSync(file.inode);
  }

  /** @param copy - copies it really */
  copy(to: string, copy: () => void): void {
    const before = this.inodeOf(to, true);
    const replaced = (before && attempt(() => real.readFileSync(to))) || NOTHING;
    copy();
    const path = onDisk(this.guest, to, true);
    if (path !== undefined) {
      const cache = this.#cache;
      const inode = before ?? cache.created(path);
      if (before)
        cache.written(inode, path, { position: 0, length: undefined, replaced, sizeBefore: replaced.length });
      cache.written(inode, path, {
        position: 0,
        length: real.statSync(path).size,
        replaced: NOTHING,
        sizeBefore: 0,
      });
    }
    this.#tell(before ? 'change' : 'rename', to);
  }

  // ---- attributes

  /** Returns undefined outside of the machine's folder, and if there is no such file. */
  inodeOf(file: string | number, follows: boolean): Inode | undefined {
    if (typeof file === 'number') return this.#describe(file)?.inode;
    const path = onDisk(this.guest, file, follows);
    const stats: Stats | undefined = path === undefined ? undefined : attempt(() => real.lstatSync(path));
    return stats && this.#cache.find(path!, stats);
  }

  /** @param change - changes the real file. The times of files in the machine's folder are not real */
  setAttributes(
    file: string | number,
    follows: boolean,
    change: () => void,
    seconds?: readonly number[],
  ): void {
    const inode = this.inodeOf(file, follows);
    if (inode === undefined || seconds === undefined) change();
    else [inode.atimeMs, inode.mtimeMs] = [seconds[0]! * 1_000, seconds[1]! * 1_000];
    if (inode !== undefined) inode.ctimeMs = this.guest.env.clock.wallMs();
    const path = typeof file === 'number' ? descriptors.get(file)?.path : file;
    if (path !== undefined) this.#tell('change', path);
  }

  // ---- names. Each method gets a function that makes the real change.

  /** Makes a folder, also with those above it, or a symbolic link. */
  create<T>(path: string, create: () => T): T {
    const isThere = (one: string): boolean => attempt(() => real.lstatSync(one)) !== undefined;
    const missing: string[] = [];
    for (let at = resolve(path); at !== dirname(at) && !isThere(at); at = dirname(at)) missing.unshift(at);
    const result = create();
    for (const made of missing.filter(isThere)) {
      const found = onDisk(this.guest, made);
      if (found !== undefined) this.#cache.created(found);
      this.#tell('rename', made);
    }
    return result;
  }

  link(from: string, to: string, link: () => void): void {
    const source = onDisk(this.guest, from);
    const path = onDisk(this.guest, to);
    // A loss of power must not reach a real file through its second name.
    if (
      (source === undefined) !== (path === undefined) &&
      real.existsSync(from) &&
      real.existsSync(dirname(to))
    ) {
      const details = { errno: -os.errno.EXDEV, code: 'EXDEV', syscall: 'link', path: from, dest: to };
      throw Object.assign(
        new Error(`EXDEV: cross-device link not permitted, link '${from}' -> '${to}'`),
        details,
      );
    }
    this.inodeOf(from, false);
    link();
    if (path !== undefined) this.#cache.linked(path);
    this.#tell('rename', to);
  }

  remove(given: string, remove: () => void): void {
    const path = onDisk(this.guest, given);
    if (path === undefined || path === this.guest.disk.path) remove();
    else this.#cache.remove(path, remove);
    this.#tell('rename', given);
  }

  removeTree(path: string): void {
    const stats = attempt(() => real.lstatSync(path));
    if (stats === undefined) return;
    if (stats.isDirectory()) for (const name of real.readdirSync(path)) this.removeTree(join(path, name));
    this.remove(path, () => (stats.isDirectory() ? real.rmdirSync(path) : real.unlinkSync(path)));
  }

  rename(from: string, to: string, rename: () => void): void {
    const source = onDisk(this.guest, from);
    const target = onDisk(this.guest, to);
    if (source !== undefined && target !== undefined) this.#cache.rename(source, target, rename);
    else {
      const inode = this.inodeOf(from, false);
      rename();
      if ((source ?? target) !== undefined) this.#cache.commitNames();
      if (inode !== undefined) {
        this.#cache.beginSync(inode)();
        real.lutimesSync(to, inode.atimeMs / 1_000, inode.mtimeMs / 1_000);
      }
    }
    this.#tell('rename', from);
    this.#tell('rename', to);
  }
}

function readRange({ reader }: Descriptor, start: number, end: number): Buffer {
  if (end <= start) return NOTHING;
  const bytes = Buffer.alloc(end - start);
  if (reader !== undefined) real.readSync(reader, bytes, 0, bytes.length, start);
  return bytes;
}
