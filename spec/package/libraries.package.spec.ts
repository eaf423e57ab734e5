/** Steps that return what real libraries return, in the project of a user. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { needs } from '../support/needs.ts';
import { npmInstall, run, sharedPackage } from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';

const PROGRAM = `
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { entity, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';
import { drizzle } from 'drizzle-orm/node-postgres';
import { pgTable, text } from 'drizzle-orm/pg-core';
import { Kysely, PostgresDialect } from 'kysely';
import pg from 'pg';

const pool = new pg.Pool({ connectionString: process.argv[2] });
await pool.query('create table credits (via text)');
const insert = (via) => pool.query('insert into credits values ($1)', [via]);
const server = createServer((_, response) => insert('fetch').then(() => response.end('ok'))).listen(0, '127.0.0.1');
await once(server, 'listening');

const Refund = entity('refund', { state: { isClosed: false } }, (self) => {
  const pay = self.task('pay', async ({ step, until }) => {
    await step('pg', () => insert('pg'));
    await step('kysely', () => new Kysely({ dialect: new PostgresDialect({ pool }) }).insertInto('credits').values({ via: 'kysely' }).execute());
    await step('drizzle', () => drizzle(pool).insert(pgTable('credits', { via: text() })).values({ via: 'drizzle' }));
    await step('fetch', () => fetch('http://127.0.0.1:' + server.address().port, { method: 'POST' }));
    await until('closed', (state) => state.isClosed);
  });
  return { start: () => pay.start(), close: () => (self.state.isClosed = true), status: () => pay.status };
});

for (const [method, wanted] of [['start', 'waiting'], ['status', 'waiting'], ['close', 'done']]) {
  const node = await startNode({ entities: [Refund], storage: postgres(pool), log: 'silent', epmd: { port: Number(process.argv[3]) } });
  const refund = node.client(Refund('1'), { timeout: 60_000 });
  await refund[method]();
  while (![wanted, 'stuck'].includes(await refund.status())) await sleep(20);
  console.log(await refund.status());
  await node.stop({ drain: 10_000 });
}
console.log((await pool.query('select via from credits')).rows.map(({ via }) => via).join(' '));
process.exit();
`;

it(
  'a step that returns the result of pg, Kysely, Drizzle or fetch runs once',
  needs('PostgreSQL'),
  async () => {
    const [project, server] = [
      mkdtempSync(join(tmpdir(), 'beamish-libraries-')),
      await PostgresServer.create(),
    ];
    onTestFinished(() => server.close().then(() => rmSync(project, { recursive: true })));
    writeFileSync(join(project, 'package.json'), '{}');
    writeFileSync(join(project, 'main.mjs'), PROGRAM);
    await npmInstall(project, (await sharedPackage()).filename, 'pg', 'kysely', 'drizzle-orm');
    const { stdout } = await run(process.execPath, ['main.mjs', server.url, `${await freePort()}`], project);
    expect(stdout).toBe('waiting\nwaiting\ndone\npg kysely drizzle fetch\n');
  },
);
