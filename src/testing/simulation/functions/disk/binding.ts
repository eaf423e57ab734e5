/**
 * Replaces the native functions below `node:fs`, which are undocumented. Every form of the API ends there:
 * synchronous, callbacks, promises, streams, and the copies that packages such as graceful-fs keep. Node.js
 * has checked the arguments by then.
 *
 * An asynchronous call is done at once, and the program gets its result in a later turn. So nothing is in
 * flight in the thread pool, where the order would differ between runs.
 */
import { AsyncResource } from 'node:async_hooks';
import fs from 'node:fs';
import { currentGuest, outside } from '../guest.ts';
import { replace, type Simulated } from '../replace.ts';
import { type Kernel, kernelOf } from './kernel.ts';
import { type Binding, binding, later, type NativeHandle } from './native.ts';
import { absolute, asGiven } from './paths.ts';
import { real } from './real.ts';
import { below } from './torn-writes.ts';
import { replaceJobs, takeOverReading } from './whole-files.ts';

interface SystemCall {
  readonly kernel: Kernel;
  /** Calls the real function synchronously: with these arguments, or with those of the call. */
  native(...args: unknown[]): unknown;
  /** The arguments as the program has given them. */
  readonly given: readonly unknown[];
  /** Ends a sync, which may take virtual time. */
  finish?: () => void;
}

/** Gets the arguments with absolute paths. */
type Handler = (call: SystemCall, ...args: never[]) => unknown;

const passOn: Handler = ({ native }) => native();

const positionOf = (position: unknown): number | undefined =>
  (typeof position === 'number' || typeof position === 'bigint') && position >= 0
    ? Number(position)
    : undefined;

const bytesOf = (view: ArrayBufferView): Buffer => Buffer.from(view.buffer, view.byteOffset, view.byteLength);

function read({ kernel, native }: SystemCall, fd: number, position: unknown): number {
  if (kernel.isStandard(fd) || !kernel.mayUse(fd)) return 0;
  const count = native() as number;
  if (positionOf(position) === undefined) kernel.advance(fd, count);
  return count;
}

function writeAll(kernel: Kernel, fd: number, bytes: Buffer): void {
  for (let at = 0; at < bytes.length;) at += kernel.write(fd, bytes.subarray(at));
}

/** Where the array of a `stat` has these fields. Each time takes two: seconds and nanoseconds. */
const FIELDS = { nlink: 2, ino: 7, times: 10, count: 18 };

const stat =
  (follows: boolean): Handler =>
  ({ kernel, native }, file: string | number, bigint: boolean, _: unknown, last?: boolean) => {
    const inode = kernel.inodeOf(file, follows);
    // The last argument is `throwIfNoEntry` for a path, and the opposite for a descriptor.
    const shared = native(file, bigint, undefined, last ?? typeof file === 'string') as
      | Float64Array
      | undefined;
    const fields = shared?.slice(0, FIELDS.count);
    if (fields === undefined || inode === undefined) return fields;
    const times = [inode.atimeMs, inode.mtimeMs, inode.ctimeMs, inode.birthtimeMs].flatMap((ms) => {
      const seconds = Math.floor(ms / 1_000);
      return [seconds, Math.round((ms - seconds * 1_000) * 1_000) * 1_000];
    });
    const set = (at: number, values: number[]): void =>
      fields.set((bigint ? values.map(BigInt) : values) as number[], at);
    set(FIELDS.nlink, [Number(fields[FIELDS.nlink]) - inode.hiddenLinks]);
    set(FIELDS.ino, [inode.number]);
    set(FIELDS.times, times);
    return fields;
  };

const sync: Handler = (call, fd: number) => {
  const finish = call.kernel.beginSync(fd);
  if (finish === undefined) call.native();
  else call.finish = finish;
};

const setAttribute =
  (follows: boolean): Handler =>
  ({ kernel, native }, file: string | number) =>
    kernel.isStandard(file as number) ? undefined : kernel.setAttributes(file, follows, native);

const setTimes =
  (follows: boolean): Handler =>
  ({ kernel, native }, file: string | number, atime: number, mtime: number) =>
    kernel.setAttributes(file, follows, native, [atime, mtime]);

const remove: Handler = ({ kernel, native }, path: string) => kernel.remove(path, native);

const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789';

