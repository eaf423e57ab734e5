import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { runInThisContext } from 'node:vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import { resolveStrict } from '../../../src/durable/options.ts';
import {
  entity,
  memory,
  type NodeOptions,
  startNode,
  TaskCancelledError,
  type TaskContext,
} from '../../../src/index.ts';
import { explore, remote, SimCluster } from '../../../src/testing/index.ts';

type Body = (context: TaskContext<object>) => unknown;

const HOUR = 3_600_000;
const SOURCE = readFileSync(import.meta.filename, 'utf8').split('\n');
const nothing = (): void => {};

/** Returns the line of this file that an error of `strict` names. */
const codeAt = (text: string): string =>
  SOURCE[Number(/strict: .*?strict\.spec\.ts:(\d+)/.exec(text)?.[1]) - 1] ?? 'no line';
const errorOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'no error',
    (error) => error.message,
  );

const jobOf = (body: Body) =>
  entity('job', { state: {} }, (self) => {
    const job = self.task('job', async (context) => void (await body(context)));
    return { run: () => job.run(), cancel: () => job.cancel() };
  });

async function realNode(options: NodeOptions) {
  const local = { name: 'a@127.0.0.1', cookie: 'test', epmd: { mode: 'off' }, log: 'silent' } as const;
  const node = await startNode({ ...local, storage: memory(), strict: true, ...options });
  onTestFinished(() => node.stop());
  return node;
}

/** Runs a body, cancels it after a second, and returns the error of its caller. */
async function simulate(body: Body, strict = true): Promise<string> {
  await using cluster = new SimCluster({ strict, record: false });
  const Job = jobOf(body);
  const node = await cluster.start('a@a.sim', { entities: [Job], storage: memory(), discovery: {} });
  const error = errorOf(node.client(Job('1')).run());
  await cluster.advance(1_000);
  await cluster.run(node.client(Job('1')).cancel());
  return await cluster.run(error);
}

describe('the option strict', () => {
  it('the option wins over the variable, whose value is checked', () => {
    for (const on of ['1', 'true', 'TRUE ']) expect(resolveStrict(undefined, on)).toBe(true);
    for (const off of ['0', 'false', '', undefined]) expect(resolveStrict(undefined, off)).toBe(false);
    expect(resolveStrict(false, '1')).toBe(false);
    expect(() => resolveStrict(undefined, 'ture')).toThrow(/BEAMISH_STRICT.*ture/);
  });

  it('programs get the option of their cluster, and warn in production', async () => {
    await using cluster = new SimCluster({ strict: true });
    const env = { NODE_ENV: 'production' };
    await cluster.program('a', () => startNode());
    await cluster.program('b', () => startNode({ strict: false }), { env });
    expect(`${cluster.timeline}`).not.toContain('STRICT_IN_PRODUCTION');
    await cluster.program('c', () => startNode(), { env });
    expect(`${cluster.timeline}`).toMatch(/BEAMISH_STRICT.*STRICT_IN_PRODUCTION/);
  });

  it('explore passes the option on', async () => {
    const Job = jobOf(() => Math.random());
    const explored = explore(
      () => ({ entities: [Job], nodes: 1, client: (node) => node.client(Job('1')).run() }),
      { strict: true, seeds: 1, processes: 1 },
    );
    await expect(explored).rejects.toThrow('strict: the body uses Math.random');
  });

  it.each([true, false])(
    'only a strict node begins a step after each of six crashes (strict: %s)',
    async (strict) => {
      await using cluster = new SimCluster({ strict, record: false });
      let begun = 0;
      const Job = jobOf(({ step }) => step('long', () => new Promise(() => (begun += 1))));
      const node = await cluster.start('a@a.sim', { entities: [Job], storage: memory(), discovery: {} });
      void errorOf(node.client(Job('1')).run());
      for (let round = 0; round < 7; round += 1) {
        await cluster.advance(round === 0 ? 100 : 20_000);
        cluster.crash('a@a.sim');
        await cluster.restart('a@a.sim');
      }
      expect(begun >= 7).toBe(strict);
    },
  );
});

