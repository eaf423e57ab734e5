/** Erlang's module `sys` inspects and changes running processes. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { platformEnv } from '../../src/core/platform/node/index.ts';
import { actor, type Node, type Tuple, tuple } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { Lab } from './lab.ts';

/** Has the same state as the gen_server in `beamish_server.erl`. */
const Server = actor('beamish_server', (self) => {
  let sum = 0;
  self.onGetState(() => tuple(sum, []));
  self.onReplaceState((state) => {
    sum = (state as Tuple).at(0) as number;
  });
  return { get: () => sum, add: (by: number) => (sum += by) };
});

const Trapper = actor('trapper', (self) => {
  self.trapExit = true;
  self.onGetState(() => tuple(0, []));
  return {};
});

/** Erlang code that replaces the pids and tags in logged events, because they differ in each run. */
const events = (list: string): string =>
  `[case E of
      {in, {'$gen_call', {From, _}, Q}} -> {in, call, From =:= self(), Q};
      {out, A, {To, _}, State} -> {out, A, To =:= self(), State};
      _ -> E
    end || E <- ${list}]`;

describeBeam('the module sys has the same result with an actor and with a gen_server', () => {
  let lab: Lab;
  let asker: Beam;
  let twin: Beam;
  let node: Node;
  let print: (text: string) => void = () => {};

  beforeAll(async () => {
    lab = await Lab.open();
    const env = platformEnv();
    [asker, twin, node] = await Promise.all([
      lab.beam('asker'),
      lab.beam('twin'),
      lab.node('ours', {
        actors: [Trapper],
        env: { ...env, log: { write: () => {} }, host: { ...env.host, output: (text) => print(text) } },
      }),
    ]);
    node.spawn(Server, [], { name: 'server' });
    await node.connect(asker.name);
  });

  afterAll(() => lab?.close());

  /** Evaluates an Erlang expression twice: `S` is first the gen_server, then the actor. The results must be equal. */
  async function compare(expression: string): Promise<void> {
    const answer = async (name: string): Promise<string> => {
      const result = await asker.eval(
        `S = {server, '${name}'}, try ${expression} catch Class:{Reason, {sys, _, _}} -> {Class, Reason}; Class:Reason -> {Class, Reason} end`,
      );
      return result.replaceAll(name, 'there@host').replaceAll(/<\d+\.\d+\.\d+>/g, '<pid>');
    };
    const otp = await answer(twin.name);
    expect(await answer(node.name)).toBe(otp);
  }

  it('sys:trace prints the same lines', async () => {
    const act = (name: string) =>
      asker.eval(`S = {server, '${name}'}, ok = sys:trace(S, true), {status, _, _, [_, _, _, [{trace, true}], _]} = sys:get_status(S),
        gen_server:call(S, {add, 1}), gen_server:cast(S, {add, 2}), 3 = gen_server:call(S, get), gen_server:call(S, {add, -3}), ok = sys:trace(S, false), gen_server:call(S, get)`);
    const last = 'new state {0,[]}\n';
    let ours = '';
    const printed = new Promise<void>((resolve) => {
      print = (text) => {
        ours += text;
        if (ours.includes(last)) resolve();
      };
    });
    await Promise.all([act(node.name), act(twin.name)]);
    await Promise.all([printed, twin.printed(last)]);
    const plain = (text: string) => text.replaceAll(/(#Pid)?<[^>]*>/g, '<pid>');
    const theirs = plain(twin.output);
    expect(theirs.slice(theirs.indexOf('*DBG*'))).toBe(plain(ours));
    expect(ours.split('\n')).toHaveLength(9);
  });

  it.each([
    [
      'sys:log keeps events, and a second call does not change how many events it keeps',
      `begin ok = sys:log(S, true), 0 = gen_server:call(S, {add, -gen_server:call(S, get)}), gen_server:cast(S, {add, 7}), N = gen_server:call(S, get),
      {ok, Es} = sys:log(S, get), ok = sys:log(S, {true, 2}), {ok, Last} = sys:log(S, get), ok = sys:log(S, false), {N, ${events('Es')}, ${events('Last')}, sys:log(S, get)} end`,
    ],
    [
      'sys:log keeps the last events',
      `begin ok = sys:log(S, {true, 3}), [gen_server:call(S, {add, I}) || I <- lists:seq(1, 4)], {ok, Es} = sys:log(S, get), ok = sys:no_debug(S), {${events('Es')}, sys:log(S, get)} end`,
    ],
    [
      'sys:get_status returns the log',
      `begin ok = sys:log(S, true), 1 = gen_server:call(S, {add, 1 - gen_server:call(S, get)}), {status, _, _, [_, _, _, _, Misc]} = sys:get_status(S), ok = sys:log(S, false),
      [Es] = [L || {data, D} <- Misc, {"Logged events", L} <- D], ${events('Es')} end`,
    ],
    [
      'sys:statistics counts messages',
      `begin ok = sys:statistics(S, true), [gen_server:call(S, get) || _ <- lists:seq(1, 5)], gen_server:cast(S, {add, 1}), gen_server:call(S, get), {ok, L} = sys:statistics(S, get), ok = sys:statistics(S, false),
      {start_time, {{Y, _, _}, {_, _, _}} = From} = hd(L), {current_time, To} = lists:nth(2, L), {Y > 2000, To >= From, [K || {K, _} <- L], lists:nthtail(3, L), sys:statistics(S, get)} end`,
    ],
    // sys:install/2 adds a function that gets each event. A gen_server runs it at once. For an actor, it runs later, on the Erlang node
    // that has called sys:install/2. So these functions send what they see as messages.
    [
      'an installed function sees events until it returns done',
      `begin P = self(), F = fun(N, {in, _}, Name) -> P ! {saw, N, Name}, case N of 2 -> done; _ -> N + 1 end; (N, _, _) -> N end,
      ok = sys:install(S, {F, 0}), [gen_server:call(S, get) || _ <- lists:seq(1, 4)], Saw = fun(T) -> receive {saw, N, Name} -> {N, Name} after T -> none end end, [Saw(20000), Saw(20000), Saw(20000), Saw(50)] end`,
    ],
    [
      'an installed function sees events until it is removed',
      `begin P = self(), F = fun(N, {in, _}, _) -> P ! {saw, N}, throw(N + 1); (X, _, _) -> X end, Saw = fun(T) -> receive {saw, N} -> N after T -> none end end,
      ok = sys:install(S, {id, F, 0}), ok = sys:install(S, {id, F, 10}), [gen_server:call(S, get) || _ <- [1, 2]], A = [Saw(20000), Saw(20000)],
      ok = sys:remove(S, other), gen_server:call(S, get), B = Saw(20000), ok = sys:remove(S, id), gen_server:call(S, get), {A, B, Saw(50)} end`,
    ],
    [
      'an installed function sees events until it fails',
      `begin P = self(), F = fun(N, _, _) -> P ! {saw, N}, case N of 1 -> error(enough); _ -> N + 1 end end, Saw = fun(T) -> receive {saw, N} -> N after T -> none end end,
      ok = sys:install(S, {F, 0}), [gen_server:call(S, get) || _ <- [1, 2]], A = [Saw(20000), Saw(20000), Saw(50)], {A, gen_server:call(S, get)} end`,
    ],
  ])('%s', (_, expression) => compare(expression));

  // `kernel_safe_sup` is a supervisor of OTP. For a new connection, it may have to start a process that looks up an address. It cannot do
  // that while it starts the child of this test, so the nodes connect first. `get_state` shows that the child still runs after an exit
  // signal of a process that is not its supervisor.
  it('an Erlang supervisor can stop a suspended child', () =>
    compare(`begin
      {_, Node} = S, pong = net_adm:ping(Node),
      Run = fun() -> process_flag(trap_exit, true), gen_server:enter_loop(beamish_server, [], {0, []}) end,
      Start = fun() when Node =:= '${twin.name}' -> {ok, spawn_link(Node, proc_lib, init_p, [self(), [], Run])};
        () -> {ok, spawn_link(Node, trapper, start_link, [])} end,
      Spec = #{id => trapper, start => {erlang, apply, [Start, []]}, restart => temporary, shutdown => 20000},
      {ok, P} = supervisor:start_child(kernel_safe_sup, Spec),
      R = monitor(process, P), ok = sys:suspend(P), exit(P, stranger), State = sys:get_state(P),
      ok = supervisor:terminate_child(kernel_safe_sup, trapper),
      receive {'DOWN', R, _, _, Why} -> {State, Why} end
    end`));

  it.each([
    'sys:get_state(S)',
    'sys:replace_state(S, fun({N, L}) -> {N + 40, L} end)',
    'gen_server:call(S, {add, 2})',
    'sys:replace_state(S, fun(_) -> error({no, way}) end)',
    'sys:replace_state(S, fun(_) -> throw(ball) end)',
    'sys:replace_state(S, fun(_) -> exit(stage_left) end)',
    'sys:replace_state(S, fun() -> wrong_arity end)',
    '{sys:suspend(S), sys:suspend(S), sys:get_state(S), element(1, element(2, catch gen_server:call(S, get, 100))), sys:resume(S), sys:resume(S)}',
    'gen_server:call(S, get)',
    'begin sys:suspend(S), P = self(), spawn(fun() -> P ! gen_server:call(S, {add, 1}) end), N = sys:get_state(S), sys:resume(S), receive A -> {N, A} end end',
    "{status, P, {module, M}, [D, R, P, L, X]} = sys:get_status(S), {M, proplists:get_value('$initial_call', D), R, L, X}",
    'begin sys:suspend(S), {status, _, _, [_, R | _]} = sys:get_status(S), sys:resume(S), R end',
    '[sys:log(S, How) || How <- [get, print, true, {true, 7}, false]]',
    '[sys:log(S, How) || How <- [5, nonsense, {true, 0}, {false, 1}, <<"true">>]]',
    '[sys:trace(S, How) || How <- [false, nonsense, 1]]',
    '[sys:statistics(S, How) || How <- [get, true, false, nonsense]]',
    '[sys:log_to_file(S, How) || How <- [false, "/nowhere/at/all"]]',
    '[sys:install(S, {fun(A, _, _) -> A end, state}), sys:remove(S, fun(A, _, _) -> A end), sys:no_debug(S)]',
    'sys:change_code(S, beamish_server, undefined, extra)',
    'sys:get_state({missing, element(2, S)})',
    '[begin T = make_ref(), S ! {system, {self(), T}, What}, receive {T, Said} -> Said after 20000 -> late end end || What <- [nonsense, {nonsense}, {debug, nonsense}, {debug, {trace}}, {debug, 1}, {debug, {nonsense, 1}}, {debug, {install, 1}}]]',
    // This is the last test, because it ends the process.
    "begin R = monitor(process, S), ok = sys:terminate(S, {shutdown, done}), receive {'DOWN', R, _, _, Why} -> Why end end",
  ])('%s', compare);
});
