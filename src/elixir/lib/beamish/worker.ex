defmodule Beamish.Worker do
  @moduledoc false
  # A worker is an Elixir process that owns one Node.js process. Callers write to the pipe of the Node.js process themselves. The worker
  # reads the answers and sends them to the callers.
  #
  # The worker has a loop of its own, because a GenServer, the usual kind of process, would make small calls 6 % slower. Like a GenServer,
  # it answers the debugging functions of Erlang's module `sys`.
  require Logger
  alias Beamish.Frame

  # A Node.js process that does not answer a ping for this time gets no new calls.
  @suspend_ms 10
  # After this time without an answer, the worker stops the Node.js process if no caller waits for it.
  @unwatched_stop_ms 300
  # After this time without an answer, the worker stops the Node.js process, even if callers still wait for it.
  @stop_ms 30_000
  # After an uncaught error, the running calls have this time to end.
  @finish_ms 300_000

  def child_spec(options) do
    %{id: __MODULE__, start: {__MODULE__, :start_link, [options]}, restart: :temporary}
  end

  @doc "Options: `pool` (see `Beamish.Pool`), `manager`, and `files`, which the Node.js process loads before it is ready."
  def start_link(options), do: :proc_lib.start_link(__MODULE__, :init, [self(), options])

  @doc """
  A caller calls this when it does not wait for its call any more.

  The Node.js process gets no new calls until it has answered a ping, because the call that took too long may block it.
  """
  def abandon(worker, ref) do
    GenServer.call(worker, {:abandon, ref}, :infinity)
  catch
    # The worker has ended.
    :exit, _ -> :ok
  end

  @doc """
  Tells the worker that a caller waits for this call. If the caller ends, the worker aborts the call. Short calls do not need this.

  A cast has no caller that waits. But the worker must know about it, so that it does not stop a Node.js process that is busy with a cast.
  """
  def watch(worker, ref, caller \\ self()), do: send(worker, {:watch, ref, caller})

  def unwatch(worker, ref), do: send(worker, {:unwatch, ref})

  @doc "Tells the worker how many further parts the reader of a stream accepts."
  def more(worker, ref, parts), do: send(worker, {:more, ref, parts})

  @doc "Says why a worker has ended. The text is the rest of a sentence that begins with `the Node.js process`."
  def describe({:status, status}), do: "has ended with status #{status}"
  def describe(:ended), do: "has ended"
  def describe(:hung), do: "stopped responding and was killed"
  def describe(:retired), do: "has ended after an uncaught error"
  def describe(:aborted), do: "was stopped, because a call kept running after it was aborted"
  def describe(:failed), do: "was stopped #{div(@finish_ms, 60_000)} minutes after an uncaught error"
  def describe(reason), do: "has ended: #{inspect(reason)}"

  def init(parent, %{pool: pool} = options) do
    # Callers wait for this process, so Erlang should run it before other processes.
    Process.flag(:priority, :high)
    Process.flag(:trap_exit, true)
    port = open_port(pool)
    Frame.write(port, Frame.config(pool.dir, options.files))
    :proc_lib.init_ack({:ok, self()})

    loop(%{
      parent: parent,
      port: port,
      pool: pool,
      manager: options.manager,
      os_pid: nil,
      # The number of running calls, and whether a call has ended here.
      running: :atomics.new(2, []),
      # The calls that `watch` has announced, with the monitors of their callers. A cast has nil instead of a monitor.
      watched: %{},
      # The number of the last ping, and the number of the ping that has no answer yet.
      pings: 0,
      unanswered: nil,
      # Whether the Node.js process gets no calls until it answers a ping.
      suspended: false,
      # The time when the Node.js process was found to be blocked, in milliseconds.
      blocked: nil,
      # Since when the Node.js process loads modules, in milliseconds. This may block it for long, and is no reason to replace it.
      loading: nil,
      retiring: false
    })
  end

  defp open_port(%{node: node, node_args: args, program: program, env: env, user_env: user_env}) do
    # The frames travel through the file descriptors 3 and 4, and not through stdin and stdout, because programs that the user's code starts
    # may print to stdout. What they print goes to the stderr of the Elixir program.
    #
    # The shell stays as the leader of a group of processes. The programs that the user's code starts join this group, except for those with
    # `detached: true`. When the Node.js process ends, for whatever reason, the shell ends the others. It has no stderr of its own, because it would
    # only print words such as `Killed` there.
    script = ~S"""
    exec 5>&2 2>/dev/null
    trap : TERM
    (exec "$@" </dev/null >&5 2>&5 5>&-)
    status=$?
    kill -TERM 0
    exit $status
    """

    Port.open({:spawn_executable, "/bin/sh"}, [
      :binary,
      :exit_status,
      :nouse_stdio,
      {:packet, 4},
      # Without these two options, callers would have to wait while the Node.js process does not read its pipe.
      {:busy_limits_port, :disabled},
      {:busy_limits_msgq, :disabled},
      env: env ++ user_env.(),
      args: ["-c", script, "sh", node] ++ args ++ [program, "3", "4"]
    ])
  end

  defp loop(%{port: port, parent: parent} = state) do
    receive do
      {^port, {:data, data}} -> data |> Frame.read() |> frame(state) |> loop()
      {^port, {:exit_status, status}} -> stop({:status, status}, state)
      # A caller has written to the Node.js process after its end. Then Erlang does not report the exit status.
      {:EXIT, ^port, _} -> stop(:ended, state)
      {:EXIT, ^parent, reason} -> exit(reason)
      {:"$gen_call", from, {:abandon, ref}} -> state |> abandoned(ref, from) |> loop()
      {:system, from, request} -> :sys.handle_system_msg(request, from, parent, __MODULE__, [], state)
      message -> message |> handle(state) |> loop()
    end
  end

  defp frame({:done, ref, status, term}, state) do
    # This comes first, so that the caller finds this place free when it calls again.
    release(state)
    send(ref, {ref, status, term})

    # If the worker has sent a ping during a long computation, the result of the computation arrives before the answer to the ping.
    # So the result also counts as an answer to the ping.
    ref |> forget(state) |> answered() |> end_if_idle()
  end

  defp frame({:chunk, ref, term}, state) do
    send(ref, {ref, :chunk, term})
    state
  end

  # Node.js sends this frame once a second, even while its main thread is blocked.
  defp frame(:alive, state), do: check(state)
  defp frame({:pong, number}, %{unanswered: number} = state), do: answered(state)
  defp frame({:pong, _}, state), do: state

  defp frame({:log, {level, text}}, state) do
    Logger.log(level, text, beamish: state.pool.name, os_pid: state.os_pid)
    state
  end

  defp frame({:request, request}, state) do
    Beamish.Requests.run(state.pool, state.port, request)
    state
  end

  # After an uncaught error, which may come from this module, other processes must not load it.
  defp frame({:loaded, _}, %{retiring: true} = state), do: state

  defp frame({:loaded, file}, state) do
    send(state.manager, {:loaded, file})
    state
  end

  # The main thread of the Node.js process has sent these frames. So they also count as answers to a ping.
  defp frame({:loading, true}, state), do: handle(:probe, %{answered(state) | loading: now()})
  defp frame({:loading, false}, state), do: %{answered(state) | loading: nil}

  defp frame({:ready, os_pid}, state) do
    send(state.manager, {:ready, self(), state.port, state.running})
    %{state | os_pid: os_pid}
  end

  defp frame({:long, ref}, state) when is_map_key(state.watched, ref), do: state
  # The call takes long, but its caller has not asked the worker to watch it. So the caller has ended.
  defp frame({:long, ref}, state), do: abort(state, ref)

  defp frame({:abandoned, ref}, state) do
    # If only one call may run at a time, nothing of an earlier call may run during the next one. So we stop the Node.js process.
    if state.pool.concurrency == 1, do: stop(:aborted, state)
    release(state)
    ref |> forget(state) |> end_if_idle()
  end

  defp frame(:failed, %{retiring: true} = state), do: state

  defp frame(:failed, state) do
    send(state.manager, {:failed, self()})
    Process.send_after(self(), :stop_failed, @finish_ms)
    handle(:retire, state)
  end

  defp handle({:watch, ref, _}, state) when is_map_key(state.watched, ref), do: state

  defp handle({:watch, ref, nil}, state), do: put_in(state.watched[ref], nil)

  defp handle({:watch, ref, caller}, state) do
    # A caller that sends this has already waited for 20 ms. Maybe its call blocks the Node.js process, so we send a ping.
    state = ask(state)
    put_in(state.watched[ref], :erlang.monitor(:process, caller, tag: {:caller_down, ref}))
  end

  defp handle({:unwatch, ref}, state), do: forget(ref, state)

  defp handle({{:caller_down, ref}, _, _, _, _}, state) when is_map_key(state.watched, ref), do: abort(state, ref)

  defp handle({:leave, ref}, state) when is_map_key(state.watched, ref), do: abort(state, ref)

  defp handle({:more, ref, parts}, state) do
    Frame.write(state.port, Frame.more(ref, parts))
    state
  end

  defp handle({:load, file}, state) do
    Frame.write(state.port, Frame.load(file))
    state
  end

  defp handle({:suspend, number}, %{unanswered: number} = state), do: suspend(state)

  defp handle({:blocked, number}, %{unanswered: number, blocked: nil} = state) do
    if state.loading && now() - state.loading < @stop_ms do
      Process.send_after(self(), {:blocked, number}, state.pool.blocked_ms)
      state
    else
      send(state.manager, {:blocked, self()})
      %{state | blocked: now()}
    end
  end

  # While modules are loaded, we ask often, so that no new calls go to a blocked process.
  defp handle(:probe, %{loading: since} = state) when since != nil do
    Process.send_after(self(), :probe, @suspend_ms)
    ask(state)
  end

  # The manager has taken this worker out of the pool. The worker ends when its last call has ended.
  defp handle(:retire, state) do
    close(state)
    end_if_idle(%{state | retiring: true})
  end

  defp handle(:stop_failed, state), do: stop(:failed, state)

  defp handle(_other, state), do: state

  defp abandoned(state, ref, from) do
    GenServer.reply(from, :ok)
    state |> abort(ref) |> suspend() |> ask()
  end

  defp abort(state, ref) do
    Frame.write(state.port, Frame.cancel(ref))
    forget(ref, state)
  end

  defp release(state) do
    :atomics.sub(state.running, 1, 1)
    :atomics.put(state.running, 2, 1)
    dispatch(state)
  end

  defp forget(_ref, %{watched: watched} = state) when watched == %{}, do: state

  defp forget(ref, state) do
    {monitor, watched} = Map.pop(state.watched, ref)
    if monitor, do: Process.demonitor(monitor, [:flush])
    %{state | watched: watched}
  end

  defp check(%{blocked: nil} = state), do: if(running(state) > 0, do: ask(state), else: state)

  defp check(%{blocked: since} = state) do
    limit = if state.watched == %{}, do: @unwatched_stop_ms, else: @stop_ms
    if now() - since > limit, do: stop(:hung, state), else: state
  end

  defp ask(%{unanswered: nil, pings: last} = state) do
    number = last + 1
    Frame.write(state.port, Frame.ping(number))
    Process.send_after(self(), {:suspend, number}, @suspend_ms)
    Process.send_after(self(), {:blocked, number}, state.pool.blocked_ms)
    %{state | pings: number, unanswered: number}
  end

  defp ask(state), do: state

  defp answered(%{unanswered: nil} = state), do: state

  defp answered(state) do
    if state.blocked, do: send(state.manager, {:unblocked, self()})

    if state.suspended do
      :atomics.sub(state.running, 1, Beamish.Pool.closed())
      dispatch(state)
    end

    %{state | unanswered: nil, suspended: false, blocked: nil}
  end

  defp suspend(%{suspended: true} = state), do: state

  defp suspend(state) do
    close(state)
    %{state | suspended: true}
  end

  # From now on no caller finds a free place here.
  defp close(state), do: :atomics.add(state.running, 1, Beamish.Pool.closed())

  defp dispatch(state), do: if(:atomics.get(state.pool.waiting, 1) > 0, do: send(state.manager, :free))

  @doc "Whether the Node.js process has had a call."
  def used?(running), do: :atomics.get(running, 2) == 1 or running(%{running: running}) > 0

  defp running(%{running: running}), do: rem(:atomics.get(running, 1), Beamish.Pool.closed())

  defp end_if_idle(%{retiring: true} = state), do: if(running(state) == 0, do: exit({:shutdown, :retired}), else: state)
  defp end_if_idle(state), do: state

  defp stop(why, state) do
    close(state)
    reason = {:shutdown, why}
    # Callers that do not monitor this worker yet read the reason in this table. The manager removes it later.
    :ets.insert(state.pool.name, {self(), reason})
    exit(reason)
  end

  defp now, do: System.monotonic_time(:millisecond)

  # Callbacks of `:sys`.
  def system_continue(_parent, _debug, state), do: loop(state)
  def system_terminate(reason, _parent, _debug, _state), do: exit(reason)
  def system_get_state(state), do: {:ok, state}
  def system_code_change(state, _module, _old, _extra), do: {:ok, state}
end