/** Makes something under a name that follows from the seed. Returns the name, and what `make` returns. */
function temporary<T>(call: SystemCall, syscall: string, prefix: string, make: (path: string) => T) {
  const { guest } = call.kernel;
  for (;;) {
    const end = Array.from({ length: 6 }, () => LETTERS[below(guest.random, LETTERS.length)]).join('');
    const name = Buffer.from(`${call.given[0]}${end}`);
    const encoding = (call.given[1] ?? 'utf8') as BufferEncoding | 'buffer';
    try {
      const made = make(absolute(guest, prefix + end));
      return [encoding === 'buffer' ? name : name.toString(encoding), made] as const;
    } catch (error) {
      const failure = error as NodeJS.ErrnoException;
      if (failure.code === 'EEXIST') continue;
      failure.message = failure.message.replace(`, ${failure.syscall} `, `, ${syscall} `);
      throw Object.assign(failure, { syscall });
    }
  }
}

const { O_CREAT, O_EXCL, O_RDWR } = fs.constants;

/** For each function: which of its arguments are paths, and what it does. They work after a program's end. */
const ALWAYS: Record<string, readonly [paths: readonly number[], Handler]> = {
  access: [[0], passOn],
  existsSync: [[0], passOn],
  internalModuleStat: [[0, 1], passOn],
  readdir: [[0], passOn],
  readdirRecursive: [[0], passOn],
  readlink: [[0], passOn],
  realpath: [[0], passOn],
  statfs: [[0], passOn],
  stat: [[0], stat(true)],
  lstat: [[0], stat(false)],
  fstat: [[], stat(true)],
  open: [[0], ({ kernel }, path: string, flags: number, mode: number) => kernel.open(path, flags, mode)],
  openFileHandle: [
    [0],
    ({ kernel }, path: string, flags: number, mode: number) =>
      handleOf(kernel, kernel.open(path, flags, mode)),
  ],
  close: [[], ({ kernel }, fd: number) => kernel.close(fd)],
  read: [[], (call, fd: number, ...rest: unknown[]) => read(call, fd, rest[3])],
  readBuffers: [[], (call, fd: number, _: unknown, position: unknown) => read(call, fd, position)],
  readFileUtf8: [
    [0],
    ({ kernel, native }, file: string | number, flags: number) => {
      if (typeof file === 'string')
        return flags === 0 ? native() : kernel.withFile(file, flags, undefined, (fd) => native(fd, flags));
      if (kernel.isStandard(file) || !kernel.mayUse(file)) return '';
      const bytes = real.readFileSync(file);
      kernel.advance(file, bytes.length);
      return bytes.toString();
    },
  ],
  writeBuffer: [
    [],
    ({ kernel }, fd: number, view: ArrayBufferView, offset?: number, length?: number, position?: unknown) =>
      kernel.write(
        fd,
        bytesOf(view)
          .subarray(offset ?? 0)
          .subarray(0, length ?? undefined),
        positionOf(position),
      ),
  ],
  writeBuffers: [
    [],
    ({ kernel }, fd: number, views: ArrayBufferView[], position: unknown) =>
      kernel.write(fd, Buffer.concat(views.map(bytesOf)), positionOf(position)),
  ],
  writeString: [
    [],
    ({ kernel }, fd: number, text: string, position: unknown, encoding: string) =>
      kernel.write(
        fd,
        Buffer.from(text, Buffer.isEncoding(encoding) ? encoding : 'utf8'),
        positionOf(position),
      ),
  ],
};

