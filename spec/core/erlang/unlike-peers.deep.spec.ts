/** Erlang nodes whose settings differ from those of a Beamish node with default options. */
import { execFile, spawn } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Lab } from '../../interop/lab.ts';
import { describeBeam, startBeam } from '../../support/beam.ts';
import { compiled } from '../../support/compiled.ts';
import { within } from '../../support/netns/ip.ts';
import { describeNetns, type Host, NetLab } from '../../support/netns/lab.ts';

describeBeam('an Erlang node with another tick time', () => {
  it.each([
    [4, 600_000],
    [600, 4_000],
  ])('of %i s stays connected to a node with %i ms', async (seconds, netTickTime) => {
    const lab = await Lab.open();
    onTestFinished(() => lab.close());
    const beam = await lab.beam('app', { flags: ['-kernel', 'net_ticktime', String(seconds)] });
    const node = await lab.node('ts', { netTickTime });
    await expect(node.rpc(beam.name, 'timer', 'sleep', [8_000], { timeout: 30_000 })).resolves.toBeDefined();
  });
});

describeBeam('a script with a loopback name', () => {
  describeNetns('on another machine than a cluster', () => {
    async function startOn({ namespace, address }: Host) {
      const [epmd, ...args] = within(namespace, ['epmd']);
      const mapper = spawn(epmd, args, { stdio: 'ignore' });
      onTestFinished(() => void mapper.kill('SIGKILL'));
      const start = () =>
        startBeam({
          name: `app@${address}`,
          cookie: 'netns',
          epmdPort: 4_369,
          listen: '{0,0,0,0}',
          within: (program) => within(namespace, program),
        });
      const beam = await vi.waitFor(start, { timeout: 30_000 });
      onTestFinished(() => beam.kill());
      return beam;
    }

    it('gets the answer to a call that outlasts its join', async () => {
      const lab = new NetLab();
      onTestFinished(() => lab.close());
      const bridge = lab.bridge('lan');
      const host = (number: number) => lab.host(`h${number}`, { bridge, address: `10.81.0.${number}` });
      const [first, second] = await Promise.all([startOn(host(1)), startOn(host(2))]);
      await first.eval(`true = net_kernel:connect_node('${second.name}'), global:sync()`);
      const script = `
        import { startNode } from '${compiled('src/index')}';
        const node = await startNode({ name: 'script@127.0.0.1', cookie: 'netns', epmd: { port: 4369 } });
        await node.rpc('${first.name}', 'timer', 'sleep', [2000]);
        console.log(node.nodes().sort().join());
        await node.stop();`;
      const [program, ...args] = within(host(3).namespace, [
        process.execPath,
        '--input-type=module',
        '-e',
        script,
      ]);
      const { stdout } = await promisify(execFile)(program, args);
      expect(stdout).toBe(`${first.name},${second.name}\n`);
    });
  });
});
