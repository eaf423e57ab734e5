import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Node } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { Lab, once } from './lab.ts';

describeBeam('an Erlang node and a Beamish node', () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node] = await Promise.all([lab.beam('beam'), lab.node('ours')]);
  });

  afterAll(() => lab?.close());

  it('are connected after a ping by the Beamish node', async () => {
    expect(await node.ping(beam.name)).toBe('pong');
    expect(node.nodes('connected')).toEqual([beam.name]);
    expect(await beam.eval('nodes(connected)')).toBe(`['${node.name}']`);
  });

  it('disconnect when either of them closes the connection, and connect again when the Erlang node sends a ping', async () => {
    const down = once(node, 'nodedown', beam.name);
    expect(await beam.eval(`erlang:disconnect_node('${node.name}')`)).toBe('true');
    await down;
    expect(node.nodes('connected')).toEqual([]);

    expect(await beam.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
    expect(node.nodes('connected')).toEqual([beam.name]);

    await beam.eval(`
      Test = self(),
      Watch = fun() ->
        ok = net_kernel:monitor_nodes(true, [{node_type, all}]),
        Test ! watching,
        receive {nodedown, Node, _} -> receive {tell, To} -> To ! {down, Node} end end
      end,
      register(watcher, spawn(Watch)),
      receive watching -> ok end
    `);
    expect(node.disconnect(beam.name)).toBe(true);
    expect(await beam.eval('watcher ! {tell, self()}, receive {down, Node} -> Node end')).toBe(
      `'${node.name}'`,
    );
  });

  it('get the answer pang when they ping an unknown node', async () => {
    expect(await node.ping('nobody@127.0.0.1')).toBe('pang');
    expect(await beam.eval(`net_adm:ping('nobody@127.0.0.1')`)).toBe('pang');
  });

  it('stay connected without messages for longer than the tick time', { tags: 'slow' }, async () => {
    const quiet = await lab.beam('quiet', { flags: ['-kernel', 'net_ticktime', '4'] });
    const ours = await lab.node('ticking', { netTickTime: 4_000 });
    const downs: string[] = [];
    ours.on('nodedown', (_, reason) => downs.push(reason));
    await ours.connect(quiet.name);
    // Without ticks, each side would disconnect after 5 s at most.
    await quiet.eval('receive after 6000 -> ok end');
    expect(downs).toEqual([]);
    expect(ours.nodes('connected')).toEqual([quiet.name]);
  });
});
