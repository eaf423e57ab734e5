import { execFile, spawn } from 'node:child_process';
import crypto from 'node:crypto';
import callbackDns from 'node:dns';
import dns from 'node:dns/promises';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer, get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { gzip } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/index.ts';
import { EscapeError, SimCluster } from '../../../src/testing/index.ts';
import { naming } from '../../support/messages.ts';

/** Runs a function as the method of an actor on a simulated node, and returns its answer. */
async function simulate<T>(code: () => T | Promise<T>, seed = 1): Promise<T> {
  await using cluster = new SimCluster({ seed });
  const node = await cluster.start('a@a.sim');
  const Runner = actor('runner', () => ({ run: () => code() }));
  return (await cluster.run(node.client(Runner, node.spawn(Runner, []), { timeout: 20_000_000 }).run(), {
    withinMs: 20_000_000,
  })) as T;
}

const SIMULATED_YEAR = 2024;

describe('simulated code has the clocks of its node', () => {
  it('Date, Intl, performance and hrtime', async () => {
    const answer = await simulate(async () => {
      const [since, ns, date] = [performance.now(), process.hrtime.bigint(), Date.now()];
      await sleep(5_000);
      return {
        year: new Date().getFullYear(),
        text: Date().includes(String(SIMULATED_YEAR)),
        intl: new Intl.DateTimeFormat('en', { year: 'numeric' }).format(),
        isDate: new Date() instanceof Date && new Date().constructor === Date,
        passed: [performance.now() - since, Number(process.hrtime.bigint() - ns) / 1e6, Date.now() - date],
      };
    });
    expect(answer).toEqual({
      year: SIMULATED_YEAR,
      text: true,
      intl: String(SIMULATED_YEAR),
      isDate: true,
      passed: [5_000, 5_000, 5_000],
    });
    expect(new Date().getFullYear()).toBeGreaterThan(SIMULATED_YEAR);
  });

  it('timers, in their order', async () => {
    const order = await simulate(async () => {
      const seen: string[] = [];
      const cleared = setTimeout(() => seen.push('cleared'), 1);
      clearTimeout(cleared);
      clearTimeout(Number(setTimeout(() => seen.push('cleared by its number'), 1)));
      setImmediate(() => seen.push('immediate'));
      setTimeout((text: string) => seen.push(text), 3_600_000, 'an hour later');
      const ticks = setInterval(() => seen.push('tick'), 1_000);
      await promisify(setTimeout)(2_500);
      clearInterval(ticks);
      const signal = AbortSignal.timeout(100);
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      seen.push((signal.reason as Error).name);
      await sleep(3_600_000);
      return seen;
    });
    expect(order).toEqual(['immediate', 'tick', 'tick', 'TimeoutError', 'an hour later']);
  });
});

it('randomness follows from the seed', async () => {
  const draw = () => [
    Math.random(),
    crypto.randomUUID(),
    crypto.randomInt(1_000_000),
    crypto.randomBytes(8).toString('hex'),
    globalThis.crypto.getRandomValues(new Uint8Array(4)).join(),
  ];
  const [one, again, other] = [await simulate(draw, 1), await simulate(draw, 1), await simulate(draw, 2)];
  expect(again).toEqual(one);
  for (const [at, value] of other.entries()) expect(value).not.toBe(one[at]);
  expect(one[1]).toMatch(/^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
});

it('packages that fill a pool of random bytes do not change the other random numbers', async () => {
  const draw = () => [Math.random(), crypto.randomUUID(), crypto.randomInt(1_000_000)];
  const filled = await simulate(() => {
    crypto.randomBytes(4_096);
    crypto.randomFillSync(Buffer.alloc(100));
    return draw();
  });
  expect(filled).toEqual(await simulate(draw));
});

it('virtual time waits for files, compression and cryptography, which end in the order in which they began', async () => {
  const file = join(tmpdir(), `beamish-${process.pid}.txt`);
  const order = await simulate(async () => {
    const seen: string[] = [];
    const since = performance.now();
    await Promise.all([
      promisify(crypto.scrypt)('a', 'b', 64).then(() => seen.push('scrypt')),
      writeFile(file, 'text').then(() => seen.push('write')),
      promisify(gzip)('text').then(() => seen.push('gzip')),
      globalThis.crypto.subtle.digest('SHA-256', new Uint8Array(1)).then(() => seen.push('digest')),
    ]);
    seen.push(await readFile(file, 'utf8'));
    return [...seen, performance.now() - since];
  });
  // The number of steps of `writeFile` depends on the release of Node.js.
  expect(order.filter((step) => step !== 'write')).toEqual(['scrypt', 'gzip', 'digest', 'text', 0]);
});

it('actors call each other with HTTP and fetch on the simulated network', async () => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 20 });
  const Server = actor('server', () => ({
    listen: () =>
      new Promise<void>((resolve) => {
        createServer((request, response) => response.end(`${request.url} at ${Date.now()}`)).listen(
          80,
          resolve,
        );
      }),
  }));
  const Client = actor('client', () => ({
    fetch: async () => {
      const response = await fetch('http://shop.sim/tea');
      return [response.status, await response.text(), response.headers.get('date')];
    },
    get: () =>
      new Promise((resolve, reject) => {
        const request = get(
          'http://shop.sim/milk',
          (response) => void response.setEncoding('utf8').once('data', resolve),
        );
        request.once('error', reject);
      }),
  }));
  const shop = await cluster.start('shop@shop.sim');
  await cluster.run(shop.call(shop.spawn(Server, []), 'listen'));
  const customer = await cluster.start('customer@customer.sim');
  const client = customer.client(Client, customer.spawn(Client, []));
  const [status, text, date] = await cluster.run(client.fetch());
  expect(status).toBe(200);
  expect(text).toMatch(/^\/tea at 17040672\d+$/);
  expect(date).toMatch(/2024 00:00:\d\d GMT$/);
  expect(await cluster.run(client.get())).toMatch(/^\/milk at 17040672\d+$/);
  cluster.partition('shop@shop.sim', 'customer@customer.sim');
  await expect(cluster.run(client.get())).rejects.toThrow('no answer');
});

