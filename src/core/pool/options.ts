import { checkInteger, checkMs, checkOneOf, checkOptions, showName, wrongOption } from '../checks.ts';
import { OptionsError } from '../errors.ts';
import { type AnyActor, type ArgsOf, checkArgs } from '../process/index.ts';

/** Options of `node.pool()`. `A` is the type of the actor. */
export interface PoolOptions<A = AnyActor> {
  /** How many workers run. `'cores'`: one for each core that this app may use. @default 'cores' */
  readonly size?: number | 'cores';
  /** The smallest number of workers, if it changes with the work. They start with the pool. @default size */
  readonly minimum?: number;
  /** The largest number of workers, if it changes with the work. @default size */
  readonly maximum?: number;
  /**
   * Milliseconds without a task after which a worker ends, if there are more than `minimum`. @default 30000
   */
  readonly idleTime?: number;
  /**
   * Milliseconds in which a worker must load the module and finish the actor's `setup`. Otherwise it is
   * replaced. @default 30000
   */
  readonly startTimeout?: number;
  /** The arguments of the actor's `setup`. */
  readonly args?: ArgsOf<A>;
  /**
   * How many tasks a worker gets at once. The actor still handles them one by one, unless it uses
   * `deferReply()`. With more than one, small tasks need no pause between them, but a crash loses all tasks
   * of its worker. @default 1
   */
  readonly tasksPerWorker?: number;
  /**
   * The largest heap of each worker, in MB. A worker that needs more ends, and is replaced. An argument or a
   * result must fit into the heap of its receiver, or that thread runs out of memory. @default that of
   * Node.js
   */
  readonly memory?: number;
  /**
   * Limits for tasks that wait for a free worker. They do not apply to `pool.map()`, which lets only a few
   * tasks wait at a time.
   */
  readonly queue?: {
    /**
     * How many may wait. One more fails with a `LimitError`. So does a call with data, also to a worker's
     * pid, while the copies that wait for all workers of the node take more than a quarter of the heap's
     * limit (`--max-old-space-size`). Strings count too, and so do buffers, unless threads share them or
     * `transfer()` moves them. Up to 64 KiB can always wait for each pool, and for the pids of each worker.
     * @default 100000
     */
    readonly max?: number;
    /**
     * Milliseconds that a task may wait. Then it fails with a `CallTimeoutError`, and never runs.
     * @default Infinity
     */
    readonly timeout?: number;
  };
  /**
   * - `'thread'`: each worker is a thread of this app.
   * - `'process'`: each worker is an operating system process. If native code crashes one, the app keeps
   *   running. Messages take longer, `transfer()` copies, and no memory is shared. @default 'thread'
   */
  readonly isolation?: 'thread' | 'process';
}

export interface ResolvedPoolOptions {
  readonly minimum: number;
  readonly maximum: number;
  readonly idleTimeMs: number;
  readonly startTimeoutMs: number;
  readonly args: readonly unknown[];
  readonly tasksPerWorker: number;
  readonly memoryMb: number | undefined;
  readonly maxWaiting: number;
  readonly queueTimeoutMs: number;
  readonly isolation: 'thread' | 'process';
}

const KNOWN = [
  'size',
  'minimum',
  'maximum',
  'idleTime',
  'startTimeout',
  'args',
  'tasksPerWorker',
  'memory',
  'queue',
  'isolation',
];

/** A greater number is a mistake, for example the number of tasks. */
const MAX_WORKERS = 1_024;

/** @throws OptionsError */
export function resolvePoolOptions(options: PoolOptions, cores: number): ResolvedPoolOptions {
  const {
    size = 'cores',
    idleTime = 30_000,
    startTimeout = 30_000,
    args = [],
    tasksPerWorker = 1,
    memory,
    queue = {},
    isolation = 'thread',
    ...range
  } = checkOptions('', options, KNOWN);
  const fixed = size === 'cores' ? cores : checkInteger('size', size, 1, MAX_WORKERS);
  const maximum = checkInteger(
    'maximum',
    range.maximum ?? Math.max(fixed, range.minimum ?? 0),
    1,
    MAX_WORKERS,
  );
  const minimum = checkInteger('minimum', range.minimum ?? Math.min(fixed, maximum), 0, maximum);
  const { max = 100_000, timeout = Number.POSITIVE_INFINITY } = checkOptions('queue', queue, [
    'max',
    'timeout',
  ]);
  checkArgs(args);
  return {
    minimum,
    maximum,
    idleTimeMs: checkMs('idleTime', idleTime),
    startTimeoutMs: checkMs('startTimeout', startTimeout, Number.POSITIVE_INFINITY),
    args,
    tasksPerWorker: checkInteger('tasksPerWorker', tasksPerWorker, 1, 1_000_000),
    memoryMb: memory === undefined ? undefined : checkInteger('memory', memory, 1, 1_000_000),
    maxWaiting: checkInteger('queue.max', max, 0, Number.MAX_SAFE_INTEGER),
    queueTimeoutMs: checkMs('queue.timeout', timeout, Number.POSITIVE_INFINITY),
    isolation: checkOneOf('isolation', isolation, ['thread', 'process']),
  };
}

/** Returns the address of the actor's module. @throws OptionsError */
export function checkUrl(url: unknown): string {
  const text = url instanceof URL || typeof url === 'string' ? String(url) : undefined;
  if (text === undefined || !URL.canParse(text))
    throw wrongOption(
      'url',
      "an address such as new URL('./resize.js', import.meta.url), or pathToFileURL(require.resolve('./resize.js')) in CommonJS",
      showName(url),
    );
  // Each worker loads the actor's module. If this module also starts the pool, each worker would start more
  // workers, without end. The condition `if (isMainThread)` prevents this only in threads: in a worker with
  // `isolation: 'process'`, it is true.
  if ((globalThis as { readonly [key: symbol]: unknown })[Symbol.for('beamish.isWorker')] === true)
    throw new OptionsError(
      'url',
      `url: a worker of a pool has run the code that starts the pool. Put the actor in a module of its own: ${text}`,
    );
  if (!text.startsWith('file:'))
    throw new OptionsError('url', `url: a worker can only load a file: URL, got ${showName(text)}`);
  return text;
}
