/** `node really.js STACK` runs an app without the simulator, on the loopback interface. It may need DATABASE_URL. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { STACKS } from './stacks.js';

const HOST = '127.0.0.1';
const TRIES = 300;

const stack = await STACKS[process.argv[2]]();
const { DATABASE_URL } = process.env;
if (stack.sql) {
  const pool = new pg.Pool({ connectionString: DATABASE_URL });
  await pool.query(stack.sql);
  await pool.end();
}

const servers = [createServer().listen(0, HOST), createServer().listen(0, HOST)];
await Promise.all(servers.map((server) => once(server, 'listening')));
const free = servers.map((server) => String(server.address().port));
for (const server of servers) server.close();
const ports = {};
function listen(name) {
  ports[name] ??= free.pop();
  return { HOST, PORT: ports[name] };
}
const at = (name) => `${HOST}:${listen(name).PORT}`;

for (const [file, { env, files }] of Object.values(stack.programs({ listen, at, DATABASE_URL }))) {
  // tsx does not write the metadata of decorators, so NestJS runs from its build.
  const main = resolve(file.replace('nest/src/main.ts', 'nest/dist/main.js'));
  const args = main.endsWith('.ts') ? ['--import', 'tsx', main] : [main];
  const child = spawn(process.execPath, args, { cwd: files, env, stdio: 'inherit' });
  child.on('exit', () => process.exit(1));
  process.on('exit', () => child.kill('SIGKILL'));
}

for (let tried = 1; ; tried++) {
  const name = `ada${tried}`;
  try {
    await stack.ask(at, name);
    await stack.kept?.(at, [name]);
    process.exit(0);
  } catch (error) {
    if (error.code === 'ERR_ASSERTION' || tried === TRIES) throw error;
    await sleep(200);
  }
}
