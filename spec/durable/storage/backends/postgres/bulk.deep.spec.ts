/** Two hosts work through jobs beside their users. `BEAMISH_SCALE=2` gives 100,000 jobs instead of 50,000. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildSync } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { needs } from '../../../../support/needs.ts';
import { keepOutput } from '../../../../support/output.ts';
import { freePort } from '../../../../support/ports.ts';
import { ROOT } from '../../../../support/suites.ts';
import type { Seen } from './busy-host.ts';
import { useServer } from './server.ts';

const SCALE = Number(process.env.BEAMISH_SCALE ?? 1);
/** The hosts have shared out their shards by then. */
const BALANCE_MS = 5_000;

describe('two hosts', needs('PostgreSQL'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const outfile = join(process.env.BEAMISH_COMPILED!, 'busy-host.mjs');
  beforeAll(() => {
    const entryPoints = [join(ROOT, 'spec/durable/storage/backends/postgres/busy-host.ts')];
    buildSync({ entryPoints, outfile, bundle: true, packages: 'external', platform: 'node', format: 'esm' });
  });
  afterAll(() => rmSync(outfile));

  /** Returns a function that tells the host about its users, and resolves with what the host has seen. */
  async function startHost(name: string): Promise<(users?: object) => Promise<Seen>> {
    const options = { name, cookie: 'cookie-of-the-shop', epmd: { port: await freePort() } };
    const host = fork(outfile, [running.server.url, JSON.stringify(options)], { execArgv: [], silent: true });
    for (const stream of [host.stdout!, host.stderr!]) stream.on('data', (text) => keepOutput(String(text)));
    const exit = once(host, 'exit');
    onTestFinished(async () => void (host.kill('SIGKILL') && (await exit)));
    const answer = async (): Promise<Seen> => {
      const [seen] = await Promise.race([once(host, 'message'), exit]);
      expect([host.exitCode, host.signalCode]).toEqual([null, null]);
      return seen;
    };
    await answer();
    return (users = {}) => {
      host.send(users);
      return answer();
    };
  }

  it.each([
    { what: 'many small jobs', jobs: 50_000 * SCALE, ms: 0, users: 4, pauseMs: 100 },
    {
      what: 'jobs that compute for 300 ms',
      jobs: Math.max(100, 400 * SCALE),
      ms: 300,
      users: 4,
      pauseMs: 100,
    },
    { what: 'jobs, while users call without a pause', jobs: 10_000 * SCALE, ms: 1, users: 64, pauseMs: 0 },
  ])(
    'keep their keys, run each step once and answer each call during $what',
    { timeout: 1_800_000 },
    async ({ jobs, ms, users, pauseMs }) => {
      await query('DROP SCHEMA IF EXISTS beamish CASCADE');
      const hosts = await Promise.all(['a@127.0.0.1', 'b@127.0.0.1'].map(startHost));
      await sleep(BALANCE_MS);
      await Promise.all(hosts.map((ask) => ask({ users, pauseMs })));
      const before = await Promise.all(hosts.map((ask) => ask()));
      await query(`SELECT beamish.send('job', n::text, 'add', '[${ms}]') FROM generate_series(1, ${jobs}) n`);
      const done = "SELECT count(*)::int FROM beamish.states WHERE state->'done' = 'true'";
      let after: Seen[];
      for (let isOver = false; !isOver;) {
        await sleep(1_000);
        isOver = (await query(done))[0]!.count === jobs;
        after = await Promise.all(hosts.map((ask) => ask()));
        expect(after.flatMap(({ failures }) => failures)).toEqual([]);
      }
      expect(after![0]!.steps + after![1]!.steps).toBe(jobs);
      for (const [at, { steps, cartStarts, answers }] of after!.entries()) {
        expect(steps).toBeGreaterThan(0);
        expect(cartStarts).toBe(before[at]!.cartStarts);
        expect(answers).toBeGreaterThan(before[at]!.answers + users);
      }
    },
  );
});
