/**
 * Most tests make the calls of one monitoring tool, in the same order, and read the answers like the tool. If the Erlang release
 * has the tools `dbg` and `etop`, they are also started.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { actor, child, gossip, type Node, type Pid, type Self, supervisor } from '../../src/index.ts';
import { type Beam, describeBeam, otpRelease } from '../support/beam.ts';
import { linesOfElixir } from '../support/elixir.ts';
import { needs } from '../support/needs.ts';
import { freeUdpPort } from '../support/ports.ts';
import { Lab } from './lab.ts';

const Counter = actor('counter', (_self, start: number) => ({ count: start, get: () => start }));
const Shop = supervisor('shop', {}, () => [
  child(Counter, [1], { name: 'stock' }),
  child(Counter, [2], { id: 'second' }),
]);

const LIVE_DASHBOARD = "'Elixir.Phoenix.LiveDashboard.SystemInfo'";

describeBeam('monitoring tools of Erlang nodes', () => {
  let lab: Lab;
  let beam: Beam;
  let plain: Node;
  let node: Node;

  const counting = {
    twice: (n: number) => 2 * n,
    report(this: Self, to: Pid, what: unknown) {
      this.send(to, what);
    },
    start(this: Self) {
      return this.spawn((self) => self.receive((message) => message === 'never'));
    },
    fail: () => {
      throw new RangeError('too far');
    },
    toss: () => {
      throw 'a ball';
    },
  };

  beforeAll(async () => {
    lab = await Lab.open();
    plain = await lab.node('plain', { hidden: false, exports: { counting } });
    node = await lab.node('shown', { hidden: false, exports: { counting, tools: true } });
    const shop = node.spawn(Shop, [], { name: 'shop' });
    await node.client(Shop, shop).whichChildren();
    const busy = node.spawn((self: Self) => self.receive((message) => message === 'never'), [], {
      name: 'busy',
    });
    for (let i = 0; i < 42; i += 1) node.send(busy, i);
    beam = await lab.beam('asking');
  });
  afterAll(() => lab?.close());

  /** `P` is a node without the option `exports.tools`, and `N` is a node with it. */
  const ask = (expression: string) =>
    beam.eval(`P = '${plain.name}', N = '${node.name}',
      Get = fun(Key, List) -> {Key, Value} = lists:keyfind(Key, 1, List), Value end,
      Next = fun() -> receive M -> M after 60000 -> exit(late) end end,
      Stock = rpc:call(N, erlang, whereis, [stock]), ${expression}`);

  describe('without the option exports.tools', () => {
    it.each([
      [
        'code:ensure_loaded of an exported module',
        'rpc:call(P, code, ensure_loaded, [counting])',
        '{module,counting}',
      ],
      [
        'code:ensure_loaded of another module',
        'rpc:call(P, code, ensure_loaded, [nowhere])',
        '{error,nofile}',
      ],
      [
        'code:is_loaded of an exported module',
        'rpc:call(P, code, is_loaded, [counting])',
        '{file,preloaded}',
      ],
      ['code:is_loaded of another module', 'rpc:call(P, code, is_loaded, [nowhere])', 'false'],
      [
        'module_loaded',
        '[rpc:call(P, erlang, module_loaded, [M]) || M <- [counting, nowhere]]',
        '[true,false]',
      ],
      [
        'function_exported',
        '[rpc:call(P, erlang, function_exported, L) || L <- [[counting, twice, 1], [counting, thrice, 1], [erlang, node, 0], [erlang, node, 1]]]',
        '[true,false,true,false]',
      ],
      ['node', 'rpc:call(P, erlang, node, []) =:= P', 'true'],
      ['net_kernel:get_net_ticktime', 'rpc:call(P, net_kernel, get_net_ticktime, [])', '60'],
      ['Node.self', "rpc:call(P, 'Elixir.Node', self, []) =:= P", 'true'],
      ['Node.list', "lists:member(node(), rpc:call(P, 'Elixir.Node', list, []))", 'true'],
      ['other functions of the module erlang', 'rpc:call(P, erlang, processes, [])', /undef/],
    ])('%s has the expected result', async (_title, expression, expected) => {
      expect(await ask(expression)).toEqual(
        typeof expected === 'string' ? expected : expect.stringMatching(expected),
      );
    });

    it.each([
      ['erlang:is_process_alive', 'rpc:call(P, erlang, is_process_alive, [Pid])'],
      ['Process.alive?', "rpc:call(P, 'Elixir.Process', 'alive?', [Pid])"],
    ])('%s is true for a live process and false for an ended process', async (_title, isAlive) => {
      const answers = `Pid = rpc:call(P, counting, start, []), Before = ${isAlive}, exit(Pid, kill), {Before, ${isAlive}}`;
      expect(await ask(answers)).toBe('{true,false}');
      expect(await ask(`Pid = self(), ${isAlive}`)).toMatch(/badarg/);
    });

    it('the module of a shell cannot be loaded, and the error says that the node has no shell', async () => {
      for (const shell of ['shell', 'iex'])
        expect(await ask(`rpc:call(P, code, ensure_loaded, [${shell}])`)).toMatch(
          /^\{error,'it runs JavaScript and has no shell; /,
        );
      // Elixir 1.14 prints a text of its own if it gets this answer.
      expect(await ask("rpc:call(P, code, ensure_loaded, ['Elixir.IEx'])")).toBe('{error,nofile}');
    });

    it('a remote shell of OTP 25 prints one sentence and ends', async () => {
      // This process plays the terminal: it links itself to the shell, and gets the text that the shell prints.
      const terminal = `process_flag(trap_exit, true), group_leader(self(), self()), Shell = rpc:call(P, shell, start, []), link(Shell),
        {io_request, From, As, {put_chars, unicode, Text}} = Next(), From ! {io_reply, As, ok}, {'EXIT', Shell, Reason} = Next(), {Reason, Text}`;
      expect(await ask(terminal)).toMatch(
        /^\{normal,<<"plain@127\.0\.0\.1 runs JavaScript and has no shell; .*\\n">>\}$/,
      );
    });

    it('dbg:n, which prepares a node for tracing, fails at once instead of waiting forever', async () => {
      const refused = (args: string) => `try spawn_link(P, dbg, do_relay, ${args}) catch error:R -> R end`;
      expect(await ask(refused('[self(), self()]'))).toBe('undef');
      expect(await ask(refused('[session, self(), self()]'))).toBe('undef');
      if ((await ask('code:ensure_loaded(dbg)')) === '{module,dbg}')
        expect(await ask('{ok, _} = dbg:tracer(), Answer = dbg:n(P), dbg:stop(), Answer')).toMatch(
          /^\{error,\{undef,/,
        );
    });
  });

  describe('processes that an Erlang node spawns with an exported function', () => {
    it('the function runs with the arguments', async () => {
      expect(await ask('spawn(P, counting, report, [self(), hello]), Next()')).toBe('hello');
    });

    it('the exit reason has the same form as the exit reason of an Erlang process', async () => {
      const reason = (call: string) => ask(`spawn_monitor(P, counting, ${call}), element(5, Next())`);
      expect(await reason('twice, [1]')).toBe('normal');
      expect(await reason('fail, []')).toBe(
        '{{js_error,<<"RangeError">>,<<"too far">>},[{counting,fail,0,[]}]}',
      );
      expect(await reason('toss, []')).toBe('{{nocatch,<<"a ball">>},[]}');
      expect(await reason('nothing, [1]')).toBe('{undef,[{counting,nothing,[1],[]}]}');
    });

    it('the Beamish node logs a failure if no other process gets the exit reason', async () => {
      await ask('spawn(P, counting, fail, [])');
      await expect
        .poll(() => lab.log.join('\n'))
        .toMatch(/counting:fail\/0 from another node failed: .*too far/);
    });
  });

  describe('with the option exports.tools', () => {
    it('the functions of the option exports.erlang can be called too', async () => {
      expect(await ask('lists:member(Stock, rpc:call(N, erlang, processes, []))')).toBe('true');
    });

    it('observer gets all numbers that its page System shows', async () => {
      const items =
        'uptime run_queue io_input io_output logical_processors schedulers schedulers_available otp_release version wordsize_internal ' +
        'alloc_info process_count process_limit atom_count atom_limit port_count ets_count dist_buf_busy_limit total processes binary code ets';
      const missing = `Info = rpc:call(N, observer_backend, sys_info, []), [K || K <- [${items.split(' ').join()}], not lists:keymember(K, 1, Info)]`;
      expect(await ask(missing)).toBe('[]');
    });

    it('observer gets the memory allocators, and none has the size 0, because observer divides by it', async () => {
      const sizes = `[{Type, Used =< Size andalso Size > 0} ||
        {Type, [{instance, 0, [{mbcs, [{blocks, [{Type, [{size, Used, _, _}]}]}, {carriers_size, Size, _, _}]}]}]}
          <- Get(alloc_info, rpc:call(N, observer_backend, sys_info, []))]`;
      expect(await ask(sizes)).toBe('[{js_heap,true},{js_binaries,true}]');
    });

    it('observer gets the processes with the lengths of their mailboxes, and the process that sends the list then ends', async () => {
      const list = `process_flag(trap_exit, true),
        true = rpc:call(N, erlang, function_exported, [observer_backend, procs_info, 1]),
        Pid = spawn_link(N, observer_backend, procs_info, [self()]),
        {procs_info, Pid, List} = Next(), {'EXIT', Pid, normal} = Next(),
        lists:sort([{Name, Waiting} || {etop_proc_info, _, _, _, Name, _, _, Waiting} <- List, lists:member(Name, [stock, busy, {counter, init, 1}])])`;
      expect(await ask(list)).toBe('[{busy,42},{stock,0},{{counter,init,1},0}]');
    });

    it('observer gets measurements for its charts until it sends a message', async () => {
      const measured = `process_flag(trap_exit, true), Pid = spawn_link(N, observer_backend, fetch_stats, [self(), 10]),
        {stats, 1, [{1, A1, T1}], {{input, _}, {output, _}}, Memory} = Next(), {stats, 1, [{1, A2, T2}], _, _} = Next(),
        Pid ! stop, Wait = fun Wait() -> case Next() of {'EXIT', Pid, Reason} -> Reason; _ -> Wait() end end,
        {A2 >= A1, T2 > T1, Get(total, Memory) > 0, Wait()}`;
      expect(await ask(measured)).toBe('{true,true,true,normal}');
    });

    it('observer gets the tree of the application, which contains the processes of the program', async () => {
      const tree = `{ok, Pid} = rpc:call(N, appmon_info, start_link2, [self(), self(), []]),
        gen_server:cast(Pid, {self(), app_ctrl, N, true, []}),
        {delivery, Pid, app_ctrl, N, [{Master, beamish, {beamish, _, _}}]} = Next(),
        gen_server:cast(Pid, {self(), app, beamish, true, []}),
        {delivery, Pid, app, beamish, {Root, Names, Tree, _Links}} = Next(),
        Path = fun Path(Name) -> case lists:keyfind(Name, 2, Tree) of {Parent, _} -> [Name | Path(Parent)]; false -> [Name] end end,
        {lists:keyfind(Master, 1, Names) =:= {Master, Root}, Path("stock")}`;
      expect(await ask(tree)).toBe('{true,["stock","shop","user_sup","beamish_sup"]}');
    });

    it('observer gets the tree again when it has changed, and ends the process that sends it', async () => {
      const changes = `process_flag(trap_exit, true), {ok, Pid} = rpc:call(N, appmon_info, start_link2, [self(), self(), []]),
        gen_server:cast(Pid, {self(), app, beamish, true, []}), {delivery, Pid, app, beamish, _} = Next(),
        Late = rpc:call(N, counting, start, []),
        Wait = fun Wait() -> {delivery, Pid, app, beamish, {_, Names, _, _}} = Next(), lists:keymember(Late, 1, Names) orelse Wait() end,
        true = Wait(), exit(Late, kill), exit(Pid, normal), {'EXIT', Pid, Reason} = Next(), Reason`;
      expect(await ask(changes)).toBe('normal');
    });

    it('observer gets the state of an actor', async () => {
      const state = `{M, _, _} = rpc:call(N, proc_lib, translate_initial_call, [Stock]),
        [gen_server] = Get(behaviour, rpc:call(N, M, module_info, [attributes])),
        {status, Stock, {module, _}, [_, _, _, _, [_Header, {data, _}, {data, State} | _]]} = rpc:call(N, sys, get_status, [Stock, 5000]), {M, State}`;
      expect(await ask(state)).toBe('{counter,[{"State",#{count => 1}}]}');
    });

    it('observer gets a timeout when it asks for the state of a process that has none', async () => {
      const answers = `Pid = rpc:call(N, counting, start, []), {rpc:call(N, proc_lib, translate_initial_call, [Pid]), rpc:call(N, sys, get_status, [Pid, 1])}`;
      expect(await ask(answers)).toMatch(/^\{\{proc_lib,init_p,5\},\{badrpc,\{'EXIT',\{timeout,/);
    });

    it('etop gets the numbers and processes that it shows', async () => {
      const numbers = `{ok, [_ | _]} = rpc:call(N, observer_backend, vsn, []), Pid = spawn_link(N, observer_backend, etop_collect, [self()]),
        {Pid, {etop_info, {_, _, _}, Count, _, [{1, _, _}], Queue, _, Memory, List}} = Next(),
        {Count =:= length(List), is_integer(Queue), Get(total, Memory) > 0, lists:keyfind(busy, 5, List) =/= false}`;
      expect(await ask(numbers)).toBe('{true,true,true,true}');
    });

    it('the tools get the same estimate of the memory of a process, which grows with its mailbox', async () => {
      const estimates = `Busy = rpc:call(N, erlang, whereis, [busy]), Of = fun(Pid) -> element(2, rpc:call(N, erlang, process_info, [Pid, memory])) end,
        Pid = spawn_link(N, observer_backend, etop_collect, [self()]), {Pid, Info} = Next(), List = element(9, Info),
        {Rows, _, _} = erpc:call(N, ${LIVE_DASHBOARD}, processes_callback, [nil, memory, desc, 1, #{}]),
        {Of(Busy) > Of(Stock), Of(Stock) > 0, element(3, lists:keyfind(Busy, 2, List)) =:= Of(Busy), Get(memory, hd(Rows)) =:= Of(Busy)}`;
      expect(await ask(estimates)).toBe('{true,true,true,true}');
    });

    // The etop of OTP 27 ignores the option `tracing`, and traces with a port of the other node.
    it.skipIf(otpRelease() === 27)('etop itself shows the process with the longest mailbox', async () => {
      if ((await ask('code:ensure_loaded(etop)')) !== '{module,etop}') return;
      await ask(
        'spawn(fun() -> etop:start([{node, N}, {tracing, off}, {interval, 1}, {sort, msg_q}, {lines, 1}]) end)',
      );
      await beam.printed('busy');
      await ask('etop:stop()');
    });

    it('observer_cli draws its screen in the terminal of the caller until q is typed', async () => {
      const screen = `Caller = self(), spawn(fun() -> group_leader(Caller, self()), Caller ! {done, rpc:call(N, observer_cli, start, [60000])} end),
        Serve = fun Serve(Text, Line) -> case Next() of
          {io_request, From, As, {put_chars, _, More}} -> From ! {io_reply, As, ok}, case Line of
            undefined -> Serve([Text, More], Line);
            {To, Ref} -> To ! {io_reply, Ref, "q\n"}, Serve([Text, More], undefined) end;
          {io_request, From, As, {get_line, _, _}} -> Serve(Text, {From, As});
          {done, Result} -> {Result, re:run(Text, "42  busy", [{capture, all, list}])} end end, Serve([], undefined)`;
      expect(await ask(screen)).toBe('{quit,{match,["42  busy"]}}');
    });

    it('recon finds the longest mailbox, and returns facts about a process and the node', async () => {
      expect(
        await ask('[{_, 42, [busy | _]}] = rpc:call(N, recon, proc_count, [message_queue_len, 1]), ok'),
      ).toBe('ok');
      expect(
        await ask('[{_, _, [_ | _]}] = rpc:call(N, recon, proc_window, [message_queue_len, 1, 1]), ok'),
      ).toBe('ok');
      expect(await ask('[T || {T, [_ | _]} <- rpc:call(N, recon, info, [stock])]')).toBe(
        '[meta,signals,location,memory_used,work]',
      );
      expect(await ask('rpc:call(N, recon, info, [Stock, message_queue_len])')).toBe('{message_queue_len,0}');
      expect(await ask('rpc:call(N, recon, get_state, [stock])')).toBe('#{count => 1}');
      expect(
        await ask(
          '[{Values, Changes}, _] = rpc:call(N, recon, node_stats_list, [2, 1]), {Get(process_count, Values) > 0, Get(bytes_in, Changes) >= 0}',
        ),
      ).toBe('{true,true}');
      expect(
        await ask('{[Name], []} = rpc:multicall([N], erlang, apply, [fun erlang:node/0, []]), Name =:= N'),
      ).toBe('true');
    });

    it('LiveDashboard finds its module, and each page gets its data', async () => {
      const page = (call: string) => ask(`erpc:call(N, ${LIVE_DASHBOARD}, ${call})`);
      expect(await ask(`erpc:call(N, code, is_loaded, [${LIVE_DASHBOARD}])`)).toMatch(/^\{file,/);
      const matches = (call: string, pattern: string) =>
        ask(`case erpc:call(N, ${LIVE_DASHBOARD}, ${call}) of ${pattern} -> ok; Other -> Other end`);
      const usage = '#{io := {_, _}, memory := #{total := _, other := _}, uptime := _, processes := _}';
      expect(
        await matches(
          'capabilities_callback, [[{process, stock}, {process, nobody}, {application, os_mon}]]',
          "#{'dashboard_running?' := true, processes := [stock], applications := [], modules := []}",
        ),
      ).toBe('ok');
      expect(
        await matches(
          'info_callback, [[<<"HOME">>], shop]',
          `#{environment := nil, system_info := #{banner := [_ | _]}, system_limits := #{atoms := _}, system_usage := ${usage}}`,
        ),
      ).toBe('ok');
      expect(await matches('usage_callback, []', usage)).toBe('ok');
      expect(await page('processes_callback, [nil, message_queue_len, desc, 1, #{}]')).toMatch(
        /^\{\[\[\{pid,<[\d.]+>\},\{name_or_initial_call,<<":busy">>\},.*\{message_queue_len,42\}/,
      );
      expect(await page('processes_callback, [<<"stock">>, memory, asc, 50, #{}]')).toMatch(
        /":stock">>.*\],1,#\{/,
      );
      expect(await page('process_info_callback, [Stock]')).toMatch(
        /^\{ok,\[\{initial_call,\{counter,init,1\}\}/,
      );
      expect(await page('process_info_callback, [self()]')).toBe('error');
      expect(await page('applications_info_callback, [nil, name, asc, 50]')).toMatch(
        /^\{\[\[\{name,beamish\}.*\],1\}$/,
      );
      expect(await page('app_tree_callback, [beamish]')).toMatch(
        /user_sup\},\[.*\{\{supervisor,<[\d.]+>,shop\},\[\{\{worker,<[\d.]+>,stock\},\[\]\}/,
      );
      expect(await page('app_tree_callback, [kernel]')).toBe('error');
      expect(await page('memory_allocators_callback, [nil]')).toMatch(/name => total/);
      for (const empty of ['ports', 'ets', 'sockets'])
        expect(await page(`${empty}_callback, [nil, name, asc, 50]`)).toBe('{[],0}');
    });

    it('Voyager gets the facts about the node', async () => {
      const facts = `[Words, Release] = erpc:call(N, lists, map, [fun erlang:system_info/1, [{wordsize, internal}, otp_release]]),
        [{Uptime, _}, {{input, _}, {output, _}}, {Reductions, _}] = erpc:call(N, lists, map, [fun erlang:statistics/1, [wall_clock, io, reductions]]),
        undefined = erpc:call(N, application, get_key, [elixir, vsn]),
        {Words, Release, Uptime >= 0, Reductions > 0}`;
      expect(await ask(facts)).toBe('{8,"25",true,true}');
    });

    it('Voyager finds the processes of the program through the supervisors of the application', async () => {
      const walk = `[{beamish, _, _}] = erpc:call(N, application, which_applications, []),
        [Master, undefined] = erpc:call(N, lists, map, [fun application_controller:get_master/1, [beamish, kernel]]),
        [{Top, _}] = erpc:call(N, lists, map, [fun application_master:get_child/1, [Master]]),
        Below = fun(Sup) -> [Children] = erpc:call(N, lists, map, [fun supervisor:which_children/1, [Sup]]), Children end,
        [User] = [P1 || {_, P1, supervisor, [user_sup]} <- Below(Top)], [Shop] = [P2 || {_, P2, supervisor, [shop]} <- Below(User)],
        Workers = [P3 || {_, P3, worker, [counter]} <- Below(Shop)], [Counts] = erpc:call(N, lists, map, [fun supervisor:count_children/1, [Shop]]),
        {lists:member(Stock, Workers), Get(active, Counts), erpc:call(N, lists, zipwith, [fun erlang:process_info/2, [Stock], [[registered_name]]])}`;
      expect(await ask(walk)).toBe('{true,2,[[{registered_name,stock}]]}');
    });

    it('functions that are not exported cannot be called through apply, lists:map or a closure', async () => {
      expect(await ask('rpc:call(N, erlang, apply, [os, cmd, ["id"]])')).toMatch(/undef/);
      expect(await ask('rpc:call(N, lists, map, [fun os:cmd/1, ["id"]])')).toMatch(/undef/);
      expect(await ask('rpc:call(N, erlang, apply, [fun() -> ok end, []])')).toMatch(/undef/);
    });

    it('dbg prints the messages of an actor and its replies', async () => {
      // Since OTP 27, the arguments begin with the name of a session, and the answer contains a session.
      const isNew = (otpRelease() ?? 25) >= 27;
      const start = isNew
        ? 'Relay = spawn_link(N, dbg, do_relay, [session, self(), self()]), {started, Relay, Session} = Next()'
        : 'Relay = spawn_link(N, dbg, do_relay, [self(), self()]), {started, Relay} = Next()';
      const trace = (who: string, on: boolean, flags: string) =>
        isNew
          ? `rpc:call(N, dbg, erlang_trace, [Session, ${who}, ${on}, [${flags}]])`
          : `rpc:call(N, dbg, erlang_trace, [${who}, ${on}, [{tracer, Relay}, ${flags}]])`;
      const messages = `${start}, 1 = ${trace('Stock', true, "send, 'receive'")}, 1 = gen_server:call(Stock, get),
        {trace, Stock, 'receive', {'$gen_call', {Me, _}, get}} = Next(), {trace, Stock, send, {_, 1}, Me} = Next(),
        [{Stock, _, [send, 'receive']}] = rpc:call(N, dbg, get_info, []),
        1 = ${trace('stock', false, 'all')}, 1 = gen_server:call(Stock, get), [] = rpc:call(N, dbg, get_info, []),
        1 = ${trace('busy', true, "'receive'")}, 1 = ${trace('busy', false, 'all')},
        Me =:= self() andalso {${trace('stock', true, 'call')}, ${trace('nobody', true, 'send')}}`;
      expect(await ask(messages)).toMatch(/^\{<<".*flags m, s or r">>,0\}$/);

      // OTP 23 sends an Erlang function (closure), which a Beamish node cannot run.
      if (otpRelease() === 23 || (await ask('code:ensure_loaded(dbg)')) !== '{module,dbg}') return;
      const traced = `Caller = self(), {ok, _} = dbg:tracer(process, {fun(Message, _) -> Caller ! Message end, ok}), {ok, N} = dbg:n(N),
        {ok, [{matched, N, 1}]} = dbg:p(Stock, m), 1 = gen_server:call(Stock, get),
        {trace, Stock, 'receive', {'$gen_call', _, get}} = Next(), {trace, Stock, send, {_, 1}, Caller} = Next(), dbg:stop(), ok`;
      expect(await ask(traced)).toBe('ok');
      await expect.poll(() => ask('rpc:call(N, dbg, get_info, [])')).toBe('[]');
    });
  });
});

describe('the guide for Elixir clusters', needs('Elixir'), () => {
  it('has code that finds the longest mailbox, and why a node is missing', { tags: 'slow' }, async () => {
    const lab = await Lab.open();
    const directory = await mkdtemp(join(tmpdir(), 'beamish-guide-'));
    try {
      const discovery = gossip({ port: await freeUdpPort(), multicastIf: '127.0.0.1' });
      const first = await lab.node('ts-first', { discovery });
      const second = await lab.node('ts-second', { discovery });
      await lab.node('ts-other', { discovery, cookie: 'another' });
      const busy = second.spawn((self: Self) => self.receive((message) => message === 'never'), [], {
        name: 'busy',
      });
      for (let i = 0; i < 42; i += 1) second.send(busy, i);
      await first.joined();
      const missing = () => first.rpc<{ missing: { reason?: string }[] }>(first.name, 'beamish', 'summary');
      await expect.poll(async () => (await missing()).missing[0]?.reason).toBeDefined();

      const code = await readFile(
        new URL('../../examples/elixir-cluster/diagnose.exs', import.meta.url),
        'utf8',
      );
      const script = join(directory, 'questions.exs');
      await writeFile(script, code.replaceAll('ts-render@10.0.0.5', first.name));
      const lines = await linesOfElixir(script, lab, first.name);
      expect(lines.get(first.name)).toMatch(/^slowest answer \d+ ms, longest mailbox 0 \(/);
      expect(lines.get(second.name)).toMatch(/, longest mailbox 42 \(busy\)$/);
      expect(lines.get('')).toMatch(/^ts-other@127\.0\.0\.1 has another cookie/m);
    } finally {
      await lab.close();
      await rm(directory, { recursive: true });
    }
  });
});
