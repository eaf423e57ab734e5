import fs from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { argv, env } from 'node:process';
import { parseArgs } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { startNode } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';

const outputOf = (cluster) =>
  cluster.timeline.events.filter(({ event }) => event === 'output').map(({ detail }) => detail);
const crashesOf = (cluster) =>
  cluster.timeline.events.filter(({ event }) => event === 'crash').map(({ detail }) => detail);
const restored = () =>
  new Promise((resolve) => setImmediate(() => setImmediate(() => setImmediate(resolve))));

function project(files) {
  const folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'program-')));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(join(folder, name, '..'), { recursive: true });
    fs.writeFileSync(join(folder, name), text);
  }
  return folder;
}

/** Returns the path of a program that runs the text of a function. */
const asFile = (fn) => join(project({ 'main.cjs': `const fs = require('node:fs'); (${fn})();` }), 'main.cjs');

/** Runs a program for a second. */
async function run(source, options = {}) {
  const cluster = new SimCluster({ seed: 1 });
  await cluster.program('app', source, { restartAfterMs: 60_000, ...options }).catch(() => {});
  await cluster.advance(1_000);
  const result = { output: outputOf(cluster), crashes: crashesOf(cluster) };
  cluster.dispose();
  return result;
}
const soon = (fn) => () => void setTimeout(fn, 10);

it('each start has its own additions to globalThis, also in later callbacks', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const key = Symbol.for('a key');
  const source = () => {
    globalThis.db ??= { name: process.env.DB, calls: 0 };
    Object.defineProperty(globalThis, key, { value: process.env.DB });
    setInterval(async () => {
      await null;
      console.log(globalThis.db.name, globalThis[key], ++globalThis.db.calls);
    }, 100);
  };
  await cluster.program('a', source, { env: { DB: 'one' } });
  await cluster.program('b', source, { env: { DB: 'two' } });
  await cluster.advance(100);
  expect(['db' in globalThis, key in globalThis]).toEqual([false, false]);
  expect(await cluster.as('customer', () => typeof globalThis.db)).toBe('undefined');
  await cluster.restart('a');
  await cluster.advance(100);
  expect(outputOf(cluster)).toEqual(['one one 1', 'two two 1', 'two two 2', 'one one 1']);
});

it('the test and its predicates have their own globals while a program runs', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program(
    'a',
    asFile(() => void setInterval(() => Object.assign(globalThis, { ticks: 1 }), 10)),
  );
  onTestFinished(() => void delete globalThis.ofTest);
  const long = cluster.advance(1_000);
  await cluster.advance(100);
  expect(globalThis.ticks).toBeUndefined();
  globalThis.ofTest = 0;
  await cluster.until(() => ++globalThis.ofTest >= 5 && !('ticks' in globalThis), { withinMs: 500 });
  await long;
  expect(globalThis.ofTest).toBeGreaterThanOrEqual(5);
});

it('a polyfill that a function imports stays, because its module stays', async () => {
  const polyfill = join(project({ 'polyfill.mjs': 'globalThis.filled = true;' }), 'polyfill.mjs');
  onTestFinished(() => void delete globalThis.filled);
  const load = createRequire(import.meta.url);
  const source = async () => {
    await null;
    load(polyfill);
    console.log(globalThis.filled);
  };
  for (const _ of [1, 2]) expect((await run(source)).output).toEqual(['true']);
  expect(globalThis.filled).toBe(true);
});

it('prototypes, other built-in modules and settings of Node.js are new at each start', async () => {
  const main = asFile(() => {
    const [util, { EventEmitter }] = [require('node:util'), require('node:events')];
    console.log([].last, util.extra, EventEmitter.defaultMaxListeners, process.umask() === 0o77);
    Object.defineProperty(Error.prototype, 'toJSON', { value: () => 'error' });
    Array.prototype.last = 1;
    util.extra = 1;
    EventEmitter.defaultMaxListeners = 99;
    process.umask(0o77);
    console.log(new Date(0).getHours());
    process.env.TZ = 'Etc/GMT-3';
    setTimeout(() => console.log(new Date(0).getHours(), JSON.stringify(new Error()), [].last), 10);
  });
  const hours = new Date(0).getHours();
  for (const _ of [1, 2])
    expect(await run(main, { env: { TZ: 'Asia/Tokyo' } })).toEqual({
      output: ['undefined undefined 10 false', '9', '3 "error" 1'],
      crashes: [],
    });
  expect([new Date(0).getHours(), [].last, 'toJSON' in new Error()]).toEqual([hours, undefined, false]);
});

