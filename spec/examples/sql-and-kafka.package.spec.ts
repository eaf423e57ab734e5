/** Runs the code of docs/app/sql-and-kafka.md and examples/existing-app in the project of a user, with the real libraries. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { blocksOf, compile } from '../support/guides.ts';
import { needs } from '../support/needs.ts';
import { keepErrorsOf } from '../support/output.ts';
import { npmInstall, run, sharedPackage } from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';
import { ROOT } from '../support/suites.ts';

const GUIDE = 'docs/app/sql-and-kafka.md';
const FOLDER = 'docs/app/sql-and-kafka';
const text = readFileSync(join(ROOT, GUIDE), 'utf8');
const blocksIn = (language: string, page = text) =>
  Array.from(page.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms')), ([, code]) => code!);
const [TABLES, TRIGGER, BACKLOG] = blocksIn('sql');
const [COMMANDS, CURL] = blocksIn('sh');

const EXAMPLE = join(ROOT, 'examples/existing-app');
const example = (name: string) => readFileSync(join(EXAMPLE, name), 'utf8');
const [TEST, SERVERS, PAYMENTS] = blocksIn('sh', example('README.md'));
const [ANSWERS] = blocksIn('text', example('README.md'));
const FILES = [
  ...blocksOf(ROOT, [GUIDE]),
  ...readdirSync(EXAMPLE)
    .filter((name) => name.endsWith('.mts'))
    .map((name) => ({ file: join(FOLDER, name), code: example(name) })),
];

const PROGRAM = `
import { exec } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { serve } from '@hono/node-server';
import { startNode } from 'beamish';
import { checkout as pg } from './checkout.mjs';
import { pool } from './pool.mjs';
import { routes } from './routes.mjs';
import { db, Order } from './shop.mjs';
import { checkout as drizzle } from './with-drizzle.mjs';
import { checkout as kysely } from './with-kysely.mjs';

const sh = (script, env) => promisify(exec)(script, { env: { ...process.env, ...env } }).then(({ stdout }) => stdout);
const until = async (sql) => { while ((await pool.query(sql)).rowCount === 0) await sleep(50); };
for (const [library, checkout] of Object.entries({ pg, kysely, drizzle })) {
  await checkout(library, 1e10).catch(() => console.log(library, 'rolled back'));
  await checkout(library, 100);
}
await pool.query(${JSON.stringify(TRIGGER)});
await pool.query("INSERT INTO orders VALUES ('trigger', 100)");
console.log((await pool.query(${JSON.stringify(BACKLOG)})).rows.map((row) => row.count + ' ' + row.entity).join());
const node = await startNode({ entities: [Order], storage: db });
await until("SELECT FROM invoices WHERE cents = 100 HAVING count(*) = 4");
console.log((await pool.query('SELECT order_id FROM invoices WHERE cents = 100 ORDER BY 1')).rows.map((row) => row.order_id).join());

const server = serve({ fetch: routes(node, 'secret').fetch, port: 0, hostname: '127.0.0.1' });
await once(server, 'listening');
const [curl, env] = [${JSON.stringify(CURL)}, { TOKEN: 'secret', SHOP_URL: 'http://127.0.0.1:' + server.address().port, no_proxy: '*' }];
console.log(await sh(curl, env), await sh(curl, env), await sh(curl, { ...env, TOKEN: 'wrong' }));
for (const [key, cents] of [['payment-7', 600], ['other', -1], ['other', '1']]) {
  const headers = { authorization: 'Bearer secret', 'idempotency-key': key };
  console.log((await fetch(env.SHOP_URL + '/orders/42/payments', { method: 'POST', headers, body: JSON.stringify({ cents }) })).status);
}

await pool.query(db.send(Order('42')).pay(-1));
for (const command of ${JSON.stringify(COMMANDS!.trim().split('\n'))}) {
  await until('SELECT FROM beamish.entity_sends WHERE stuck_at IS NOT NULL');
  console.log((await sh(command)).trim());
}
await node.stop();
process.exit();
`;

describe('the page "SQL, HTTP and Kafka"', needs('PostgreSQL'), () => {
  let project: string;
  let server: PostgresServer;
  let variables: string[];
  const inProject = (...command: string[]) => run('env', [...variables, ...command], join(project, FOLDER));

  beforeAll(async () => {
    [project, server] = [mkdtempSync(join(tmpdir(), 'beamish-existing-')), await PostgresServer.create()];
    variables = [
      `DATABASE_URL=${server.url}`,
      `PATH=${process.env.PATH}:${server.bin}`,
      `ERL_EPMD_PORT=${await freePort()}`,
      'BEAMISH_COOKIE=cookie-of-the-existing-app',
      'BEAMISH_STRICT=1',
    ];
    writeFileSync(join(project, 'package.json'), '{}');
    const libraries = [
      'pg',
      'kysely',
      'drizzle-orm',
      'hono',
      '@hono/node-server',
      '@types/pg',
      '@types/node@26',
    ];
    await npmInstall(project, (await sharedPackage()).filename, ...libraries);
    await compile(project, FILES, ['--skipLibCheck']);
    await inProject(
      'bash',
      '-o',
      'pipefail',
      '-c',
      'npx beamish schema | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"',
    );
    await server.query(TABLES!);
  });
  afterAll(async () => {
    await server?.close();
    rmSync(project, { recursive: true, force: true });
  });

  it('has a simulation that passes', async () => {
    await expect(inProject(process.execPath, 'shop-test.mjs')).resolves.toBeDefined();
  });

  it('has an example whose tests pass against PostgreSQL', async () => {
    expect((await inProject('sh', '-c', TEST!)).stdout).toMatch(/ pass 3$/m);
  });

  it('starts workflows with each library and from a trigger, answers curl, and handles a stuck send', async () => {
    writeFileSync(join(project, FOLDER, 'main.mjs'), PROGRAM);
    expect((await inProject(process.execPath, 'main.mjs')).stdout.trim().split('\n')).toEqual([
      ...['pg rolled back', 'kysely rolled back', 'drizzle rolled back'],
      '4 order',
      'drizzle,kysely,pg,trigger',
      '{"paid":500} {"paid":500} Unauthorized',
      ...['409', '422', '400'],
      'task inbox:sql of order/42 was retried',
      'task inbox:sql of order/42 has dropped its first send',
    ]);
    expect(await server.query('SELECT FROM beamish.entity_sends')).toEqual([]);
  });

  it('has an example whose two servers count a payment once, also after one is killed', async () => {
    const ports = { 8080: await freePort(), 8081: await freePort() };
    const withPorts = (script: string) => script.replace(/808[01]/g, (port) => ports[port]);
    const servers = [];
    for (const command of withPorts(SERVERS!).trim().split('\n')) {
      const child = spawn('env', [...variables, ...command.split(' ')], { cwd: join(project, FOLDER) });
      keepErrorsOf(child);
      const ended = once(child, 'exit');
      const kill = async () => {
        child.kill('SIGKILL');
        await ended;
      };
      onTestFinished(kill);
      servers.push({ kill });
      await once(child.stdout, 'data');
    }
    const pay = async (script: string) =>
      (await inProject('no_proxy=*', 'sh', '-c', withPorts(script))).stdout.replace(
        /:".*"} 409/,
        ':"…"} 409',
      );

    expect(await pay(PAYMENTS!)).toBe(ANSWERS);
    await servers[0].kill();
    expect(await pay(PAYMENTS!.replace('8080', '8081'))).toBe(ANSWERS);
  });
});
