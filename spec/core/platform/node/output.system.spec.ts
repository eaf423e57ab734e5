import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, openSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { logLine } from '../../../../src/core/platform/node/output.ts';
import { slowExcept } from '../../../support/slow.ts';

/**
 * Runs a program whose standard output (`fd` 1) or standard error (2) fails. With `own`, the program also writes to the failing
 * stream without the functions of the node.
 */
async function run(fd: 1 | 2, failure: string, own: boolean): Promise<{ said: string; code: unknown }> {
  const [stream, other] = fd === 1 ? ['stdout', 'stderr'] : ['stderr', 'stdout'];
  const program = `
    import { closeSync } from 'node:fs';
    import { host } from './src/core/platform/node/host.ts';
    import { log, print } from './src/core/platform/node/output.ts';
    const say = (word) => process.${other}.write(word + '\\n');
    process.stdin.once('data', async () => {
      if (${failure === 'EBADF'}) { process.${stream}; closeSync(${fd}); }
      await print(process.${stream}, 'ours').catch(({ code }) => say(code));
      await new Promise((resolve) => setTimeout(resolve, 10));
      for (let i = 0; i < 20; i++) {
        host.output('ours\\n');
        log.write({ level: 'info', area: 'node', node: 'a@b', message: 'ours' })?.catch(() => {});
      }
      setTimeout(() => {
        if (${own}) process.${stream}.write('own');
        setTimeout(() => { say('alive'); process.exit(0); }, 10);
      }, 10);
    });
  `;
  const failing = failure === 'ENOSPC' ? openSync('/dev/full', 'w') : 'pipe';
  const child = spawn(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', program], {
    stdio: ['pipe', fd === 1 ? failing : 'pipe', fd === 2 ? failing : 'pipe'],
  });
  const exited = once(child, 'exit');
  child[stream as 'stdout']?.destroy();
  child.stdin!.write('go\n');
  const said = await text(child[other as 'stdout']!);
  const [code] = await exited;
  return { said, code };
}

const FAILURES = ['EPIPE', 'EBADF', ...(existsSync('/dev/full') ? ['ENOSPC'] : [])];

describe.each([
  ['standard output', 1],
  ['standard error', 2],
] as const)('%s', (_, fd) => {
  slowExcept(it, 0).each(FAILURES)(
    'fails with %s, and a write of the node does not end the program',
    async (failure) => {
      const { said, code } = await run(fd, failure, false);
      expect(said.split('\n').filter((line) => /^[A-Z]+$|^alive$/.test(line))).toEqual([failure, 'alive']);
      expect(code).toBe(0);
    },
  );

  it.each(FAILURES)(
    'fails with %s, and a write of the program itself ends the program, as it would without a node',
    async (failure) => {
      const { said, code } = await run(fd, failure, true);
      expect(said).not.toContain('alive');
      expect(code).toBe(1);
    },
  );
});

it('each log record begins a new line, and further lines are indented, so a peer cannot forge a log line', () => {
  const at = new Date('2026-01-02T03:04:05.678Z');
  const line = logLine({ level: 'warn', area: 'epmd', node: 'a@host', message: 'bad name\n\u001b[31mé' }, at);
  expect(line).toBe('2026-01-02T03:04:05.678Z warn a@host epmd: bad name\n    \\u001b[31mé');
});
