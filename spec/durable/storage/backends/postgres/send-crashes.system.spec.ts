/** Sends from SQL count crashes. `spec/durable/entity/key/deaths/` has the rules, which they share with steps. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ClusterTasks, UNFINISHED } from '../../../../../src/durable/entity/operations/cluster-tasks.ts';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { entity, type Node, ReplyError } from '../../../../../src/index.ts';
import { Inspector } from '../../../../../src/tools/inspect/index.ts';
import { compiled } from '../../../../support/compiled.ts';
import { needs } from '../../../../support/needs.ts';
import { useNodes } from '../../../../support/nodes.ts';
import { containing, newSchema, useServer } from './server.ts';

/** The other keys are slower than `bad`, so each one that begins beside it is under way at its crash. */
const PROGRAM = `
  const [library, storage, url, schema, options] = JSON.parse(process.argv[1]);
  const { entity, startNode } = await import(library);
  const { postgres } = await import(storage);
  const Job = entity('job', { state: { runs: 0 } }, (self, key) => ({
    run: async () => {
      await new Promise((resolve) => setTimeout(resolve, key === 'bad' ? 200 : 600));
      if (key === 'bad') process.exit(7);
      self.state.runs += 1;
    },
  }));
  const node = await startNode({ ...options, entities: [Job], storage: postgres(url, { schema }) });
  process.stdin.resume().on('end', () => node.stop().then(() => process.exit(0)));`;

let begun: string[];
const Job = entity('job', { state: { runs: 0 } }, (self, key) => ({
  run: () => {
    begun.push(key);
    self.state.runs += 1;
  },
  hang: () => begun.push(key) && new Promise(() => {}),
  fail: () => Promise.reject(new Error('a bug')),
  refuse: () => Promise.reject(new ReplyError('no')),
  runs: () => self.state.runs,
}));

describe('with a server', { ...needs('PostgreSQL'), tags: 'slow' }, () => {
  const running = useServer();
  let schema: string;
  const query = (sql: string, ...values: unknown[]) => running.server.query(sql, values);
  const nodes = useNodes();
  beforeEach(async () => {
    begun = [];
    schema = newSchema();
    await query(schemaScript(schema));
  });

  const send = (key: string, method: string, deaths = 0) =>
    query(
      `INSERT INTO ${schema}.entity_sends (entity, key, method, marks) VALUES ('job', $1, $2, $3)`,
      key,
      method,
      deaths === 0 ? null : Array.from({ length: deaths }, (_, at) => `gone@host ${at}`),
    );
  const rows = () =>
    query(`SELECT key, cardinality(marks) AS marks, stuck_at IS NOT NULL AS stuck, failures > 0 AS failed
      FROM ${schema}.entity_sends ORDER BY number`);
  const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 45_000, interval: 25 });
  const hasRows = (...expected: object[]) =>
    eventually(async () => expect(await rows()).toMatchObject(expected));
  const host = () => ({ entities: [Job], storage: postgres(running.server.url, { schema }) });
  const tools = (node: Node) => ClusterTasks.at(new Inspector(node, 45_000), node.name);

  it('only the send that ends its OS process is stuck after five crashes, until a retry', {
    timeout: 180_000,
  }, async () => {
    const keys = ['a', 'b', 'bad', 'c'];
    for (const key of [...keys, 'bad']) await send(key, 'run');
    const { env: _, ...options } = nodes.options();
    const plan = [
      compiled('src/index'),
      compiled('src/durable/storage/backends/postgres/index'),
      running.server.url,
      schema,
      options,
    ];
    const codes: number[] = [];
    while (codes.length < 7 && !codes.includes(0)) {
      const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM, JSON.stringify(plan)]);
      onTestFinished(() => void child.kill('SIGKILL'));
      for (const stream of [child.stdout, child.stderr])
        stream.on('data', (text) => /CRASH_LOOP_STUCK/.test(text) && child.stdin.end());
      codes.push((await once(child, 'close'))[0]);
    }
    expect(codes).toEqual([7, 7, 7, 7, 7, 0]);

    // A deploy does not resume it.
    const node = await nodes.start(host());
    await send('later', 'run');
    await hasRows({ key: 'bad', stuck: true }, { key: 'bad', stuck: false });
    expect(begun).toEqual(['later']);
    const cluster = await tools(node);
    const { tasks } = await cluster.list({
      entity: undefined,
      statuses: UNFINISHED,
      after: undefined,
      limit: 9,
    });
    expect(tasks).toMatchObject([
      { key: 'bad', task: 'inbox:sql', status: 'stuck', step: 'run', error: containing('has died 5 times') },
    ]);
    await cluster.command({ entity: 'job', key: 'bad', task: 'inbox:sql' }, 'retry');
    await hasRows();
    const runs = await Promise.all(keys.map((key) => node.client(Job(key)).runs()));
    expect(runs).toEqual([1, 1, 2, 1]);
  });

  it('a retry does not repeat a send that had committed before the crashes', async () => {
    await send('a', 'run');
    const [{ id }] = (await query(`SELECT id FROM ${schema}.entity_sends`)) as [{ id: string }];
    const node = await nodes.start(host());
    await hasRows();
    await query(
      `INSERT INTO ${schema}.entity_sends (entity, key, method, id, since, marks)
      VALUES ('job', 'a', 'run', $1, $2, '{1,2,3,4,5}')`,
      id,
      Date.now(),
    );
    await hasRows({ stuck: true });
    await (await tools(node)).command({ entity: 'job', key: 'a', task: 'inbox:sql' }, 'retry');
    await hasRows();
    expect(await node.client(Job('a')).runs()).toBe(1);
  });

  it('a failed attempt keeps its mark, but a refusal and a graceful stop take it back', async () => {
    await send('hangs', 'hang');
    await send('fails', 'fail', 1);
    await send('refuses', 'refuse');
    await send('waits', 'run', 4);
    const node = await nodes.start(host());
    await nodes.logged(/job\/waits.*runs alone/);
    await hasRows({ marks: 1 }, { marks: 2, failed: true }, { marks: null, stuck: true }, { marks: 4 });
    await node.stop({ drain: 0 });
    expect((await rows()).map(({ marks }) => marks)).toEqual([null, 1, null, 4]);
  });

  it('no other send begins beside a last trial, and a graceful stop does not make that one stuck', async () => {
    await send('last', 'hang', 4);
    const node = await nodes.start(host());
    await eventually(() => expect(begun).toEqual(['last']));
    await send('other', 'run');
    await hasRows({ marks: 5 }, { marks: 1 });
    expect(await node.client(Job('other')).runs()).toBe(0);
    await node.stop({ drain: 0 });
    expect(await rows()).toMatchObject([{ marks: 4, stuck: false }, { marks: null }]);
  });
});