describe('a body in a strict simulation', () => {
  const mail = remote({ send: nothing });
  const cleansUp: Body = async ({ sleep, step }) => {
    await sleep('wait', HOUR).finally(() => step('unlock', nothing));
  };
  const shields: Body = ({ scope, sleep, step }) =>
    sleep('wait', HOUR).finally(() =>
      scope('undo', () => scope('inner', () => step('unlock', nothing)), { shield: true }),
    );
  /** Like `p-limit`, this begins the next item when the last one has ended in any way. */
  const pool: Body = ({ sleep }) => {
    let last: Promise<unknown> = Promise.resolve();
    return Promise.all(
      ['a', 'b', 'c'].map((name) => (last = last.catch(nothing).then(() => sleep(name, HOUR)))),
    );
  };
  const inScope =
    (body: Body, options = {}): Body =>
    (context) =>
      context.scope('all', async () => body(context), options);

  it.each<[text: string, code: string, Body]>([
    ['uses Date.now', 'Date.now()', () => Date.now()],
    ['uses new Date()', 'new Date()', inScope(() => new Date())],
    ['uses performance.now', 'performance.now()', () => performance.now()],
    ['uses process.hrtime', 'bigint()', () => process.hrtime.bigint()],
    ['uses crypto.randomUUID', 'randomUUID()', () => randomUUID()],
    ['makes a request to send()', 'mail.send()', () => void mail.send()],
    ['makes an HTTP request', 'fetch(', () => void fetch('http://a.sim/').catch(nothing)],
    ['has never awaited "b"', "sleep('b'", (c) => [c.until('a', () => false), c.sleep('b', 5)]],
    ['begins "unlock" after a cancellation', "step('unlock'", cleansUp],
    ['begins "unlock" after a', "step('unlock'", inScope(cleansUp)],
    ['begins "unlock" after the timeout', "step('unlock'", inScope(cleansUp, { timeout: 5 })],
    ['begins "b" after a cancellation', 'sleep(name', pool],
  ])('the task is stuck if the body %s', async (text, code, body) => {
    const error = await simulate(body);
    expect(error).toContain(`strict: the body ${text}`);
    expect(codeAt(error)).toContain(code);
    expect(await simulate(body, false)).not.toContain('stuck');
  });

  it.each<[string, end: string, Body]>([
    [
      'read the clock in updates and steps',
      'no error',
      (c) => c.step(`${c.update('a', Date.now)}`, Math.random),
    ],
    ['make a date from a number', 'no error', () => new Date(5)],
    [
      'format a stack with source maps',
      'no error',
      () => runInThisContext('Math.random()', '/shop/node_modules/source-map/lib/quick-sort.js'),
    ],
    ['log', 'no error', () => console.log('a body logs')],
    [
      'race a sleep',
      'no error',
      inScope((c) => Promise.race([c.sleep('a', HOUR), c.step('b', () => mail.send())])),
    ],
    ['clean up in a shield', 'was cancelled', inScope(shields)],
    ['clean up in a shield after a timeout', 'timed out', inScope(shields, { timeout: 5 })],
    ['have a pool in a scope', 'was cancelled', inScope(pool)],
    ['have a pool in a scope with a timeout', 'timed out', inScope(pool, { timeout: 5 })],
    [
      'fall back after a timeout',
      'no error',
      (c) => c.scope('a', () => c.sleep('b', HOUR), { timeout: 5 }).catch(() => c.step('c', nothing)),
    ],
    [
      'go on after a recognized cancellation',
      'no error',
      (c) => c.sleep('a', HOUR).catch((error) => error instanceof TaskCancelledError && c.step('b', nothing)),
    ],
    [
      'have branches that outlast the cancellation',
      'was cancelled',
      inScope((c) =>
        Promise.all([
          c.sleep('a', HOUR),
          c
            .step('b', () => new Promise((resolve) => setTimeout(resolve, 2_000)))
            .then(() => c.step('c', nothing)),
          c.scope('d', () => c.sleep('e', 3_000), { shield: true }).then(() => c.step('f', nothing)),
        ]),
      ),
    ],
  ])('the body may %s', async (_, end, body) => {
    expect(await simulate(body)).toContain(end);
  });
});

