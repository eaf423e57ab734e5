import { execFile } from 'node:child_process';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Finding } from '../../../src/tools/doctor/index.ts';
import { compiled } from '../../support/compiled.ts';
import { within } from '../../support/netns/ip.ts';
import { describeNetns, type Host, NetLab } from '../../support/netns/lab.ts';
import { isDeep } from '../../support/seeds.ts';
import { failuresOf, type Result } from './run-doctor.ts';

describeNetns('beamish doctor on one of two machines', () => {
  let lab: NetLab;
  let here: Host;
  let there: Host;

  beforeEach(() => {
    lab = new NetLab();
    const bridge = lab.bridge('lan');
    here = lab.host('h1', { bridge, address: '10.77.1.1' });
    there = lab.host('h2', { bridge, address: '10.77.1.2' });
  });
  afterEach(() => lab.close());

  const findings = (...args: string[]): Promise<Finding[]> => {
    const program = [process.execPath, compiled('src/tools/cli/main'), 'doctor', '--json'];
    const options = ['--cookie', 'netns', '--epmd-port', '5369', ...args];
    const [file, ...argv] = within(here.namespace, [...program, ...options]);
    return new Promise((resolve) =>
      execFile(file, argv, (_, stdout) => resolve(JSON.parse(stdout) as Finding[])),
    );
  };
  const ask = async (...args: string[]): Promise<Result['failures']> => failuresOf(await findings(...args));

  it('says which connections of a node are encrypted', { tags: 'slow' }, async () => {
    await Promise.all([there.start('app'), here.start('web')]);
    const text = async () =>
      (await findings('app@10.77.1.2', '--no-gossip')).find(({ check }) => check === 'connection')?.text;
    await expect
      .poll(text, { timeout: 20_000 })
      .toMatch(/This connection is encrypted\. It has encrypted connections to web@10\.77\.1\.1$/);
  });

  if (isDeep)
    it('reports a loopback address in the name of the other node, and two nodes with the same name', async () => {
      await there.start('app', { address: '127.0.0.1' });
      expect(await ask()).toMatchObject({
        names: expect.stringContaining('app@127.0.0.1 runs on another machine (10.77.1.2)'),
      });
      const { names } = await ask('--name', 'app@127.0.0.1');
      expect(names).toContain('another node, at 10.77.1.2, is called app@127.0.0.1 too');
    });

  it('reports that no machine answers at an address', { tags: 'slow' }, async () => {
    const failures = await ask('app@10.77.1.9', '--no-gossip');
    expect(failures).toEqual({
      'port mapper': expect.stringContaining('no firewall blocks TCP port 5369'),
    });
  });

  it('reports gossip with another secret, and missing gossip of the other node', {
    tags: 'slow',
  }, async () => {
    await there.start('app');
    expect((await ask('--secret', 's')).gossip).toMatch(/heard from 10\.77\.1\.2.* --secret/);
    expect((await ask('app@10.77.1.2', '--secret', 's')).gossip).toContain('this command cannot read');
    expect((await ask('app@10.77.1.2', '--gossip-port', '45894')).gossip).toContain(
      'no gossip of app@10.77.1.2 arrived',
    );
    expect(await ask('app@10.77.1.2')).toEqual({});
    expect(await ask()).toEqual({});
  });

  if (isDeep)
    it('counts missing gossip of a node as a failure only if the user sets an option of gossip', async () => {
      await there.start('app', { gossip: { port: 45894 } });
      expect(await ask('app@10.77.1.2')).toEqual({});
      expect(Object.keys(await ask('app@10.77.1.2', '--gossip-port', '45892'))).toEqual(['gossip']);
    });

  it('checks the nodes whose gossip it receives, if no node is given', { tags: 'slow' }, async () => {
    await there.start('app');
    expect(await ask('--cookie', 'another')).toEqual({
      connection: expect.stringContaining('app@10.77.1.2 has another cookie'),
    });
  });
});
