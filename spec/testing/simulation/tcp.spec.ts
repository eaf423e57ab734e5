/** TCP between programs, under faults. `differential/programs/tcp.mjs` compares the rest with real runs. */
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import net from 'node:net';
import os from 'node:os';
import { text } from 'node:stream/consumers';
import tls from 'node:tls';
import { beforeAll, describe, expect, it } from 'vitest';
import { explore, SimCluster } from '../../../src/testing/index.ts';
import { Authority } from '../../support/certificates.ts';
import { heldBytes } from '../../support/collected.ts';

const HOUR = 3_600_000;
const ignore = () => {};
const authority = new Authority();
const keys = authority.issue({ hosts: ['db.sim'] });

/** A cluster whose program `db` listens on port 80, and keeps its connections open. */
async function withServer(onSocket: (socket: net.Socket) => void = ignore, options = {}) {
  const cluster = new SimCluster({ seed: 1, latencyMs: 1, ...options });
  await cluster.program('db', () => void net.createServer(onSocket).listen(80));
  return cluster;
}

/** Connects `app` to `db`. Returns how the connection has ended so far, and after how many seconds. */
async function watch(cluster: SimCluster, prepare: (socket: net.Socket) => unknown = ignore, options = {}) {
  const seen: [string, number][] = [];
  const startMs = cluster.nowMs;
  const note = (what: string) => seen.push([what, Math.round((cluster.nowMs - startMs) / 1_000)]);
  const socket = await cluster.as('app', async () => {
    const made = net.connect({ port: 80, host: 'db.sim', ...options }).resume();
    made.on('end', () => note('end')).on('error', (error) => note(error.message));
    await once(made, 'connect');
    prepare(made);
    return made;
  });
  return { seen, socket };
}

describe('the borders of writes', () => {
  async function chunksOf(seed: number, options = {}) {
    const chunks: string[] = [];
    const note = (socket: net.Socket) => void socket.on('data', (chunk) => chunks.push(String(chunk)));
    await using cluster = await withServer(note, { seed, ...options });
    await watch(cluster, (socket) => ['one.', 'two.', 'three.'].map((word) => socket.write(word)));
    await cluster.advance(100);
    return chunks;
  }

  it('the seed joins and splits writes, and loses no byte', async () => {
    const runs: string[][] = [];
    for (let seed = 1; seed <= 8; seed++) runs.push(await chunksOf(seed));
    expect(new Set(runs.map((chunks) => chunks.join('')))).toEqual(new Set(['one.two.three.']));
    expect(runs.flat().some((chunk) => /\../.test(chunk))).toBe(true);
    expect(runs.flat().some((chunk) => !chunk.endsWith('.'))).toBe(true);
    expect(await chunksOf(4)).toEqual(runs[3]);
  });

  it('wholeWrites keeps them', async () => {
    for (let seed = 1; seed <= 4; seed++)
      expect(await chunksOf(seed, { wholeWrites: true })).toEqual(['one.', 'two.', 'three.']);
    expect(() => new SimCluster({ wholeWrites: 1 as never })).toThrow(/wholeWrites.*true or false/);
  });

  it('explore finds a server that parses each chunk as a message, with one small request', async () => {
    const answer = (socket: net.Socket) =>
      socket.on('error', ignore).on('data', (chunk) => socket.end(JSON.parse(String(chunk)).word));
    const programs = { db: () => void net.createServer(answer).listen(80) };
    const client = async () => {
      const socket = net.connect(80, 'db.sim').setTimeout(5_000, () => socket.destroy());
      socket.write('{"word":"tea"}');
      await text(socket).catch(ignore);
    };
    await expect(explore({ programs, client }, { seeds: 8, processes: 1 })).rejects.toThrow(/JSON/);
  });
});

