import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { expect, onTestFinished } from 'vitest';
import { files, local, sqlite } from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';

/** Three OS processes save the same key, and are killed while they do so. */
export async function expectKillsLoseNothing(
  kind: 'files' | 'local' | 'sqlite',
  path: string,
): Promise<void> {
  const counts: number[] = [];
  let errors = '';
  await Promise.all(
    Array.from({ length: 3 }, async () => {
      const child = spawn(process.execPath, [compiled('spec/durable/storage/storage-program'), kind, path]);
      onTestFinished(() => void child.kill('SIGKILL'));
      child.stderr.on('data', (text) => {
        errors += text;
      });
      let own = 0;
      for await (const line of createInterface(child.stdout)) {
        counts.push(Number(line));
        own += 1;
        if (own === 20) child.kill('SIGKILL');
      }
    }),
  );
  expect(errors.replace(/.*(ExperimentalWarning|--trace-warnings).*\n/g, '')).toBe('');
  // Each program adds 1 to the saved number, and prints the new number after its save. So a number that comes twice means that a save
  // was lost.
  expect(new Set(counts).size).toBe(counts.length);
  const storage = { files, local, sqlite }[kind](path);
  const { state } = await storage.open('counter/1');
  expect(state).toBeGreaterThanOrEqual(Math.max(...counts));
  expect(await storage.due(1, Number.POSITIVE_INFINITY)).toEqual(['counter/1']);
}