it('names resolve in the simulated network only, with the errors of Node.js', async () => {
  const codeOf = (promise: Promise<unknown>) =>
    promise.catch((error: NodeJS.ErrnoException) => error.message);
  const answers = await simulate(async () => [
    await dns.lookup('a.sim'),
    await promisify(callbackDns.lookup)('a.sim'),
    await codeOf(dns.lookup('b.sim')),
    await new dns.Resolver().resolve4('a.sim'),
    await codeOf(dns.resolveTxt('a.sim')),
    await codeOf(promisify(new callbackDns.Resolver().resolveMx)('a.sim')),
    await codeOf(dns.reverse('10.0.0.1')),
  ]);
  const found = { address: '10.0.0.1', family: 4 };
  expect(answers).toEqual([
    found,
    found,
    'getaddrinfo ENOTFOUND b.sim',
    ['10.0.0.1'],
    'queryTxt ENODATA a.sim',
    'queryMx ENODATA a.sim',
    'getHostByAddr ENOTFOUND 10.0.0.1',
  ]);
});

it.each([
  ['child_process.spawn', () => spawn('ls')],
  ['child_process.execFile', () => execFile('ls')],
  ['new Worker', () => new Worker('', { eval: true })],
] as const)('%s ends the test with the line and the reason', async (what, code) => {
  const failure = await simulate(() => void code()).catch((error: unknown) => error);
  expect(failure).toBeInstanceOf(EscapeError);
  expect(failure).toMatchObject({ what, where: expect.stringMatching(/functions\.spec\.ts:\d+:\d+$/) });
  expect((failure as Error).message).toMatch(naming('cannot be simulated', 'real clock'));
});

it('generated keys follow from the seed, and work', async () => {
  const { subtle } = globalThis.crypto;
  const data = Buffer.from('tea');
  const generate = async () => {
    const pairs = [
      crypto.generateKeyPairSync('ed25519'),
      await promisify(crypto.generateKeyPair)('ec', { namedCurve: 'P-521' }),
      crypto.generateKeyPairSync('ec', { namedCurve: 'secp256k1' }),
    ];
    for (const { publicKey, privateKey } of pairs)
      expect(crypto.verify(null, data, publicKey, crypto.sign(null, data, privateKey))).toBe(true);
    const ecdsa = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
    const web = await subtle.generateKey(ecdsa, false, ['sign', 'verify']);
    const signature = await subtle.sign(ecdsa, web.privateKey, data);
    expect(await subtle.verify(ecdsa, web.publicKey, signature, data)).toBe(true);
    expect(web.privateKey.extractable).toBe(false);
    const hmac = await subtle.generateKey({ name: 'HMAC', hash: 'SHA-256' }, true, ['sign']);
    const aes = await subtle.generateKey({ name: 'AES-GCM', length: 256 }, true, ['encrypt']);
    const { privateKey: pem } = crypto.generateKeyPairSync('x25519', {
      publicKeyEncoding: { type: 'spki', format: 'pem' },
      privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    });
    expect(pem).toContain('BEGIN PRIVATE KEY');
    return [
      pem,
      ...pairs.map(({ publicKey }) => publicKey.export({ format: 'pem', type: 'spki' })),
      crypto.generateKeySync('hmac', { length: 64 }).export().toString('hex'),
      (await promisify(crypto.generateKey)('aes', { length: 128 })).export().toString('hex'),
      ...(await Promise.all([web.publicKey, hmac, aes].map((key) => subtle.exportKey('jwk', key)))),
    ].map((key) => JSON.stringify(key));
  };
  const keys = await simulate(generate);
  expect(await simulate(generate)).toEqual(keys);
  expect((await simulate(generate, 2)).filter((key) => keys.includes(key))).toEqual([]);
});

it('a program uses no CPU time, and a fixed amount of memory', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const [cpu, memory, rss, resources] = await cluster.as('a', () => [
    process.cpuUsage(process.cpuUsage()),
    process.memoryUsage(),
    process.memoryUsage.rss(),
    process.resourceUsage(),
  ]);
  expect(cpu).toEqual({ user: 0, system: 0 });
  expect(memory).toMatchObject({ rss, heapUsed: 2 ** 24 });
  expect(resources).toMatchObject({ userCPUTime: 0, maxRSS: 2 ** 16 });
  expect(process.cpuUsage().user).toBeGreaterThan(0);
});
