/** A test that has not checked what its author meant must not pass in silence. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { entity } from '../../src/index.ts';
import { checkConvergence, explore, SimCluster, simEnv } from '../../src/testing/index.ts';
import { failureOf, ONE_SEED } from './explore/support.ts';

beforeEach(() => void vi.spyOn(process.stderr, 'write').mockReturnValue(true));
afterEach(() => vi.restoreAllMocks());

const printed = () => vi.mocked(process.stderr.write).mock.calls.join('');
const service = () => void setInterval(() => {}, 1_000);
const shop = { programs: { shop: service }, client: () => false };
const plan = { seed: 1, nodes: ['a@a.sim', 'b@b.sim'], link: {}, steps: [] };

it.each([() => false, async () => false])('explore fails for the check %s', async (check) => {
  const { message } = await failureOf(explore({ ...shop, check }, ONE_SEED));
  expect(message).toContain('check returned false');
});

it.each([true, undefined, 0])('explore passes if the check returns %s', async (result) => {
  await explore({ ...shop, check: () => result }, ONE_SEED);
  expect(printed()).not.toContain('deploy');
});

it('checkConvergence fails if finally returns false', async () => {
  await expect(checkConvergence(plan, { finally: () => false })).rejects.toThrow('finally returned false');
});

it.each([
  [undefined, 'no entity with state has written'],
  [false, 'crashPoints is false'],
])('explore with crashPoints: %s says why it has not tried the deploy', async (crashPoints, why) => {
  await explore({ ...shop, deploy: { shop: service } }, { ...ONE_SEED, crashPoints });
  expect(printed()).toContain(`deploy was not tested, because ${why}`);
  expect(printed().includes('crash points: 0')).toBe(crashPoints !== false);
});

it('explore does not warn of a deploy that has run, or of outages of its database', {
  tags: 'slow',
}, async () => {
  const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));
  const client = (node) => node.client(Counter('a'), { retry: true, timeout: 600_000 }).add();
  await explore(() => ({ entities: [Counter], deploy: [Counter], client }), { seeds: 10, processes: 1 });
  expect(printed()).toContain('crash points: 1');
  expect(printed()).not.toMatch(/not tested|had no effect|logged/);
});

it.each([
  { fault: 'crash', node: 'c@c.sim', silently: true },
  { fault: 'stop', node: 'c' },
  { fault: 'pause', node: 'c' },
  { fault: 'restart', node: 'c' },
  { fault: 'reset', node: 'a', other: 'c' },
  { fault: 'partition', from: ['a'], to: ['c'] },
])('a plan whose $fault names a node that never starts prints a warning', async (step) => {
  await checkConvergence({ ...plan, steps: [{ ...step, thenMs: 1 }] });
  expect(printed()).toMatch(
    /faults of c@c.sim had no effect.* Started: a@a.sim, b@b.sim \[SIM_FAULT_TARGET_UNKNOWN\]\n$/,
  );
});

it.each(['dispose', 'stopAll', Symbol.asyncDispose])('%s names a misspelled node once', async (end) => {
  const cluster = new SimCluster({ seed: 1 });
  cluster.partition('shop', ['bank', 'bnak']);
  cluster.canReach('shop', 'other');
  for (const name of ['shop', 'bank']) await cluster.program(name, service);
  await cluster[end]();
  expect(printed()).toContain('the faults of bnak@bnak.sim had no effect');
  vi.clearAllMocks();
  cluster.dispose();
  expect(printed()).toBe('');
});

it.each(['cut', 'restore', 'holdBack', 'release', 'setLink', 'breakStreams'])(
  'cluster.network.%s() warns of each name that no process has',
  async (method) => {
    const cluster = new SimCluster({ seed: 1 });
    await cluster.program('shop', service);
    simEnv(cluster.network, 'raw@raw.sim');
    const settings = method === 'setLink' ? { latencyMs: 5 } : undefined;
    cluster.network[method]('shop', 'raw@raw.sim', settings);
    cluster.network[method]('shop@shop.sim', 'bnak@bank.sim', settings);
    cluster.dispose();
    expect(printed()).toContain('the faults of shop, bnak@bank.sim had no effect');
  },
);
