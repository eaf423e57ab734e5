/** `fs.watch` and `fs.watchFile`. They report the changes that the machine's programs make with `node:fs`. */
import { EventEmitter, on } from 'node:events';
import fs, { type Stats } from 'node:fs';
import fsPromises from 'node:fs/promises';
import { basename, dirname, relative, resolve, sep } from 'node:path';
import type { Guest } from '../guest.ts';
import type { Replacement } from '../replace.ts';
import type { Watcher } from './folder.ts';
import { later } from './native.ts';
import { absolute } from './paths.ts';
import { attempt, real } from './real.ts';

type Listener = (...args: unknown[]) => void;

interface Options {
  readonly recursive?: boolean;
  readonly encoding?: BufferEncoding | 'buffer';
  readonly signal?: AbortSignal;
  readonly interval?: number;
  readonly bigint?: boolean;
}

/** The default of `fs.watchFile`. */
const POLL_MS = 5_007;

class FileWatcher extends EventEmitter {
  #stop: (() => void) | undefined;

  constructor(stop: () => void) {
    super();
    this.#stop = stop;
  }

  close(): void {
    if (this.#stop === undefined) return;
    this.#stop();
    this.#stop = undefined;
    process.nextTick(() => this.emit('close'));
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

function split([, second, third]: readonly unknown[]): readonly [Options, Listener | undefined] {
  if (typeof second === 'function') return [{}, second as Listener];
  return [(typeof second === 'string' ? { encoding: second } : (second ?? {})) as Options, third as Listener];
}

function watch(guest: Guest, args: readonly unknown[]): FileWatcher {
  const [{ recursive = false, encoding = 'utf8', signal }, listener] = split(args);
  try {
    real.statSync(args[0] as string);
  } catch (error) {
    const { message, path, syscall } = error as NodeJS.ErrnoException;
    if (syscall === undefined) throw error;
    throw Object.assign(error as Error, {
      message: message.replace(', stat ', ', watch '),
      syscall: 'watch',
      filename: path,
    });
  }
  const root = resolve(absolute(guest, args[0] as string));
  const hear: Watcher = (event, path) => {
    if (path !== root && (recursive ? !path.startsWith(root + sep) : dirname(path) !== root)) return;
    const name = Buffer.from(relative(root, path) || basename(root));
    later(guest, () => {
      if (watchers.has(hear))
        watcher.emit('change', event, encoding === 'buffer' ? name : name.toString(encoding));
    });
  };
  const { watchers } = guest.disk;
  const forget = guest.onEnd(() => watchers.delete(hear));
  const watcher = new FileWatcher(() => {
    watchers.delete(hear);
    forget();
  });
  watchers.add(hear);
  if (listener !== undefined) watcher.on('change', listener);
  if (signal?.aborted) watcher.close();
  signal?.addEventListener('abort', () => watcher.close(), { once: true });
  return watcher;
}

async function* changes(guest: Guest, args: readonly unknown[]): AsyncGenerator<object> {
  const watcher = watch(guest, args);
  try {
    for await (const [eventType, filename] of on(watcher, 'change', { signal: split(args)[0].signal }))
      yield { eventType, filename };
  } finally {
    watcher.close();
  }
}

const polls = new WeakMap<Guest, Map<string, FileWatcher>>();

function watchFile(guest: Guest, args: readonly unknown[], listener: Listener): FileWatcher {
  const [{ interval = POLL_MS, bigint = false }] = split(args);
  const path = resolve(absolute(guest, args[0] as string));
  const known = polls.get(guest) ?? new Map<string, FileWatcher>();
  polls.set(guest, known);
  if (known.has(path)) return known.get(path)!.on('change', listener);
  const look = () => attempt(() => real.statSync(path, { bigint }) as Stats);
  const missing = real.statSync(sep, { bigint });
  for (const [field, value] of Object.entries(missing))
    Reflect.set(missing, field, value instanceof Date ? new Date(0) : bigint ? 0n : 0);
  const version = (stats?: Stats): string =>
    `${stats?.ino} ${stats?.size} ${stats?.mtimeMs} ${stats?.ctimeMs}`;
  let last = look();
  let before = last;
  const timer = setInterval(() => {
    const now = look();
    const was = last;
    const previous = before;
    last = now;
    before = now ?? before;
    if (version(now) !== version(was)) watcher.emit('change', now ?? missing, previous ?? missing);
  }, interval);
  const watcher = new FileWatcher(() => {
    clearInterval(timer);
    known.delete(path);
  });
  known.set(path, watcher);
  if (last === undefined) later(guest, () => watcher.emit('change', missing, missing));
  return watcher.on('change', listener);
}

export const WATCHERS: readonly Replacement[] = [
  { object: fs, name: 'watch', simulated: ({ guest, args }) => watch(guest, args) },
  { object: fsPromises, name: 'watch', simulated: ({ guest, args }) => changes(guest, args) },
  {
    object: fs,
    name: 'watchFile',
    simulated: ({ guest, args, real: refuse }) => {
      const [, listener] = split(args);
      return typeof listener === 'function' ? watchFile(guest, args, listener) : refuse();
    },
  },
  {
    object: fs,
    name: 'unwatchFile',
    simulated: ({ guest, args: [path, listener] }) => {
      const watcher = polls.get(guest)?.get(resolve(absolute(guest, path as string)));
      if (typeof listener === 'function') watcher?.off('change', listener as Listener);
      else watcher?.removeAllListeners('change');
      if (watcher?.listenerCount('change') === 0) watcher.close();
    },
  },
];
