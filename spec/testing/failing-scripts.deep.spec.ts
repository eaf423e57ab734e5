/** A failed check fails the process that runs it. Test runners would hide the fault, so each script runs as a real process. */
import { describe, expect, it } from 'vitest';
import { Project } from '../support/project.ts';
import { variants } from '../support/seeds.ts';

const NAMES = '{ checkConvergence, explore, linearizable, SimCluster }';
const SHARED = `
  const shop = () => void createServer((_, response) => response.writeHead(500).end()).listen(80);
  const get = async () => (await fetch('http://shop.sim/')).status;
  const fail = () => assert.fail('the check has' + ' failed');
  const Careless = actor('careless', () => ({ fail, get: () => 1 }));
  const open = async () => {
    const cluster = new SimCluster({ seed: 1 });
    await cluster.program('shop', shop);
    await cluster.as('customer', get);
    return cluster;
  };
  const plan = (...steps) => ({ seed: 1, nodes: ['a@a.sim', 'b@b.sim'], link: {}, steps });`;
const ESM = `import assert from 'node:assert/strict';
  import { existsSync, writeFileSync } from 'node:fs';
  import { createServer } from 'node:http';
  import { test } from 'node:test';
  import { actor, startNode } from 'beamish';
  import ${NAMES} from 'beamish/testing';${SHARED}`;
const COMMON_JS = ESM.replace(/import (.*) from ('.*');/g, 'const $1 = require($2);');
const FAILED = 'the check has failed';

const inScript = (code: string) => new Project({ 'main.mjs': `${ESM}\n${code}` }).run('main.mjs');
const inMain = (code: string) =>
  new Project({ 'main.cjs': `${COMMON_JS}\nasync function main() {${code}}\nmain();` }).run('main.cjs');
const inNodeTest = (code: string) =>
  new Project({ 'a.test.mjs': `${ESM}\ntest('a', async () => {${code}});` }).run('--test', 'a.test.mjs');
const inVitest = (code: string) =>
  new Project({
    'a.test.mjs': `${ESM.replace('node:test', 'vitest')}\ntest('a', async () => {${code}}, 0);`,
    // The bundle lies outside of `node_modules`, so Vitest would transform it, unlike an installed package.
    'vitest.config.mjs': 'export default { test: { server: { deps: { external: [/beamish-spec-/] } } } };',
  }).run('node_modules/vitest/vitest.mjs', 'run');

