import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { setup } from 'xstate';
import {
  atoms,
  type EntitySelf,
  entity,
  memory,
  type Node,
  ReplyError,
  singleton,
  statechart,
} from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { spawnElixir } from '../support/elixir.ts';
import { needs } from '../support/needs.ts';
import { Lab } from './lab.ts';

const Room = entity('room', (self: EntitySelf<string[]>, key: string, members: string[] = []) => {
  self.onSave(() => members);
  self.onMessage((message) => members.push(String(message)));
  return {
    join: (who: string) => members.push(who),
    members: () => members,
    where: () => `${key} on ${self.node}`,
    full: () => {
      throw new ReplyError('room is full', { data: atoms({ seats: 2 }) });
    },
    closed: () => {
      throw new ReplyError('room is closed');
    },
    crash: () => {
      throw new Error('roof fell in');
    },
    odd: () => () => {},
  };
});

const ANSWERS: Readonly<Record<string, unknown>> = { date: new Date(0), half: 'Well done \ud83d' };

const tillOf = (name: string, options: { values?: 'json' }) =>
  entity(name, { state: { changes: 0 }, ...options }, (self) => ({
    give: (answer: string) => {
      self.state.changes += 1;
      return ANSWERS[answer];
    },
    changes: () => self.state.changes,
  }));

const Queue = singleton('queue', () => {
  const jobs: string[] = [];
  return { submit: (job: string) => jobs.push(job), jobs: () => jobs };
});

const Light = entity(
  'light',
  statechart(
    'light',
    setup({ types: {} as { events: { type: 'press' } } }).createMachine({
      initial: 'off',
      states: { off: { on: { press: 'on' } }, on: { on: { press: 'off' } } },
    }),
  ),
);

