import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import {
  actor,
  child,
  entity,
  hosts,
  type Node,
  OptionsError,
  type Strategy,
  singleton,
  supervisor,
} from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { METRICS } from '../../../src/tools/admin/metrics.ts';
import { useNodes } from '../../support/nodes.ts';
import { type Family, parseOpenMetrics } from './open-metrics.ts';

const nodes = useNodes();

async function get(node: Node, path: string, init?: RequestInit) {
  const response = await fetch(new URL(path, node.adminUrl), init);
  const type = response.headers.get('content-type');
  return { status: response.status, type, text: await response.text() };
}

async function metricsOf(node: Node): Promise<(name: string) => Family> {
  const { status, type, text } = await get(node, '/metrics');
  expect([status, type]).toEqual([200, 'application/openmetrics-text; version=1.0.0; charset=utf-8']);
  const families = parseOpenMetrics(text);
  return (name) => families.get(`beamish_${name}`)!;
}

it('/metrics has the latency of entities by method, without keys and without names that callers make up', async () => {
  const names = Array.from({ length: 250 }, (_, i) => `m${i}`);
  const Room = entity('room', () => Object.fromEntries(names.map((name) => [name, () => 1])));
  const node = await nodes.start({ admin: {}, entities: [Room] });
  for (const key of ['1', '2']) await node.call(Room(key), 'm0');
  await expect(node.call(Room('1'), 'madeUp')).rejects.toThrow();
  await node.call(node.spawn(actor('plain', () => ({ get: () => 1 }))), 'get');
  const counts = async () =>
    (await get(node, '/metrics')).text.match(/(?<=^beamish_entity_call_duration_seconds_count).*/gm)!;
  expect((await metricsOf(node))('entity_call_duration_seconds').type).toBe('histogram');
  expect(await counts()).toEqual(['{entity="room",method="m0"} 2']);
  for (const name of names) await node.call(Room('1'), name);
  expect((await counts()).slice(199)).toEqual([
    '{entity="room",method="m199"} 1',
    '{entity="room",method="(other)"} 50',
  ]);
});

describe('the HTTP server of a node', () => {
  it('answers /live and /ready without a token, and listens on the loopback interface', async () => {
    const node = await nodes.start({ admin: {} });
    expect(new URL(node.adminUrl!).hostname).toBe('127.0.0.1');
    expect(await get(node, '/live')).toMatchObject({ status: 200, text: 'live\n' });
    expect(await get(node, '/ready?from=probe')).toMatchObject({ status: 200, text: 'ready\n' });
    expect(await get(node, '/live', { method: 'HEAD' })).toMatchObject({ status: 200, text: '' });
    expect(await get(node, '/constructor')).toMatchObject({ status: 404 });
  });

  it.each([
    ['POST', '/live', 405, 'GET, HEAD, OPTIONS'],
    ['DELETE', '/', 405, 'GET, HEAD, OPTIONS'],
    ['GET', '/api/stop', 405, 'POST, OPTIONS'],
    ['HEAD', '/api/stop', 405, 'POST, OPTIONS'],
    ['OPTIONS', '/live', 200, 'GET, HEAD, OPTIONS'],
    ['OPTIONS', '/api/stop', 200, 'POST, OPTIONS'],
    ['OPTIONS', '/nowhere', 404, null],
    ['GET', '/live', 200, null],
  ])('answers %s %s with the status %i and the methods %s', async (method, path, status, allow) => {
    const node = await nodes.start({ admin: {} });
    const response = await fetch(new URL(path, node.adminUrl), { method });
    expect([response.status, response.headers.get('allow')]).toEqual([status, allow]);
  });

  it('is closed when the node has stopped', async () => {
    const node = await nodes.start({ admin: {} });
    const url = node.adminUrl!;
    await fetch(url);
    await node.stop();
    await expect(fetch(url)).rejects.toThrow('fetch failed');
  });

  it('does not exist without the option', async () => {
    expect((await nodes.start()).adminUrl).toBeUndefined();
  });

  it('keeps the node from starting if its port is taken', async () => {
    const other = createServer().listen(0, '127.0.0.1');
    nodes.atEnd(() => other.close());
    await new Promise((resolve) => other.once('listening', resolve));
    const { port } = other.address() as AddressInfo;
    await expect(nodes.start({ admin: { port } })).rejects.toMatchObject({
      code: 'ConnectionError',
      message: expect.stringMatching(
        `cannot listen on 127.0.0.1:${port}: .*EADDRINUSE.*Choose another admin.port`,
      ),
    });
  });

  it('is refused in a simulation', async () => {
    await using cluster = new SimCluster();
    await expect(cluster.start('a@a.sim', { admin: {} })).rejects.toThrow(OptionsError);
  });
});

