import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import { connect } from 'node:net';
import tls from 'node:tls';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { Authority } from '../../support/certificates.ts';

const SHOP = fileURLToPath(new URL('shop/main.ts', import.meta.url));
const SHOP_NAME = 'shop@shop.sim';

const order = async (method = 'POST', path = '/') => {
  const response = await fetch(`http://shop.sim${path}`, { method, signal: AbortSignal.timeout(5_000) });
  return (await response.json()) as { orders: string[]; host: string };
};

it('an ordinary service runs on the simulated clock and network, and its modules are new after a restart', async () => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 10 });
  await cluster.program(SHOP_NAME, SHOP, { env: { PORT: '80' } });
  await cluster.advance(3_600_000);
  const first = await cluster.as('customer', () => order());
  expect(first.host).toBe('shop');
  expect(first.orders).toEqual([expect.stringMatching(/^2024-01-01T01:00:0/)]);
  expect((await cluster.as('customer', () => order())).orders).toHaveLength(2);
  cluster.partition(SHOP_NAME, 'customer@customer.sim');
  await expect(cluster.as('customer', () => order())).rejects.toThrow('timeout');
  cluster.heal();
  await cluster.restart(SHOP_NAME);
  expect((await cluster.as('customer', () => order())).orders).toHaveLength(1);
  await cluster.stop(SHOP_NAME);
  const timeline = cluster.timeline.toString();
  expect(timeline).toContain('shop@shop.sim          output open on port 80');
  expect(timeline).toContain('output good bye');
});

it('an unhandled error ends the program, which can start again by itself', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program(SHOP_NAME, SHOP, { restartAfterMs: 1_000 });
  await cluster.as('customer', () => order('GET', '/crash'));
  await cluster.advance(100);
  expect(cluster.isAlive(SHOP_NAME)).toBe(false);
  expect(cluster.timeline.toString()).toMatch(/crash uncaught error: SyntaxError.*shop\/main\.ts:10:/);
  await cluster.advance(2_000);
  expect((await cluster.as('customer', () => order('GET'))).orders).toEqual([]);
});

it('the same seed gives the same run', async () => {
  const run = async (seed: number) => {
    await using cluster = new SimCluster({ seed, latencyMs: [1, 50], loss: 0.1 });
    await cluster.program(SHOP_NAME, SHOP, { env: { SLOW_MS: '100' }, restartAfterMs: 500 });
    const answers = await cluster.as('customer', async () => {
      const seen: unknown[] = [];
      for (let i = 0; i < 10; i++) {
        seen.push(await order(i % 3 === 0 ? 'GET' : 'POST').catch((error: Error) => error.name));
        await new Promise((resolve) => setTimeout(resolve, 1_000 * Math.random()));
      }
      return seen;
    });
    return `${JSON.stringify(answers)}\n${cluster.timeline}`;
  };
  const runs = [];
  for (const seed of [1, 2, 3]) {
    runs.push(await run(seed));
    expect(await run(seed)).toBe(runs.at(-1));
  }
  expect(new Set(runs).size).toBe(3);
});

it('the folder of a machine stays after a crash, and is removed at the end', async () => {
  let folder = '';
  const seen: boolean[] = [];
  const program = () => {
    folder = process.cwd();
    seen.push(existsSync('saved'));
    writeFileSync('saved', '');
  };
  for (const end of ['dispose', Symbol.asyncDispose] as const) {
    const cluster = new SimCluster({ seed: 1 });
    await cluster.program('one', program);
    await cluster.restart('one@one.sim');
    expect(existsSync(folder)).toBe(true);
    await cluster[end]();
    expect(existsSync(folder)).toBe(false);
  }
  expect(seen).toEqual([false, true, false, true]);
});

const fileOf = (name: string) => fileURLToPath(new URL(name, import.meta.url));
const get = async (url = 'http://shop.sim/') => (await fetch(url)).text();

it('a CommonJS program, and modules that a program imports later, are new after a restart', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('shop', fileOf('common/main.cjs'));
  const ask = async () => JSON.parse(await cluster.as('customer', () => get()));
  expect(await ask()).toEqual([1, 11, true]);
  expect(await ask()).toEqual([2, 12, true]);
  await cluster.stop('shop');
  await cluster.program('shop', fileOf('common/main.cjs'));
  // The customer sees that its connection was closed.
  await cluster.advance(100);
  expect(await ask()).toEqual([1, 11, true]);
});

it('the files of a program are kept over restarts, and removed at the end', async () => {
  const run = async (end: (cluster: SimCluster) => unknown) => {
    const cluster = new SimCluster({ seed: 1 });
    await cluster.program('shop', fileOf('notes/main.ts'));
    const ask = async (path: string) =>
      JSON.parse(await cluster.as('customer', () => get(`http://shop.sim${path}`)));
    const { folder, ...first } = await ask('/tea');
    expect(first).toEqual({ lines: ['/tea'], isSame: true, files: ['log.txt', 'notes'] });
    cluster.crash('shop', { silently: false });
    await cluster.restart('shop');
    await cluster.advance(100);
    expect(await ask('/milk')).toMatchObject({ lines: ['/tea', '/milk'], folder });
    expect(existsSync(folder)).toBe(true);
    await end(cluster);
    expect(existsSync(folder)).toBe(false);
    return cluster.timeline.toString().split('stop')[0]!;
  };
  const timeline = await run((cluster) => cluster.stopAll());
  expect(timeline).toContain('notes are in /shop.sim');
  await run((cluster) => cluster.dispose());
  expect(await run((cluster) => cluster[Symbol.asyncDispose]())).toBe(timeline);
});

