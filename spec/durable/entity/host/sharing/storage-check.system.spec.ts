/** The proof that hosts share a storage, with real nodes on each backend. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { entity, files, local, type Node, type Storage, sqlite } from '../../../../../src/index.ts';
import { compiled } from '../../../../support/compiled.ts';
import { needs } from '../../../../support/needs.ts';
import { Nodes } from '../../../../support/nodes.ts';
import { PostgresServer } from '../../../../support/postgres.ts';
import { seedsFor } from '../../../../support/seeds.ts';
import { slowExcept } from '../../../../support/slow.ts';
import { expectApart, hasStopped, type World } from './two-storages.ts';

let nodes: Nodes;
let root: string;
beforeEach(async () => {
  nodes = await Nodes.open();
  root = mkdtempSync(join(tmpdir(), 'beamish-storages-'));
  onTestFinished(async () => {
    await nodes.close();
    rmSync(root, { recursive: true, maxRetries: 5 });
  });
});

const Account = entity('account', { state: { balance: 0 } }, (self) => ({
  deposit: () => ++self.state.balance,
  host: () => self.node,
}));
const Room = entity('room', (self) => ({ host: () => self.node }));
const KEYS = Array.from({ length: 40 }, (_, at) => `k${at}`);
const callAll = async (node: Node, method: 'deposit' | 'host') =>
  new Set(await Promise.all(KEYS.map((key) => node.client(Account(key), { timeout: 60_000 })[method]())));

const worldOf = (storages: Pick<World, 'production' | 'copy'>): World => ({
  start: (name, options) => nodes.start({ ...options, name: nodes.name(name) }),
  run: (promise) => promise,
  pause: (ms) => sleep(ms),
  ...storages,
});

function onDisk(create: (path: string) => Storage): World {
  const production = join(root, 'production');
  mkdirSync(production);
  return worldOf({
    production: () => create(join(production, 'data')),
    copy: async () => {
      const copy = mkdtempSync(join(root, 'copy-'));
      cpSync(production, copy, { recursive: true });
      return () => create(join(copy, 'data'));
    },
  });
}

async function newServer(): Promise<PostgresServer> {
  const server = await PostgresServer.create();
  onTestFinished(async () => {
    await nodes.close();
    await server.close();
  });
  return server;
}

it('a second node with its own folder stops, and names both folders', async () => {
  const hostIn = (folder: string) => ({ entities: [Account], storage: local(join(root, folder)) });
  const first = await nodes.start(hostIn('one'));
  await callAll(first, 'deposit');
  const second = await nodes.start(hostIn('two'));
  await second.connect(first.name);
  await expect(callAll(second, 'deposit')).rejects.toThrow(/two different storages: .*two on .*one on /);
  expect([hasStopped(first), hasStopped(second)]).toEqual([false, true]);
  expect(await callAll(first, 'deposit')).toEqual(new Set([2]));
});

it('a caller accepts the next host of a folder that each release reaches by its own link', async () => {
  mkdirSync(join(root, 'shared'));
  const web = await nodes.start();
  for (const release of [1, 2]) {
    symlinkSync(join(root, 'shared'), join(root, `release-${release}`));
    const host = await nodes.start({ entities: [Account], storage: local(join(root, `release-${release}`)) });
    await host.connect(web.name);
    expect(await web.call(Account('ada'), 'deposit')).toBe(release);
    await host.stop({ drain: 5_000 });
  }
});

slowExcept(it, 0).each(['stopOnSignals', 'beamish start'])(
  'a node that stops for its folder exits with 1: %s',
  async (how) => {
    const first = await nodes.start({ entities: [Account], storage: local(join(root, 'one')) });
    await callAll(first, 'deposit');
    const [file, name] = [join(root, 'app.mjs'), nodes.name('second')];
    const { cookie, epmdPort } = nodes;
    const start = `await startNode({
    ...${JSON.stringify({ name, cookie, epmd: { port: epmdPort }, stopOnSignals: true })},
    entities: [Account],
    discovery: hosts(['${first.name}']),
  });`;
    writeFileSync(
      file,
      `import { entity, hosts, local, startNode } from '${pathToFileURL(compiled('src/index'))}';
    export const Account = entity('account', { state: { balance: 0 }, storage: local('two') }, () => ({}));
    setInterval(() => {}, 1_000);
    ${how === 'stopOnSignals' ? start : ''}`,
    );
    const flags = ['--name', name, '--cookie', cookie, '--epmd-port', `${epmdPort}`, '--peer', first.name];
    const command = [compiled('src/tools/cli/main'), 'start', '--no-gossip', '--load', file, ...flags];
    const ended = promisify(execFile)(process.execPath, how === 'stopOnSignals' ? [file] : command, {
      cwd: root,
    });
    onTestFinished(() => void ended.child.kill('SIGKILL'));
    await expect(ended).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/two different storages: .*two on .*one on /),
    });
  },
);

describe.each(seedsFor(1))('production stays apart from a copy, with seed %i', { tags: 'slow' }, (seed) => {
  it('in files()', () => expectApart(onDisk(files), seed));
  it('in local()', () => expectApart(onDisk(local), seed + 1_000));
  it('in sqlite()', () => expectApart(onDisk(sqlite), seed + 2_000));

  it('in postgres()', needs('PostgreSQL'), async () => {
    const server = await newServer();
    await server.query('CREATE DATABASE production');
    let copies = 0;
    const copy = async () => {
      const name = `copy${++copies}`;
      await server.query(`CREATE DATABASE ${name} TEMPLATE production`);
      return () => postgres(server.urlOf(name));
    };
    await expectApart(
      worldOf({ production: () => postgres(server.urlOf('production')), copy }),
      seed + 3_000,
    );
  });
});

describe('three hosts that start at once on PostgreSQL share the keys', needs('PostgreSQL'), () => {
  slowExcept(it, 0).each(['up', 'down'])('if the database is %s at their start', async (state) => {
    const server = await newServer();
    if (state === 'down') await server.stop();
    const hosts = await Promise.all(
      [1, 2, 3].map(() => {
        const storage = postgres(server.url);
        return nodes.start({ entities: [Account.with({ storage }), Room], discovery: storage.discovery() });
      }),
    );
    if (state === 'down') {
      await Promise.all(hosts.slice(1).map((host) => host.connect(hosts[0]!.name)));
      await expect(hosts[0]!.client(Account('a'), { timeout: 1_500 }).deposit()).rejects.toThrow();
      const rooms = hosts.map((host) => host.client(Room('lobby'), { timeout: 60_000 }).host());
      expect(new Set(await Promise.all(rooms)).size).toBe(1);
      await server.start();
    }
    for (const [at, host] of hosts.entries())
      expect(await callAll(host, 'deposit')).toEqual(new Set([at + 1]));
    await expect.poll(async () => (await callAll(hosts[0]!, 'host')).size).toBe(3);
    expect(nodes.log.filter(({ message }) => message.includes('different storages'))).toEqual([]);
  });
});
