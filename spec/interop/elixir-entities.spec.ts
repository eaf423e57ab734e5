/** `Beamish.Entity`. Rolling deploys and crashes are in `spec/elixir/entities.deep.spec.ts`. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { entityAt } from '../../src/index.ts';
import { needs } from '../support/needs.ts';
import { ElixirCluster } from './elixir-cluster.ts';

describe('Beamish.Entity in Elixir', needs('Erlang', 'Elixir'), () => {
  let cluster: ElixirCluster;
  const run = (code: string) => cluster.run(code);
  const call = (args: string) => run(`Beamish.Entity.call(${args})`);

  beforeAll(async () => {
    cluster = await ElixirCluster.open();
    await cluster.start('one');
    await call('{"plain", "a"}, :get, timeout: 60_000');
  });
  afterAll(() => cluster?.close());

  it('GenServer calls and casts need no node, and keep their order', async () => {
    expect(await run('GenServer.call({:via, Beamish.Entity, {"account", "ada"}}, {:deposit, 20})')).toBe(
      '20',
    );
    expect(
      await run(`
        for address <- [{"account", "zoë/1"}, {"user", "bob"}, "bank"] do
          for _ <- 1..10, do: :ok = GenServer.cast(via.(address), {:deposit, 1})
          :gen_server.call(via.(address), :balance)
        end`),
    ).toBe('[10, 10, 10]');
  });

  it('each failure has a reason of its own', async () => {
    expect(await call('{"account", "a"}, :refuse')).toBe('{:error, "no credit"}');
    expect(await call('{"account", "a"}, :crash')).toMatch(/^{:exit, {:undone, .*ledger burnt/);
    expect(await call('{"account", "a"}, :nope')).toBe('{:exit, {:undef, :nope}}');
    expect(await call('"account", :balance')).toContain('account is no singleton, and needs a key');
    expect(await call('{"bank", "crash"}, :balance')).toContain('bank is a singleton, and takes no key');
    expect(await call('{"plain", "a"}, :get, retry: true')).toBe('{:exit, :idempotency_unsupported}');
    expect(await call('{:account, 5}, :balance')).toMatch(/expected an entity and a key .*{:account, 5}/);
    expect(await call('{"account", <<255>>}, :balance, timeout: 100')).toMatch(/UTF-8 .*<<255>>/);
    expect(await call('"bank", :balance, idempotency_key: 5')).toMatch(/:idempotency_key .* got: 5/);
    // At most one of the calls runs, and one waits in the mailbox.
    expect(
      await run(`
        wait = fn _ -> try do GenServer.call(via.({"narrow", "a"}), {:wait, 60_000}, :infinity) catch :exit, why -> why end end
        [ok: why] = 1..3 |> Task.async_stream(wait, ordered: false, max_concurrency: 3, timeout: :infinity) |> Enum.take(1)
        exit(why)`),
    ).toBe('{:exit, :mailbox_full}');
  });

  it('a call sends three signals and a cast one, also in a burst', async () => {
    const signals = (code: string) =>
      run(`
        sent = fn -> elem(:net_kernel.node_info(:"one@127.0.0.1", :out), 1) end
        before = sent.()
        1..1_000 |> Enum.map(fn _ -> Task.async(fn -> ${code} end) end) |> Task.await_many(:infinity)
        round((sent.() - before) / 1_000)`);
    expect(await signals('GenServer.call(via.({"plain", "a"}), :get, 60_000)')).toBe('3');
    expect(await signals('GenServer.cast(via.({"plain", "a"}), :get)')).toBe('1');
  });

  it('GenServer.stop and :sys exit with the reason, and leave the key alone', async () => {
    for (const stop of ['GenServer.stop', ':gen_server.stop', ':sys.get_state', ':sys.suspend'])
      for (const address of ['{"account", "kept"}', '"bank"']) {
        expect(await run(`try do ${stop}(via.(${address})) catch :exit, why -> why end`)).toMatch(
          /{:unsupported, "GenServer.stop and :sys do not reach an entity/,
        );
        expect(await call(`${address}, :where`)).toBe('"one@127.0.0.1"');
      }
  });

  it('the pid of GenServer.whereis passes each cast on, and tells a monitor that it is not the entity', async () => {
    expect(
      await run(`
        pid = GenServer.whereis(via.({"account", "found"}))
        monitor = Process.monitor(pid)
        for _ <- 1..3, do: GenServer.cast(pid, {:deposit, 1})
        {GenServer.call(pid, :balance), receive do: ({:DOWN, ^monitor, _, _, reason} -> reason)}`),
    ).toMatch(/^{3, {:unsupported, "this pid stood for one call/);
  });

  it('a cast that no host takes is logged', async () => {
    const log = (address: string) =>
      run(`
        Application.ensure_all_started(:ex_unit)
        ExUnit.CaptureLog.capture_log(fn -> GenServer.cast(via.(${address}), :balance) end)`);
    expect(await log('{"acount", "a"}')).toMatch(/hosts acount.*ELIXIR_CAST_DROPPED/);
    expect(await log('"account"')).toMatch(/account.*needs a key.*ELIXIR_CAST_DROPPED/);
  });

  it('an unknown entity is named in the reason, and does not become an atom', async () => {
    expect(await call('{"acount", "a"}, :balance, timeout: 1_000')).toBe('{:exit, {:no_host, "acount"}}');
    expect(await run('GenServer.cast(via.({"acount", "a"}), :balance)')).toBe(':ok');
    expect(await run('String.to_existing_atom("acount")')).toMatch(/^{:error/);
  });

  it('no late answer reaches the caller, and no process stays', async () => {
    await run('before = Process.list()');
    expect(await call('{"account", "slow"}, {:slowDeposit, 200}, timeout: 50')).toBe('{:exit, :timeout}');
    await call('{"account", "slow"}, :balance');
    await run('Task.start(fn -> Beamish.Entity.call({"narrow", "b"}, {:wait, 600_000}, timeout: 50) end)');
    await run('for n <- 1..50, do: GenServer.call(via.({"plain", "k#{n}"}), :get)');
    await run('until.(fn -> Process.list() -- before == [] end)');
    expect(await run('Process.info(self(), :messages)')).toBe('{:messages, []}');
  });

  it('an idempotency key means the same in Elixir and in JavaScript', async () => {
    const node = await cluster.lab.node('caller');
    await node.connect('one@127.0.0.1');
    // The last two are just short enough, and just too long, to be stored as they are.
    for (const [at, idempotencyKey] of ['order-1', '😀'.repeat(48), `${'😀'.repeat(48)}x`].entries()) {
      const options = `idempotency_key: "${idempotencyKey}"`;
      const balance = await node.client(entityAt('account', 'both'), { idempotencyKey }).deposit(5);
      expect(balance).toBe(5 * (at + 1));
      expect(await call(`{"account", "both"}, {:deposit, 5}, ${options}`)).toBe(String(balance));
      expect(await call(`{"account", "both"}, {:deposit, 6}, ${options}`)).toBe(
        '{:exit, :idempotency_conflict}',
      );
    }
  });

  it("with values: 'json', the arguments of a call with an idempotency key become JSON", async () => {
    for (const address of ['{"user", "a"}', '"bank"'])
      expect(await call(`${address}, {:kind, {1, 2}}, retry: true`)).toBe('"array"');
  });

  it.each([
    ['Beamish.Entity.call', 'Beamish.Entity.call(address, request)'],
    ['a :via name', 'GenServer.call(via.(address), request, 60_000)'],
    ['a plain call', 'GenServer.call({:"#{entity}", :"one@127.0.0.1"}, {key, request}, 60_000)'],
  ])('%s gets each kind of end of a run', async (_, code) => {
    const end = (value: string, then = 'go', entity = 'job') =>
      run(`
        {entity, key} = address = {"${entity}", "k#{System.unique_integer()}"}
        request = {:run, "${value}"}
        task = start_run.(address, fn -> ${code} end)
        Beamish.Entity.call(address, :${then})
        Task.await(task, :infinity)`);
    expect(await end('tea')).toBe('"tea"');
    expect(await end('refuse')).toBe('{:error, "no credit"}');
    expect(await end('data')).toBe('{:error, [:undefined]}');
    expect(await end('tea', 'cancel')).toMatch(/^{:error, "the task .* was cancelled"}/);
    expect(await end('bug')).toMatch(/^{:exit, {:stuck, "its run .* is stuck.*ledger burnt/);
    expect(await end('nothing', 'go', 'json_job')).toBe('nil');
    expect(await end('data', 'go', 'json_job')).toBe('{:error, [nil]}');
    expect(await end('refuse', 'go', 'json_job')).toBe('{:error, "no credit"}');
  });

  it('a timeout ends the wait for a run and its processes, and a repetition joins the run', async () => {
    await run('before = Process.list()');
    expect(await call('{"job", "late"}, {:run, 7}, timeout: 50, idempotency_key: "k"')).toBe(
      '{:exit, :timeout}',
    );
    await run('until.(fn -> Process.list() -- before == [] end)');
    await call('{"job", "late"}, :go');
    expect(await call('{"job", "late"}, {:run, 7}, idempotency_key: "k"')).toBe('7');
    expect(await call('{"job", "late"}, :calls')).toBe('1');
  });

  it('the wait for a run outlasts a lost connection, and the method runs once', async () => {
    expect(
      await run(`
        job = {"job", "cut"}
        task = start_run.(job, fn -> Beamish.Entity.call(job, {:run, 7}) end)
        until.(fn -> awaits?.(task) end)
        disconnect.(:"one@127.0.0.1")
        Beamish.Entity.call(job, :go, timeout: 60_000)
        {Task.await(task, :infinity), Beamish.Entity.call(job, :calls)}`),
    ).toBe('{7, 1}');
  });

  it('the result of a run passes the middleware, also after a lost connection', async () => {
    expect(
      await run(`
        job = {"job", "signed"}
        task = start_run.(job, fn -> Beamish.Entity.call(job, {:run, 7}, context: %{signs: true}) end)
        until.(fn -> awaits?.(task) end)
        disconnect.(:"one@127.0.0.1")
        Beamish.Entity.call(job, :go, timeout: 60_000)
        Task.await(task, :infinity)`),
    ).toBe('[7, "run", 7]');
  });

  it('a reader learns its position, and begins after it', async () => {
    expect(
      await run(`
        room = {"room", "a"}
        for n <- 1..100, do: Beamish.Entity.call(room, {:say, n})
        [{1, _}, {2, position}] = room |> Beamish.Entity.stream(:messages, positions: true) |> Enum.take(2)
        handle = Beamish.Entity.call(room, :messages)
        {
          room |> Beamish.Entity.stream(:news, from: position) |> Enum.take(98) == Enum.to_list(3..100),
          handle |> Beamish.Stream.read(from: position) |> Enum.take(1),
          room |> Beamish.Entity.stream(:count, positions: true) |> Enum.to_list(),
          Process.info(self(), :messages)
        }`),
    ).toBe('{true, [3], [{1, nil}, {2, nil}, {3, nil}], {:messages, []}}');
  });

  it('a position that is too old ends the reader, unless it has on_missed', async () => {
    const first = (options: string) =>
      run(`room |> Beamish.Entity.stream(:recent, ${options}) |> Enum.take(1)`);
    await run('room = {"room", "b"}; for n <- 1..10, do: Beamish.Entity.call(room, {:say, n})');
    expect(await first('[]')).toBe('[8]');
    expect(await first('from: 2')).toBe('{:exit, {:missed, 5}}');
    expect(await first('from: "9@other"')).toBe('{:exit, {:missed, 1}}');
    expect(await first('from: 2, on_missed: &Process.put(:missed, &1)')).toBe('[8]');
    expect(await run('Process.get(:missed)')).toBe('5');
  });

  it('Beamish.Stream.read skips the events that a feed no longer keeps, unless it asks for positions', async () => {
    const first = (options: string) =>
      run(`room |> Beamish.Entity.call(:afterTwo) |> Beamish.Stream.read(${options}) |> Enum.take(1)`);
    await run('room = {"room", "g"}; for n <- 1..10, do: Beamish.Entity.call(room, {:say, n})');
    expect(await first('[]')).toBe('[8]');
    expect(await first('positions: true')).toBe('{:exit, {:missed, 5}}');
  });

  it('a reader of self.latest() resumes after a lost connection', async () => {
    expect(
      await run(`
        {"account", "watched"}
        |> Beamish.Entity.stream(:watch)
        |> Stream.each(fn balance ->
          if balance == 0 and disconnect.(:"one@127.0.0.1"),
            do: Beamish.Entity.call({"account", "watched"}, {:deposit, 5}, idempotency_key: "once")
        end)
        |> Enum.take(2)`),
    ).toBe('[0, 5]');
  });

  it('a reader of a list of users enters it again after a lost connection', async () => {
    expect(
      await run(`
        {"room", "i"}
        |> Beamish.Entity.stream({:enter, "ada"})
        |> Stream.each(fn _ -> disconnect.(:"one@127.0.0.1") end)
        |> Enum.take(2)`),
    ).toBe('[[%{"id" => "ada"}], [%{"id" => "ada"}]]');
  });

  it('a reader that began on an empty feed hears of a gap after a lost connection', async () => {
    expect(
      await run(`
        room = {"room", "e"}
        parent = self()
        stream = Beamish.Entity.stream(room, :recent, on_missed: &send(parent, {:event, {:missed, &1}}))
        reader = follow.(stream)
        until.(fn -> match?({_, [process: pid]} when is_pid(pid) and node(pid) != node(), Process.info(reader, :monitors)) end)
        :erlang.suspend_process(reader)
        disconnect.(:"one@127.0.0.1")
        for n <- 1..10, do: Beamish.Entity.call(room, {:say, n})
        :erlang.resume_process(reader)
        events.(3)`),
    ).toBe('[{:missed, 7}, 8, 9]');
    await run('events.(1)');
  });

  it('a call whose host is lost names that host, and the first call of a stream is not repeated', async () => {
    expect(
      await run(`
        room = {"room", "f"}
        {_, monitor} = spawn_monitor(fn -> room |> Beamish.Entity.stream(:answer) |> Enum.to_list() end)
        room |> Beamish.Entity.stream(:messages) |> Enum.take(1)
        disconnect.(:"one@127.0.0.1")
        Beamish.Entity.call(room, :release)
        receive do: ({:DOWN, ^monitor, _, _, reason} -> with({why, _} <- reason, do: why))`),
    ).toBe('{:nodedown, :"one@127.0.0.1"}');
  });

  it('a stream that cannot begin, or has no item in time, says why', async () => {
    const read = (args: string) => run(`Beamish.Entity.stream({"room", "c"}, ${args}) |> Enum.to_list()`);
    expect(await read(':closed')).toBe('{:exit, {:error, "closed"}}');
    expect(await read(':nope')).toBe('{:exit, {:undef, :nope}}');
    expect(await read(':where')).toBe('{:exit, {:not_a_stream, "one@127.0.0.1"}}');
    expect(await read(':count, on_missed: :skip')).toMatch(/:on_missed .* got: :skip/);
    expect(await read(':count, retry: 1')).toMatch(/:retry .* got: 1/);
    expect(await read(':count, timeout: :never')).toMatch(/:timeout .* got: :never/);
    expect(await read(':messages, timeout: 50, retry: true')).toBe('{:exit, :timeout}');
    expect(await read(':messages, timeout: 50')).toBe('{:exit, :timeout}');
  });

  it('a reader with a filter resumes after a lost connection, and its end stops the producer', async () => {
    expect(
      await run(`
        say = &Beamish.Entity.call({"room", "d"}, {:say, &1})
        reader = follow.(Beamish.Entity.stream({"room", "d"}, :marked))
        say.("mark")
        events.(1)
        for n <- 1..10, do: say.(n)
        disconnect.(:"one@127.0.0.1")
        say.("mark")
        events.(1)`),
    ).toBe('["mark"]');
    expect(
      await run(`
        {:monitors, [process: producer]} = Process.info(reader, :monitors)
        monitor = Process.monitor(producer)
        Process.unlink(reader)
        Process.exit(reader, :kill)
        receive do: ({:DOWN, ^monitor, _, _, _} -> Process.info(self(), :messages))`),
    ).toBe('{:messages, []}');
  });
});
