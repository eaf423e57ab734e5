defmodule Beamish.Manager do
  @moduledoc false
  # Keeps `size` Node.js processes in the pool, and one more ready to replace one of them. If all processes run as many calls as they may,
  # the next calls wait here, in order.
  use GenServer
  require Logger
  alias Beamish.{Caller, Error, Files, Frame, Worker}

  def start_link(pool), do: GenServer.start_link(__MODULE__, pool)

  # When a worker has ended, the table of the pool keeps the reason for this time, so that its callers can read it.
  @forget_ms 10_000
  # A Node.js process that is blocked for longer than this counts as lost, and the manager starts a new one. Before that, it may
  # just be busy with a long computation.
  @stuck_ms 1_000
  # A Node.js process that fails before it has been ready for this time has failed early. If it has had no call, its modules or its arguments
  # are the reason, so the next process may fail as well. It starts after a pause, which grows with each failure.
  @settled_ms 1_000
  # After so many early failures in a row, new processes load no modules before their first call, because one of these may be the reason.
  @suspicious 3
  # After so many early failures in a row, calls fail if no process takes calls or starts.
  @hopeless 10
  # Reading the state of a file takes about 10 µs. This pause for each file limits the cost to a tenth of one processor.
  @pause_ms_per_file 0.1

  @doc """
  Looks for changed files. If a file has changed, new Node.js processes take the next calls.

  Returns what `Beamish.Pool.get/1` returns and the rest of the time-out, as a tuple. Returns `:timeout` if no time is left.
  """
  def reload(manager, timeout) do
    deadline = Caller.deadline(timeout)
    {GenServer.call(manager, :reload, timeout), Caller.left(deadline)}
  catch
    :exit, {:timeout, _} -> :timeout
  end

  @impl true
  def init(pool) do
    state = %{
      pool: pool,
      # pid => %{status, worker, settled}. The status is :starting, :spare (ready to replace another one), :active (takes calls), :blocked
      # (does not answer), :stuck (has not answered for `@stuck_ms`) or :retired (finishes its calls and ends). A process is settled when it
      # has been ready for `@settled_ms`.
      workers: %{},
      # The files that a new process loads at once, because their functions were called before.
      loaded: [],
      # The state of the files, if the pool reloads them.
      files: if(pool.reload, do: pool.dir |> Files.read() |> elem(0)),
      # When the files may be read again, in milliseconds.
      next_look: now(),
      queue: :queue.new(),
      # Why a process failed last, the number of early failures in a row, and when the next process may start, in milliseconds.
      reason: nil,
      failures: 0,
      next_start: now(),
      # Whether a process has ever been ready. If all of the first ones fail, a setting such as NODE_OPTIONS is probably wrong. Then the waiting
      # calls fail at once, and only a new call starts further processes. At least two start together, so one failure alone changes nothing.
      proven: false
    }

    {:ok, balance(state)}
  end

  @impl true
  def handle_call(:reload, _from, state) do
    state = if now() < state.next_look, do: state, else: look(state)
    {:reply, public(state), state}
  end

  defp look(state) do
    {files, count} = Files.read(state.pool.dir, state.files)
    next = now() + trunc(count * @pause_ms_per_file)
    changed? = files != state.files
    state = %{state | files: files, next_look: next}
    if changed?, do: %{state | failures: 0, next_start: now()} |> retire_all() |> balance(), else: state
  end

  defp now, do: System.monotonic_time(:millisecond)

  defp retire_all(state) do
    for {pid, _} <- state.workers, reduce: state do
      state ->
        send(pid, :retire)
        put(state, pid, :retired)
    end
  end

  @impl true
  # A worker that is already retired may still send `:ready`, `:blocked` or `:unblocked`. Then `change` does nothing.
  def handle_info({:ready, pid, port, running}, state) do
    Process.send_after(self(), {:settled, pid}, @settled_ms)
    change(%{state | proven: true}, pid, [:starting], :spare, {pid, port, running})
  end

  def handle_info({:settled, pid}, state) do
    case state.workers do
      %{^pid => %{status: status}} when status != :retired ->
        {:noreply, put_in(%{state | failures: 0}.workers[pid].settled, true)}

      _ ->
        {:noreply, state}
    end
  end

  def handle_info({:blocked, pid}, state) do
    Process.send_after(self(), {:still_blocked, pid}, @stuck_ms)
    change(state, pid, [:active, :spare], :blocked)
  end

  def handle_info({:still_blocked, pid}, state), do: change(state, pid, [:blocked], :stuck)
  def handle_info({:unblocked, pid}, state), do: change(state, pid, [:blocked, :stuck], :spare)

  def handle_info({:failed, pid}, state) do
    case state.workers do
      %{^pid => %{status: status} = worker} when status not in [:starting, :retired] ->
        {:noreply, state |> put(pid, :retired) |> replace(worker, Worker.describe(:retired))}

      _ ->
        {:noreply, state}
    end
  end

  def handle_info({:DOWN, _, :process, pid, reason}, state) when is_map_key(state.workers, pid) do
    {%{status: status} = worker, workers} = Map.pop(state.workers, pid)
    state = %{state | workers: workers}
    Process.send_after(self(), {:forget, pid}, @forget_ms)

    if status == :retired do
      {:noreply, state}
    else
      next = if status == :starting, do: " before it was ready", else: "; another one takes its place"
      log(state, why(reason) <> next)
      {:noreply, replace(state, worker, why(reason))}
    end
  end

  def handle_info({:forget, pid}, state) do
    :ets.delete(state.pool.name, pid)
    {:noreply, state}
  end

  def handle_info(:balance, state), do: {:noreply, balance(state)}

  def handle_info({:loaded, file}, state) do
    if file in state.loaded do
      {:noreply, state}
    else
      for {pid, %{status: status}} <- state.workers, status != :retired, do: send(pid, {:load, file})
      {:noreply, %{state | loaded: state.loaded ++ [file]}}
    end
  end

  def handle_info(:free, state), do: {:noreply, dispatch(state)}

  def handle_info({:wait, ref, caller, frame}, state) do
    monitor = caller && Process.monitor(caller)
    state = %{state | queue: :queue.in({ref, caller, monitor, frame}, state.queue)}
    {:noreply, if(state.proven, do: dispatch(state), else: balance(state))}
  end

  def handle_info({:leave, ref}, state) do
    # The manager may already have sent the call to a worker.
    for {pid, _} <- state.workers, do: send(pid, {:leave, ref})
    {:noreply, leave(state, &(elem(&1, 0) == ref))}
  end

  def handle_info({:DOWN, monitor, _, _, _}, state), do: {:noreply, leave(state, &(elem(&1, 2) == monitor))}

  def handle_info(_other, state), do: {:noreply, state}

  # Starts another process in the place of one that has failed.
  defp replace(state, worker, reason) do
    state = %{state | reason: reason}

    cond do
      worker.settled ->
        balance(state)

      # A call may be the reason. So there is no pause, during which the calls of others would wait.
      used?(worker) ->
        balance(%{state | failures: max(state.failures, min(state.failures + 1, @suspicious))})

      true ->
        next = now() + min(100 * 2 ** state.failures, 5_000)
        Process.send_after(self(), :balance, next, abs: true)
        balance(%{state | failures: min(state.failures + 1, @hopeless), next_start: next})
    end
  end

  defp used?(%{worker: nil}), do: false
  defp used?(%{worker: {_, _, running}}), do: Worker.used?(running)

  defp log(state, text),
    do: Logger.error("#{inspect(state.pool.name)}: a Node.js process #{text} [ELIXIR_WORKER_FAILED]")

  defp why({:shutdown, reason}), do: Worker.describe(reason)
  defp why(reason), do: Worker.describe(reason)

  defp change(state, pid, from, to, worker \\ nil) do
    case state.workers do
      %{^pid => %{status: status} = known} ->
        if status in from,
          do: {:noreply, balance(put_in(state.workers[pid], %{known | status: to, worker: worker || known.worker}))},
          else: {:noreply, state}

      _ ->
        {:noreply, state}
    end
  end

  defp put(state, pid, status), do: put_in(state.workers[pid].status, status)

  # Fills the pool from the spare processes, retires spare processes that are not needed, and starts new ones.
  defp balance(%{pool: pool} = state) do
    active = pids(state, :active)
    spares = pids(state, :spare)
    {chosen, left} = Enum.split(spares, max(pool.size - length(active), 0))
    state = Enum.reduce(chosen, state, &put(&2, &1, :active))
    {left, extra} = Enum.split(left, 1)
    for pid <- extra, do: send(pid, :retire)
    state = Enum.reduce(extra, state, &put(&2, &1, :retired))
    alive = length(active) + length(chosen) + length(left)
    starting = pids(state, :starting)
    wanted = pool.size + 1 - alive - length(starting) - length(pids(state, :blocked))
    needed? = state.proven or state.failures == 0 or (starting == [] and not :queue.is_empty(state.queue))

    state =
      if wanted > 0 and needed? and now() >= state.next_start,
        do: Enum.reduce(1..wanted, state, fn _, state -> start(state) end),
        else: state

    state |> publish() |> dispatch()
  end

  defp pids(state, status), do: for({pid, %{status: ^status}} <- state.workers, do: pid)

  defp start(state) do
    files = if state.failures < @suspicious, do: state.loaded, else: []
    options = %{pool: state.pool, manager: self(), files: files}
    {:ok, pid} = DynamicSupervisor.start_child(state.pool.workers, {Worker, options})
    Process.monitor(pid)
    put_in(state.workers[pid], %{status: :starting, worker: nil, settled: false})
  end

  defp publish(state) do
    :ets.insert(state.pool.name, {:pool, if(state.files, do: {:reload, self()}, else: public(state))})
    state
  end

  defp public(%{pool: pool} = state) do
    workers = for {_, %{status: :active, worker: worker}} <- state.workers, do: worker
    {workers, pool.waiting, pool.concurrency, self()}
  end

  defp leave(state, who) do
    for {_, _, monitor, _} = entry <- :queue.to_list(state.queue),
        monitor && who.(entry),
        do: Process.demonitor(monitor, [:flush])

    dispatch(%{state | queue: :queue.filter(&(not who.(&1)), state.queue)})
  end

  # Sends waiting calls to workers, as long as there are free places.
  defp dispatch(state) do
    # We write this number before we search for a free place. So if a call ends after the search, its worker sees that another call waits,
    # and tells the manager.
    :atomics.put(state.pool.waiting, 1, :queue.len(state.queue))
    {workers, _, concurrency, _} = public(state)

    with {{:value, {ref, caller, monitor, frame}}, queue} <- :queue.out(state.queue),
         {pid, port, _} <- Caller.take(workers, concurrency),
         Worker.watch(pid, ref, caller),
         # `write` returns false if the worker has just ended. Then the call stays in the queue.
         true <- Frame.write(port, frame) do
      if monitor, do: Process.demonitor(monitor, [:flush])
      send(ref, {ref, :sent, pid})
      dispatch(%{state | queue: queue})
    else
      _ -> refuse(state)
    end
  end

  # Refuses the newest calls if more calls wait than may.
  defp refuse(%{pool: pool} = state) do
    hopeless? =
      state.failures >= if(state.proven, do: @hopeless, else: 1) and
        Enum.all?(state.workers, fn {_, worker} -> worker.status == :retired end)

    count = :queue.len(state.queue)

    # An atom such as :infinity is greater than each number.
    if count > if(hopeless?, do: 0, else: pool.max_waiting) do
      {{:value, {ref, caller, monitor, _}}, queue} = :queue.out_r(state.queue)
      if monitor, do: Process.demonitor(monitor, [:flush])
      error = if hopeless?, do: no_process(state), else: full(pool)

      if caller,
        do: send(ref, {ref, :refused, error}),
        else: Logger.error("#{Exception.message(error)} [ELIXIR_CAST_DROPPED]")

      :atomics.put(pool.waiting, 1, count - 1)
      refuse(%{state | queue: queue})
    else
      state
    end
  end

  defp full(pool) do
    message =
      "#{pool.max_waiting} calls are already waiting for a Node.js process of #{inspect(pool.name)}. Raise its option :size or :max_waiting"

    %Error{reason: :busy, name: "BusyError", message: message}
  end

  defp no_process(state) do
    message =
      "the Node.js processes of #{inspect(state.pool.name)} end before they are ready, or soon after. The last one #{state.reason}. " <>
        "The output of this program says why. If it names an option or a preloaded file, correct NODE_OPTIONS or the option :node_args"

    %Error{reason: :exit, name: "ExitError", message: message}
  end
end
