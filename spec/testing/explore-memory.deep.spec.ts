import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { explore as exploreHere } from '../../src/testing/index.ts';
import { project } from './simulation/loader/project.ts';

const SCRIPT = fileURLToPath(new URL('explore/growing.ts', import.meta.url));

async function explore(...args: string[]) {
  const file = project({})('runs');
  const options = ['--max-old-space-size=280', '--max-semi-space-size=8', '--import', 'tsx'];
  const running = promisify(execFile)(process.execPath, [...options, SCRIPT, file, ...args]);
  const { stdout } = await running;
  const runs = readFileSync(file, 'utf8').trim().split('\n');
  return {
    stdout,
    runs: runs.length,
    processes: new Set(runs).size,
    hasFirstRun: runs.includes(String(running.child.pid)),
  };
}

it.each(['1', '2'])(
  'with processes: %s, explore replaces large processes, and does each run once',
  async (count) => {
    const { stdout, runs, processes } = await explore(count);
    expect({ stdout, runs }).toEqual({ stdout: '', runs: 12 });
    expect(processes).toBeGreaterThan(2);
  },
);

it('with processes: 1, a test that has much memory in use still does its runs itself', async () => {
  const kept = Buffer.alloc(2 ** 30);
  let runs = 0;
  await exploreHere({ programs: { app: () => {} }, client: () => runs++ }, { seeds: 3, processes: 1 });
  expect([runs, kept.length]).toEqual([3, 2 ** 30]);
});

it('a first process that is large hands over all runs, also those that shrink the faults', async () => {
  const alone = await explore('1', 'small');
  expect(alone).toMatchObject({ stdout: expect.stringContaining('started again'), hasFirstRun: true });
  expect(await explore('1', 'large')).toEqual({ ...alone, hasFirstRun: false });
});