describe('/ready', () => {
  it('answers with the status 503 until discovery has found a node or two seconds have passed', async () => {
    let found!: (name: string) => void;
    const slow: Strategy = {
      kind: 'slow',
      start(context) {
        found = context.found;
        return { stop() {} };
      },
    };
    const env = platformEnv();
    let addedMs = 0;
    const clock = { ...env.clock, nowMs: () => env.clock.nowMs() + addedMs };
    const options = nodes.options({ discovery: slow, admin: {} });
    const first = await nodes.start({ ...options, name: nodes.name('a') });
    expect(await get(first, '/ready')).toMatchObject({
      status: 503,
      text: 'discovery has found no node yet\n',
    });
    found(first.name);
    expect(await get(first, '/ready')).toMatchObject({ status: 200 });

    const second = await nodes.start({ ...options, name: nodes.name('b'), env: { ...options.env!, clock } });
    expect(await get(second, '/ready')).toMatchObject({ status: 503 });
    addedMs = 2_000;
    expect(await get(second, '/ready')).toMatchObject({ status: 200 });
  });

  it('fails while the highest supervisor does not run, because a child cannot start', async () => {
    let isUp = false;
    const Repo = actor('repo', () => {
      if (!isUp) throw new Error('connection refused\nby \u009bdb');
      return {};
    });
    const Shop = supervisor('shop', () => [child(Repo)]);
    const node = await nodes.start({ admin: {} });
    const shop = node.spawn(Shop);
    await expect(node.client(Shop, shop).whichChildren()).rejects.toThrow('connection refused');
    expect(await get(node, '/ready')).toMatchObject({
      status: 503,
      text: expect.stringMatching(
        /^.*\(shop\) ends: repo cannot start: Error: connection refused by \\u009bdb\n$/,
      ),
    });
    isUp = true;
    await node.client(Shop, node.spawn(Shop)).whichChildren();
    expect(await get(node, '/ready')).toMatchObject({ status: 200 });
  });

  it('names each failed function of the option `checks`', async () => {
    let isUp = false;
    const checks = {
      database: async () => {
        if (!isUp) throw new Error('connection refused');
      },
      cache: () => isUp,
      disk: () => 'a value that is not false',
    };
    const node = await nodes.start({ admin: { checks } });
    expect(await get(node, '/ready')).toMatchObject({
      status: 503,
      text: 'database: connection refused\ncache: false\n',
    });
    isUp = true;
    expect(await get(node, '/ready')).toMatchObject({ status: 200 });
  });

  it('does not wait for a slow check, and uses its result for the next request', {
    tags: 'slow',
  }, async () => {
    const results: ((result: boolean) => void)[] = [];
    const database = () => new Promise((resolve) => results.push(resolve));
    const node = await nodes.start({ admin: { checks: { database } } });
    const silent = { status: 503, text: 'database: no result within 500 ms\n' };
    expect(await get(node, '/ready')).toMatchObject(silent);
    expect(await get(node, '/ready')).toMatchObject(silent);
    results[1]!(true);
    expect(await get(node, '/ready')).toMatchObject({ status: 200 });
    results[2]!(false);
    expect(await get(node, '/ready')).toMatchObject({ status: 503, text: 'database: false\n' });
  });
});

