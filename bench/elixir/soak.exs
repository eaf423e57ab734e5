# The program of `bench/elixir-soak.ts`, which explains it. Arguments: the folder with the JavaScript files, and the minutes.
defmodule Soak do
  # In the first pool, Node.js processes crash, hang and are killed. In the second pool, a single process lives as long as the test,
  # so that its memory can be compared.
  @troubled Soak.Troubled
  @quiet Soak.Quiet
  # In the third pool, calls get bad values and cause late errors. No other call there may lose its process.
  @bothered Soak.Bothered
  @pools [@troubled, @quiet, @bothered]
  @callers 16
  @samples 10
  # JavaScript cannot read values that are nested so deeply.
  @too_deep Enum.reduce(1..1_100, [], fn _, list -> [list] end)
  @trouble_every_ms 1_500
  # On a busy machine, all timers are late. A time-out may be this much later than the latest plain timer (see `wait_forever`).
  @late_at_most_ms 50
  # Highest ratio of the memory at the end to the memory after the first tenth of the test.
  @growth_at_most 1.2

  def run(dir, minutes) do
    Logger.configure(level: :none)
    :ets.new(:counts, [:named_table, :public])
    :ets.new(:late, [:named_table, :public])
    :ets.insert(:counts, for(key <- [:ok, :wrong, :timeout, :exit, :harmed], do: {key, 0}))
    write_version(dir, 0)
    options = [path: dir, allow: [Soak]]
    {:ok, _} = Beamish.start_link([name: @troubled, size: 2, reload: true] ++ options)
    {:ok, _} = Beamish.start_link([name: @bothered, size: 2, reload: false] ++ options)
    {:ok, _} = Beamish.start_link([name: @quiet, size: 1, reload: false, node_args: ["--expose-gc"]] ++ options)
    children = children()

    for _ <- 1..@callers, do: spawn_link(&wait_forever/0)
    callers = for _ <- 1..@callers, do: spawn_link(&call_forever/0)
    trouble = spawn_link(fn -> make_trouble(dir, 1) end)

    samples =
      for number <- 1..@samples do
        Process.sleep(round(minutes * 60_000 / @samples))
        sample(round(number * minutes * 60 / @samples))
      end

    for pid <- [trouble | callers] do
      Process.unlink(pid)
      Process.exit(pid, :kill)
    end

    # The pools have 2, 2 and 1 processes. Each pool also has one process in reserve.
    running = settle(8)
    same = children() == children
    for pool <- @pools, do: Supervisor.stop(pool)
    left = settle(0)

    {late, what} = latest(:call)
    {timer, _} = latest(:timer)
    late_at_most = @late_at_most_ms + timer
    [{beam, node} | _] = samples
    {last_beam, last_node} = List.last(samples)

    results = [
      check(last_beam / beam <= @growth_at_most, "memory of the BEAM ×#{Float.round(last_beam / beam, 2)}"),
      check(last_node / node <= @growth_at_most, "memory of Node.js ×#{Float.round(last_node / node, 2)}"),
      check(late <= late_at_most, "latest time-out #{late} ms late, #{what} (limit #{late_at_most} ms, latest timer #{timer} ms late)"),
      check(count(:wrong) == 0, "#{count(:wrong)} wrong answers of #{count(:ok)}"),
      check(count(:harmed) == 0, "#{count(:harmed)} calls lost their process after bad values and late errors of others"),
      check(same, "the pools have not restarted"),
      check(running == 8, "#{running} Node.js processes after the trouble (expected 8)"),
      check(left == 0, "#{left} Node.js processes left behind")
    ]

    Enum.all?(results)
  end

  defp check(true, text), do: IO.puts("passed: #{text}") == :ok
  defp check(false, text), do: IO.puts("FAILED: #{text}") != :ok

  def double(number), do: 2 * number

  ## The callers

  defp call_forever do
    Process.sleep(:rand.uniform(10))
    pool = Enum.random(@pools)

    case :rand.uniform(12) do
      1 -> call(pool, :untilAborted, [], 50, fn _ -> false end)
      2 -> call(pool, :page, [100_000], 2_000, &(byte_size(&1) == 100_000))
      3 -> call(pool, :ask, [21], 2_000, &(&1 == 42))
      4 -> call(pool, :later, [7, 20], 2_000, &(&1 == 7), idempotent: true)
      5 -> Beamish.cast({"work.js", :later}, [1, 5], name: pool)
      6 -> stream(pool)
      7 -> leave(pool)
      8 -> version()
      _ -> call(pool, :echo, ["ä"], 2_000, &(&1 == "ä"))
    end

    call_forever()
  end

  defp call(pool, function, args, timeout, right?, options \\ []) do
    from = now()
    result = Beamish.call({"work.js", function}, args, [name: pool, timeout: timeout] ++ options)
    note(:call, now() - from - timeout, "#{function} in #{inspect(pool)}")
    if pool == @bothered and match?({:error, %{reason: :exit}}, result), do: add(:harmed)
    judge(result, right?)
  end

  defp judge({:ok, value}, right?), do: if(right?.(value), do: add(:ok), else: wrong(value))
  defp judge({:error, %{reason: :error} = error}, _), do: wrong(error)
  defp judge({:error, %{reason: reason}}, _), do: add(reason)

  defp wrong(value) do
    if add(:wrong) <= 10, do: IO.puts("wrong: #{inspect(value, printable_limit: 200)}")
  end

  # After a file has changed, the next call must already run the new version, or a later one.
  defp version do
    least = count(:version)
    result = Beamish.call({"version.js", :version}, [], name: @troubled, timeout: 2_000)
    judge(result, &(&1 >= least))
  end

  # The reader stops early.
  defp stream(pool) do
    parts = Beamish.stream({"work.js", :numbers}, [], name: pool, timeout: 2_000) |> Enum.take(20)
    judge({:ok, parts}, &(&1 == Enum.to_list(1..20)))
  rescue
    error in Beamish.Error -> judge({:error, error}, nil)
  end

  # The caller ends during its call.
  defp leave(pool) do
    pid = spawn(fn -> Beamish.call({"work.js", :untilAborted}, [], name: pool, timeout: :infinity) end)
    Process.sleep(30)
    Process.exit(pid, :kill)
  end

  ## The trouble

  defp make_trouble(dir, number) do
    Process.sleep(@trouble_every_ms)
    call(@bothered, :failLater, [], 2_000, &(&1 == nil))
    {:error, _} = Beamish.call({"work.js", :echo}, [@too_deep], name: @bothered)

    case rem(number, 4) do
      0 -> call(@troubled, :crash, [], 2_000, fn _ -> false end)
      1 -> call(@troubled, :hang, [], 500, fn _ -> false end)
      2 -> call(@troubled, :kill, [], 2_000, fn _ -> false end)
      3 -> write_version(dir, number)
    end

    make_trouble(dir, number + 1)
  end

  # Replaces the file at once, as build tools do.
  defp write_version(dir, number) do
    temporary = Path.join(dir, ".version")
    File.write!(temporary, "export const version = () => #{number};\n")
    File.rename!(temporary, Path.join(dir, "version.js"))
    :ets.insert(:counts, {:version, number})
  end

  ## What is measured

  # Measures how late plain timers are, with the same 50 ms as the calls of `untilAborted`.
  defp wait_forever do
    from = now()
    Process.sleep(50)
    note(:timer, now() - from - 50, "")
    wait_forever()
  end

  # Keeps the longest delay of each process.
  defp note(kind, late, what) do
    case :ets.lookup(:late, {kind, self()}) do
      [{_, {most, _}}] when most >= late -> :ok
      _ -> :ets.insert(:late, {{kind, self()}, {late, what}})
    end
  end

  defp latest(kind), do: :late |> :ets.select([{{{kind, :_}, :"$1"}, [], [:"$1"]}]) |> Enum.max(fn -> {0, "none"} end)

  defp sample(seconds) do
    for pid <- Process.list(), do: :erlang.garbage_collect(pid)
    beam = :erlang.memory(:total)
    node = Beamish.call!({"work.js", :memory}, [], name: @quiet, timeout: :infinity)
    {late, _} = latest(:call)
    {timer, _} = latest(:timer)

    IO.puts(
      "#{seconds} s: BEAM #{mib(beam)} MiB, Node.js #{mib(node)} MiB, #{length(processes())} processes; " <>
        "#{count(:ok)} answers, #{count(:timeout)} time-outs, #{count(:exit)} calls whose process ended; " <>
        "latest time-out #{late} ms late, latest timer #{timer}; #{count(:version)} crashes, hangs and changes"
    )

    {beam, node}
  end

  defp mib(bytes), do: Float.round(bytes / 1024 / 1024, 1)

  # Finds all Node.js processes of this test, including any that the Elixir package has lost.
  defp processes do
    program = Application.app_dir(:beamish, "priv/beamish.mjs")

    for file <- Path.wildcard("/proc/[0-9]*/cmdline"),
        {:ok, command} <- [File.read(file)],
        String.contains?(command, program),
        # The shell that has started a Node.js process.
        not String.starts_with?(command, "/bin/sh"),
        do: file
  end

  # Waits up to a minute for this number of processes.
  defp settle(expected, tries \\ 600) do
    case length(processes()) do
      count when count == expected or tries == 0 -> count
      _ -> Process.sleep(100) && settle(expected, tries - 1)
    end
  end

  defp children, do: for(pool <- @pools, {id, pid, _, _} <- Supervisor.which_children(pool), do: {id, pid})
  defp now, do: System.monotonic_time(:millisecond)
  defp add(key), do: :ets.update_counter(:counts, key, 1)
  defp count(key), do: :ets.lookup_element(:counts, key, 2)
end

[dir, minutes] = System.argv()
{minutes, ""} = Float.parse(minutes)
unless Soak.run(dir, minutes), do: System.halt(1)