describeBeam('entities and Erlang nodes', () => {
  let lab: Lab;
  let beam: Beam;
  let nodes: Node[];
  /** The entity with the key `keys[i]` runs on `nodes[i]`. */
  let keys: string[];

  beforeAll(async () => {
    lab = await Lab.open();
    const entities = [Room, Queue, Light, tillOf('till', {}), tillOf('json_till', { values: 'json' })];
    const storage = memory();
    beam = await lab.beam('beam');
    nodes = await Promise.all(['one', 'two'].map((name) => lab.node(name, { entities, storage })));
    await nodes[0]!.connect(nodes[1]!.name);
    // Keys move until each node has half of the 1,024 shards.
    const share = (node: Node): number => node.inspect().entities.hosted.room!.shards;
    while (nodes.some((node) => share(node) !== 512)) await new Promise((resolve) => setTimeout(resolve, 20));
    keys = [];
    for (let i = 0; keys[0] === undefined || keys[1] === undefined; i += 1) {
      const where = await nodes[0]!.call(Room(`k${i}`), 'where');
      keys[where.endsWith(nodes[0]!.name) ? 0 : 1] ??= `k${i}`;
    }
  });

  afterAll(() => lab?.close());

  /** Evaluates Erlang code for each node and key. In the code, `Key` is the key, and `To` is the process `name` on the node. */
  async function each(name: string, expression: string): Promise<string[]> {
    const results: string[] = [];
    for (const node of nodes)
      for (const key of keys)
        results.push(
          await beam.eval(
            `To = {${name}, '${node.name}'}, Key = <<"${key}">>, (fun() -> ${expression} end)()`,
          ),
        );
    return results;
  }

  it('each node answers calls for all keys, also if the other node runs the entity', async () => {
    expect(await each('room', 'gen_server:call(To, {Key, where})')).toEqual(
      nodes.flatMap(() => keys.map((key, i) => `<<"${key} on ${nodes[i]!.name}">>`)),
    );
    const joined = await each('room', 'gen_server:call(To, {Key, {join, <<"ada">>}})');
    expect(joined).toEqual(['1', '1', '2', '2']);
  });

  it('an entity takes casts and plain messages, and the key can be a binary or a string of Erlang', async () => {
    const name = `{room, '${nodes[0]!.name}'}`;
    for (const key of keys) {
      const before = (await nodes[0]!.call(Room(key), 'members')).length;
      expect(
        await beam.eval(`
          ok = gen_server:cast(${name}, {<<"${key}">>, {join, <<"bob">>}}),
          ${name} ! {"${key}", <<"eve">>},
          lists:nthtail(${before}, gen_server:call(${name}, {"${key}", members}))`),
      ).toBe('[<<"bob">>,<<"eve">>]');
    }
  });

  it('a singleton needs no key', async () => {
    for (const [i, { name }] of nodes.entries())
      expect(
        await beam.eval(`
          ok = gen_server:cast({queue, '${name}'}, {submit, <<"a">>}),
          gen_server:call({queue, '${name}'}, {submit, <<"b">>})`),
      ).toBe(String(2 * i + 2));
  });

  it('the errors of an entity have the same forms as the errors of a gen_server', async () => {
    const all = (text: string): string[] => [text, text, text, text];
    const reason = (request: string): Promise<string[]> =>
      each('room', `{'EXIT', {Why, {gen_server, call, _}}} = (catch gen_server:call(To, ${request})), Why`);
    expect(await each('room', 'gen_server:call(To, {Key, full})')).toEqual(all('{error,#{seats => 2}}'));
    expect(await each('room', 'gen_server:call(To, {Key, closed})')).toEqual(
      all('{error,<<"room is closed">>}'),
    );
    expect(await reason('{Key, nope}')).toEqual(all('{undef,nope}'));
    expect(await reason('{5, where}')).toEqual(all('{badarg,{5,where}}'));
    expect(await reason('where')).toEqual(all('{badarg,where}'));
    for (const why of await reason('{Key, crash}')) expect(why).toContain('roof fell in');
    for (const why of await reason('{Key, odd}')) expect(why).toContain('encode_error');
    expect(await each('room', 'gen_server:call(To, {Key, members})')).toEqual(all('[]'));
  });

  it.each(['date', 'half'])('a method is undone if Erlang cannot take its answer (%s)', async (answer) => {
    const call = `gen_server:call(To, {Key, {give, <<"${answer}">>}})`;
    for (const why of await each('till', `catch ${call}`)) expect(why).toContain('encode_error');
    expect(await each('till', 'gen_server:call(To, {Key, changes})')).toEqual(['0', '0', '0', '0']);
    for (const json of await each('json_till', call)) expect(json).toMatch(/^<<"(1970|Well done)|^<<87,/);
  });

  it('Erlang sends events to a statechart, and gets its new states', async () => {
    const result = await each(
      'light',
      `Stream = element(2, gen_server:call(To, {Key, snapshots})),
       Stream ! {more, self(), 2},
       receive {item, Stream, #{<<"value">> := First}, _, _} -> ok end,
       To ! {Key, press},
       receive {item, Stream, #{<<"value">> := Next}, _, _} -> ok end,
       Stream ! stop,
       {First, Next}`,
    );
    const [on, off] = ['{<<"off">>,<<"on">>}', '{<<"on">>,<<"off">>}'];
    expect(result).toEqual([on, on, off, off]);
  });

  it('Elixir calls entities with GenServer', needs('Elixir'), async () => {
    // The entity with the key `fresh[i]` runs on `nodes[i]`.
    const fresh: string[] = [];
    for (let i = 0; fresh[0] === undefined || fresh[1] === undefined; i++) {
      const where = await nodes[0]!.call(Room(`elixir${i}`), 'where');
      fresh[where.endsWith(nodes[0]!.name) ? 0 : 1] ??= `elixir${i}`;
    }
    const { length } = await nodes[0]!.call(Queue(), 'jobs');
    const child = await spawnElixir({
      name: 'elixir@127.0.0.1',
      cookie: lab.cookie,
      epmdPort: lab.epmdPort,
      script: new URL('./fixtures/entities.exs', import.meta.url).pathname,
      args: [nodes[0]!.name, ...fresh],
    });
    child.stderr.resume();
    const ofKey = ['2', '{:error, %{seats: 2}}', '{:undef, :nope}'];
    expect((await text(child.stdout)).trim().split('\n')).toEqual([
      ...ofKey,
      ...ofKey,
      '{:badarg, {:atom, :members}}',
      String(length + 1),
    ]);
  });
});
