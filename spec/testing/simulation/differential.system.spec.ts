/**
 * The same small programs run really and simulated, and their outputs must be equal.
 * `differential/main.mjs` says how to add one.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { KNOWN } from './differential/known.ts';

const FOLDER = join(import.meta.dirname, 'differential');
const MAIN = join(FOLDER, 'main.mjs');
const SEEDS = [1, 2];

/** Both return the lines of the output, and a last line that says how the process has ended. */
function runReally(env: Record<string, string>): Promise<string[]> {
  const cwd = mkdtempSync(join(tmpdir(), 'beamish-differential-'));
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [MAIN],
      { cwd, env, timeout: 120_000, killSignal: 'SIGKILL' },
      (error, output) => {
        rmSync(cwd, { recursive: true, force: true });
        resolve([...output.split('\n').slice(0, -1), `ended: ${error?.signal ?? error?.code ?? 0}`]);
      },
    );
  });
}

async function simulate(env: Record<string, string>, seed: number): Promise<string[]> {
  const cluster = new SimCluster({ seed });
  let failure = 'still runs';
  try {
    await cluster.program('app', MAIN, { env });
    await cluster.clock.runUntil(() => !cluster.isAlive('app'), { withinMs: 600_000 });
  } catch (error) {
    failure = String(error);
  }
  const texts = (kind: string) =>
    cluster.timeline.events.filter(({ event }) => event === kind).map(({ detail }) => detail ?? '');
  const [why = failure] = texts('crash');
  const output = texts('output');
  cluster.dispose();
  const end = why.startsWith('uncaught') ? 1 : (/^(?:exit with code|ended by) (\w+)/.exec(why)?.[1] ?? why);
  return [...output, `ended: ${end}`];
}

const areas = await Promise.all(
  readdirSync(join(FOLDER, 'programs')).map(async (file) => {
    const { programs = {}, alone = {} } = await import(join(FOLDER, 'programs', file));
    return { area: basename(file, '.mjs'), batched: Object.keys(programs), alone: Object.keys(alone) };
  }),
);

describe.each(areas)('$area', ({ area, batched, alone }) => {
  let batch: Promise<string[]> | undefined;
  async function really(name: string): Promise<string[]> {
    if (alone.includes(name)) return runReally({ AREA: area, PROGRAM: name });
    batch ??= runReally({ AREA: area });
    const lines = await batch;
    const line = lines.find((one) => one.startsWith(`${name}: `));
    if (line === undefined)
      throw new Error(`the real process ended too early: ${lines.slice(-2).join('\n')}`);
    return [line, 'ended: 0'];
  }

  for (const name of [...batched, ...alone]) {
    const known = KNOWN.find(({ programs }) => programs.includes(`${area}: ${name}`));
    it(`"${name}" ${known ? 'differs, as the manual says' : 'does the same really and simulated'}`, async () => {
      const real = await really(name);
      // A mistake in a program would be the same on both sides, and compare nothing.
      expect(real.join('\n')).not.toContain(`${name}: throws`);
      const runs: string[][] = [];
      for (const seed of SEEDS) runs.push(await simulate({ AREA: area, PROGRAM: name }, seed));
      if (known)
        expect(runs, `remove it from known.ts, and from the manual: ${known.limit}`).not.toEqual(
          SEEDS.map(() => real),
        );
      else for (const [at, run] of runs.entries()) expect(run, `seed ${SEEDS[at]}`).toEqual(real);
    });
  }
});

it('each known difference is a line in the limits of the manual', () => {
  const manual = readFileSync(join(import.meta.dirname, '../../../docs/testing/services.md'), 'utf8');
  for (const { limit } of KNOWN) expect(manual).toContain(`- ${limit}`);
});

it('each known difference names programs that exist', () => {
  const all = areas.flatMap(({ area, batched, alone }) =>
    [...batched, ...alone].map((name) => `${area}: ${name}`),
  );
  expect(KNOWN.flatMap(({ programs }) => programs).filter((name) => !all.includes(name))).toEqual([]);
});
