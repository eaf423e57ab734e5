/** Crash points of `explore`, with entities that have no tasks. `explore-tasks.system.spec.ts` has those with tasks. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { entity, memory, startNode } from '../../src/index.ts';
import { explore } from '../../src/testing/index.ts';
import { naming } from '../support/messages.ts';
import { failureOf, ONE_SEED, PATIENT, replayWith } from './explore/support.ts';

const counter = (step = 1) =>
  entity('counter', { state: { count: 0 } }, (self) => ({
    add: () => (self.state.count += step),
    count: () => self.state.count,
  }));
const Counter = counter();

let printed: string;
beforeEach(() => {
  printed = '';
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    // A slow machine also gets lines of progress.
    if (!/^explore: \d+ of \d+ runs/.test(`${text}`)) printed += text;
    return true;
  });
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

it('a write is lost in one run and lands unanswered in another, and the node comes back', async () => {
  const seen: string[] = [];
  const explored = await explore(
    () => ({
      entities: [Counter],
      client: (node) => node.call(Counter('a'), 'add').then(String, () => 'no answer'),
      check: async (node, answer, cluster) => {
        seen.push(`${answer}, stored ${await node.call(Counter('a'), 'count')}`);
        expect(cluster.nodes()).toHaveLength(3);
      },
    }),
    ONE_SEED,
  );
  expect(seen).toEqual(['1, stored 1', 'no answer, stored 0', 'no answer, stored 1', '1, stored 1']);
  expect(explored).toEqual({
    runs: 3,
    steps: [],
    crashPoints: ['counter: a change of the state'],
    outages: [],
    answers: [],
    cancellations: [],
    requests: [],
    sends: [],
    failedRuns: [],
  });
  expect(printed).toBe(
    'explore: reached in 3 runs:\n  steps: 0\n  crash points: 1\n    counter: a change of the state\n',
  );
});

it('a failure names the seed and the crash point, and its command repeats it', async () => {
  const setup = () => ({
    entities: [Counter],
    // Without an idempotency key, the second call counts again.
    client: async (node: Awaited<ReturnType<typeof startNode>>) => {
      const add = () => node.client(Counter('a'), { timeout: 60_000 }).add();
      expect(await add().catch(add)).toBe(1);
    },
  });
  const error = await failureOf(explore(setup, ONE_SEED));
  expect(error.crashPoint).toMatch(/^[ab]@[ab].sim crashes after the write of counter\/a /);
  expect(error.message).toMatch(
    /^seed 1: expected 2 to be 1.*\nthe crash point: .*\nreplay: .*\nreached in 3 runs/,
  );
  replayWith(error);
  const again = await failureOf(explore(setup, ONE_SEED));
  expect([again.crashPoint, again.timeline]).toEqual([error.crashPoint, error.timeline]);
});

it('a client whose call fails in a crash is told how to repeat it', async () => {
  const failing = explore(
    () => ({ entities: [Counter], client: (node) => node.call(Counter('a'), 'add') }),
    ONE_SEED,
  );
  expect((await failureOf(failing)).message).toMatch(naming('hint:', '`state`', 'outlasts'));
});

it('many keys and long histories cost few runs', async () => {
  const { runs } = await explore(
    () => ({
      entities: [Counter],
      client: async (node) => {
        for (let at = 0; at < 40; at++) await node.client(Counter(`${at % 4}`), PATIENT).add();
      },
      check: async (node) => expect(await node.call(Counter('3'), 'count')).toBe(10),
    }),
    ONE_SEED,
  );
  expect(runs).toBe(1 + 4 * 2);
});

it('a deploy replaces the nodes one by one, and in another run all at once', async () => {
  const seen: string[] = [];
  await explore(
    () => ({
      entities: [Counter],
      deploy: [counter(10)],
      client: (node) => node.client(Counter('a'), PATIENT).add(),
      check: async (node, _, { timeline }) => {
        const events = timeline.events.filter(({ event }) => ['stop', 'crash', 'up'].includes(event));
        const count = await node.call(Counter('a'), 'add');
        seen.push(`${events.slice(3).map(({ event }) => event)}: ${count}`);
      },
    }),
    ONE_SEED,
  );
  expect(seen).toEqual([
    ': 2',
    'crash,up: 2',
    'crash,up: 2',
    'stop,up,stop,up: 11',
    'crash,crash,up,up: 11',
    ': 2',
  ]);
});

it('programs get crash points on request, and their next release', async () => {
  const seen: string[] = [];
  let storage = memory();
  const shop = (Entity: typeof Counter) => async () => {
    const node = await startNode({ entities: [Entity], storage });
    void sleep(100).then(async () => seen.push(`${await node.client(Entity('a'), PATIENT).add()}`));
  };
  const programs = () => {
    storage = memory();
    seen.push('|');
    return { shop: shop(Counter) };
  };
  await explore({ programs, client: () => {} }, ONE_SEED);
  expect(seen.splice(0).join(' ')).toBe('| 1');
  expect(printed).toBe('');
  await explore({ programs, deploy: { shop: shop(counter(10)) }, client: () => {} }, ONE_SEED);
  expect(seen.join(' ')).toBe('| 1 | 1 | 2 | 1 11 | 11 | 1');
});

it('a seed whose writes differ from run to run fails', async () => {
  let runs = 0;
  const failing = explore(() => {
    const isFirst = runs++ === 0;
    return { entities: [Counter], client: (node) => isFirst && node.call(Counter('a'), 'add') };
  }, ONE_SEED);
  expect((await failureOf(failing)).message).toMatch(naming('a write', 'in one run'));
});

it('wrong input is refused', async () => {
  const good = { entities: [Counter], client: () => {} };
  const refusal = (changed: object) => expect(explore(() => ({ ...good, ...changed }))).rejects;
  await refusal({ entities: [] }).toThrow('entities: expected a list of entities');
  await refusal({ deploy: Counter }).toThrow('deploy: expected a list of entities');
  await refusal({ nodes: 0 }).toThrow('nodes: expected a whole number');
  await refusal({ chek: () => {} }).toThrow('chek');
  await refusal({ node: { entities: [] } }).toThrow('give the entities in `entities`');
  await expect(explore((() => {}) as never)).rejects.toThrow('a function that returns entities');
  await expect(explore(good as never)).rejects.toThrow('give explore a function');
  await expect(explore(() => good, { allowStuck: 1 as never })).rejects.toThrow('allowStuck');
  await expect(explore({ programs: { a() {} }, deploy: { b() {} }, client() {} })).rejects.toThrow(
    'deploy: expected some of the programs a',
  );
});