const ERRORS = {
  'with an open cluster': 'await open(); fail();',
  'after stopAll()': 'await (await open()).stopAll(); fail();',
  'after dispose()': '(await open()).dispose(); fail();',
  'after a second cluster': 'await (await open()).stopAll(); await (await open()).stopAll(); fail();',
  'while time moves': 'void (await open()).advance(1_000); fail();',
  'in an unhandled rejection': `const cluster = await open();
    void (async () => fail())();
    await cluster.advance(1_000);`,
  'in a microtask': 'const cluster = await open(); queueMicrotask(fail); await cluster.advance(1_000);',
  'in a real timer': `const cluster = await open();
    let hasFired = false;
    setTimeout(() => { hasFired = true; fail(); });
    while (!hasFired) await cluster.as('customer', get);`,
  'in a timer that is set while time moves': `const cluster = await open();
    const moving = cluster.advance(1_000);
    setTimeout(fail, 10);
    await moving;`,
  'in a timer that is set while time moves, after a crash': `const cluster = await open();
    cluster.crash('shop');
    cluster.crash('customer');
    const moving = cluster.advance(1_000);
    setTimeout(fail, 10);
    await moving;`,
  'in code that a program has woken': `const cluster = await open();
    let wake;
    void new Promise((resolve) => { wake = resolve; }).then(fail);
    await cluster.program('waker', () => void setTimeout(wake, 10));
    await cluster.advance(1_000);`,
  'in as()': `await (await open()).as('customer', fail);`,
  'in a timer in as()': `const cluster = await open();
    await cluster.as('customer', () => void setTimeout(fail, 10));
    await cluster.advance(1_000);`,
  'in an unhandled rejection in as()': `const cluster = await open();
    await cluster.as('customer', () => void (async () => fail())());
    cluster.dispose();`,
  'in run()': `const cluster = await open();
    await cluster.run(cluster.as('customer', get).then(fail));`,
  'in a call that nobody awaits': `const cluster = await open();
    const node = await cluster.start('a@a.sim');
    void node.call(node.spawn(Careless), 'fail');
    await cluster.advance(1_000);`,
  'in a predicate': 'await (await open()).until(fail, { withinMs: 1 });',
  'in the client of explore()':
    'await explore({ programs: { shop }, client: () => get().finally(fail) }, { seeds: 1 });',
  'in the check of explore()':
    'await explore({ programs: { shop }, client() {}, check: () => get().then(fail) }, { seeds: 1 });',
  'in checkConvergence()': 'await open(); await checkConvergence(plan(), { finally: fail });',
  'in `started` after a restart': `let starts = 0;
    await checkConvergence(plan({ fault: 'restart', node: 'a@a.sim', thenMs: 5_000 }), {
      started: () => void (++starts === 3 && fail()),
    });`,
  'in `always` during a restart': `const always = ({ timeline }) =>
      !timeline.events.some(({ event }) => event === 'crash') || 'the check has' + ' failed';
    await checkConvergence(plan({ fault: 'restart', node: 'a@a.sim', thenMs: 5_000 }), { always });`,
  'in the model of linearizable()': `await open();
    linearizable([{ input: 1, output: 1, start: 0, end: 1 }], { init: 0, step: fail });`,
  'beside a real node': `const node = await startNode({ asyncContext: true });
    const cluster = await open();
    await node.call(node.spawn(Careless), 'get');
    await cluster.as('customer', get);
    void (async () => fail())();
    await cluster.advance(1_000);
    await node.stop();`,
};

describe.each([
  ['a script with top-level await', inScript],
  ['a CommonJS script', inMain],
  ['node --test', inNodeTest],
  ['Vitest', inVitest],
])('%s prints the error and fails', (_, run) => {
  for (const [where, code] of variants(Object.entries(ERRORS), run === inScript ? 5 : 24))
    it(`if a check fails ${where}`, async () => {
      expect(await run(code)).toEqual({ code: 1, output: expect.stringContaining(FAILED) });
    });
});

it('Vitest reports an unhandled rejection of a test that has started a real node', async () => {
  const ended = await inVitest(`const node = await startNode({ asyncContext: true });
    await node.call(node.spawn(actor('own', () => ({ run: () => void Promise.reject(new Error('of an actor')) }))), 'run');
    void (async () => fail())();
    await node.stop();`);
  expect(ended).toEqual({ code: 1, output: expect.stringContaining(FAILED) });
  expect(ended.output).toContain('Vitest caught 1 unhandled error');
});

describe('a script keeps its exit code and its output', () => {
  it.each([
    ['after a cluster has stopped', 'await (await open()).stopAll(); end();'],
    ['while time moves', 'void (await open()).advance(1_000); end();'],
    [
      'in code that a program has woken',
      `const cluster = await open();
      let wake;
      void new Promise((resolve) => { wake = resolve; }).then(end);
      await cluster.program('waker', () => void setTimeout(wake, 10));
      await cluster.advance(1_000);`,
    ],
  ])('with process.exit() %s', async (_, code) => {
    const ended = await inScript(`const end = () => { console.error('wrong'); process.exit(3); };\n${code}`);
    expect(ended).toEqual({ code: 3, output: expect.stringMatching(/^wrong\n/) });
  });

  it('with process.exitCode, also if a program sets it to 0', async () => {
    const { code } = await inScript(`const cluster = await open();
      process.exitCode = 3;
      await cluster.program('tidy', async () => { await undefined; process.exitCode = 0; });
      await cluster.stopAll();`);
    expect(code).toBe(3);
  });
});