it("a program's capture callback gets its errors, and none of the test", async () => {
  const source = soon(() => {
    process.setUncaughtExceptionCaptureCallback((error) => console.log('captured', error.message));
    process.on('warning', ({ name, code }) => console.log(name, code, structuredClone(process.env)));
    process.emitWarning('old', 'DeprecationWarning', 'DEP1');
    throw new Error('bad');
  });
  expect(await run(source)).toEqual({ output: ['captured bad', 'DeprecationWarning DEP1 {}'], crashes: [] });
  expect(process.hasUncaughtExceptionCaptureCallback()).toBe(false);
});

it('what a program does to Date, process and fs stays with it', async () => {
  await restored();
  const look = () => [
    ...[Date, Date.now, fs.readFileSync, fs.promises.stat, fs.extra, process.cwd, process.emit, process.env],
    ...[process.argv, process.stdout.write, console, console.log, Error.prepareStackTrace, Reflect.metadata],
    ...[Object.defineProperty, Math.random, BigInt.prototype.toJSON, globalThis.fetch],
  ];
  const before = look();
  const cluster = new SimCluster({ seed: 1 });
  await cluster.program('app', () => {
    const { emit } = process;
    const { log } = console;
    Date.now = () => 7;
    Object.assign(fs, { readFileSync: () => 'patched', extra: 1 });
    Object.assign(process, { cwd: () => '/own', env: { A: 'b' }, argv: ['x'] });
    process.emit = (...args) => emit.apply(process, args);
    console.log = (...args) => log('>', ...args);
    Reflect.defineProperty(Reflect, 'metadata', { value: 1 });
    Object.defineProperties(fs.promises, { stat: { value: 1, configurable: false } });
    Math.random = () => 4;
    BigInt.prototype.toJSON = () => 'big';
    delete globalThis.fetch;
    Error.prepareStackTrace = () => 'none';
    setTimeout(() => {
      console.log(Date.now(), fs.readFileSync(), process.cwd(), env.A, argv[0], Math.random(), typeof fetch);
      Date.now = () => 8;
      process.stdout.write = () => {};
    }, 10);
  });
  await cluster.program(
    'other',
    soon(() => console.log(new Date(Date.now()).getUTCFullYear(), typeof fetch)),
  );
  await cluster.advance(100);
  cluster.dispose();
  expect(outputOf(cluster)).toEqual(['> 7 patched /own b x 4 undefined', '2024 function']);
  await restored();
  expect(look().map((one, at) => one === before[at])).not.toContain(false);
});

it('a program can start a node, whose class the test shares', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('app', () => startNode({ name: 'app@app.sim', cookie: 'a long cookie' }));
  await cluster.as('customer', () => {});
  expect(cluster.node('app').inspect().connections).toEqual([]);
});

it('`shared: true` lets a program share its globals with the test', async () => {
  onTestFinished(() => void delete globalThis.result);
  await run(() => Object.assign(globalThis, { result: 1 }), { shared: true });
  expect(globalThis.result).toBe(1);
});

it('a program gets its arguments, and none of the test', async () => {
  const source = () => {
    const { values } = parseArgs({ options: { port: { type: 'string' } } });
    console.log(values.port, argv.slice(2), process.execArgv, typeof process.send);
  };
  expect((await run(source, { args: ['--port', '80'] })).output).toEqual([
    "80 [ '--port', '80' ] [] undefined",
  ]);
});

it('a program gets a copy of its first files, and a later start does not undo its changes', async () => {
  const files = project({ 'data/count': '0', '.git/HEAD': '', 'node_modules/a/index.js': '' });
  fs.symlinkSync(join(files, 'data/count'), join(files, 'link'));
  fs.symlinkSync(files, join(files, 'data/circle'));
  await using cluster = new SimCluster({ seed: 1 });
  const source = () => {
    fs.appendFileSync('data/count', '+');
    fs.appendFileSync('link', '+');
    console.log(fs.readFileSync('data/count', 'utf8'), fs.readdirSync('.').join());
  };
  await cluster.program('app', source, { files });
  await cluster.restart('app');
  await cluster.stop('app');
  await cluster.program('app', source, { files: { 'data/count': 'new', 'a/b': new Uint8Array(1) } });
  expect(outputOf(cluster)).toEqual([
    '0+ data,link,node_modules',
    '0++ data,link,node_modules',
    '0+++ a,data,link,node_modules',
  ]);
  cluster.dispose();
  expect(fs.readFileSync(join(files, 'data/count'), 'utf8')).toBe('0');
  expect(fs.existsSync(join(files, 'node_modules/a/index.js'))).toBe(true);
});

