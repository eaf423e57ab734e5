import { entity, type Storage } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { simulate } from '../../../properties/common.ts';
import { SEED } from '../../../support/seeds.ts';
import { controlled } from '../controlled.ts';
import { readKey } from '../operations/search/read-key.ts';

export const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
export const DAY = 24 * 60 * MINUTE;

// biome-ignore lint/suspicious/noExplicitAny: the programs break the rules on purpose
export type Any = any;

/** What a program gets beside the context of its task. */
export interface Tools {
  self: Any;
  /** `self.state`, as the setup has kept it. */
  alias: Any;
  /** Returns the function of a step, for a service that honours idempotency keys. */
  effect(what: string, ms?: number): (context: Any) => Promise<string>;
  pause(ms: number): Promise<void>;
}

export type Program = (context: Any & Tools, ...args: Any[]) => unknown;

/** The option `log`, and its warnings and errors. Simulated nodes have no secret, which is no news. */
export function warnings() {
  const lines: string[] = [];
  const note = (...parts: unknown[]) => {
    const line = parts.find((part) => typeof part === 'string')!;
    if (!line.startsWith('gossip is not encrypted')) lines.push(line);
  };
  return { lines, log: { debug() {}, info() {}, warn: note, error: note } };
}

/** One node with the entity `job`, whose task `main` runs the program. A deploy replaces the program. */
export async function world(
  first: Program,
  { state = {}, options = {}, storage, nodeOptions, more: others = [] }: Any = {},
) {
  const { log, lines } = warnings();
  const more = nodeOptions && { log, ...nodeOptions };
  const cluster = simulate(SEED, { latencyMs: 1, record: false });
  const disk = controlled();
  const effects = new Map<string, string>();
  const pause = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
  const effect: Tools['effect'] =
    (what, ms = 5) =>
    async ({ idempotencyKey }) => {
      if (!effects.has(idempotencyKey)) effects.set(idempotencyKey, what);
      await pause(ms);
      return what;
    };
  const counts = { starts: 0 };
  const define = (program: Program | undefined) =>
    entity('job', { state, storage: (storage as Storage | undefined) ?? disk.storage }, (self: Any) => {
      counts.starts += 1;
      const tools = { self, alias: self.state, effect, pause };
      const body = (context: Any, ...args: Any[]) => program!({ ...context, ...tools }, ...args);
      const task = program && self.task('main', body, options);
      return {
        start: (...args: unknown[]) => task.start(...args),
        result: () => task.run(),
        cancel: () => task.cancel(),
        set: (name: string, value: unknown) => void Object.assign(self.state, { [name]: value }),
        add: (name: string, value: unknown) => void self.state[name].push(value),
        run: (code: Any) => handlers[code](self, task),
        look: () => ({ status: task?.status, error: task?.error, state: self.state }),
      };
    });
  const handlers: Any[] = [];
  let Job = define(first);
  let node = await cluster.start('a@a.sim', {
    entities: [Job, ...others.map((one: Any) => one.with({ storage: storage ?? disk.storage }))],
    ...more,
  });
  const call = (method: string, ...args: unknown[]): Promise<Any> =>
    (node.client(Job('1'), { retry: true, timeout: MINUTE }) as Any)[method](...args);
  return {
    cluster,
    disk,
    counts,
    /** The warnings and errors of the log, if there are `nodeOptions`. */
    lines,
    pause,
    get node() {
      return node;
    },
    get done() {
      return [...effects.values()];
    },
    get keys() {
      return [...effects.keys()];
    },
    send: call,
    call: (method: string, ...args: unknown[]) => cluster.run(call(method, ...args)),
    /** Runs a function as a method. */
    run: (code: (self: Any, task: Any) => unknown) => cluster.run(call('run', handlers.push(code) - 1)),
    look: () => cluster.run(call('look')),
    advance: (ms: number) => cluster.advance(ms),
    command: (command: 'retry' | 'repeat' | 'confirm' | 'cancel' | 'end', key = '1') =>
      cluster.run(runtimeOf(node).entities.tasks.command('job', key, 'main', command)),
    stored: async (): Promise<Any> =>
      (await cluster.run(readKey(runtimeOf(node).entities.search, 'job', '1')))!,
    deploy: async (program: Program | undefined, how: 'crash' | 'stop' = 'crash', downMs = 0) => {
      if (how === 'crash') cluster.crash(node.name);
      else await cluster.stop(node.name);
      await cluster.advance(downMs);
      Job = define(program);
      node = await cluster.start('a@a.sim', {
        entities: [Job, ...others.map((one: Any) => one.with({ storage: storage ?? disk.storage }))],
        ...more,
      });
    },
    [Symbol.dispose]: () => cluster[Symbol.dispose](),
  };
}