describe('a peer that is gone', () => {
  const keepAlive = (socket: net.Socket) => socket.setKeepAlive(true, 20_000);

  it.each([
    ['loses power', (cluster: SimCluster) => cluster.crash('db'), [['read ETIMEDOUT', 3_630]]],
    ['is cut off', (cluster: SimCluster) => cluster.partition('db', 'app'), [['read ETIMEDOUT', 3_630]]],
    ['restarts', (cluster: SimCluster) => cluster.restart('db').catch(ignore), [['read ECONNRESET', 3_620]]],
    ['is paused', (cluster: SimCluster) => cluster.pause('db'), []],
  ])('keepalive tells what it should when the peer %s', async (_, fault, expected) => {
    await using cluster = await withServer();
    const { seen } = await watch(cluster, keepAlive);
    await cluster.advance(HOUR + 5_000);
    await fault(cluster);
    await cluster.advance(HOUR);
    expect(seen).toEqual(expected);
  });

  it('a connection survives a partition that ends before the last probe', async () => {
    await using cluster = await withServer();
    const { seen } = await watch(cluster, keepAlive);
    cluster.partition('db', 'app');
    await cluster.advance(28_000);
    cluster.heal();
    await cluster.advance(HOUR);
    expect(seen).toEqual([]);
  });

  it('keepalive and an HTTP server cost nothing while all is idle', async () => {
    await using cluster = await withServer();
    await cluster.program('web', () => void http.createServer().listen(80));
    await watch(cluster, ignore, { keepAlive: true, keepAliveInitialDelay: 1_000 });
    const { fired } = cluster.clock;
    await cluster.advance(24 * HOUR);
    expect(cluster.clock.fired - fired).toBeLessThan(20);
  });

  it('the option keepAlive of a server finds a dead client', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const errors: string[] = [];
    const options = { keepAlive: true, keepAliveInitialDelay: 1_000 };
    const note = (socket: net.Socket) => socket.on('error', (error) => errors.push(error.message));
    await cluster.program('db', () => void net.createServer(options, note).listen(80));
    await watch(cluster);
    cluster.crash('app');
    await cluster.advance(12_000);
    expect(errors).toEqual(['read ETIMEDOUT']);
  });

  it('without keepalive only a write tells, and Linux then tries for 15 minutes, whatever keepalive says', async () => {
    await using cluster = await withServer();
    const { seen, socket } = await watch(cluster);
    cluster.crash('db');
    await cluster.advance(HOUR);
    await cluster.as('app', () => keepAlive(socket).write('x'));
    await cluster.advance(HOUR);
    expect(seen).toEqual([['read ETIMEDOUT', 3_600 + 925]]);
  });

  it('a write that was lost is sent again, and gets the reset of the restarted machine', async () => {
    await using cluster = await withServer();
    const { seen, socket } = await watch(cluster);
    cluster.crash('db');
    await cluster.as('app', () => socket.write('x'));
    await cluster.advance(10_000);
    await cluster.restart('db');
    await cluster.advance(HOUR);
    expect(seen).toEqual([['read ECONNRESET', 13]]);
  });

  it('a write that waits for a slow reader ends when that has lost power', async () => {
    await using cluster = await withServer();
    const { seen } = await watch(cluster, (socket) => socket.write(Buffer.alloc(2_000_000)));
    await cluster.advance(HOUR);
    cluster.crash('db');
    await cluster.advance(HOUR);
    expect(seen).toEqual([['read ETIMEDOUT', 3_600 + 925]]);
  });

  it('a connect without an answer ends after 127 s, and autoSelectFamily goes on much earlier', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 0 });
    await cluster.program('db', () => void tls.createServer(keys, (socket) => socket.end('tea')).listen(80));
    const failures: unknown[] = [];
    const note = (error: Error) => failures.push(error.message, cluster.nowMs);
    await cluster.as('app', () => void net.connect(80, '10.9.9.9').on('error', note));
    await cluster.advance(HOUR);
    expect(failures).toEqual(['connect ETIMEDOUT 10.9.9.9:80', 127_000]);
    cluster.network.setAddresses('db.sim', ['10.9.9.9', '10.0.0.1']);
    const options = { host: 'db.sim', port: 80, ca: authority.cert, autoSelectFamilyAttemptTimeout: 3_000 };
    expect(await cluster.as('app', () => text(tls.connect(options)))).toBe('tea');
    expect(cluster.nowMs).toBe(HOUR + 3_000);
  });

  it('the end of a process sends a FIN, and a reset only for unread bytes', async () => {
    await using cluster = await withServer();
    const idle = await watch(cluster);
    const busy = await watch(cluster);
    cluster.pause('db');
    await cluster.as('app', () => busy.socket.write('x'));
    await cluster.advance(10);
    cluster.crash('db', { silently: false });
    await cluster.advance(10);
    expect([idle.seen, busy.seen]).toEqual([[['end', 0]], [['read ECONNRESET', 0]]]);
  });
});

