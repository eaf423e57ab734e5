import { EventEmitter, once } from 'node:events';
import { beforeAll, describe, expect, it } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { actor, entity } from '../../../src/index.ts';
import type { GroupList, NameList, ProcessView } from '../../../src/tools/admin/dashboard/messages.ts';
import { serveDashboard } from '../../../src/tools/admin/index.ts';
import { serve } from '../../../src/tools/admin/server.ts';
import { apiUrl, ask, buildDashboard, follow, httpRequest, tokenOf } from '../../support/dashboard.ts';
import { useNodes } from '../../support/nodes.ts';

const Stock = actor('stock', (_self, apples: number = 10) => ({ apples }));

beforeAll(buildDashboard);
const nodes = useNodes();

it('a page that fails, also after its first byte, ends only its own request', async () => {
  const fail = (): never => {
    throw new Error('no paper');
  };
  const errors: string[] = [];
  const pages = { '/early': fail, '/late': () => ({ events: fail }) };
  const server = await serve({ host: '127.0.0.1', port: 0 }, pages, (message) => errors.push(message));
  nodes.atEnd(() => server.stop());
  expect(await httpRequest(`${server.url}/early?token=secret`)).toMatchObject({ status: 500 });
  await expect(fetch(`${server.url}/late`).then((response) => response.text())).rejects.toThrow();
  expect(errors).toEqual(['cannot answer /early: no paper', 'cannot answer /late: no paper']);
});

it('the node logs why its metrics have failed, and its other pages go on', async () => {
  const env = platformEnv();
  const memory = () => {
    throw new Error('EMFILE');
  };
  const node = await nodes.start({
    admin: {},
    env: { ...env, host: { ...env.host, memory }, log: { write: nodes.write } },
  });
  const { origin } = new URL(node.adminUrl!);
  expect(await httpRequest(`${origin}/metrics`)).toMatchObject({ status: 500 });
  await nodes.logged(/\/metrics.*EMFILE/, 'ADMIN_SERVER_FAILED');
  expect(await httpRequest(`${origin}/live`)).toMatchObject({ status: 200 });
});

it('the events of a page end when its reader goes', async () => {
  const reader = new EventEmitter();
  const gone = once(reader, 'gone');
  const events = (write: (event: string) => void) => {
    write('data: 1\n\n');
    return () => void reader.emit('gone');
  };
  const server = await serve({ host: '127.0.0.1', port: 0 }, { '/': () => ({ events }) }, () => {});
  nodes.atEnd(() => server.stop());
  const response = await fetch(server.url);
  await response.body!.cancel();
  await gone;
});