it.each([
  [{ args: '--port' }, /args.*a list of strings.*--port/],
  [{ files: '/no/such/folder' }, /files.*the path of a folder.*no\/such/],
  [{ files: { '../out': '' } }, /files.*inside the program's folder.*\.\.\/out/],
  [{ files: { a: 1 } }, /files\.a.*a string or bytes/],
  [{ shared: ['./lib'] }, /shared.*names of packages/],
])('the options %j are refused', async (options, message) => {
  await using cluster = new SimCluster({ seed: 1 });
  await expect(cluster.program('app', () => {}, options)).rejects.toThrow(message);
});

it('an unhandled rejection ends a program that has no sockets', async () => {
  const { crashes } = await run(soon(() => void Promise.reject(new Error('no answer'))));
  expect(crashes).toEqual([expect.stringMatching(/^uncaught error: Error: no answer/)]);
});

it('an unhandled rejection becomes an uncaught exception, unless it has a listener of its own', async () => {
  const source = () => {
    process.on('uncaughtExceptionMonitor', (_, origin) => console.log('monitor', origin));
    process.on('uncaughtException', (error, origin) => console.log(error.code, origin));
    Promise.reject('text');
    setTimeout(() => {
      const promise = Promise.reject(1);
      process.on('unhandledRejection', (reason, given) => console.log(reason, given === promise));
    }, 10);
  };
  expect(await run(source)).toEqual({
    output: ['monitor unhandledRejection', 'ERR_UNHANDLED_REJECTION unhandledRejection', '1 true'],
    crashes: [],
  });
});

it('an error in a listener of uncaughtException ends the program', async () => {
  const source = soon(() => {
    process.on('uncaughtException', () => JSON.parse('{'));
    throw new Error('first');
  });
  expect((await run(source)).crashes).toEqual([expect.stringMatching(/exit code 7: SyntaxError/)]);
});

it('nothing that a program does after process.exit() shows', async () => {
  const source = soon(async () => {
    process.on('exit', (code) => {
      console.log('exit', code);
      process.exit(5);
    });
    process.nextTick(() => console.log('tick'));
    try {
      process.exit(3);
    } catch {
      console.log('catch');
    } finally {
      console.log('finally');
      setTimeout(() => console.log('timer'), 1);
    }
  });
  expect(await run(source)).toEqual({ output: ['exit 3'], crashes: ['exit with code 5'] });
});

it('the exit code of a program is its own', async () => {
  const main = () => {
    setTimeout(() => Object.assign(process, { exitCode: 3 }).exit(), 10);
  };
  const before = process.exitCode;
  for (const [source, options] of [[asFile(main)], [asFile(main), { shared: true }], [main]]) {
    expect((await run(source, options)).crashes).toEqual(['exit with code 3']);
    expect(process.exitCode).toBe(before);
  }
});

it('a program that fails beside another one does not fail the process of the test', async () => {
  const main = "setTimeout(() => { throw new Error('bad'); }, 100);";
  const before = process.exitCode;
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('other', () => void setInterval(() => {}, 50));
  await cluster.program('app', join(project({ 'main.cjs': main }), 'main.cjs'), { restartAfterMs: 1_000 });
  await cluster.advance(3_000);
  expect([crashesOf(cluster).length, process.exitCode]).toEqual([3, before]);
});

it('signals and events of a program go to its own listeners, and SIGKILL to none', async () => {
  const source = soon(() => {
    for (const event of ['SIGHUP', 'SIGKILL', 'ready', 'exit'])
      process.on(event, (...args) => console.log(event, ...args));
    process.emit('ready', 1);
    process.kill(process.pid, 1);
    process.kill(process.pid, 'SIGWINCH');
    setTimeout(() => process.kill(process.pid, 'SIGKILL'), 10);
  });
  expect(await run(source)).toEqual({
    output: ['ready 1', 'SIGHUP SIGHUP 1'],
    crashes: ['ended by SIGKILL'],
  });
});

it('process.chdir() refuses a folder that is missing', async () => {
  expect((await run(soon(() => process.chdir('nowhere')))).crashes).toEqual([
    expect.stringContaining('ENOENT'),
  ]);
});

it('crash() refuses an option that it does not know', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('app', () => {});
  expect(() => cluster.crash('app', { loseUnsyncd: true })).toThrow('loseUnsynced');
});
