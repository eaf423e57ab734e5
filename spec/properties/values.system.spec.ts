/**
 * Sends generated values over each path, with real nodes, sockets and backends. A value arrives equal, also
 * after a restart, or its sender gets an error and nothing has changed. All paths follow one table.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { postgres } from '../../src/durable/storage/backends/postgres/index.ts';
import { copies, entity, files, memory, type Node, type Storage, sqlite, topic } from '../../src/index.ts';
import { connected } from '../bridges/web/connected.ts';
import { newSchema, useServer } from '../durable/storage/backends/postgres/server.ts';
import { needs } from '../support/needs.ts';
import { openNodes } from '../support/nodes.ts';
import { overSeeds, seedsFor, timeoutFor } from '../support/seeds.ts';
import { isEqual, RULES, type Rule, type Sample, samples, shown, text } from './values.ts';

const SEEDS = seedsFor(2);
const PATIENT = { timeout: 60_000 };
const eventually = (check: () => unknown) => vi.waitFor(check, { ...PATIENT, interval: 10 });

/** The value that is under way. A method takes it from here, so that it has passed no other path before. */
let given: unknown;
/** What `take` has got last. */
let taken: unknown;

const news = topic('news');

/** Each method that has a value also counts a change, which a refusal must undo. */
const Box = entity('box', { state: { changes: 0, value: null as unknown, isOpen: false } }, (self, key) => {
  const rows = self.table<string, unknown>('rows');
  const events = self.feed<unknown>('events');
  const count = (): void => {
    self.state.changes += 1;
  };
  const store = (value: unknown): void => {
    count();
    self.state.value = value;
  };
  const echo = self.task('echo', async ({ step }) => ({ ...(await step('make', () => ({ value: given }))) }));
  const replay = self.task('replay', async ({ step, until, update }, value: unknown) => {
    const result = await step('make', () => value);
    await until('open', () => self.state.isOpen);
    await update('store', () => store([result]));
  });
  return {
    take: (value: unknown) => {
      count();
      taken = value;
    },
    give: () => {
      count();
      return given;
    },
    store,
    storeGiven: () => store(given),
    setRow: () => {
      count();
      rows.set('one', given);
    },
    row: () => rows.get('one'),
    addRow: (name: string) => rows.set(name, null),
    rowKeys: async () => (await rows.list()).map((row) => row.key),
    push: () => {
      count();
      events.push(given);
    },
    events: () => events.since(),
    publish: () => {
      count();
      self.publish(news, given);
    },
    send: (): void => {
      count();
      self.outbox(Box(`${key} inbox`)).store(given);
    },
    echo: () => echo.run(),
    start: () => {
      count();
      replay.start(given);
    },
    open: () => {
      self.state.isOpen = true;
    },
    read: () => self.state,
  };
});

const METHODS = ['take', 'give', 'store', 'events', 'read'] as const;

interface Backend {
  /** Opens the same data each time. */
  open(): Storage;
  /** Stores a send of `store` without a node. */
  send?(key: string, value: unknown): Promise<unknown>;
}

/** A host, a node that hosts nothing, and a browser of each. */
async function worldOf(backend: Backend) {
  const nodes = await openNodes();
  const host = () => ({ entities: [Box], storage: backend.open() });
  const other = await nodes.start();
  const world = {
    other,
    host: await nodes.start(host()),
    local: (key: string) => world.host.client(Box(key), PATIENT),
    remote: (key: string) => other.client(Box(key), PATIENT),
    async restart(overlaps: boolean): Promise<void> {
      const next = overlaps ? await nodes.start(host()) : undefined;
      await next?.connect(world.host.name);
      await world.host.stop({ drain: 30_000 });
      world.host = next ?? (await nodes.start(host()));
      await other.connect(world.host.name);
    },
    close: () => nodes.close(),
  };
  await other.connect(world.host.name);
  const browserOf = async (node: Node) => {
    const { live } = await connected(nodes, node, { box: { actor: Box, methods: METHODS } });
    return (key: string) => live.box(key, PATIENT);
  };
  return Object.assign(world, { browser: await browserOf(world.host), farBrowser: await browserOf(other) });
}
type World = Awaited<ReturnType<typeof worldOf>>;

