import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { AS_ROOT, needs } from '../../support/needs.ts';
import { describeNetns } from '../../support/netns/lab.ts';
import { slowIf } from '../../support/slow.ts';
import { ROOT } from '../../support/suites.ts';

/** Runs the demo in a new network namespace, whose firewall drops multicast at `hook`. */
async function runBlocked(hook: string, flag: string) {
  const rules = `table ip demo { chain block { type filter hook ${hook} priority 0; ip daddr 224.0.0.0/4 drop; }; }`;
  const script = `ip link set lo up && nft '${rules}' && exec "$@"`;
  const demo = [process.execPath, '--import', 'tsx', 'examples/cluster/main.ts', flag];
  const [program, ...args] = [...AS_ROOT, 'unshare', '--net', 'sh', '-c', script, '-', ...demo];
  const child = spawn(program!, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill());
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'close')]);
  return { output: output.replace(/\s+/g, ' '), code };
}

describeNetns('`npm start` on a machine that blocks multicast', () => {
  const options = { ...needs('nftables'), timeout: 600_000 };

  for (const [hook, reason] of Object.entries({ input: 'do not arrive', output: 'EPERM' }))
    it(`fails with \`--once\`, and gives the reason if the firewall drops its ${hook}`, {
      ...options,
      ...slowIf(hook === 'input'),
    }, async () => {
      const { output, code } = await runBlocked(hook, '--once');
      expect(output).toContain('FAILED: multicast is blocked');
      expect(output).toContain(reason);
      expect(code).toBe(1);
    });

  it('says so, and runs all steps with another strategy', { ...options, tags: 'slow' }, async () => {
    const { output, code } = await runBlocked('input', '--plain');
    expect(output).toContain('they find each other by hosts(), as multicast is blocked');
    expect(output).toContain('rejoins and answers');
    expect(code).toBe(0);
  });
});
