import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { STAMP } from '../../../src/durable/storage/backends/postgres/schema/tables.ts';
import { states } from '../../../src/index.ts';
import type { Io } from '../../../src/tools/cli/command.ts';
import { runProgram } from '../../../src/tools/cli/program.ts';
import { done } from '../../durable/entity/operations/states/cases.ts';
import { needs } from '../../support/needs.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { setUp } from './run-command.ts';
import { runStates, statesJson } from './run-states.ts';

describe('beamish states with PostgreSQL', needs('PostgreSQL'), () => {
  setUp();
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.create();
  });
  afterAll(() => server.close());
  const fill = (schema: string) => states(postgres(server.url, { schema })).put('cart/ada', 1);

  it('says for which stalled host it waits, and is refused when that host goes on', async () => {
    await fill('stall');
    await server.query(`INSERT INTO stall.hosts (run, node, creation, entities, number, renewed_at)
      VALUES ('run', 'shop@127.0.0.1', 1, '["cart"]', 1, now())`);
    const lines: string[] = [];
    const err = (line: string): void => {
      if (lines.push(line) === 1) void server.query("UPDATE stall.hosts SET number = 2 WHERE run = 'run'");
    };
    const args = ['states', 'remove', server.url, 'cart/ada', '--schema', 'stall'];
    expect(await runProgram(args, '0.0.0', { out: err, err } as unknown as Io)).toBe(1);
    expect(lines).toEqual([
      expect.stringMatching(/^beamish: shop@127.0.0.1 .* 11 s/),
      expect.stringContaining('shop@127.0.0.1 hosts cart'),
    ]);
  });

  it('changes nothing beside a frozen host that may have its lease, and says how long to wait', async () => {
    const frozen = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
    onTestFinished(() => void frozen.close());
    await once(frozen, 'listening');
    await fill('frozen');
    // The time lies ahead, so that a slow machine does not outlast the lease.
    await server.query(`INSERT INTO frozen.hosts (run, node, creation, port, entities, number, renewed_at)
      VALUES ('run', 'shop@127.0.0.1', 1, ${(frozen.address() as AddressInfo).port}, '["cart"]', 1, now() + '1 hour')`);
    await server.query(`UPDATE frozen.hosts SET stamp = ${STAMP}`);
    const { code, err } = await runStates('remove', server.url, 'cart/ada', '--schema', 'frozen');
    expect([code, err]).toEqual([
      1,
      expect.stringMatching(/shop@127.0.0.1 hosts cart .* is silent.* wait 11 s/),
    ]);
    expect(await server.query('SELECT key FROM frozen.states')).toEqual([{ key: 'ada' }]);
    expect(await server.query('SELECT run FROM frozen.hosts')).toEqual([{ run: 'run' }]);
  });

  it('names --table if there is no schema to read, and --repair for a damaged row', async () => {
    expect((await runStates('list', server.url)).err).toMatch(/there is no schema.*--table entities$/);
    expect((await runStates('remove', server.url, 'cart/ada')).err).not.toContain('--table');
    await fill('damaged');
    await server.query("UPDATE damaged.states SET bytes = '\\xc1c1'");
    expect((await runStates('show', server.url, 'cart/ada', '--schema', 'damaged')).err).toContain(
      '--repair',
    );
  });

  it('copies between two schemas through a module', async () => {
    await fill('old');
    const folder = mkdtempSync(join(tmpdir(), 'beamish-states-'));
    const module = join(folder, 'next.mjs');
    const from = JSON.stringify(
      join(import.meta.dirname, '../../../src/durable/storage/backends/postgres/index.ts'),
    );
    const storage = `postgres('${server.url}', { schema: 'next' })`;
    writeFileSync(module, `import { postgres } from ${from}; export const storage = ${storage};`);
    const copying = statesJson('copy', server.url, module, '--schema', 'old');
    expect(await copying.finally(() => rmSync(folder, { recursive: true }))).toEqual(done(1));
    expect(await server.query('SELECT key FROM next.states')).toEqual([{ key: 'ada' }]);
  });
});
