/** Ordinary apps of popular frameworks, really and in the simulator, with the packed package. It downloads from npm. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { needs } from '../../support/needs.ts';
import { npmInstall, sharedPackage } from '../../support/packed.ts';
import { freePort } from '../../support/ports.ts';
import { PostgresServer } from '../../support/postgres.ts';

const NEST_OPTIONS = '--skip-install --skip-git --skip-skills --no-observe --no-interactive -p npm';

const STACKS = [
  {
    title: 'the NestJS starter',
    name: 'nest',
    build: `nest new nest ${NEST_OPTIONS} && cd nest && nest build`,
  },
  { title: 'Express with Sequelize, dotenv and bcrypt', name: 'express', hasDatabase: true },
  { title: 'Fastify with autoload', name: 'fastify' },
  { title: 'Next.js standalone', name: 'next', build: 'cd next && next build' },
  {
    title: 'Drizzle with migrations',
    name: 'drizzle',
    hasDatabase: true,
    build: 'cd drizzle && drizzle-kit generate --name notes',
  },
  {
    title: 'Prisma',
    name: 'prisma',
    hasDatabase: true,
    // Without the variable, Prisma downloads its schema engine, which `generate` does not use.
    build: 'cd prisma && touch no-engine && PRISMA_SCHEMA_ENGINE_BINARY=no-engine prisma generate',
  },
  { title: 'Apollo', name: 'apollo' },
  { title: 'grpc-js', name: 'grpc' },
  { title: 'socket.io with two servers', name: 'socket.io', hasDatabase: true },
  { title: 'aedes with mqtt.js', name: 'mqtt' },
];

let folder: string;
/** The process groups of commands that have not ended. */
const running = new Set<number>();

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'beamish-stacks-'));
  cpSync(join(import.meta.dirname, 'stacks'), folder, { recursive: true });
  // Prisma's install script downloads from another host, and no other package needs its script.
  await npmInstall(folder, '--ignore-scripts', (await sharedPackage()).filename);
});

afterAll(() => {
  for (const group of running) process.kill(-group, 'SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

/** Runs a command of the shell in the project, without the variables of the test. */
async function shell(command: string, variables = {}): Promise<{ code: number | null; output: string }> {
  const env = {
    PATH: `${join(folder, 'node_modules/.bin')}:${process.env.PATH}`,
    HOME: process.env.HOME,
    NO_COLOR: '1',
    NEXT_TELEMETRY_DISABLED: '1',
    // Prisma's telemetry.
    CHECKPOINT_DISABLE: '1',
    ...variables,
  };
  const child = spawn('sh', ['-c', command], { cwd: folder, env, detached: true });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  running.add(child.pid!);
  const [code] = await once(child, 'close');
  running.delete(child.pid!);
  return { code, output };
}

async function expectSuccess(command: string, variables = {}): Promise<void> {
  const { code, output } = await shell(command, variables);
  expect(code, output).toBe(0);
}

for (const { title, name, build, hasDatabase } of STACKS)
  describe(title, () => {
    if (build !== undefined) beforeAll(() => expectSuccess(build));

    it('the app works without the simulator', hasDatabase ? needs('PostgreSQL') : {}, async () => {
      const server = hasDatabase ? await PostgresServer.create() : undefined;
      onTestFinished(() => server?.close());
      await expectSuccess(`node really.js ${name}`, { DATABASE_URL: server?.url });
    });

    it('the app answers, also after a crash and after a stop, and one seed gives one timeline', () =>
      expectSuccess(`node simulated.js ${name} restart`));

    it('the app passes 20 seeds of explore', () => expectSuccess(`node simulated.js ${name} explore`));
  });

describe("socket.io's adapter for PostgreSQL, set up as in its guide", () => {
  it('the server ends when its database restarts', needs('PostgreSQL'), async () => {
    const server = await PostgresServer.create();
    onTestFinished(() => server.close());
    const variables = { DATABASE_URL: server.url, PORT: String(await freePort()) };
    const ended = shell('node socket.io/as-in-the-guide.js', variables);
    const listeners = "select from pg_stat_activity where query like 'LISTEN%' and state = 'idle'";
    await expect.poll(() => server.query(listeners)).toHaveLength(1);
    await server.restart();
    expect(await ended).toEqual({ code: 1, output: expect.stringContaining("Unhandled 'error' event") });
  });

  it('explore finds that bug', async () => {
    const { code, output } = await shell('node simulated.js socket.io-guide explore');
    expect(output).toMatch(/ended: uncaught error: .*(ECONNRESET|Connection terminated)/);
    expect(code).toBe(1);
  });
});

describe('explore with its default settings', () => {
  it.each([
    ['keeps its data only in a module', 'in-module', /the confirmed note \w+ is lost/],
    ['answers before its write is synced', 'unsynced', /the confirmed note \w+ is lost/],
    ['parses each chunk as a message', 'chunks', /echo\S* ended: uncaught error: .*SyntaxError/s],
  ])('it finds a service that %s', async (_, service, message) => {
    const { code, output } = await shell(`node bugs/explore.js ${service}`);
    expect(output).toMatch(message);
    expect(code).toBe(1);
  });

  it.each([
    ['syncs its file before it answers', 'synced'],
    ['parses whole lines', 'lines'],
  ])('it passes a service that %s', (_, service) => expectSuccess(`node bugs/explore.js ${service}`));
});
