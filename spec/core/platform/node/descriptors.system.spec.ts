import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { compiled } from '../../../support/compiled.ts';
import { naming } from '../../../support/messages.ts';
import { ip, within } from '../../../support/netns/ip.ts';
import { describeNetns } from '../../../support/netns/lab.ts';

/** The program may open only 100 files and sockets (file descriptors). */
async function run(
  program: 'certificate' | 'port-mapper',
  namespace?: string,
): Promise<Record<string, unknown>> {
  const node = [process.execPath, compiled(`spec/support/descriptors/${program}`)];
  const limited = ['sh', '-c', 'ulimit -n 100 && exec "$@"', 'sh', ...node];
  const [command, ...args] = namespace === undefined ? limited : within(namespace, limited);
  const child = spawn(command!, args, { timeout: 60_000 });
  const [out, errors, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'exit'),
  ]);
  expect({ errors, code }).toEqual({ errors: '', code: 0 });
  return JSON.parse(out);
}

describeNetns('a node that has no file descriptor left', () => {
  const namespace = 'descriptors';

  beforeAll(() => {
    ip('netns', 'add', namespace);
    ip('-n', namespace, 'link', 'set', 'lo', 'up', 'multicast', 'on');
    for (const address of ['10.0.0.1/32', '10.0.0.2/32'])
      ip('-n', namespace, 'address', 'add', address, 'dev', 'lo');
    ip('-n', namespace, 'route', 'add', '224.0.0.0/4', 'dev', 'lo');
  });
  afterAll(() => void ip('netns', 'del', namespace));

  it('continues to run its port mapper and to gossip, even if a program connects from another address of the machine', {
    tags: 'slow',
  }, async () => {
    const { refused, lines, restarts } = await run('port-mapper', namespace);
    // This error shows that the program had no file descriptor left.
    expect(refused).toMatch(/uv_interface_addresses|EMFILE/);
    expect(lines).toContainEqual(
      expect.stringMatching(naming('10.0.0.2', 'cannot register', 'network interfaces', 'EMFILE')),
    );
    expect(restarts).toBe(0);
  });
});

it.runIf(process.platform === 'linux')(
  'a node that has no file descriptor left when its certificate is renewed reads the new certificate when a descriptor is free',
  async () => {
    const { flaws, failures } = await run('certificate');
    const old = expect.stringContaining('expired');
    expect(flaws).toEqual([old, old, old, 'none']);
    expect(failures).toEqual([expect.stringContaining('EMFILE')]);
  },
);
