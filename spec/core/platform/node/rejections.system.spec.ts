import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { describe, expect, it } from 'vitest';
import { platformEnv } from '../../../../src/core/platform/node/index.ts';
import { startNode } from '../../../../src/index.ts';
import { compiled } from '../../../support/compiled.ts';
import { slowExcept } from '../../../support/slow.ts';

interface Outcome {
  readonly said: unknown[];
  readonly stderr: string;
  readonly code: number | null;
}

function run(args: readonly string[]): Promise<Outcome> {
  const program = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  let stdout = '';
  let stderr = '';
  program.stdout.setEncoding('utf8').on('data', (more: string) => {
    stdout += more;
  });
  program.stderr.setEncoding('utf8').on('data', (more: string) => {
    stderr += more;
  });
  return new Promise((resolve) => {
    program.once('close', (code) => {
      const lines = stdout.split('\n').filter((line) => line !== '');
      resolve({ said: lines.map((line) => JSON.parse(line) as unknown), stderr, code });
    });
  });
}

const play = (scene: string, asyncContext?: 'on' | 'off', ...flags: string[]): Promise<Outcome> =>
  run([
    ...flags,
    compiled('spec/support/rejections/program'),
    scene,
    ...(asyncContext === undefined ? [] : [asyncContext]),
  ]);

