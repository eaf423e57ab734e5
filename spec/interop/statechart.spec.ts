import { afterAll, beforeAll, expect, it } from 'vitest';
import { assign, sendTo, setup } from 'xstate';
import { actorRef, at, atom, ExitError, type Node, type Pid, statechart } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { Lab } from './lab.ts';

const Light = statechart(
  'light',
  setup({
    types: {} as {
      context: { n: number };
      events:
        | { type: 'tick'; by: number }
        | { type: 'start' }
        | { type: 'break' }
        | { type: 'finish' }
        | { type: 'spoil' }
        | { type: 'report'; to: Pid };
    },
  }).createMachine({
    context: { n: 0 },
    initial: 'off',
    on: {
      tick: { actions: assign({ n: ({ context, event }) => context.n + event.by }) },
      break: {
        actions: () => {
          throw new RangeError('bulb burst');
        },
      },
      spoil: { actions: assign({ n: () => Number.NaN }) },
      report: {
        actions: sendTo(
          ({ event }) => actorRef(event.to),
          ({ context }) => ({ type: 'report', n: context.n }),
        ),
      },
      finish: '.end',
    },
    states: { off: { on: { start: 'on' } }, on: {}, end: { type: 'final' } },
  }),
);

describeBeam('statecharts and Erlang processes', () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node] = await Promise.all([lab.beam('beam'), lab.node('ours', { actors: [Light] })]);
  });

  afterAll(() => lab?.close());

  function light(name: string): string {
    node.spawn(Light, [], { name });
    return `{${name}, '${node.name}'}`;
  }

  it('atoms, tuples with a map, and maps from Erlang are events', async () => {
    const to = light('events');
    const result = await beam.eval(`
      ${to} ! {tick, #{by => 2}}, ${to} ! {tick, #{<<"by">> => 3}},
      ${to} ! #{type => tick, by => 4}, ${to} ! #{<<"type">> => <<"tick">>, <<"by">> => 5},
      ${to} ! start, gen_server:call(${to}, snapshot)`);
    expect(result).toBe(
      '#{<<"context">> => #{<<"n">> => 14},<<"status">> => <<"active">>,<<"tags">> => [],<<"value">> => <<"on">>}',
    );
  });

  it('Erlang can send events as calls and casts', async () => {
    const to = light('calls');
    expect(
      await beam.eval(`
        undefined = gen_server:call(${to}, {send, {tick, #{by => 1}}}),
        ok = gen_server:cast(${to}, {send, start}),
        maps:get(<<"value">>, gen_server:call(${to}, snapshot))`),
    ).toBe('<<"on">>');
  });

  it('events with names that XState reserves are ignored, and wrong calls fail', async () => {
    const to = light('forged');
    const result = await beam.eval(`
      ${to} ! 'xstate.stop', ${to} ! {'xstate.stop', #{}}, ${to} ! {tick, 1}, ${to} ! [],
      {'EXIT', {{badarg, 5}, _}} = (catch gen_server:call(${to}, {send, 5})),
      {'EXIT', {{undef, nope}, _}} = (catch gen_server:call(${to}, nope)),
      maps:get(<<"status">>, gen_server:call(${to}, snapshot))`);
    expect(result).toBe('<<"active">>');
  });

  it('sendTo sends events to an Erlang process', async () => {
    const to = light('reports');
    const result = await beam.eval(`
      ${to} ! {tick, #{by => 7}}, ${to} ! {report, #{to => self()}},
      receive #{<<"type">> := <<"report">>} = M -> M end`);
    expect(result).toBe('#{<<"n">> => 7,<<"type">> => <<"report">>}');
  });

  it('an Erlang monitor gets the error of a statechart, or the reason normal if the statechart has finished', async () => {
    const burst = light('bursts');
    const reason = await beam.eval(`
      R = monitor(process, ${burst}), ${burst} ! break, receive {'DOWN', R, _, _, {What, _}} -> What end`);
    expect(reason).toBe('{js_error,<<"RangeError">>,<<"bulb burst">>}');
    const done = light('ends');
    expect(
      await beam.eval(
        `R = monitor(process, ${done}), ${done} ! finish, receive {'DOWN', R, _, _, Why} -> Why end`,
      ),
    ).toBe('normal');
  });

  it('a call fails when the snapshot cannot be encoded, and the statechart continues to work', async () => {
    const to = light('spoiled');
    const result = await beam.eval(`
      ${to} ! spoil,
      {'EXIT', {{encode_error, Why}, _}} = (catch gen_server:call(${to}, snapshot)),
      {Why, gen_server:call(${to}, {send, {tick, #{by => 0}}})}`);
    expect(result).toMatch(/context\.n.*undefined\}$/);
  });

  it('an Erlang process can watch a statechart', async () => {
    const to = light('watched');
    const result = await beam.eval(`
      Test = self(),
      {Watcher, Ref} = spawn_monitor(fun() ->
        S = element(2, gen_server:call(${to}, snapshots)),
        S ! {more, self(), 2},
        V0 = receive {item, S, #{<<"value">> := First}, _, _} -> First end,
        ${to} ! start,
        receive {item, S, #{<<"value">> := V1}, _, _} -> Test ! {saw, V0, V1} end
      end),
      receive {saw, V0, V1} -> ok end,
      receive {'DOWN', Ref, process, Watcher, normal} -> {V0, V1} end`);
    expect(result).toBe('{<<"off">>,<<"on">>}');
    const again = await beam.eval(`${to} ! {tick, #{by => 1}}, gen_server:call(${to}, snapshot), ok`);
    expect(again).toBe('ok');
  });

  it('Erlang starts a statechart with its function `spawn`', async () => {
    const result = await beam.eval(`
      P = spawn('${node.name}', light, start, []),
      P ! {tick, #{by => 6}},
      #{<<"context">> := #{<<"n">> := N}} = gen_server:call(P, snapshot), N`);
    expect(result).toBe('6');
  });

  it('a watch from another node fails when the connection is lost', async () => {
    const far = await lab.node('far');
    light('lamp');
    const to = at<typeof Light>(node.name, 'lamp');
    const snapshots = far.watch(to);
    expect((await snapshots.next()).value).toMatchObject({ value: 'off', context: { n: 0 } });
    const next = snapshots.next();
    far.send(to, { type: 'tick', by: 3 });
    expect((await next).value).toMatchObject({ context: { n: 3 } });
    const lost = snapshots.next().catch((error: unknown) => error);
    far.disconnect(node.name);
    const error = await lost;
    expect(error).toBeInstanceOf(ExitError);
    expect((error as ExitError).reason).toBe(atom('noconnection'));
  });

  it('a watch fails if the Erlang process is no statechart', async () => {
    await beam.eval('{ok, P} = gen_server:start(beamish_server, [], []), register(no_chart, P)');
    const error = await node
      .watch(at(beam.name, 'no_chart'))
      .next()
      .catch((e: unknown) => e);
    expect(error).toBeInstanceOf(Error);
  });
});
