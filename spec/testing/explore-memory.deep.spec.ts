import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { project } from '../simulation/loader/project.ts';

const SCRIPT = fileURLToPath(new URL('explore/growing.ts', import.meta.url));

async function explore(heapMb: number, ...args: string[]) {
  const file = project({})('runs');
  const options = [`--max-old-space-size=${heapMb}`, '--max-semi-space-size=8', '--import', 'tsx'];
  const { stdout } = await promisify(execFile)(process.execPath, [...options, SCRIPT, file, ...args]);
  const runs = readFileSync(file, 'utf8').trim().split('\n');
  return { stdout, runs: runs.length, processes: new Set(runs).size };
}

it.each(['1', '2'])(
  'with processes: %s, explore replaces large processes, and does each run once',
  async (count) => {
    const { stdout, runs, processes } = await explore(300, count);
    expect({ stdout, runs }).toEqual({ stdout: '', runs: 24 });
    expect(processes).toBeGreaterThan(3);
  },
);

it('new processes also shrink the faults of a run that fails', async () => {
  const { stdout, processes } = await explore(150, '1', 'fails');
  expect(stdout).toBe('started again after 1 crash\n');
  expect(processes).toBeGreaterThan(2);
});
