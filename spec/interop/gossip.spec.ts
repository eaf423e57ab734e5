import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { gossip, startNode } from '../../src/index.ts';
import { freeGossipPort, seeker } from '../core/discovery/seeker.ts';
import { type Beam, describeBeam, type Epmd, startBeam, startEpmd } from '../support/beam.ts';

const GOSSIPER = fileURLToPath(new URL('./fixtures/gossiper.erl', import.meta.url));
const COOKIE = 'gossip_cookie';

interface Gossiper {
  readonly port: number;
  readonly group?: string;
  readonly secret?: string;
  readonly habits?: readonly ('speak' | 'connect')[];
}

describeBeam('an Erlang node that gossips like libcluster', () => {
  let epmd: Epmd;
  let beam: Beam;

  beforeAll(async () => {
    epmd = await startEpmd();
    beam = await startBeam({ name: 'beam@127.0.0.1', cookie: COOKIE, epmdPort: epmd.port });
    await beam.load(GOSSIPER);
  });

  afterAll(async () => {
    await beam?.stop();
    await epmd?.stop();
  });

  async function gossiper(name: string, options: Gossiper): Promise<void> {
    const { port, group = '230.1.1.251', secret, habits = ['speak'] } = options;
    const key = secret === undefined ? 'none' : `<<"${secret}"/utf8>>`;
    const address = `{${group.replaceAll('.', ',')}}`;
    await beam.eval(
      `register(${name}, gossiper:start(${port}, ${address}, {127,0,0,1}, ${key}, [${habits.join(',')}]))`,
    );
    onTestFinished(async () => {
      await beam.eval(`Pid = whereis(${name}), unregister(${name}), exit(Pid, kill)`);
    });
  }

  for (const group of ['230.1.1.251', '233.252.1.32'])
    for (const secret of [undefined, 'sésame'])
      it(`exchanges heartbeats with a Beamish node in the multicast group ${group}, ${secret === undefined ? 'without' : 'with'} a secret`, async () => {
        const { port } = await freeGossipPort();
        await gossiper('one', { port, group, ...(secret === undefined ? {} : { secret }) });
        const node = await seeker('node@127.0.0.1', {
          port,
          multicastIf: '127.0.0.1',
          ...(secret === undefined ? {} : { secret }),
        });
        await node.heard('beam@127.0.0.1');
        expect(await beam.eval(`gossiper:wait(whereis(one), 'node@127.0.0.1')`)).toBe('ok');
        expect(node.lines).toEqual([]);
      });

  it('exchanges no heartbeats with a Beamish node that has another secret', async () => {
    const { port } = await freeGossipPort();
    await gossiper('other', { port, secret: 'theirs' });
    await gossiper('friend', { port, secret: 'ours', habits: [] });
    const node = await seeker('node@127.0.0.1', { port, multicastIf: '127.0.0.1', secret: 'ours' });
    await beam.eval(`gossiper:wait(whereis(friend), 'node@127.0.0.1')`);
    expect(await beam.eval('gossiper:heard(whereis(other))')).not.toContain('node@');
    expect([...node.up]).toEqual([]);
  });

  for (const [alive, title, habits, secret] of [
    ['both', 'sends heartbeats and connects, as libcluster does', ['speak', 'connect'], undefined],
    ['secret', 'sends heartbeats and connects, with a secret', ['speak', 'connect'], 'sésame'],
    ['caller', 'only sends heartbeats, so that the Beamish node connects', ['speak'], undefined],
    ['called', 'sends no heartbeats, but connects to nodes that send some', ['connect'], undefined],
  ] as const)
    it(`forms a cluster with a Beamish node if it ${title}`, async () => {
      const { port } = await freeGossipPort();
      await gossiper('one', { port, habits, ...(secret === undefined ? {} : { secret }) });
      await using node = await startNode({
        name: `${alive}@127.0.0.1`,
        cookie: COOKIE,
        epmd: { mode: 'external', port: epmd.port },
        discovery: gossip({ port, multicastIf: '127.0.0.1', ...(secret === undefined ? {} : { secret }) }),
      });
      await new Promise<void>((resolve) => {
        node.on('nodeup', (name) => {
          if (name === 'beam@127.0.0.1') resolve();
        });
        if (node.nodes('connected').includes('beam@127.0.0.1')) resolve();
      });
      // The Erlang node may finish the handshake a moment after the Beamish node.
      const seen = await beam.eval(`
        net_kernel:monitor_nodes(true, [{node_type, all}]),
        case lists:member('${alive}@127.0.0.1', nodes(connected)) of
          true -> ok;
          false -> receive {nodeup, '${alive}@127.0.0.1', _} -> ok after 10000 -> timeout end
        end`);
      expect(seen).toBe('ok');
    });
});