interface Path {
  /** The last row of the table that it carries. */
  readonly carries: Rule;
  send(key: string): unknown;
  /** Returns what has arrived, if that is not the result of `send`. */
  arrived?(key: string): unknown;
  /** Whether `arrived` is asked again after a restart, or only then. */
  readonly restart?: 'also' | 'only';
}

async function first(values: AsyncIterable<unknown>): Promise<unknown> {
  for await (const value of values) return value;
  throw new Error('the stream has ended');
}

async function pathsOf(world: World, backend: Backend): Promise<Record<string, Path>> {
  const { local, remote, browser } = world;
  const stored = async (key: string): Promise<unknown> => {
    await eventually(async () => expect((await remote(key).read()).changes).toBeGreaterThan(0));
    return (await remote(key).read()).value;
  };
  const subscriptions = [world.host.subscribe(news), world.other.subscribe(news)];
  for (const node of [world.host, world.other])
    await eventually(() => expect(node.groups.members(news.name)).toHaveLength(2));
  /** A refused value that had reached one subscriber would show here with the next value. */
  const published = async (): Promise<unknown> => {
    const [here, there] = await Promise.all(subscriptions.map(async (one) => (await one.next()).value));
    expect(shown(here)).toBe(shown(there));
    return there;
  };
  const publishAt = (node: Node): Path => ({
    carries: 'not to browsers',
    send: () => node.publish(news, given),
    arrived: published,
  });
  const lasting = { carries: 'not to browsers', restart: 'also' } as const;
  return {
    'a local argument': {
      carries: 'only shared',
      send: (key) => local(key).take(given),
      arrived: () => taken,
    },
    'a remote argument': {
      carries: 'not to browsers',
      send: (key) => remote(key).take(given),
      arrived: () => taken,
    },
    "a browser's argument": {
      carries: 'everywhere',
      send: (key) => browser(key).take(given),
      arrived: () => taken,
    },
    'a local reply': { carries: 'only shared', send: (key) => local(key).give() },
    'a remote reply': { carries: 'not to browsers', send: (key) => remote(key).give() },
    'a reply to a browser': { carries: 'everywhere', send: (key) => browser(key).give() },
    "a reply to another node's browser": {
      carries: 'everywhere',
      send: (key) => world.farBrowser(key).give(),
    },
    'a stored reply': {
      ...lasting,
      send: (key) => world.host.client(Box(key), { ...PATIENT, idempotencyKey: key }).give(),
      arrived: (key) => {
        given = 'the method has run again';
        return world.other.client(Box(key), { ...PATIENT, idempotencyKey: key }).give();
      },
    },
    'the state': { ...lasting, send: (key) => local(key).storeGiven(), arrived: stored },
    'a row': { ...lasting, send: (key) => local(key).setRow(), arrived: (key) => remote(key).row() },
    'a feed': { ...lasting, send: (key) => local(key).push(), arrived: (key) => first(remote(key).events()) },
    'a topic, from the host': publishAt(world.host),
    'a topic, from another node': publishAt(world.other),
    'a topic, from a method': {
      carries: 'not to browsers',
      send: (key) => local(key).publish(),
      arrived: published,
    },
    'the outbox': { ...lasting, send: (key) => local(key).send(), arrived: (key) => stored(`${key} inbox`) },
    "a step's result": {
      carries: 'not to browsers',
      send: async (key) => (await remote(key).echo()).value,
    },
    "a task's argument and a replayed result": {
      carries: 'not to browsers',
      restart: 'only',
      send: (key) => local(key).start(),
      arrived: async (key) => {
        await remote(key).open();
        await eventually(async () => expect((await remote(key).read()).changes).toBe(2));
        return ((await stored(key)) as unknown[])[0];
      },
    },
    ...(backend.send && {
      'db.send()': { ...lasting, send: (key: string) => backend.send!(key, given), arrived: stored },
    }),
  };
}

/** The keys differ only in characters that UTF-8 or a database would confuse. */
const keysFor = async (seed: number): Promise<string[]> => [
  ...new Set(
    ['\ud83d', '\ude00', '\ufffd', ...(await fc.sample(text, { seed, numRuns: 5 }))].map((one) => `k${one}`),
  ),
];

