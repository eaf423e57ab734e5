import { expect } from 'vitest';
import { type Result, run } from './run-command.ts';

/** Leaves out the lines of progress, which a slow machine prints. */
export async function runStates(...args: readonly string[]): Promise<Result> {
  const result = await run(['states', ...args]);
  return { ...result, err: result.err.replace(/^\d+ of \d+ keys?\n?/gm, '') };
}

export async function statesJson(...args: readonly string[]): Promise<unknown> {
  const { code, out, err } = await runStates(...args, '--json');
  expect([code, err]).toEqual([0, '']);
  return JSON.parse(out.join('\n'));
}