describe('with asyncContext, an unhandled rejection', () => {
  it('is the exit reason of the process whose handler made the promise, before or after an await', async () => {
    const { said, stderr, code } = await play('handlers', 'on');
    expect(said).toEqual([
      { log: 'PROCESS_CRASHED' },
      { method: 'now', end: 'RangeError: left behind by a synchronous handler' },
      { log: 'PROCESS_CRASHED' },
      { method: 'later', end: 'RangeError: left behind by an asynchronous handler' },
      { log: 'PROCESS_CRASHED' },
      { method: 'call', end: 'noproc' },
      { alive: 'pong', left: false },
    ]);
    expect([stderr, code]).toEqual(['', 0]);
  });

  it('is the exit reason of a process that is a function, on each node of the program', async () => {
    const { said, code } = await play('bodies', 'on');
    expect(said).toEqual([
      { log: 'PROCESS_CRASHED' },
      { end: 'RangeError: of a@127.0.0.1' },
      { log: 'PROCESS_CRASHED' },
      { end: 'RangeError: of b@127.0.0.1' },
    ]);
    expect(code).toBe(0);
  });

  it('is logged if its process has already ended, and ignored if it was caused by this end', async () => {
    const { said, code } = await play('late', 'on');
    expect(said).toEqual([{ log: 'UNHANDLED_REJECTION_AFTER_EXIT' }, { counters: 1 }]);
    expect(code).toBe(0);
  });

  it('is ignored if it comes from a loop that goes on after its actor has ended, or after the node has stopped', {
    tags: 'slow',
  }, async () => {
    expect(await play('loops', 'on')).toEqual({ said: ['goes on'], stderr: '', code: 0 });
    expect(await play('loops', 'off')).toMatchObject({ said: [], code: 1 });
  });

  it('of a call ends the caller, not the process that refused the call', async () => {
    const { said, code } = await play('callers', 'on');
    const end = 'shutdown';
    expect(said).toEqual([
      { end, server: true },
      { end, server: false },
    ]);
    expect(code).toBe(0);
  });

  it('in a callback of a timer or socket ends the process that created the timer or socket', async () => {
    const { said, stderr, code } = await play('callbacks', 'on');
    expect(said).toEqual(
      ['timer', 'immediate', 'socket'].flatMap((method) => [
        { log: 'PROCESS_CRASHED' },
        { method, end: `RangeError: in a${method === 'immediate' ? 'n' : ''} ${method}` },
      ]),
    );
    expect([stderr, code]).toEqual(['', 0]);
  });

  slowExcept(it, 0, 2).each(['throw', 'strict', 'warn', 'none', 'warn-with-error-code'])(
    'outside of all processes has the same effect as in a program without a node: %s',
    async (mode) => {
      const flag = `--unhandled-rejections=${mode}`;
      const [program, alone] = await Promise.all([play('program', 'on', flag), play('alone', 'on', flag)]);
      expect([program.said, program.code]).toEqual([alone.said, alone.code]);
      expect(program.stderr.includes('RangeError: of the program')).toBe(mode !== 'none');
      // In the modes that print warnings, the text differs, because a warning contains the process id.
      if (mode === 'throw') expect(program.stderr).toBe(alone.stderr);
    },
  );

  it('outside of all processes goes to the listeners of the program', async () => {
    const listens = await play('programListens', 'on');
    expect(listens).toMatchObject({ said: [{ heard: 'RangeError: of the program' }], code: 0 });
    const catches = await play('programCatches', 'on');
    expect(catches.said).toHaveLength(5);
    expect(catches.said).toEqual(
      expect.arrayContaining([
        { caught: 'RangeError: of the program' },
        { caught: 'ERR_UNHANDLED_REJECTION' },
        { caught: DOMException.ABORT_ERR },
        { log: 'PROCESS_CRASHED' },
        { end: 'RangeError: left behind by a synchronous handler' },
      ]),
    );
    expect(catches.code).toBe(0);
  });

  it('ends its process even if the program has two copies of this package', { tags: 'slow' }, async () => {
    const folder = mkdtempSync(join(tmpdir(), 'rejections-'));
    try {
      const banner = {
        js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);",
      };
      const entry = fileURLToPath(new URL('../../../../src/index.ts', import.meta.url));
      for (const copy of ['one', 'two'])
        await build({
          entryPoints: [entry],
          bundle: true,
          platform: 'node',
          format: 'esm',
          outfile: join(folder, `${copy}.mjs`),
          banner,
        });
      const program = join(folder, 'program.mjs');
      writeFileSync(
        program,
        `import * as one from './one.mjs';
        import * as two from './two.mjs';
        const fail = async () => { throw new RangeError('left behind'); };
        for (const [name, { startNode }] of Object.entries({ one, two })) {
          const node = await startNode({
            name: name + '@127.0.0.1', cookie: 'c', listen: false, epmd: { mode: 'off' }, asyncContext: true,
          });
          const pid = node.spawn(async (self) => { void fail(); await self.receive(); });
          while (node.isAlive(pid)) await new Promise((resolve) => setTimeout(resolve, 1));
          console.log(JSON.stringify(name));
        }
        process.on('uncaughtException', () => console.log('"caught"'));
        void fail();
        setTimeout(() => process.exit(), 10);`,
      );
      expect(await run([program])).toMatchObject({ said: ['one', 'two', 'caught'], code: 0 });
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});

describe('without asyncContext', () => {
  it('an unhandled rejection ends the program, even if a process has caused it', async () => {
    for (const scene of ['handlers', 'program']) {
      const { said, stderr, code } = await play(scene, 'off');
      expect(said).toEqual([]);
      expect(stderr).toMatch(/RangeError: (left behind by a synchronous handler|of the program)/);
      expect(code).toBe(1);
    }
  });

  it('a handler that rejects ends only its process, and there is no listener for rejections', async () => {
    const { said, stderr, code } = await play('own', 'off');
    expect(said).toEqual([
      { log: 'PROCESS_CRASHED' },
      { call: expect.stringContaining('of a handler') },
      { alive: 'pong', listeners: 0 },
    ]);
    expect([stderr, code]).toEqual(['', 0]);
  });
});

it('asyncContext is on by default, and refused if the runtime does not support it', async () => {
  expect((await play('defaults')).said).toEqual([{ listeners: 2 }]);
  const { rejections: _none, ...env } = platformEnv();
  const options = { name: 'a@127.0.0.1', cookie: 'k', listen: false, epmd: { mode: 'off' }, env } as const;
  await expect(startNode({ ...options, asyncContext: true })).rejects.toThrow(/^asyncContext: .*leave/);
  await (await startNode(options)).stop();
});

it('an error in a listener of self.signal is an uncaught exception, and the other listeners still run', async () => {
  const { said, code } = await play('listeners');
  expect(said).toHaveLength(3);
  expect(said).toEqual(
    expect.arrayContaining([
      { heard: 'abort' },
      { end: 'killed' },
      { uncaught: 'RangeError: in a listener' },
    ]),
  );
  expect(code).toBe(0);
});
