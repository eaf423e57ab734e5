/** Rolling deploys of real OS processes, under jobs with their real durations. Each deploy takes about a minute. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import * as beamish from '../../../../src/index.ts';
import { planOf, steadyJobs } from '../../../properties/workloads/steady-jobs.ts';
import { compiled } from '../../../support/compiled.ts';
import { needs } from '../../../support/needs.ts';
import { Nodes } from '../../../support/nodes.ts';
import { Program } from '../../../support/program.ts';
import { runs } from '../../../support/seeds.ts';
import { newSchema, useServer } from '../../storage/backends/postgres/server.ts';

const DEPLOYS = runs(4);
/** The machine may be busy. `deploysRepeatNothing` shows that the default timeouts are enough. */
const PATIENT = { timeout: 60_000 };
const { Job, Desk } = steadyJobs(beamish, () => {});

/** All hosts find each other through the port mapper of the client, which stays. */
async function deployUnderLoad(count: number, storage: object) {
  const nodes = await Nodes.open();
  const client = await nodes.start();
  const programs: Program[] = [];
  const startProgram = async (others: readonly string[]) => {
    const name = nodes.name('host');
    const options = {
      name,
      cookie: nodes.cookie,
      epmd: { port: nodes.epmdPort },
      peers: [client.name, ...others],
    };
    const program = new Program([
      process.execPath,
      compiled('spec/durable/entity/host/deployed'),
      JSON.stringify({ ...storage, ...options }),
    ]);
    programs.push(program);
    await program.until((lines) => lines.includes('started'));
    return { name, program };
  };
  const hosts: Awaited<ReturnType<typeof startProgram>>[] = [];
  const addHost = async () => hosts.push(await startProgram(hosts.map(({ name }) => name)));
  while (hosts.length < count) await addHost();

  const [calls, failures] = [[] as Promise<unknown>[], [] as string[]];
  let jobs = 0;
  const traffic = setInterval(() => {
    const key = `${jobs++}`;
    for (const call of [
      client.client(Job(key), PATIENT).start(planOf(Math.random, 20_000)),
      client.client(Desk(key), PATIENT).ask(PATIENT),
    ])
      calls.push(call.catch(({ message }) => failures.push(message)));
  }, 1_000);
  try {
    for (let left = DEPLOYS * count; left > 0; left -= 1) {
      await sleep(2_000);
      await addHost();
      await sleep(2_000);
      await hosts.shift()!.program.end('SIGTERM');
    }
    clearInterval(traffic);
    await Promise.all(calls);
    for (let key = 0; key < jobs && failures.length === 0; key += 1)
      while ((await client.client(Job(`${key}`), PATIENT).status()) !== 'done') await sleep(500);
  } finally {
    clearInterval(traffic);
    await Promise.all(hosts.map(({ program }) => program.end('SIGKILL')));
    await nodes.close();
  }
  const lines = programs.flatMap((program) => program.lines);
  const steps = lines.filter((line) => line.startsWith('step '));
  console.log(`${count} hosts: ${jobs} jobs, ${steps.length} steps, ${calls.length} calls`, failures);
  return {
    failures,
    repeated: steps.length - new Set(steps).size,
    aborted: lines.includes('warning STEP_ABORTED'),
  };
}

describe('rolling deploys repeat no step and fail no call', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();

  it('with three hosts on PostgreSQL, and with two on local()', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-deploys-'));
    const results = await Promise.all([
      deployUnderLoad(3, { url: running.server.url, schema: newSchema() }),
      deployUnderLoad(2, { folder }),
    ]);
    rmSync(folder, { recursive: true, maxRetries: 5 });
    expect(results).toEqual(Array(2).fill({ failures: [], repeated: 0, aborted: false }));
  });
});
