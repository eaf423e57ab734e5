import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { within } from '../support/netns/ip.ts';
import { describeNetns, NetLab } from '../support/netns/lab.ts';
import { ROOT } from '../support/suites.ts';

const EXAMPLE = ['--import', 'tsx', 'examples/gossip/main.ts'];

describeNetns('examples/gossip on three machines', () => {
  it('counts each visitor on the same node', async () => {
    const lab = new NetLab();
    onTestFinished(() => lab.close());
    const bridge = lab.bridge('visitors-lan');
    const visit = async (number: number): Promise<string> => {
      const { namespace } = lab.host(`visitor-${number}`, { bridge, address: `10.77.0.${number}` });
      const [program, ...args] = within(namespace, [process.execPath, ...EXAMPLE]);
      const env = { ...process.env, BEAMISH_COOKIE: 'visitors' };
      const child = spawn(program, args, { cwd: ROOT, env, stdio: ['ignore', 'pipe', 'ignore'] });
      const closed = once(child, 'close');
      onTestFinished(async () => {
        child.kill();
        await closed;
      });
      return (await once(createInterface({ input: child.stdout }), 'line'))[0];
    };

    const lines = [...(await Promise.all([visit(1), visit(2)])), await visit(3)];

    const visits = lines.map((line) => line.split(' is ')[1]).sort();
    const [, host] = /counted on (\S+@10\.77\.0\.[12])$/.exec(lines[0]!)!;
    expect(visits).toEqual([1, 2, 3].map((number) => `visitor ${number}, counted on ${host}`));
  });
});

it('examples/gossip passes its property', { tags: 'slow' }, async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [...EXAMPLE, '--check'], { cwd: ROOT });
  expect(stdout).toBe('after 10 plans of faults, the nodes agree, and a visit works\n');
});
