import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { platformEnv } from '../../../../src/core/platform/node/index.ts';

const { host } = platformEnv();

describe('the host', () => {
  it('returns its short name', () => {
    expect(host.hostname()).toMatch(/^[^.]+$/);
  });

  it('lists its interfaces, loopback included', () => {
    expect(host.interfaces()).toContainEqual(
      expect.objectContaining({ address: '127.0.0.1', family: 'IPv4', internal: true }),
    );
  });

  it.runIf(process.platform === 'linux')('finds out whether an interface exists', () => {
    expect(host.hasInterface?.('lo')).toBe(true);
    for (const name of ['nope0', '', '.', '..', '../net/lo', 'lo/', 'lo 1'])
      expect(host.hasInterface?.(name)).toBe(false);
  });

  it('returns how much memory the program uses', () => {
    const { residentBytes, heapBytes, heapUsedBytes, externalBytes } = host.memory();
    for (const bytes of [residentBytes, heapBytes, heapUsedBytes, externalBytes])
      expect(bytes).toBeGreaterThan(0);
    expect(heapUsedBytes).toBeLessThanOrEqual(heapBytes);
  });

  it('reads environment variables', () => {
    expect(host.variable('PATH')).toBe(process.env.PATH);
    expect(host.variable('BEAMISH_SURELY_UNSET')).toBeUndefined();
  });

  it('writes output, and the program continues when the output is no longer read', {
    tags: 'slow',
  }, async () => {
    const program = `
      import { host } from './src/core/platform/node/host.ts';
      for (let i = 0; i < 20; i++) host.output('line ' + i + '\\n');
      process.stdin.once('data', () => {
        let left = 3;
        const more = () => {
          host.output('nobody hears this\\n');
          if (left-- > 0) setTimeout(more, 10);
          else process.exit(7);
        };
        more();
      });
    `;
    const child = spawn(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', program]);
    const errors = text(child.stderr);
    const exited = once(child, 'exit');
    let written = '';
    for await (const chunk of child.stdout) {
      written += String(chunk);
      if (written.includes('line 19')) break;
    }
    // The `break` has closed the pipe, so no program reads the output any more.
    child.stdin.write('go on\n');
    expect(await exited).toEqual([7, null]);
    expect(await errors).toBe('');
  });
});