/** These do nothing after a program's end. */
const WHILE_ALIVE: typeof ALWAYS = {
  writeFileUtf8: [
    [0],
    ({ kernel }, file: string | number, text: string, flags: number, mode: number) => {
      const write = (fd: number): void => writeAll(kernel, fd, Buffer.from(text));
      return typeof file === 'number' ? write(file) : kernel.withFile(file, flags, mode, write);
    },
  ],
  ftruncate: [[], ({ kernel }, fd: number, size: number) => kernel.truncate(fd, size)],
  fsync: [[], sync],
  fdatasync: [[], sync],
  copyFile: [[0, 1], ({ kernel, native }, _: string, to: string) => kernel.copy(to, native)],
  cpSyncOverrideFile: [[0, 1], ({ kernel, native }, _: string, to: string) => kernel.copy(to, native)],
  cpSyncCheckPaths: [[0, 1], passOn],
  cpSyncCopyDir: [[0, 1], passOn],
  chmod: [[0], setAttribute(true)],
  chown: [[0], setAttribute(true)],
  lchown: [[0], setAttribute(false)],
  fchmod: [[], setAttribute(true)],
  fchown: [[], setAttribute(true)],
  utimes: [[0], setTimes(true)],
  lutimes: [[0], setTimes(false)],
  futimes: [[], setTimes(true)],
  mkdir: [
    [0],
    ({ kernel, native, given }, path: string) => {
      const first = kernel.create(path, native) as string | undefined;
      return first?.slice(path.length - String(given[0]).length);
    },
  ],
  mkdtemp: [
    [0],
    (call, prefix: string) =>
      temporary(call, 'mkdtemp', prefix, (path) =>
        call.kernel.create(path, () => real.mkdirSync(path, 0o700)),
      )[0],
  ],
  mkstemp: [
    [0],
    (call, prefix: string) =>
      temporary(call, 'mkstemp', prefix, (path) => call.kernel.open(path, O_CREAT | O_EXCL | O_RDWR, 0o600)),
  ],
  symlink: [[1], ({ kernel, native }, _: string, path: string) => kernel.create(path, native)],
  link: [[0, 1], ({ kernel, native }, from: string, to: string) => kernel.link(from, to, native)],
  rename: [[0, 1], ({ kernel, native }, from: string, to: string) => kernel.rename(from, to, native)],
  unlink: [[0], remove],
  rmdir: [[0], remove],
  rmSync: [[0], ({ kernel }, path: string) => kernel.removeTree(path)],
};

function handleOf(kernel: Kernel, fd: number): NativeHandle {
  const handle = new binding.FileHandle(fd);
  let isOpen = true;
  kernel.onClose(fd, () => {
    isOpen = false;
    handle.releaseFD();
  });
  handle.readStart = () =>
    kernel.guest.refuse('readableWebStream()', "it reads in another thread. Give it { type: 'bytes' }");
  handle.closeSync = () => void (isOpen && outside(() => kernel.close(fd)));
  handle.close = () => {
    handle.closeSync();
    const guest = currentGuest();
    return new Promise((resolve) => (guest === undefined ? resolve() : later(guest, resolve)));
  };
  return handle;
}

const simulate =
  ([paths, handler]: (typeof ALWAYS)[string], needsLife: boolean): Simulated =>
  ({ guest, args: all, real: callNative }) => {
    const kernel = kernelOf(guest);
    const at = all.findIndex((arg) => arg === binding.kUsePromises || arg instanceof binding.FSReqCallback);
    const request = all[at] as InstanceType<Binding['FSReqCallback']> | symbol | undefined;
    if (kernel.hasEnded && (needsLife || request !== undefined))
      return typeof request === 'symbol' ? new Promise(() => {}) : undefined;
    const given = at < 0 ? all : at === all.length - 1 ? all.slice(0, at) : all.with(at, undefined);
    const args = given.map((arg, index) => (paths.includes(index) ? absolute(guest, arg) : arg));
    const call: SystemCall = { kernel, given, native: (...own) => callNative(own.length > 0 ? own : args) };
    let [failure, value]: unknown[] = [null];
    try {
      // Modules load through here, and `outside` takes time.
      value = handler === passOn ? call.native() : outside(() => handler(call, ...(args as never[])));
    } catch (error) {
      failure = asGiven(
        error,
        paths.map((index) => args[index]),
        paths.map((index) => given[index]),
      );
      if (request === undefined || (error as NodeJS.ErrnoException).syscall === undefined) throw error;
    }
    const { finish } = call;
    if (request === undefined) {
      if (finish !== undefined) outside(finish);
      return value;
    }
    const inTurn = (deliver: () => void): void => {
      const end = (): void => {
        if (finish !== undefined) outside(finish);
        deliver();
      };
      const { syncMs } = guest.disk.settings;
      if (finish === undefined || syncMs === 0) later(guest, end);
      else guest.env.clock.setTimeout(AsyncResource.bind(end), 1 + below(guest.random, syncMs));
    };
    if (typeof request === 'symbol')
      return new Promise((resolve, reject) => inTurn(() => (failure ? reject(failure) : resolve(value))));
    takeOverReading(guest, request.context);
    return inTurn(() => request.oncomplete(...(value === undefined ? [failure] : [null, value])));
  };

export function replaceBinding(): (() => void)[] {
  const all = (table: typeof ALWAYS, needsLife: boolean) =>
    Object.entries(table).map(([name, entry]) =>
      replace({ object: binding, name, simulated: simulate(entry, needsLife) }),
    );
  return [...all(ALWAYS, false), ...all(WHILE_ALIVE, true), ...replaceJobs()];
}