describe('a program that has ended', () => {
  it.each([true, false])('hears nothing of its connections (loss of power: %s)', async (silently) => {
    await using cluster = new SimCluster({ seed: 1 });
    const heard: string[] = [];
    const hear = (emitter: NodeJS.EventEmitter) => {
      for (const event of ['close', 'error', 'end', 'aborted', 'timeout'])
        emitter.on(event, () => heard.push(event));
    };
    const serve = () => {
      const begin = (request: NodeJS.EventEmitter, response: NodeJS.EventEmitter) =>
        [request, response].map(hear);
      hear(http.createServer(begin).on('connection', hear).listen(80));
      hear(https.createServer(keys, begin).on('secureConnection', hear).listen(443));
      hear(http2.createServer(begin).on('session', hear).listen(81));
    };
    await cluster.program('db', serve);
    await cluster.program('app', () => {
      void fetch('http://db.sim/').finally(() => heard.push('fetch'));
      hear(http.get('http://db.sim/', { timeout: 2_000 }));
      hear(https.get('https://db.sim/', { ca: authority.cert, timeout: 2_000 }));
      const session = http2.connect('http://db.sim:81');
      [session, session.request({ ':method': 'POST' })].map(hear);
    });
    await cluster.advance(1_000);
    heard.length = 0;
    cluster.crash('db', { silently });
    cluster.crash('app', { silently });
    await cluster.advance(HOUR);
    expect(heard).toEqual([]);
  });

  it('sends nothing and opens nothing', async () => {
    const received: string[] = [];
    await using cluster = await withServer((socket) => {
      received.push('connection');
      socket.on('data', (chunk) => received.push(String(chunk)));
    });
    await watch(cluster, (socket) =>
      setTimeout(() => {
        cluster.crash('app');
        socket.end('late');
        net.connect(80, 'db.sim');
        net.createServer().listen(80);
      }, 10),
    );
    await cluster.advance(HOUR);
    expect(received).toEqual(['connection']);
    expect(cluster.network.machine('app.sim').listeners).toEqual([]);
  });

  it('leaves a broken socket to a program that shares it, and not one that hangs', async () => {
    await using cluster = await withServer();
    const { seen, socket } = await watch(cluster);
    cluster.crash('app');
    await cluster.as('other', () => new Promise((resolve) => socket.once('close', resolve).write('x')));
    expect(seen).toEqual([['write EPIPE', 0]]);
  });
});

describe('the memory of a run', () => {
  const runs: WeakRef<object>[] = [];

  // Not in the test, because Vitest keeps a stack trace of each cluster that a test makes.
  beforeAll(async () => {
    const run = async () => {
      const cluster = await withServer();
      await cluster.program('web', () => {
        http.createServer(ignore).listen(80);
        http2.createServer(ignore).listen(81);
      });
      await cluster.as('app', () => {
        http.get('http://web.sim/');
        http2.connect('http://web.sim:81').request({ ':method': 'POST' }).write('x');
        net.connect(80, 'db.sim').write(Buffer.alloc(2_000_000));
      });
      await cluster.advance(100);
      cluster.dispose();
      return new WeakRef(cluster.network);
    };
    for (let count = 0; count < 6; count++) runs.push(await run());
  });

  it('is freed, even with requests and writes on their way', { tags: 'slow' }, async () => {
    for (let round = 0; round < 2; round++) await heldBytes();
    // The simulator may remember its latest runs.
    expect(runs.filter((one) => one.deref() !== undefined).length).toBeLessThan(3);
  });
});