it('process.exit(1) in as() fails the script', async () => {
  const ended = await inScript(`const cluster = await open();
    await cluster.as('customer', () => void setTimeout(() => process.exit(1), 10));
    await cluster.advance(1_000);`);
  expect(ended).toEqual({
    code: 1,
    output: expect.stringContaining('customer@customer.sim ended: exit with code 1'),
  });
});

it.each([
  ['throws', 'fail()', FAILED],
  ['sets process.exitCode', 'process.exitCode = 3', 'a process of explore has ended with code 3'],
])('explore() fails if a check %s in another process', async (_, action, text) => {
  const ended = await inScript(`const isFirst = !existsSync('first');
    writeFileSync('first', '');
    const here = process.cwd();
    let runs = 0;
    const programs = async () => {
      // Other processes start only if the first run is slow. This process then waits for one of them.
      const slowMs = performance.now() + 100;
      const isWaiting = ++runs === 1 ? () => performance.now() < slowMs : () => !existsSync('checked');
      while (isFirst && isWaiting()) await new Promise((resolve) => setTimeout(resolve, 10));
      return { shop };
    };
    const check = () => {
      if (isFirst) return;
      writeFileSync(here + '/checked', '');
      ${action};
    };
    await explore({ programs, client() {}, check }, { seeds: 40, processes: 2, recoverMs: 0 });`);
  expect(ended).toEqual({ code: 1, output: expect.stringContaining(text) });
});

describe('a CommonJS script fails if it waits forever', () => {
  it('for a call while virtual time stands still', async () => {
    const ended = await inMain(`const cluster = new SimCluster({ seed: 1 });
      const [a, b] = [await cluster.start('a@a.sim'), await cluster.start('b@b.sim')];
      await a.call(b.spawn(Careless), 'get');`);
    expect(ended).toEqual({ code: 1, output: expect.stringContaining('Write: await cluster.run(promise)') });
  });

  it('for the programs of explore()', async () => {
    const ended = await inMain('await explore({ programs: () => new Promise(() => {}), client() {} });');
    expect(ended).toEqual({
      code: 1,
      output: expect.stringContaining('the promise of `programs` never settles'),
    });
  });
});

it('a script passes although its programs fail, and although its cluster stays open', async () => {
  const { code, output } = await inScript(`const cluster = await open();
    const ways = {
      timer: fail,
      rejection: async () => fail(),
      tick: () => process.nextTick(fail),
      microtask: () => queueMicrotask(fail),
      listener() {
        const target = new EventTarget();
        target.addEventListener('x', fail);
        target.dispatchEvent(new Event('x'));
      },
      exit: async () => { await undefined; process.exit(1); },
    };
    for (const [name, way] of Object.entries(ways)) await cluster.program(name, () => void setTimeout(way, 10));
    await cluster.advance(1_000);
    const node = await cluster.start('a@a.sim');
    await cluster.run(node.call(node.spawn(Careless), 'get'));
    await node.call(node.spawn(Careless), 'get');
    console.log('alive:', cluster.names().filter((name) => cluster.isAlive(name)).join());`);
  expect(output).toContain('alive: shop@shop.sim,customer@customer.sim,a@a.sim\n');
  expect(code).toBe(0);
});

it('the first request of a script does not depend on how fast other threads compile', async () => {
  const ended = await inScript(`WebAssembly.compile = () => new Promise(() => {});
    await (await open()).stopAll();`);
  expect(ended).toEqual({ code: 0, output: '' });
});

it('a script passes although a node crashes during a request that nobody awaits', async () => {
  const ended = await inScript(`const cluster = new SimCluster({ seed: 1 });
    await cluster.program('shop', () => void createServer(() => {}).listen(80));
    const node = await cluster.start('a@a.sim');
    await cluster.run(node.call(node.spawn(actor('asks', () => ({ ask: () => void setTimeout(get, 10) }))), 'ask'));
    await cluster.advance(1_000);
    await cluster.run(node.call(node.spawn(actor('last', () => ({ run: () => new Promise((resolve) => setImmediate(resolve)) }))), 'run'));
    cluster.crash(node.name);
    await cluster.advance(1_000);
    await cluster.stopAll();`);
  expect(ended).toEqual({ code: 0, output: '' });
});