it('TLS, HTTPS and HTTP/2 run on the simulated network', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const authority = new Authority();
  const { cert, key } = authority.issue({ hosts: ['shop.sim'] });
  const ca = authority.cert;
  await cluster.program('shop', () => {
    https.createServer({ cert, key }, (request, response) => response.end(request.url)).listen(443);
    http2.createSecureServer({ cert, key }, (request, response) => response.end(request.url)).listen(8443);
    tls.createServer({ cert, key }, (socket) => socket.pipe(socket)).listen(9000);
  });
  const read = async (stream: AsyncIterable<Buffer>) => {
    let text = '';
    for await (const chunk of stream) text += chunk;
    return text;
  };
  const answers = await cluster.as('customer', async () => {
    const [response] = await once(https.get('https://shop.sim/tea', { ca }), 'response');
    const session = http2.connect('https://shop.sim:8443', { ca });
    const http2Text = await read(session.request({ ':path': '/milk' }));
    session.close();
    const byOptions = tls.connect({ host: 'shop.sim', port: 9000, ca }, () => byOptions.end('one'));
    const byPort = tls.connect(9000, 'shop.sim', { ca }, () => byPort.end('two'));
    return [await read(response), http2Text, await read(byOptions), await read(byPort)];
  });
  expect(answers).toEqual(['/tea', '/milk', 'one', 'two']);
  await expect(cluster.as('customer', () => get('https://shop.sim/'))).rejects.toThrow('fetch failed');
});

it('a program ends with process.exit and by signals, and stays down after stop', async () => {
  // The functions of the last simulation are still in place for a moment.
  await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
  const realKill = vi.spyOn(process, 'kill').mockReturnValue(true);
  onTestFinished(() => realKill.mockRestore());
  await using cluster = new SimCluster({ seed: 1 });
  const start = () => {
    process.on('exit', (code) => process.stdout.write(`the code is ${code}\n`));
    createServer((request, response) => {
      if (request.url === '/exit') process.exit(3);
      if (request.url === '/kill') process.kill(process.pid);
      response.end('open');
    }).listen(80);
    process.on('SIGUSR2', () => process.exit(4));
  };
  await cluster.program('shop', start, { restartAfterMs: 1_000 });
  for (const path of ['/exit', '/kill']) {
    await cluster.as('customer', () => get(`http://shop.sim${path}`).catch(() => {}));
    await cluster.advance(100);
    expect(cluster.isAlive('shop')).toBe(false);
    await cluster.advance(1_000);
    expect(await cluster.as('customer', () => get())).toBe('open');
  }
  expect(cluster.timeline.toString()).toContain('output the code is 3');
  const error = await cluster.as('customer', () => {
    try {
      return process.kill(1, 0);
    } catch (caught) {
      return caught;
    }
  });
  expect(error).toMatchObject({ code: 'ESRCH' });
  expect(realKill).not.toHaveBeenCalled();
  await cluster.stop('shop');
  await cluster.advance(5_000);
  expect(cluster.isAlive('shop')).toBe(false);
});

it('a program whose package is missing fails with the same error each time', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  for (let attempt = 1; attempt <= 2; attempt++)
    await expect(cluster.program('shop', fileOf('broken.mjs'))).rejects.toThrow('a-missing-package');
});

it('the modules of a program may import each other in a circle', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('one', fileOf('circle/main.mjs'));
  await cluster.program('two', fileOf('circle/main.mjs'));
  expect(cluster.timeline.toString().match(/output hen and egg/g)).toHaveLength(2);
});

it('a program whose file is missing fails with an error that says what to do', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await expect(cluster.program('shop', 'nowhere.ts')).rejects.toThrow(
    /no file .*nowhere\.ts\. Give the path/,
  );
});

/** Opens idle connections to an HTTP server, and returns the list to which each adds its number when it closes. */
async function idleConnections(cluster: SimCluster): Promise<number[]> {
  await cluster.program('shop', () => {
    const server = createServer({ keepAliveTimeout: 600_000 }, (_request, response) => response.end()).listen(
      80,
    );
    process.on('SIGTERM', () => server.close());
  });
  const closed: number[] = [];
  await cluster.as('customer', async () => {
    for (let at = 0; at < 12; at++) {
      const socket = connect(80, 'shop.sim').on('close', () => closed.push(at));
      socket.on('error', () => {}).write('GET / HTTP/1.1\r\nHost: shop\r\n\r\n');
      await once(socket, 'data');
    }
  });
  return closed;
}

it('an HTTP server that loses power does not close its idle connections', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const closed = await idleConnections(cluster);
  cluster.crash('shop');
  await cluster.advance(1_000);
  expect(closed).toEqual([]);
});

it('an HTTP server closes its idle connections in the same order in each run', async () => {
  for (let run = 0; run < 5; run++) {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 1 });
    const closed = await idleConnections(cluster);
    await cluster.stop('shop');
    expect(closed).toEqual([...Array(12).keys()]);
  }
});

it('faults accept short names', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('shop', SHOP);
  const ask = () => cluster.as('customer', () => order('GET').then(String, (error: Error) => error.name));
  const works = '[object Object]';
  expect(await ask()).toBe(works);
  cluster.partition('customer', ['shop']);
  expect(cluster.canReach('shop', 'customer')).toBe(false);
  expect(await ask()).toBe('TimeoutError');
  cluster.heal();
  cluster.pause('shop');
  expect(cluster.isPaused('shop@shop.sim')).toBe(true);
  expect(await ask()).toBe('TimeoutError');
  cluster.resume('shop');
  cluster.reset('shop', 'customer');
  cluster.crash('shop');
  expect(await ask()).toBe('TimeoutError');
  await cluster.restart('shop');
  expect(await ask()).toBe(works);
  await expect(cluster.program('shop', SHOP)).rejects.toThrow('shop@shop.sim is already running');
});
