defmodule Beamish.Caller do
  @moduledoc false
  # What a calling Elixir process does itself: it chooses a worker, writes the call to the port of the worker, and waits for the answer.
  # A worker is an Elixir process that owns one Node.js process. Its port is the pipe to the Node.js process. The manager of the pool starts
  # the workers, and keeps the calls that wait for one.
  alias Beamish.{Error, Frame, Pool, Telemetry, Worker}

  # After this time, the caller and the worker monitor each other, so that each notices the end of the other. Before that, they neither
  # monitor each other nor read the clock, because this would slow down short calls.
  @short_ms 20

  @doc """
  Calls a function. Returns `{:ok, term}`, where the term is not decoded yet, or `{:error, error}`.

  If the Node.js process ends during the call, another Node.js process repeats the call, up to `repeats` times.
  """
  def run(pool, function, args, flags, timeout, repeats) do
    run(pool, function, Frame.call(function, args, flags), timeout, repeats)
  end

  defp run(pool, function, call, timeout, repeats) do
    case pool |> Pool.get(timeout) |> attempt(pool, call) do
      {:ok, _} = ok -> ok
      {:error, term} -> {:error, thrown(term)}
      :timeout -> {:error, late(function, timeout)}
      {:refused, error} -> {:error, error}
      {:down, _, left} when repeats > 0 -> repeat(pool, function, call, timeout, left, repeats - 1)
      {:down, reason, _} -> {:error, ended(pool, function, reason)}
    end
  end

  defp repeat(pool, function, call, timeout, left, repeats) do
    case run(pool, function, call, left, repeats) do
      {:error, %Error{reason: :timeout}} -> {:error, late(function, timeout)}
      result -> result
    end
  end

  defp attempt(:timeout, _, _), do: :timeout

  defp attempt({{workers, waiting, concurrency, _} = places, timeout}, pool, call) do
    # A worker has a place for each call that it may run at the same time. Callers that already wait for a place come first.
    place = :atomics.get(waiting, 1) == 0 && take(workers, concurrency)

    # A call to JavaScript waits for this process. It keeps its place until then, so we must not wait for a place.
    case place || (nested?(pool) && take(workers, :infinity)) do
      {pid, port, _running} ->
        ref = :erlang.alias([:reply])

        # A worker that has just ended takes no more calls, so the next attempt finds another worker.
        if Frame.write(port, Frame.call(ref, call)),
          do: await(ref, pid, timeout),
          else: pool |> Pool.get(timeout) |> attempt(pool, call)

      _none ->
        wait(pool, places, call, deadline(timeout))
    end
  end

  # Whether JavaScript has called the Elixir function that runs in this process, or in the process that has started this one.
  defp nested?(pool) do
    supervisor = Module.concat(pool, Requests)
    # Some releases of Elixir write the name of a supervisor to this list, others write its pid.
    Enum.any?([supervisor, Process.whereis(supervisor)], &(&1 in Process.get(:"$ancestors", [])))
  end

  def cast(pool, function, args, flags) do
    {workers, waiting, concurrency, manager} = Pool.get(pool)
    # This reference is not the address of a process, so the answer of the worker is dropped.
    ref = make_ref()
    frame = Frame.call(ref, Frame.call(function, args, flags))

    sent? =
      with {pid, port, _} <- :atomics.get(waiting, 1) == 0 && take(workers, concurrency) do
        Worker.watch(pid, ref, nil)
        Frame.write(port, frame)
      end

    if !sent?, do: send(manager, {:wait, ref, nil, frame})
    :ok
  end

  @doc """
  Lets the current process work on behalf of a caller, as a `Task` does. Mox and the sandbox of Ecto find the caller in `$callers`, and
  `Logger` uses its metadata.
  """
  def represent(caller) when node(caller) == node() do
    with {:dictionary, values} <- Process.info(caller, :dictionary) do
      values = Map.new(values)
      Process.put(:"$callers", [caller | Map.get(values, :"$callers", [])])
      Process.put(:"$logger_metadata$", Map.get(values, :"$logger_metadata$", %{}))
    end
  end

  # The JavaScript code does not belong to a call, or the program has got a node name during the call.
  def represent(_), do: nil

  # How many parts of a stream JavaScript may send before the reader has taken them.
  @window 8

  @doc "Returns a stream of the parts of a result, which are not decoded yet. If the call fails, reading the stream raises the error."
  def stream(pool, function, args, flags, timeout) do
    Stream.resource(
      fn -> open(pool, function, args, flags, timeout) end,
      &next(&1, pool, function, timeout),
      &close/1
    )
  end

  defp open(pool, function, args, flags, timeout) do
    started = System.monotonic_time()

    places = Pool.get(pool)
    call = Frame.call(function, args, flags)

    # The manager sends the call when there is a place. A nested stream must not wait for one, for the same reason as a nested call.
    case (nested?(pool) && send_now(places, call)) || enqueue(pool, places, call, timeout) do
      {:sent, ref, pid} ->
        Worker.more(pid, ref, @window)
        {ref, pid, Process.monitor(pid), started}

      {:refused, error} ->
        fail(pool, function, started, error)

      {:down, reason} ->
        fail(pool, function, started, ended(pool, function, reason))

      :timeout ->
        fail(pool, function, started, late(function, timeout))
    end
  end

  # Sends a call even if all places are taken. Returns nil if the pool has no worker, or if the chosen one has just ended.
  defp send_now({workers, _, _, _}, call) do
    with {pid, port, _} <- take(workers, :infinity) do
      ref = :erlang.alias()
      Worker.watch(pid, ref)

      if Frame.write(port, Frame.call(ref, call)) do
        {:sent, ref, pid}
      else
        :erlang.unalias(ref)
        nil
      end
    end
  end

  defp next({ref, pid, monitor, started} = state, pool, function, timeout) do
    receive do
      {^ref, :chunk, term} ->
        Worker.more(pid, ref, 1)
        {[term], state}

      {^ref, :ok, _} ->
        Telemetry.call(pool, function, started, :ok)
        {:halt, {ref, nil, monitor, started}}

      {^ref, :error, term} ->
        fail(pool, function, started, thrown(term))

      {:DOWN, ^monitor, _, _, reason} ->
        fail(pool, function, started, ended(pool, function, {pid, reason}))
    after
      timeout -> fail(pool, function, started, late(function, timeout))
    end
  end

  defp fail(pool, function, started, error) do
    Telemetry.call(pool, function, started, {:error, error})
    raise error
  end

  defp close({ref, pid, monitor, _}) do
    if pid, do: Worker.abandon(pid, ref)
    Process.demonitor(monitor, [:flush])
    Process.demonitor(ref, [:flush])
    :erlang.unalias(ref)
    flush(ref)
  end

  defp flush(ref) do
    receive do
      # The manager has sent the call just before this caller gave up, so the call must be aborted.
      {^ref, :sent, pid} -> Worker.abandon(pid, ref) && flush(ref)
      {^ref, _, _} -> flush(ref)
    after
      0 -> :ok
    end
  end

  @doc """
  Reserves a place at the worker with the fewest running calls. Returns nil if all places are taken. Without a limit (`:infinity`), it also
  chooses a worker that takes no other calls now.
  """
  def take(workers, concurrency) do
    case least(workers, concurrency, nil) do
      nil ->
        nil

      {{_, _, running} = worker, count} ->
        # If the number of calls there has changed since `least` has read it, we look again.
        if :atomics.compare_exchange(running, 1, count, count + 1) == :ok,
          do: worker,
          else: take(workers, concurrency)
    end
  end

  defp least([{_, _, running} = worker | rest], limit, best) do
    case :atomics.get(running, 1) do
      0 -> {worker, 0}
      count when count < limit -> least(rest, count, {worker, count})
      _ -> least(rest, limit, best)
    end
  end

  defp least([], _, best), do: best

  defp await(ref, pid, timeout) do
    short = min(timeout, @short_ms)

    receive do
      {^ref, status, term} -> {status, term}
    after
      short -> await_long(ref, pid, deadline(if timeout == :infinity, do: timeout, else: timeout - short))
    end
  end

  defp await_long(ref, pid, deadline) do
    monitor = Process.monitor(pid)
    Worker.watch(pid, ref)

    result =
      receive do
        {^ref, status, term} -> {status, term}
        {:DOWN, ^monitor, _, pid, reason} -> {:down, {pid, reason}, left(deadline)}
      after
        left(deadline) -> :timeout
      end

    Process.demonitor(monitor, [:flush])
    :erlang.unalias(ref)

    receive do
      # The answer has arrived just after the caller gave up.
      {^ref, status, term} -> {status, term}
    after
      0 ->
        if result == :timeout, do: Worker.abandon(pid, ref), else: Worker.unwatch(pid, ref)
        result
    end
  end

  # All places are taken, so the manager sends the call.
  defp wait(pool, places, call, deadline) do
    case enqueue(pool, places, call, left(deadline)) do
      {:sent, ref, pid} ->
        result = await_long(ref, pid, deadline)
        Process.demonitor(ref, [:flush])
        result

      {:down, reason} ->
        {:down, reason, left(deadline)}

      result ->
        result
    end
  end

  # Asks the manager to send the call as soon as there is a free place, and waits until then.
  defp enqueue(pool, {_, waiting, _, manager}, call, timeout) do
    started = System.monotonic_time()
    ref = :erlang.monitor(:process, manager, alias: :explicit_unalias)
    send(manager, {:wait, ref, self(), Frame.call(ref, call)})

    result =
      receive do
        {^ref, :sent, pid} -> {:sent, ref, pid}
        {^ref, :refused, error} -> {:refused, error}
        {:DOWN, ^ref, _, _, reason} -> {:down, reason}
      after
        timeout -> leave(manager, ref)
      end

    Telemetry.queue(pool, started, :atomics.get(waiting, 1))
    result
  end

  defp leave(manager, ref) do
    # We do not wait for an answer of the manager, because it may be busy with a search for changed files.
    send(manager, {:leave, ref})
    :erlang.unalias(ref)
    flush(ref)
    :timeout
  end

  def deadline(:infinity), do: :infinity
  def deadline(ms), do: System.monotonic_time(:millisecond) + ms
  def left(:infinity), do: :infinity
  def left(deadline), do: max(deadline - System.monotonic_time(:millisecond), 0)

  def thrown(term) do
    {name, message, stack} = :erlang.binary_to_term(term)
    %Error{reason: :error, name: name, message: message, stack: stack}
  end

  def late(function, timeout) do
    %Error{reason: :timeout, name: "TimeoutError", message: "#{show(function)} did not answer within #{timeout} ms"}
  end

  def ended(pool, function, reason) do
    why = why(pool, reason)
    %Error{reason: :exit, name: "ExitError", message: "the Node.js process of #{show(function)} #{why}"}
  end

  # If a worker has ended before the caller monitors it, Erlang reports only `:noproc`. The worker has written the real reason to the table
  # of the pool.
  defp why(pool, {pid, :noproc}) do
    case :ets.lookup(pool, pid) do
      [{_, reason}] -> why(pool, reason)
      [] -> "has ended"
    end
  end

  defp why(pool, {pid, reason}) when is_pid(pid), do: why(pool, reason)
  defp why(_, {:shutdown, reason}), do: Worker.describe(reason)
  defp why(_, reason), do: "has ended: #{inspect(reason)}"

  defp show(function) do
    case String.split(function, <<0>>) do
      [file, ""] -> file
      [file, path] -> "#{path} in #{file}"
    end
  end
end
