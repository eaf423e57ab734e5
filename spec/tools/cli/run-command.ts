import { afterEach, beforeEach, expect } from 'vitest';
import type { Node } from '../../../src/index.ts';
import type { Io } from '../../../src/tools/cli/command.ts';
import { runProgram } from '../../../src/tools/cli/program.ts';
import { Nodes } from '../../support/nodes.ts';

export let nodes: Nodes;
export let shop: Node;

export interface Result {
  readonly code: number;
  readonly out: readonly string[];
  readonly err: string;
}

export async function run(
  args: readonly string[],
  { hear, ...more }: Partial<Io> & { readonly hear?: (line: string) => void } = {},
): Promise<Result> {
  const out: string[] = [];
  const err: string[] = [];
  // The last value of a flag counts, so `args` may have another cookie.
  const [command = '', ...rest] = args;
  const flags = ['--cookie', nodes.cookie, '--epmd-port', String(nodes.epmdPort), '--timeout', '60000'];
  const code = await runProgram([command, ...flags, ...rest], '0.0.0', {
    out(line) {
      out.push(line);
      hear?.(line);
    },
    err: (line) => err.push(line),
    colour: false,
    terminal: undefined,
    variable: () => undefined,
    onStop: () => () => {},
    ...more,
  });
  return { code, out, err: err.join('\n') };
}

export async function json<T = Record<string, unknown>[]>(...args: string[]): Promise<T> {
  const { code, out, err } = await run([...args, '--json']);
  // On a busy machine, `tasks retry --all` takes long enough to print its progress.
  expect(err.replaceAll(/^\d+ changed, \d+ failed$\n?/gm, '')).toBe('');
  expect(code).toBe(0);
  return JSON.parse(out.join('\n')) as T;
}

/** Registers the hooks of a spec file. */
export function setUp(): void {
  beforeEach(async () => {
    nodes = await Nodes.open();
    shop = await nodes.named('shop');
  });
  afterEach(() => nodes.close());
}
