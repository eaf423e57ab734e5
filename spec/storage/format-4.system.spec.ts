/** Runs with a context in each built-in storage, and what 0.1.0 makes of them. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import * as current from '../../src/index.ts';
import { postgres } from '../../src/storage/postgres/index.ts';
import { contextJob } from '../entity/tasks/context-job.ts';
import { needs, needsSqlite } from '../support/needs.ts';
import { Nodes } from '../support/nodes.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';
import { EarlierRelease, needsCommit } from '../support/releases/earlier.ts';

type Release = typeof current & { postgres: typeof postgres };
const latest: Release = { ...current, postgres };
const SOON = { timeout: 30_000 };

describe('runs with a context and 0.1.0', needsCommit('bcbbec1e'), () => {
  let built: EarlierRelease;
  let earlier: Release;
  let nodes: Nodes;
  let folder: string;
  beforeAll(async () => {
    built = await EarlierRelease.build('bcbbec1e', ['postgres']);
    earlier = await built.load();
  });
  afterAll(() => built.remove());
  beforeEach(async () => {
    nodes = await Nodes.open();
    folder = mkdtempSync(join(tmpdir(), 'beamish-format-4-'));
  });
  afterEach(async () => {
    await nodes.close();
    rmSync(folder, { recursive: true });
  });

  async function start(release: Release, storage: current.Storage, more = {}, options = { context: true }) {
    const Job = contextJob(release, release === latest ? options : {});
    const node = await release.startNode(nodes.options({ entities: [Job], storage, ...more }));
    nodes.atEnd(() => node.stop());
    const job = (key: string) => node.client(Job(key), SOON);
    const begin = async (key: string, context: current.CallContext) => {
      await release.withContext(context, () => job(key).start());
      await expect.poll(() => job(key).status(), SOON).toBe('waiting');
    };
    const finish = async (key: string) => {
      await job(key).go();
      await expect.poll(() => job(key).status(), SOON).toBe('done');
      return job(key).outcome();
    };
    return { node, job, begin, finish };
  }

  async function rollsBack(storageOf: (release: Release) => current.Storage) {
    const first = await start(latest, storageOf(latest));
    for (const user of ['ada', 'ended']) await first.begin(user, { user });
    await first.begin('plain', {});
    await first.finish('ended');
    await first.node.stop();

    const old = await start(earlier, storageOf(earlier));
    await expect(old.job('ada').go()).rejects.toThrow(/job\/ada .*update this node/);
    expect(await old.finish('plain')).toBe('ReplyError ReplyError 3 undefined');
    expect(await old.job('ended').outcome()).toBe('Declined DECLINED 3 ended');
    await old.node.stop();
    const stored = earlier.states(storageOf(earlier));
    expect(await stored.list('job')).toEqual(['job/ada', 'job/ended', 'job/plain']);
    await expect(stored.put('job/ada', {})).rejects.toThrow('format 4');

    const storage = storageOf(latest);
    expect(JSON.stringify(await current.states(storage).show('job/ada'))).not.toContain('user');
    const copy = current.memory();
    await current.states(storage).copy(copy, { entities: ['job'] });
    for (const each of [storage, copy]) {
      const next = await start(latest, each);
      expect(await next.finish('ada')).toBe('Declined DECLINED 3 ada');
      await next.node.stop();
    }
  }

  it('0.1.0 refuses only such a key in files(), and leaves it whole', () =>
    rollsBack(({ files }) => files(folder)));

  it('0.1.0 refuses only such a key in sqlite(), and leaves it whole', needsSqlite, () =>
    rollsBack(({ sqlite }) => sqlite(join(folder, 'states.db'))),
  );

  it('0.1.0 refuses only such a key in postgres(), and leaves it whole', needs('PostgreSQL'), async () => {
    const server = await PostgresServer.create();
    try {
      await rollsBack((release) => release.postgres(server.url));
    } finally {
      await server.close();
    }
  });

  const shardsOf = ({ node }: { node: current.Node }) => node.inspect().entities.hosted.job!.shards;
  const joining =
    (port: number, oldName = 'a') =>
    (release: Release, options?: { context: boolean }) => {
      const discovery = release.gossip({ port, multicastIf: '127.0.0.1' });
      const name = nodes.name(release === earlier ? oldName : 'm');
      return start(release, release.copies(3), { discovery, name }, options);
    };

  // The host with the smallest name is the coordinator.
  it.each(['a', 'z'])(
    'with copies(), such keys move to a new host, and not to one with 0.1.0 named %s',
    {
      timeout: 90_000,
    },
    async (oldName) => {
      const add = joining(await freePort(), oldName);
      const first = await add(latest);
      const users = ['ada', 'bob', 'cyd', 'dan', 'eve', 'fay'];
      await Promise.all(users.map((user) => first.begin(user, { user })));
      const old = await add(earlier);
      const second = await add(latest);
      await expect.poll(() => shardsOf(second), SOON).toBeGreaterThan(300);
      await first.node.stop({ drain: 30_000 });
      expect(await Promise.all(users.map(old.finish))).toEqual(
        users.map((user) => `Declined DECLINED 3 ${user}`),
      );
      expect(shardsOf(old)).toBe(0);
    },
  );

  it('the shards of a lost host go to a host that reads them', { timeout: 90_000 }, async () => {
    const add = joining(await freePort(), 'z');
    const first = await add(latest);
    await first.begin('zoe', { user: 'zoe' });
    const [old, second] = [await add(earlier), await add(latest)];
    await expect.poll(() => shardsOf(second), SOON).toBeGreaterThan(300);
    const users = ['ada', 'bob', 'cyd', 'dan', 'eve', 'fay'];
    await Promise.all(users.map((user) => first.begin(user, { user })));
    await first.node.stop();
    await expect.poll(() => shardsOf(second), SOON).toBe(1_024);
    expect(await Promise.all(users.map(old.finish))).toEqual(
      users.map((user) => `Declined DECLINED 3 ${user}`),
    );
  });

  it('a host with 0.1.0 gets its share of an entity without the option', { timeout: 90_000 }, async () => {
    const add = joining(await freePort());
    await (await add(latest, { context: false })).begin('ada', { user: 'ada' });
    const old = await add(earlier);
    await expect.poll(() => shardsOf(old), SOON).toBeGreaterThan(300);
  });
});
