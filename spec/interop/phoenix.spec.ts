/** An Erlang node sends the messages that an Elixir node with Phoenix would send. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { atom, atoms, type Node, type PhoenixPubSub, phoenixPubSub, tuple } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { Lab } from './lab.ts';

const GROUP = "'Elixir.MyApp.PubSub.Adapter'";
const SCOPE = "'Elixir.Phoenix.PubSub'";

describeBeam('a Beamish node in a Phoenix.PubSub', () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;
  let other: Node;
  let pubsub: PhoenixPubSub;
  let theirs: PhoenixPubSub;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node, other] = await Promise.all([
      lab.beam('beam'),
      lab.node('ours', { hidden: false }),
      lab.node('other', { hidden: false }),
    ]);
    pubsub = phoenixPubSub(node, 'MyApp.PubSub', 2);
    theirs = phoenixPubSub(other, 'MyApp.PubSub', 2);
    // Starts an Erlang process that joins the group and keeps all messages that it gets.
    await beam.eval(`
      {ok, _} = pg:start(${SCOPE}),
      Loop = fun Loop(Kept) ->
        receive {look, From} -> From ! {kept, lists:reverse(Kept)}, Loop(Kept); M -> Loop([M | Kept]) end
      end,
      Pid = spawn(fun() -> Loop([]) end),
      register(${GROUP}, Pid),
      ok = pg:join(${SCOPE}, ${GROUP}, Pid)
    `);
    await Promise.all([node.connect(beam.name), node.connect(other.name), other.connect(beam.name)]);
  });

  afterAll(() => lab?.close());

  const next = (on: typeof pubsub, topic: string) =>
    new Promise((resolve) => {
      const stop = on.subscribe(topic, (message) => {
        stop();
        resolve(message);
      });
    });
  const hasReceived = (expected: string) =>
    beam.eval(`${GROUP} ! {look, self()}, receive {kept, List} -> List =:= ${expected} end`);

  it('knows all nodes, including itself', async () => {
    const all = [beam.name, other.name, node.name].sort();
    await expect.poll(() => pubsub.nodes().sort()).toEqual(all);
    await expect.poll(() => theirs.nodes().sort()).toEqual(all);
  });

  it('is a member of both groups of the PubSub, also after its process was killed', async () => {
    for (const group of [GROUP, "'Elixir.MyApp.PubSub.Adapter_2'"])
      expect(
        await beam.eval(
          `lists:sort([node(P) || P <- pg:get_members(${SCOPE}, ${group}), node(P) =/= node()])`,
        ),
      ).toBe(`['${other.name}','${node.name}']`);
    node.exit(node.whereis('Elixir.MyApp.PubSub.Adapter')!, 'kill');
    // For a moment, the group still has the killed process.
    const areAlive = `[rpc:call(node(P), erlang, is_process_alive, [P])
      || P <- pg:get_members(${SCOPE}, ${GROUP}), node(P) =:= '${node.name}']`;
    await expect.poll(() => beam.eval(areAlive)).toBe('[true]');
    await expect.poll(() => theirs.nodes()).toHaveLength(3);
  });

  it('receives broadcasts of Elixir nodes, both those to all nodes and those to this node only', async () => {
    const all = [next(pubsub, 'room:1'), next(theirs, 'room:1')];
    await beam.eval(`
      [P ! {forward_to_local, <<"room:1">>, {new, #{id => 1, text => <<"hi">>}}, 'Elixir.Phoenix.PubSub'}
        || P <- pg:get_members(${SCOPE}, ${GROUP}), node(P) =/= node()]
    `);
    const message = tuple(atom('new'), atoms({ id: 1, text: 'hi' }));
    expect(await Promise.all(all)).toEqual([message, message]);

    const alone = next(pubsub, 'room:2');
    await beam.eval(
      `{${GROUP}, '${node.name}'} ! {forward_to_local, <<"room:2">>, alone, 'Elixir.Phoenix.PubSub'}`,
    );
    expect(await alone).toBe(atom('alone'));
  });

  it('broadcasts to the subscribers of all nodes or of one node', async () => {
    const both = [next(pubsub, 'room:3'), next(theirs, 'room:3')];
    const payload = atoms({
      __struct__: atom('Elixir.Phoenix.Socket.Broadcast'),
      topic: 'room:3',
      event: 'new_msg',
      payload: { body: 'hi' },
    });
    pubsub.broadcast('room:3', payload, 'Phoenix.Channel.Server');
    expect(await Promise.all(both)).toEqual([payload, payload]);
    pubsub.directBroadcast(beam.name, 'room:4', 1);
    const struct = `#{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => <<"room:3">>,
      event => <<"new_msg">>, payload => #{<<"body">> => <<"hi">>}}`;
    const sent = `[{forward_to_local, <<"room:3">>, ${struct}, 'Elixir.Phoenix.Channel.Server'},
      {forward_to_local, <<"room:4">>, 1, 'Elixir.Phoenix.PubSub'}]`;
    await expect.poll(() => hasReceived(sent)).toBe('true');
  });

  it('delivers a message to all subscribers, also if one of them fails', async () => {
    const adapter = node.whereis('Elixir.MyApp.PubSub.Adapter');
    pubsub.subscribe('room:6', () => {
      throw new Error('this subscriber fails');
    });
    const second = next(pubsub, 'room:6');
    theirs.broadcast('room:6', 'hi');
    expect(await second).toBe('hi');
    expect(node.whereis('Elixir.MyApp.PubSub.Adapter')).toBe(adapter);
  });

  it('is not hidden', async () => {
    const hidden = await lab.node('hidden', { hidden: true });
    expect(() => phoenixPubSub(hidden, 'MyApp.PubSub')).toThrow(/is hidden, so it takes no part/);
  });

  it('ignores unknown messages', async () => {
    const last = next(pubsub, 'room:5');
    const adapter = node.whereis('Elixir.MyApp.PubSub.Adapter')!;
    other.send(adapter, tuple(atom('forward_to_local'), 'room:5'));
    other.send(adapter, 'text');
    other.send(adapter, tuple(atom('forward_to_local'), 'room:5', 'last', atom('x')));
    expect(await last).toBe('last');
    expect(node.whereis('Elixir.MyApp.PubSub.Adapter')).toBe(adapter);
  });
});
