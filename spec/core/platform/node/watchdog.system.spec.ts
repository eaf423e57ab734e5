import { spawn } from 'node:child_process';
import { mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { platformEnv } from '../../../../src/core/platform/node/index.ts';
import { actor, OptionsError, startNode } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { compiled } from '../../../support/compiled.ts';
import { naming } from '../../../support/messages.ts';

const PROGRAM = fileURLToPath(new URL('../../../support/watchdog/program.ts', import.meta.url));
let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'watchdog-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

function run(
  args: readonly string[],
  stderr: string,
  command = process.execPath,
): Promise<{ code: number | null; output: string }> {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', openSync(stderr, 'a')] });
  let output = '';
  child.stdout!.on('data', (text) => {
    output += text;
  });
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, output })));
}

describe('the watchdog', () => {
  const expectLines = (log: string): void => {
    const lines = readFileSync(log, 'utf8').trimEnd().split('\n');
    const start = String.raw`^\S+Z warn \S+@127\.0\.0\.1 process: `;
    const count = (who: string) =>
      lines.filter((line) =>
        new RegExp(`${start}${who} has blocked the event loop for more than 100 ms`).test(line),
      ).length;
    expect(count(String.raw`#Pid<shop\S+> \(busy, registered as stock\)`)).toBe(1);
    expect(count(String.raw`#Pid<other\S+> \(busy\)`)).toBe(1);
    expect(lines[0]).toMatch(naming('global names', 'worker thread', /\[EVENT_LOOP_BLOCKED\]$/));
    // On a busy machine, there may be more of these lines.
    expect(count('code after an await in a process, or outside of all processes,')).toBeGreaterThanOrEqual(3);
  };

  it('names each handler that blocks the event loop before its first await, on all nodes of a program', async () => {
    const log = join(folder, 'stderr');
    expect(await run([compiled('spec/support/watchdog/program'), log], log)).toEqual({
      code: 0,
      output: 'ended\n',
    });
    expectLines(log);
  });

  it('also works in a program that is bundled into one file', { tags: 'slow' }, async () => {
    const log = join(folder, 'stderr');
    const outfile = join(folder, 'program.mjs');
    const banner = {
      js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);",
    };
    await build({ entryPoints: [PROGRAM], bundle: true, platform: 'node', format: 'esm', outfile, banner });
    expect(await run([outfile, log], log)).toEqual({ code: 0, output: 'ended\n' });
    expectLines(log);
  });

  it('does not disturb the program if standard error is closed', { tags: 'slow' }, async () => {
    const command = [process.execPath, compiled('spec/support/watchdog/program')];
    const child = spawn('sh', ['-c', 'exec "$@" 2>&-', 'sh', ...command], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const reader = spawn(process.execPath, command.slice(1), {
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    reader.stderr!.destroy();
    const codes = [child, reader].map((one) => new Promise((resolve) => one.once('close', resolve)));
    expect(await Promise.all(codes)).toEqual([0, 0]);
  });

  it.runIf(process.platform === 'linux')(
    'starts a new thread for the next node if its thread has failed',
    { tags: 'slow', timeout: 60_000 },
    async () => {
      const log = join(folder, 'stderr');
      const limited = [
        '-c',
        'ulimit -n 100 && exec "$@"',
        'sh',
        process.execPath,
        compiled('spec/support/watchdog/no-descriptors'),
      ];
      const { output, code } = await run(limited, log, 'sh');
      expect(output).toMatch(/EMFILE.*WATCHDOG_FAILED/);
      expect(readFileSync(log, 'utf8')).toContain('EVENT_LOOP_BLOCKED');
      expect(code).toBe(0);
    },
  );

  it('cannot be switched on if the option env has no watchdog, and reports nothing in a simulation', async () => {
    const { watchdog: _none, ...env } = platformEnv();
    await expect(startNode({ name: 'a@127.0.0.1', cookie: 'k', watchdog: 100, env })).rejects.toThrow(
      OptionsError,
    );
    await using cluster = new SimCluster({ seed: 1 });
    const node = await cluster.start('a@sim', { watchdog: 100 });
    const pid = node.spawn(
      actor('one', () => ({ get: () => 1 })),
      [],
    );
    expect(await cluster.run(node.call(pid, 'get'))).toBe(1);
  });
});