describe('a strict node', () => {
  it('a request makes a body stuck, but not a step', async () => {
    const { stackTraceLimit } = Error;
    const server = createServer((_, response) => response.end());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const run = async (body: Body): Promise<string> => {
      const Job = jobOf(body);
      return errorOf((await realNode({ entities: [Job] })).client(Job('1')).run());
    };
    expect(codeAt(await run(() => void fetch(url, { method: 'POST', body: 'a' }).catch(nothing)))).toContain(
      'fetch(url',
    );
    expect(await run(() => get(url).on('error', nothing))).toMatch(
      /makes an HTTP request.*strict\.spec\.ts:\d+/,
    );
    expect(await run(({ step }) => step('get', async () => (await fetch(url)).text()))).toBe('no error');
    expect(Error.stackTraceLimit).toBe(stackTraceLimit);
  });

  async function shop() {
    const outside = { cart: { count: 0 } };
    const Shop = entity('shop', { state: { cart: { count: 0 } } }, (self) => {
      const job = self.task('job', async ({ step }) => step('add', () => (self.state.cart.count += 3)));
      return {
        async pay() {
          const receipt = await job.run();
          self.state.cart.count = 1;
          return receipt;
        },
        run: async () => job.run(),
        keep: () => (outside.cart = self.state.cart),
        read: () => self.state.cart.count,
      };
    });
    const node = await realNode({ entities: [Shop] });
    return { a: node.client(Shop('a')), b: node.client(Shop('b')), outside };
  }

  it('a handler that awaits run() fails, and is undone', async () => {
    const { a } = await shop();
    expect(codeAt(await errorOf(a.pay()))).toContain('await job.run()');
    expect(await a.read()).toBe(0);
  });

  it('a change through a kept reference is undone, and fails only the next handler of its key', async () => {
    const { a, b, outside } = await shop();
    await a.keep();
    outside.cart.count = 5;
    expect(await b.read()).toBe(0);
    expect(codeAt(await errorOf(a.read()))).toContain('keep:');
    expect(await a.read()).toBe(0);
  });

  it('a change outside of handlers fails the next alarm, which is then repeated', async () => {
    await using cluster = new SimCluster({ strict: true });
    const rings: number[] = [];
    let kept = { count: 0 };
    const Bell = entity('bell', { state: { cart: kept } }, (self) => {
      self.onAlarm(() => void rings.push(self.state.cart.count));
      return { arm: () => self.alarm({ in: 1_000 }), keep: () => (kept = self.state.cart) };
    });
    const node = await cluster.start('a@a.sim', { entities: [Bell], storage: memory(), discovery: {} });
    await cluster.run(node.client(Bell('1')).arm());
    await cluster.run(node.client(Bell('1')).keep());
    kept.count = 5;
    await cluster.advance(60_000).catch(() => cluster.advance(60_000));
    expect(`${cluster.timeline}`).toMatch(/alarm.*strict: bell\/1 has changed/);
    expect(rings).toHaveLength(1);
  });

  it('does not blame a body for its own use of the clock right after a simulation', async () => {
    const Job = jobOf(({ step }) => step('a', nothing));
    const node = await realNode({ entities: [Job] });
    await simulate(nothing);
    expect(await errorOf(node.client(Job('1')).run())).toBe('no error');
  });

  it('a change in a step makes its task stuck', async () => {
    expect(await errorOf((await shop()).a.run())).toMatch(/stuck.*only a handler may change it/);
  });

  type Fields = Record<string, unknown>;
  const place = { at: { city: 'Rome', zip: '1' } };

  it.each<
    [end: string, stored: Fields, state: Fields, upgrade: (old: typeof place & { euros: number }) => Fields]
  >([
    ['values of at.zip', place, { at: { town: '', zip: '' } }, (old) => ({ at: { town: old.at.city } })],
    ['no error', { euros: 7 }, { cents: 0, points: 0 }, (old) => ({ ...old, cents: old.euros * 100 })],
    [
      'no error',
      { euros: 1, coupon: 'X' },
      { cents: 0, unit: '' },
      ({ euros, ...rest }) => ({ ...rest, cents: euros }),
    ],
    ['no error', { note: 'optional' }, { points: 0 }, (old) => ({ ...old })],
    ['no error', { credit: 7 }, { points: 0 }, (old) => ({ ...old, points: 0 })],
    ['no error', place, { at: { city: '' } }, (old) => ({ at: { city: old.at.city } })],
    [
      'no error',
      { a: { kind: 'open', n: 1 } },
      { a: { kind: 'open', n: 0 } },
      () => ({ a: { kind: 'done' } }),
    ],
  ])('an upgrade ends with "%s" from %j to %j', async (end, stored, state, upgrade) => {
    const storage = memory();
    const write = async (options: { state: Fields }, strict: boolean) => {
      const Box = entity('box', options, (self) => ({ write: () => (self.state = { ...stored }) }));
      const node = await realNode({ entities: [Box], storage, strict });
      return errorOf(node.client(Box('1')).write()).finally(() => node.stop());
    };
    const next = { state, version: 2, upgrade };
    await write({ state: {} }, true);
    expect(await write(next, true)).toContain(end);
    expect(await write(next, false)).toBe('no error');
  });
});
