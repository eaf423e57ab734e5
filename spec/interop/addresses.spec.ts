import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { afterEach, expect, it } from 'vitest';
import { type Node, startNode } from '../../src/index.ts';
import { describeBeam, otpRelease, startBeam, startEpmd } from '../support/beam.ts';
import { compiled } from '../support/compiled.ts';
import { needs } from '../support/needs.ts';
import { ip, within } from '../support/netns/ip.ts';
import { describeNetns, NetLab } from '../support/netns/lab.ts';
import { keepErrorsOf } from '../support/output.ts';
import { freePort } from '../support/ports.ts';

const stops: (() => unknown)[] = [];
afterEach(async () => {
  for (const stop of stops.splice(0).reverse()) await stop();
});

/** Separated as OTP allows it. */
const LOOPBACK = '127.0.0.1, 127.0.0.2 127.0.0.3';

describeBeam('nodes with different loopback addresses', () => {
  const ours = async (name: string, port: number): Promise<Node> => {
    const epmd = { port, host: LOOPBACK };
    const node = await startNode({ name, cookie: 'lab', hidden: true, epmd });
    stops.push(() => node.stop());
    return node;
  };

  it.each(['embedded', 'external'])(
    'find each other and Erlang nodes through an %s port mapper',
    async (kind) => {
      let port = await freePort();
      if (kind === 'external') {
        const epmd = await startEpmd(LOOPBACK);
        stops.push(() => epmd.stop());
        port = epmd.port;
      }
      const [a, b] = [await ours('a@127.0.0.1', port), await ours('b@127.0.0.2', port)];
      const beam = await startBeam({
        name: 'c@127.0.0.3',
        cookie: 'lab',
        epmdPort: port,
        listen: '{127,0,0,3}',
      });
      stops.push(() => beam.kill());
      expect(await beam.eval(`net_adm:ping('b@127.0.0.2')`)).toBe('pong');
      expect(await beam.eval(`net_adm:ping('a@127.0.0.1')`)).toBe('pong');
      for (const node of [a, b]) node.disconnect(beam.name);
      expect(await a.ping(beam.name)).toBe('pong');
      expect(await b.ping(beam.name)).toBe('pong');
      a.disconnect(b.name);
      expect(await a.ping(b.name)).toBe('pong');
      b.disconnect(a.name);
      expect(await b.ping(a.name)).toBe('pong');
    },
  );
});

const PORT = 5369;

/**
 * Starts nodes in a network namespace. `pairs()` resolves to the pairs of nodes that can connect, and after `stopFirst()` to
 * the pairs without the first node.
 */
function several(namespace: string, names: readonly string[]) {
  const command = [process.execPath, compiled('spec/support/netns/several'), String(PORT), ...names];
  const [program, ...args] = within(namespace, command, { etc: { hosts: 'fd00::1 six\n' } });
  const child = spawn(program, args);
  keepErrorsOf(child);
  const ended = new Promise((resolve) => child.once('close', resolve));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  stops.push(() => {
    child.stdin.end();
    return ended;
  });
  return {
    ended,
    pairs: async (): Promise<string[]> => JSON.parse((await lines.next()).value ?? '[]'),
    stopFirst: () => child.stdin.end(),
  };
}

const allPairs = (names: readonly string[]): string[] =>
  names.flatMap((from) => names.filter((to) => to !== from).map((to) => `${from}>${to}`));