describe('HTTP', () => {
  const ask = async (options = {}) => text((await once(http.get('http://db.sim/', options), 'response'))[0]);
  const tellPort = () =>
    void http
      .createServer(({ socket }, response) => response.end(`${socket.remoteAddress} ${socket.remotePort}`))
      .listen(80);

  it('each program has its own globalAgent, and its own sockets in an agent that is shared', async () => {
    const { globalAgent } = http;
    const agent = new http.Agent({ keepAlive: true });
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.program('db', tellPort);
    const first = await cluster.as('one', ask);
    await cluster.as('two', () => {
      http.globalAgent.maxSockets = 1;
      http.globalAgent.destroy();
    });
    expect(await cluster.as('one', ask)).toBe(first);
    expect(await cluster.as('one', () => http.globalAgent.maxSockets)).toBe(Number.POSITIVE_INFINITY);
    expect(await cluster.as('one', () => ask({ agent }))).toMatch(/^::ffff:10\.0\.0\.2 /);
    expect(await cluster.as('two', () => ask({ agent }))).toMatch(/^::ffff:10\.0\.0\.3 /);
    cluster.dispose();
    expect([agent.freeSockets, globalAgent.freeSockets].flatMap(Object.keys)).toEqual([]);
  });

  it('each program has its own dispatcher for fetch and undici, and may set another', async () => {
    const keys = [2, 1].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));
    const key = new Headers() && keys.find((one) => one in globalThis)!;
    const find = () => Reflect.get(globalThis, key);
    const get = async () => (await fetch('http://db.sim/')).text();
    const ofTest = find();
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.program('db', tellPort);
    for (const name of ['one', 'two']) await cluster.program(name, ignore);
    expect(new Set([ofTest, await cluster.as('one', find), await cluster.as('two', find)]).size).toBe(3);
    const failure = await cluster.as('one', () => {
      for (const one of keys.filter((known) => known in globalThis))
        Reflect.set(globalThis, one, { dispatch: fail });
      return get().catch((error) => error.cause.message);
    });
    expect(failure).toBe('no tea');
    expect(await cluster.as('two', get)).toMatch(/^::ffff:10\.0\.0\.3 /);
    // Code of `as` alone shares `globalThis` with the test, and the package undici takes what it finds there.
    const withShared = async () => (await fetch('http://db.sim/', { dispatcher: find() } as never)).text();
    expect(await cluster.as('three', withShared)).toMatch(/^::ffff:10\.0\.0\.4 /);
    expect(await cluster.as('four', withShared)).toMatch(/^::ffff:10\.0\.0\.5 /);
    expect(find()).toBe(ofTest);
  });

  it('a server closes an idle connection after keepAliveTimeout, and a slow one after headersTimeout', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 1 });
    await cluster.program('db', tellPort);
    const idle = await watch(cluster, (socket) => socket.write('GET / HTTP/1.1\r\nHost: db\r\n\r\n'));
    const slow = await watch(cluster, (socket) => socket.write('GET / HTTP/1.1\r\n'));
    await cluster.advance(HOUR);
    // Node.js waits a second longer than it announces.
    expect(idle.seen).toEqual([['end', http.createServer().keepAliveTimeout / 1_000 + 1]]);
    expect(slow.seen).toEqual([['end', 90]]);
  });

  it.each([
    ['HTTP', () => http.createServer(fail).listen(80), () => http.get('http://db.sim/')],
    [
      'HTTPS',
      () => https.createServer(keys, fail).listen(443),
      () => https.get('https://db.sim/', { ca: authority.cert }),
    ],
    [
      'HTTP/2',
      () => http2.createServer((request) => request.stream.on('data', fail)).listen(80),
      () => http2.connect('http://db.sim/').on('error', ignore).request({ ':method': 'POST' }).end('tea'),
    ],
  ])('an error in a listener of %s ends the server', async (_, serve, request) => {
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.program('db', () => void serve());
    await cluster.as('app', () => void request().on('error', ignore));
    await cluster.advance(1_000);
    expect(cluster.timeline.toString()).toMatch(/db@db\.sim +crash uncaught error: Error: no tea/);
  });
});

function fail(): never {
  throw new Error('no tea');
}

it('a program finds the address of its machine', async () => {
  await using cluster = await withServer((socket) => socket.end('tea'));
  const answers = await cluster.as('db', () => {
    const hosts = [os.hostname(), os.networkInterfaces().eth0![0]!.address, 'DB.sim.', 'localhost'];
    return Promise.all(hosts.map((host) => text(net.connect(80, host))));
  });
  expect(answers).toEqual(['tea', 'tea', 'tea', 'tea']);
});