describe('/metrics', () => {
  const Worker = actor('worker', () => ({
    work: (ok: boolean) => {
      if (!ok) throw new Error('failed on purpose');
    },
  }));

  it('counts connections, bytes, messages, calls, restarts, names and groups', async () => {
    const b = await nodes.named('b');
    const node = await nodes.start({ admin: {}, discovery: hosts([{ name: b.name, port: b.port! }]) });
    await node.connect(b.name);
    const Team = supervisor('team', {}, () => [child(Worker, [], { name: 'worker' })]);
    const team = node.spawn(Team);
    await node.client(Team, team).whichChildren();
    await node.groups.join('workers', team);
    await node.global.register('team', team);
    await b.ping(node.name);

    const before = await metricsOf(node);
    await node.client(Worker, 'worker').work(true);
    const restarted = new Promise<void>((resolve) => {
      const old = node.whereis('worker');
      const look = (): void => {
        const pid = node.whereis('worker');
        if (pid === undefined || pid === old) setImmediate(look);
        else resolve();
      };
      setImmediate(look);
    });
    await expect(node.client(Worker, 'worker').work(false)).rejects.toThrow('failed on purpose');
    await restarted;
    const after = await metricsOf(node);

    const value = (family: Family) => family.samples[0]!.value;
    const grown = (name: string) => value(after(name)) - value(before(name));
    expect(value(after('connections'))).toBe(1);
    for (const name of ['sent_bytes', 'received_bytes', 'received_messages']) {
      expect(after(name).samples).toMatchObject([{ labels: { peer: b.name } }]);
      expect(value(after(name)), name).toBeGreaterThan(0);
    }
    expect(grown('failed_calls')).toBe(1);
    expect(grown('restarts')).toBe(1);
    const calls = (metrics: (name: string) => Family) =>
      metrics('call_duration_seconds').samples.find(({ name }) => name.endsWith('_count'))!.value;
    expect(calls(after) - calls(before)).toBe(2);
    expect(value(after('groups'))).toBe(1);
    expect(value(after('global_names'))).toBe(1);
    expect(value(after('names'))).toBe(node.registered().length);
    expect(value(after('heap_bytes'))).toBeGreaterThan(1e6);
    expect(after('event_loop_delay_seconds').samples.map(({ labels }) => labels.quantile)).toEqual([
      '0.5',
      '0.99',
      '1.0',
    ]);
  });

  it('has the numbers of each entity that the node hosts', async () => {
    const Room = entity('room', (_self, key) => ({ name: () => `room ${key}` }));
    const Queue = singleton('queue', () => ({}));
    const node = await nodes.start({ admin: {}, entities: [Room, Queue] });
    for (const key of ['1', '2']) await node.call(Room(key), 'name');
    const metrics = await metricsOf(node);
    const values = (name: string) =>
      Object.fromEntries(metrics(name).samples.map(({ labels, value }) => [labels.entity, value]));
    expect(values('entity_keys')).toEqual({ room: 2, queue: 1 });
    expect(values('entity_shards')).toEqual({ room: 1_024, queue: 1 });
    expect(values('entity_starts')).toEqual({ room: 2, queue: 1 });
    for (const name of ['entity_moves', 'entity_conflicts', 'entity_resent_calls'])
      expect(values(name), name).toEqual({ room: 0, queue: 0 });
  });

  it('shows the longest mailbox for each name: the name of the process, or else of its function', async () => {
    const node = await nodes.start({ admin: {} });
    const deaf = async (self: { signal: AbortSignal }) =>
      await new Promise((resolve) => self.signal.addEventListener('abort', resolve));
    const pids = [node.spawn(deaf, [], { name: 'the "slow"\n\\ one' }), node.spawn(deaf), node.spawn(deaf)];
    for (const [index, pid] of pids.entries()) for (let i = 0; i <= index; i++) node.send(pid, i);
    const { samples } = (await metricsOf(node))('mailbox_messages');
    expect(samples.map(({ labels, value }) => [labels.process, value])).toEqual([
      ['deaf', 3],
      ['the "slow"\n\\ one', 1],
    ]);
  });

  it('has the metrics that the reference lists, with the same descriptions', () => {
    const guide = readFileSync(new URL('../../../docs/reference/metrics.md', import.meta.url), 'utf8');
    const rows = [...guide.matchAll(/^\| `(beamish_\w+)` \| (\w+) \| (.+) \|$/gm)].map((match) =>
      match.slice(1),
    );
    expect(rows).toEqual(
      METRICS.map(({ name, type, help }) => [type === 'counter' ? `${name}_total` : name, type, help]),
    );
  });
});
