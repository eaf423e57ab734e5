/** Sends from SQL whose arguments take much more heap than text. */
import { spawn } from 'node:child_process';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { compiled } from '../../../../support/compiled.ts';
import { naming } from '../../../../support/messages.ts';
import { needs } from '../../../../support/needs.ts';
import { newSchema, useServer } from './server.ts';

const PROGRAM = `
  const [library, storage, url, schema] = JSON.parse(process.argv[1]);
  const { entity, startNode } = await import(library);
  const { postgres } = await import(storage);
  const Track = entity('track', { state: {} }, (self, key) => ({
    add: async (points) => {
      await new Promise((resolve) => setTimeout(resolve, 20));
      console.log(key, points.length);
    },
  }));
  const db = postgres(url, { schema });
  const place = { name: 'a@127.0.0.1', listen: { host: '127.0.0.1', port: 0 }, epmd: { mode: 'off' } };
  await startNode({ ...place, cookie: 'only-for-this-test', entities: [Track], storage: db });`;

describe('with a server', { ...needs('PostgreSQL'), tags: 'slow' }, () => {
  const running = useServer();

  it('a node delivers the sends that fit its heap one by one, and one that cannot fit is stuck', {
    timeout: 150_000,
  }, async () => {
    const schema = newSchema();
    const query = (sql: string) => running.server.query(sql);
    const send = (name: string, keys: number, point: string, points: number) =>
      query(`SELECT ${schema}.send('track', '${name}' || n, 'add', args) FROM generate_series(1, ${keys}) n,
        (SELECT ('[[' || repeat('${point},', ${points - 1}) || '${point}]]')::jsonb AS args OFFSET 0) a`);
    await query(schemaScript(schema));
    await send('heavy', 3, '[[[[1]]]]', 150_000);
    await send('light', 50, '[[[[1]]]]', 10_000);
    await send('huge', 1, '[[[[1]]]]', 650_000);
    const paths = [compiled('src/index'), compiled('src/durable/storage/backends/postgres/index')];
    const args = JSON.stringify([...paths, running.server.url, schema]);
    const flags = ['--max-old-space-size=128', '--input-type=module'];
    const child = spawn(process.execPath, [...flags, '-e', PROGRAM, args]);
    onTestFinished(() => void child.kill('SIGKILL'));
    let printed = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (printed += text));
    const rows = () => query(`SELECT key, error, stuck_at IS NOT NULL AS stuck FROM ${schema}.entity_sends`);
    const hasEnded = async () => child.signalCode !== null || (await rows()).every(({ stuck }) => stuck);
    await vi.waitUntil(hasEnded, { timeout: 100_000, interval: 250 }).catch(() => {});
    expect(await rows(), printed).toEqual([
      {
        key: 'huge1',
        stuck: true,
        error: expect.stringMatching(naming('not fit', 'heap of 128 MB')),
      },
    ]);
    expect([printed.match(/heavy\d 150000/g)?.length, printed.match(/light\d+ 10000/g)?.length]).toEqual([
      3, 50,
    ]);
  });
});