async function valuesArrive(seed: number, backend: Backend, restartsOverlap = false): Promise<void> {
  const world = await worldOf(backend);
  const paths = Object.entries(await pathsOf(world, backend));
  const faults: string[] = [];
  const afterRestart: (() => Promise<void>)[] = [];
  const compare = (what: string, { value }: Sample, got: unknown): void => {
    if (!isEqual(got, value)) faults.push(`${what}: ${shown(value)} has arrived as ${shown(got)}`);
  };

  async function send(name: string, path: Path, key: string, sample: Sample): Promise<void> {
    given = sample.value;
    const isCarried = RULES.indexOf(sample.rule) <= RULES.indexOf(path.carries);
    let result: unknown;
    try {
      result = await path.send(key);
    } catch (error) {
      const refusal = `${name}: ${shown(sample.value)} is refused with ${error}`;
      const expected = name === "a step's result" ? /stuck/ : /EncodeError|cannot be (sent|stored)|undone/;
      const isExplained = expected.test(`${(error as { code?: string }).code} ${error}`);
      if (isCarried || !isExplained) faults.push(refusal);
      if ((await world.local(key).read()).changes > 0) faults.push(`${refusal}, after a change`);
      return;
    }
    if (!isCarried) return void faults.push(`${name}: ${shown(sample.value)} is not refused`);
    if (path.restart !== 'only') compare(name, sample, path.arrived ? await path.arrived(key) : result);
    if (path.restart !== undefined)
      afterRestart.push(async () => compare(`${name}, after a restart`, sample, await path.arrived!(key)));
  }

  for (const [at, sample] of (await samples(seed, 15)).entries())
    for (const [name, path] of paths) await send(name, path, `${at} ${name}`, sample);
  expect(faults).toEqual([]);

  // A key is a value too: of an entity, of a receiver of the outbox, of a call, and of a row.
  const keys = await keysFor(seed);
  const once = (key: string) => world.other.client(Box('once'), { ...PATIENT, idempotencyKey: key });
  for (const key of keys) {
    await world.browser(key).store(key);
    given = key;
    await world.remote(key).send();
    await once(key).give();
    await world.remote('rows').addRow(key);
  }

  await world.restart(restartsOverlap);
  for (const check of afterRestart) await check();
  expect(faults).toEqual([]);
  for (const key of keys) {
    expect(await world.remote(key).read()).toMatchObject({ value: key, changes: 2 });
    await eventually(async () =>
      expect(await world.remote(`${key} inbox`).read()).toMatchObject({ value: key }),
    );
    expect(await once(key).give()).toBe(key);
  }
  expect((await world.remote('rows').rowKeys()).sort()).toEqual(keys.sort());
  await world.close();
}

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), 'beamish-values-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

describe('a value arrives equal or is refused, by one table on each path', {
  timeout: timeoutFor(SEEDS),
}, () => {
  const on = (make: () => Backend, restartsOverlap?: boolean) => () =>
    overSeeds(SEEDS, (seed) => valuesArrive(seed, make(), restartsOverlap));
  const at = (path: string, open: (path: string) => Storage): Backend => ({ open: () => open(path) });

  it(
    'with memory()',
    on(() => {
      const storage = memory();
      return { open: () => storage };
    }),
  );
  it(
    'with files()',
    { tags: 'slow' },
    on(() => at(folder(), files)),
  );
  it(
    'with sqlite()',
    { tags: 'slow' },
    on(() => at(join(folder(), 'states.db'), sqlite)),
  );
  it(
    'with copies()',
    { tags: 'slow' },
    on(() => ({ open: () => copies(2) }), true),
  );

  describe('with a server', needs('PostgreSQL'), () => {
    const running = useServer();
    it(
      'with postgres()',
      on(() => {
        const options = { schema: newSchema(), ...PATIENT };
        const open = () => postgres(running.server.url, options);
        return {
          open,
          send: (key, value) => {
            const { text, values } = open().send(Box(key)).store(value);
            return running.server.query(text, values);
          },
        };
      }),
    );
  });
});