describeNetns('nodes of one machine', () => {
  const lab = (): NetLab => {
    const made = new NetLab();
    stops.push(() => made.close());
    return made;
  };

  it.each([
    ['IPv4 and IPv6', true, ['a@fd00::1', 'b@fd00::2', 'c@127.0.0.1', 'd@10.77.0.1']],
    ['IPv6 alone', false, ['a@fd00::1', 'b@fd00::2', 'c@::1']],
    ['IPv6 alone, by host names', false, ['a@six', 'b@six']],
  ])(
    'find each other with %s, even after the node with the port mapper has stopped',
    async (_what, hasIpv4, names) => {
      const net = lab();
      const { namespace } = net.host('one', { bridge: net.bridge('lan'), address: '10.77.0.1' });
      for (const address of ['fd00::1', 'fd00::2'])
        ip('-n', namespace, 'addr', 'add', `${address}/128`, 'dev', 'lo');
      if (!hasIpv4) ip('-n', namespace, '-4', 'addr', 'flush', 'dev', 'lo');
      const nodes = several(namespace, names);
      expect(await nodes.pairs()).toEqual(allPairs(names));
      nodes.stopFirst();
      expect(await nodes.pairs()).toEqual(allPairs(names.slice(1)));
    },
    60_000,
  );

  it('can be looked up from another machine as soon as that machine can reach the address of one of them', {
    tags: 'slow',
  }, async () => {
    const net = lab();
    const lan = net.bridge('lan');
    const one = net.host('one', { bridge: lan, address: '10.77.0.1' });
    const two = net.host('two', { bridge: lan, address: '10.77.0.2' });
    const ask = (): Promise<string> =>
      new Promise((resolve) => {
        const program = `require('net').connect(${PORT}, '10.77.0.1', function () { this.end(Buffer.from([0, 1, 110])) })
          .on('data', (data) => console.log(data.subarray(4).toString())).on('error', ({ code }) => console.log(code))`;
        const [file, ...args] = within(two.namespace, [process.execPath, '-e', program]);
        let text = '';
        spawn(file, args, { stdio: ['ignore', 'pipe', 'inherit'] })
          .on('close', () => resolve(text))
          .stdout.on('data', (data) => {
            text += data;
          });
      });
    await several(one.namespace, ['inner@127.0.0.1']).pairs();
    expect(await ask()).toBe('ECONNREFUSED\n');
    await several(one.namespace, ['outer@10.77.0.1']).pairs();
    expect(await ask()).toMatch(/^name outer at port \d+\nname inner at port \d+\s+$/);
  });

  // OTP 23 runs in a chroot, where it does not start inside of these namespaces.
  it.skipIf(otpRelease() === 23)(
    'include an Erlang node that other machines find, also if a Beamish program has started first, and after it has ended',
    { ...needs('Erlang'), tags: 'slow' },
    async () => {
      const net = lab();
      const lan = net.bridge('lan');
      const start = async (alive: string, address: string) => {
        const { namespace } = net.host(alive, { bridge: lan, address });
        const first = several(namespace, ['first@127.0.0.1']);
        await first.pairs();
        const name = `${alive}@${address}`;
        const options = { name, cookie: 'k', epmdPort: PORT, listen: '{0,0,0,0}' };
        const beam = await startBeam({ ...options, within: (program) => within(namespace, program) });
        stops.push(() => beam.kill());
        return { first, beam };
      };
      const [one, two] = [await start('one', '10.77.0.1'), await start('two', '10.77.0.2')];
      const ping = (): Promise<string> => two.beam.eval(`net_adm:ping('one@10.77.0.1')`);
      expect(await ping()).toBe('pong');
      // Debian gives the name of the machine this address, which no interface lists.
      expect(await one.beam.eval('element(1, net_adm:names({127,0,1,1}))')).toBe('ok');
      one.first.stopFirst();
      await one.first.ended;
      await two.beam.eval(`erlang:disconnect_node('one@10.77.0.1')`);
      expect(await ping()).toBe('pong');
    },
  );

  it('include an Erlang node that starts while the first Beamish program is suspended', {
    ...needs('Erlang'),
    tags: 'slow',
  }, async () => {
    const net = lab();
    const { namespace } = net.host('one', { bridge: net.bridge('lan'), address: '10.77.0.1' });
    const program = `
      const { startNode } = await import(${JSON.stringify(compiled('src/index'))});
      const node = await startNode({ cookie: 'x', log: 'silent' });
      while (node.inspect().epmd.role === 'owner') await new Promise((resolve) => setTimeout(resolve, 50));
      console.log('ready');`;
    const [file, ...args] = within(namespace, [process.execPath, '--input-type=module', '-e', program]);
    const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    keepErrorsOf(child);
    stops.push(() => child.kill('SIGKILL'));
    await once(child.stdout, 'data');
    child.kill('SIGSTOP');
    const erl = ['erl', '-name', 'app@127.0.0.1', '-noinput', '-eval', 'halt(7).'];
    const [command, ...rest] = within(namespace, erl);
    const [code] = await once(spawn(command, rest, { stdio: 'ignore' }), 'close');
    expect(code).toBe(7);
  });

  it('connect although the DNS server does not answer', async () => {
    const net = lab();
    const { namespace } = net.host('one', { bridge: net.bridge('lan'), address: '10.77.0.1' });
    const etc = {
      hosts: '127.0.0.1 localhost listed.example.test\n',
      'resolv.conf': 'nameserver 127.0.0.1\nsearch alive.test\noptions timeout:1 attempts:1\n',
    };
    const command = [process.execPath, compiled('spec/support/netns/silent-dns')];
    const [program, ...args] = within(namespace, command, { etc });
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    keepErrorsOf(child);
    stops.push(() => child.kill('SIGKILL'));
    const [printed] = await once(child.stdout, 'data');
    expect(JSON.parse(String(printed))).toEqual({
      nodes: ['a@listed.example.test', 'b@known.alive.test'],
      own: '127.0.0.1',
      short: ['127.0.0.1'],
    });
  });
});