describe('the server of the dashboard', () => {
  it('answers only with the token in adminUrl', async () => {
    const node = await nodes.start({ admin: {} });
    const { status, headers, text } = await httpRequest(node.adminUrl!);
    expect(status).toBe(200);
    expect(text).toMatch(/^<!doctype html>/);
    expect(text.length).toBeLessThan(150_000);
    expect(headers['content-security-policy']).toMatch(/^default-src 'none'; script-src 'sha256-/);
    for (const path of ['/', '/?token=', `${node.adminUrl}x`, '/api/live', '/api/process?pid=beamish'])
      expect(await httpRequest(new URL(path, node.adminUrl))).toMatchObject({
        status: 403,
        text: expect.stringMatching(/adminUrl/),
      });
  });

  it('refuses requests from other sites, and to host names that the option hosts does not list', async () => {
    const node = await nodes.start({ admin: { hosts: ['ops.example.com'] } });
    const statusFor = async (headers: Record<string, string>) =>
      (await httpRequest(node.adminUrl!, headers)).status;
    expect(await statusFor({ host: 'localhost:1234' })).toBe(200);
    expect(await statusFor({ host: '[::1]:1234', origin: 'http://[::1]:1234' })).toBe(200);
    expect(await statusFor({ host: 'ops.example.com' })).toBe(200);
    expect(await statusFor({ origin: 'https://ops.example.com' })).toBe(200);
    expect(await statusFor({ host: 'evil.example.com' })).toBe(403);
    expect(await statusFor({ host: '127.0.0.1.example.com' })).toBe(403);
    expect(await statusFor({ origin: 'https://evil.example.com' })).toBe(403);
    expect(await statusFor({ origin: 'null' })).toBe(403);
  });

  it('does not connect to a node because a request names it', async () => {
    const [node, other] = [await nodes.start({ admin: { write: true } }), await nodes.start()];
    other.spawn(Stock, [], { name: 'stock' });
    const place = { node: other.name, pid: 'stock' };
    const expected = { status: 502, text: expect.stringContaining(`${other.name}\\" is not connected`) };
    for (const path of ['process', 'processes', 'record'])
      expect(await httpRequest(apiUrl(node, path, place))).toMatchObject({
        status: 502,
        text: `"${other.name}" is not connected to this cluster`,
      });
    const messages = (await fetch(apiUrl(node, 'messages', place))).body!.getReader();
    expect(String(Buffer.from((await messages.read()).value!))).toContain('is not connected');
    await messages.cancel();
    for (const action of ['end', 'restart', 'stop', 'call']) {
      const body = JSON.stringify({ ...place, kill: true, method: 'get', args: [] });
      const headers = { 'x-beamish-token': tokenOf(node) };
      expect(await httpRequest(new URL(`api/${action}`, node.adminUrl), headers, body)).toMatchObject(
        expected,
      );
    }
    expect(other.nodes('connected')).toEqual([]);
  });

  it('shows a node whose log and processes contain invalid Unicode', async () => {
    const Room = entity('room', (_self, key) => ({
      fail() {
        throw new Error(`${key} is no name`);
      },
    }));
    const half = '👍'.slice(0, 1);
    const [node, other] = [await nodes.start({ admin: {} }), await nodes.start({ entities: [Room] })];
    await expect(other.call(Room(half), 'fail')).rejects.toThrow('is no name');
    await node.connect(other.name);
    const { events } = await follow(node, ({ nodes: found, events }) => {
      expect(found.map(({ error }) => error ?? '').join('')).toBe('');
      return events.some(({ text }) => text.includes('is no name'));
    });
    expect(events.some(({ node }) => node === other.name)).toBe(true);
  });

  it('shows only the beginning of a very long name', async () => {
    const node = await nodes.start({ admin: {} });
    const long = 'x'.repeat(1_000_000);
    const stock = node.spawn(Stock);
    await node.global.register(long, stock);
    node.groups.join(long, stock);
    expect((await ask<NameList>(node, 'names')).names[0]!.name.length).toBeLessThan(1_000);
    expect((await ask<GroupList>(node, 'groups')).groups[0]!.group.length).toBeLessThan(1_000);
  });

  it('shows a process whose state cannot be read', async () => {
    const node = await nodes.start({ admin: {} });
    const Broken = actor('broken', () => ({
      repair: () => {},
      get state() {
        throw new Error('out of order');
      },
    }));
    node.spawn(Broken, [], { name: 'broken' });
    const process = await ask<ProcessView>(node, 'process', { node: node.name, pid: 'broken' });
    expect(process).toMatchObject({ methods: ['repair'], state: 'cannot be read: out of order' });
  });

  it('shows no links of a node that has ended', { tags: 'slow' }, async () => {
    const [shop, depot] = [await nodes.start(), await nodes.start()];
    await shop.connect(depot.name);
    const node = await nodes.start({ hidden: true });
    const wrong: string[] = [];
    const env = platformEnv();
    const program = {
      env,
      self: undefined,
      epmdPort: nodes.epmdPort,
      cookie: nodes.cookie,
      gossip: [],
      usesTls: false,
      addressOf: () => undefined,
      connect: (name: string) => node.connect(name),
    };
    const options = { node, env, hosts: [], write: false, peer: shop.name, program };
    const server = await serveDashboard(
      { host: '127.0.0.1', port: 0 },
      { ...options, log: () => {}, failed: (message) => wrong.push(message) },
    );
    nodes.atEnd(() => server.stop());
    let isStopping = false;
    const { links } = await follow({ adminUrl: server.url }, ({ links, left = [] }) => {
      if (links.length === 1 && !isStopping) {
        isStopping = true;
        void shop.stop();
      }
      return left.some(({ name }) => name === shop.name);
    });
    expect({ isStopping, links }).toEqual({ isStopping: true, links: [] });
    expect(wrong).toEqual([]);
  });

  it('does not reconnect a node that somebody has disconnected', { tags: 'slow' }, async () => {
    const [node, other] = [await nodes.start({ admin: {} }), await nodes.start()];
    await node.connect(other.name);
    const joined: string[] = [];
    node.on('nodeup', (name) => joined.push(name));
    let left = 0;
    await follow(node, ({ sample, nodes: found }) => {
      if (sample !== undefined && found.length === 2) node.disconnect(other.name);
      if (found.length === 1) left += 1;
      return left === 3;
    });
    expect(joined).toEqual([]);
  });
});
