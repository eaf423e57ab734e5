defmodule Beamish.ProcessesTest do
  # Each test has a pool of its own, because it ends or blocks the Node.js processes.
  use ExUnit.Case, async: true
  import ExUnit.CaptureLog
  alias Beamish.Error

  # Tests with the tag :blocks get the usual pool, which replaces blocked processes.
  defp pool(context, options \\ []) do
    name = Module.concat(__MODULE__, "Pool#{context.line}")
    path = Keyword.get(options, :path, Path.expand("js", __DIR__))
    kind = if context[:blocks], do: Beamish, else: PatientPool
    start_supervised!({kind, Keyword.merge([name: name, path: path, size: 1], options)})
    name
  end

  defp call(pool, function, args \\ [], options \\ []) do
    Beamish.call({"calls.js", function}, args, Keyword.merge([name: pool, timeout: 60_000], options))
  end

  defp eventually(fun, tries \\ 3_000) do
    cond do
      result = fun.() -> result
      tries == 0 -> flunk("this did not happen")
      true -> Process.sleep(20) && eventually(fun, tries - 1)
    end
  end

  # Unlike `eventually`, this also notices a state that lasts only a few milliseconds.
  defp spin(fun), do: fun.() || spin(fun)

  defp temporary_file do
    file = Path.join(System.tmp_dir!(), "beamish-#{System.pid()}-#{System.unique_integer([:positive])}")
    on_exit(fn -> File.rm_rf!(file) end)
    file
  end

  # Starts a call that does not end by itself. Returns a function that ends the call and returns its result.
  defp hold(pool, function \\ {"calls.js", :hold}) do
    [started, release] = [temporary_file(), temporary_file()]
    task = Task.async(fn -> Beamish.call(function, [started, release], name: pool, timeout: :infinity) end)
    eventually(fn -> File.exists?(started) end)

    fn ->
      File.write!(release, "")
      Task.await(task, :infinity)
    end
  end

  # Returns a function for each Node.js process. The function returns how many calls the process runs now.
  defp running(pool) do
    {workers, _, _, _} = Beamish.Pool.get(pool)
    for {_, _, running} <- workers, do: fn -> :atomics.get(running, 1) end
  end

  defp waiting(pool) do
    {_, waiting, _, _} = Beamish.Pool.get(pool)
    :atomics.get(waiting, 1)
  end

  defp alive?(os_pid), do: File.exists?("/proc/#{os_pid}/stat") and not zombie?(os_pid)

  defp zombie?(os_pid) do
    case File.read("/proc/#{os_pid}/stat") do
      {:ok, stat} -> stat =~ ~r/\) Z /
      _ -> true
    end
  end

  describe "an error" do
    test "that JavaScript throws has its name, its message and the user's lines of the stack", context do
      pool = pool(context)

      assert {:error, %Error{reason: :error, name: "TypeError", message: "rejected", stack: [line]} = error} =
               call(pool, :reject)

      assert line =~ ~r/^at reject \(.*test\/js\/calls.js:\d+:\d+\)$/
      assert Exception.message(error) =~ ~r/^TypeError: rejected\n    at reject/
      assert_raise Error, ~r/^TypeError: rejected/, fn -> Beamish.call!({"calls.js", :reject}, [], name: pool) end
      assert {:error, %Error{name: "Error", message: "only text", stack: []}} = call(pool, :throwText)
    end

    test "of a package has the line that called the package", context do
      pool = pool(context)
      assert {:error, %Error{name: "TypeError", stack: [line]}} = call(pool, :failInPackage)
      assert line =~ ~r/^at failInPackage \(.*test\/js\/calls.js:\d+:\d+\)$/
      # If the stack has no line of the user's code, it keeps the lines of the package.
      assert {:error, %Error{stack: [_ | _]}} = call(pool, :failInPackageOnly)
    end

    test "keeps its reasons", context do
      pool = pool(context)

      for {kind, name, message, stack} <- [
            {:all, "AggregateError", "refused ::1; refused 127.0.0.1",
             ["caused by Error: refused ::1", "caused by Error: refused 127.0.0.1"]},
            {:fetch, "TypeError", "fetch failed",
             ["caused by AggregateError: refused ::1", "caused by Error: refused ::1"]},
            {:response, "Response", "401 Unauthorized", []},
            {:map, "Error", "Map(1) { 'code' => 5 }", []},
            {:getter, "Error", "a value that cannot be shown", []},
            {:circle, "Error", "<ref *1> [Object: null prototype] { self: [Circular *1] }", []}
          ] do
        {:error, error} = Beamish.call({"errors.js", :throwValue}, [kind], name: pool, timeout: 60_000)
        causes = Enum.filter(error.stack, &String.starts_with?(&1, "caused by"))
        assert {error.name, error.message, causes} == {name, message, stack}
      end
    end

    test "of syntax names the file and the line, also for an imported file", context do
      dir = temporary_file()
      File.mkdir!(dir)

      write = fn name, text -> File.write!(Path.join(dir, name), text) end
      write.("wrong.mjs", "console.log('wrong runs');\n\nconst x => 1;\n")
      write.("imports.mjs", "import './good.mjs';\nimport './wrong.mjs';\n")
      write.("good.mjs", "console.log('good runs');\n")
      write.("old.cjs", "\nconst x => 1;\n")
      write.("name.mjs", "import { none } from './good.mjs';\n")
      pool = pool(context, path: dir)

      log =
        capture_log(fn ->
          for {file, place} <- [
                {"wrong.mjs", "wrong.mjs:3"},
                {"imports", "wrong.mjs:3"},
                {"old.cjs", "old.cjs:2"},
                {"name.mjs", "name.mjs:1"}
              ] do
            assert {:error, %Error{name: "SyntaxError", stack: [line]}} = Beamish.call(file, [], name: pool)
            assert line =~ ~r{^at (file://)?/.*/#{place}$}
          end
        end)

      refute log =~ ~r/(wrong|good) runs/
    end

    test "for a file that Node.js cannot run says to build it", context do
      dir = temporary_file()
      File.mkdir!(dir)
      File.write!(Path.join(dir, "page.jsx"), "export default () => <br/>;")
      assert {:error, %{message: message}} = Beamish.call("page", [], name: pool(context, path: dir))
      assert message =~ ~r/".jsx" for .*page.jsx: Node.js cannot run it. Build it with esbuild/
    end

    test "for an unknown pool says what to do" do
      assert_raise ArgumentError, ~r/no Beamish pool NoSuchPool is running; add/, fn ->
        Beamish.call("calls.js", [], name: NoSuchPool)
      end
    end

    test "is raised for wrong options" do
      assert_raise ArgumentError, ~r/unknown keys \[:sizes\]/, fn -> Beamish.start_link(sizes: 1) end

      assert_raise ArgumentError, "Beamish: the option :size must be a positive integer, got: 0", fn ->
        Beamish.start_link(path: "/", size: 0)
      end

      assert_raise ArgumentError, ~r/cannot find the executable "no-node"/, fn ->
        Beamish.start_link(path: "/", node: "no-node")
      end
    end
  end

  describe "a call" do
    test "that takes too long is aborted", context do
      pool = pool(context)
      {:ok, _} = call(pool, :pid)
      aborted = temporary_file()
      assert {:error, %Error{reason: :timeout, message: message}} = call(pool, :untilAborted, [aborted], timeout: 100)
      assert message == "untilAborted in calls.js did not answer within 100 ms"
      eventually(fn -> File.exists?(aborted) end)
    end

    test "is aborted when its caller ends", context do
      pool = pool(context)
      caller = spawn(fn -> call(pool, :untilAborted) end)
      eventually(fn -> call(pool, :waitCount) == {:ok, 1} end)
      Process.exit(caller, :kill)
      eventually(fn -> call(pool, :abortCount) == {:ok, 1} end)
    end

    test "that has just begun is also aborted when its caller ends", context do
      pool = pool(context)
      {:ok, _} = call(pool, :waitCount)
      [count] = running(pool)
      caller = spawn(fn -> call(pool, :untilAborted) end)
      spin(fn -> count.() > 0 end)
      Process.exit(caller, :kill)
      eventually(fn -> count.() == 0 end)
    end

    @tag :blocks
    test "in an endless loop ends with its process, and another process takes the next calls", context do
      pool = pool(context)
      file = temporary_file()

      # On a busy machine, the spare process may take over between two calls, and a call may time out before it begins.
      # So the loop itself says which process runs it.
      os_pid =
        eventually(fn ->
          assert {:error, %Error{reason: :timeout}} = call(pool, :writePidAndLoop, [file], timeout: 200)
          with {:ok, text} <- File.read(file), {os_pid, _} <- Integer.parse(text), do: os_pid, else: (_ -> nil)
        end)

      assert {:ok, other} = call(pool, :pid)
      assert other != os_pid
      eventually(fn -> not alive?(os_pid) end)
    end

    test "does not begin if its caller has given up while its module was loaded", context do
      folder = temporary_file()
      File.mkdir!(folder)
      [started, release] = for name <- ["started", "release"], do: Path.join(folder, name)

      File.write!(Path.join(folder, "slow.mjs"), """
      import { existsSync, writeFileSync } from 'node:fs';
      writeFileSync(new URL('started', import.meta.url), '');
      while (!existsSync(new URL('release', import.meta.url)));
      let calls = 0;
      export const count = () => ++calls;
      """)

      pool = pool(context, path: folder)
      count = fn timeout -> Beamish.call({"slow.mjs", :count}, [], name: pool, timeout: timeout) end

      eventually(fn ->
        assert {:error, %Error{reason: :timeout}} = count.(100)
        File.exists?(started)
      end)

      # A worker answers the caller before it cancels the call.
      for {worker, _, _} <- pool |> Beamish.Pool.get() |> elem(0), do: :sys.get_state(worker)
      File.write!(release, "")
      assert count.(60_000) == {:ok, 1}
    end

    @tag :blocks
    test "that is slow, but ends before its time-out, does not end its process", context do
      pool = pool(context)

      pids =
        for _ <- 1..10 do
          {:ok, _} = call(pool, :block, [120])
          call(pool, :pid)
        end

      for {:ok, os_pid} <- Enum.uniq(pids), do: assert(alive?(os_pid))
    end

    @tag :blocks
    test "without an answer (a cast) can finish, even if it blocks its process", context do
      # Beamish stops a blocked process if nobody waits for its calls. It must not do this during a cast, for which nobody ever waits.
      pool = pool(context)
      file = temporary_file()
      Beamish.cast({"calls.js", :blockThenWrite}, [500, file], name: pool)
      eventually(fn -> File.read(file) == {:ok, "done"} end)
    end

    @tag :blocks
    test "that never ends does not count as running after it was aborted", context do
      pool = pool(context, concurrency: 2)
      for _ <- 1..2, do: assert({:error, %Error{reason: :timeout}} = call(pool, :never, [], timeout: 10))
      # On a busy machine, another Node.js process may answer. A place that is never free would cause a time-out.
      assert {:ok, _} = call(pool, :pid)
    end

    test "that goes on after it was aborted ends its process if the pool has concurrency 1", context do
      pool = pool(context, concurrency: 1)
      {:ok, os_pid} = call(pool, :pid)
      file = temporary_file()
      caller = spawn(fn -> call(pool, :writeAndNeverEnd, [file], timeout: :infinity) end)
      eventually(fn -> File.exists?(file) end)
      Process.exit(caller, :kill)
      assert {:ok, other} = call(pool, :pid)
      assert other != os_pid
    end
  end

  describe "the end of a process" do
    @tag :blocks
    test "is not caused by a long computation", context do
      pool = pool(context)

      # During each call, Beamish sends a ping to the Node.js process. The result arrives first, and must count as an answer to the ping.
      log = capture_log(fn -> for ms <- 91..120, do: {:ok, nil} = call(pool, :block, [ms]) end)
      refute log =~ "#{inspect(pool)}: a Node.js process"
    end

    test "makes its calls fail with a reason, and another process takes its place", context do
      pool = pool(context)
      release = hold(pool)

      log =
        capture_log(fn ->
          assert {:error, %Error{reason: :exit, message: message}} = call(pool, :exit, [3])
          assert message =~ "the Node.js process of exit in calls.js has ended"
          assert {:error, %Error{reason: :exit}} = release.()
          assert {:ok, _} = call(pool, :pid)
        end)

      assert log =~ ~r/has ended( with status 3)?; .*ELIXIR_WORKER_FAILED/
    end

    # Ends the Node.js process that takes calls. Returns its worker, which does not notice this until `:sys.resume/1`.
    defp end_unnoticed(pool, messages) do
      {worker, port, _} = eventually(fn -> pool |> Beamish.Pool.get() |> elem(0) |> List.first() end)
      %{os_pid: os_pid} = :sys.get_state(worker)
      :sys.suspend(worker)
      for message <- messages, do: send(worker, message)
      System.cmd("kill", ["-s", "KILL", "#{os_pid}"])
      eventually(fn -> Port.info(port) == nil end)
      worker
    end

    test "is reported with its status, even if the worker still wants to write to it", context do
      worker = context |> pool() |> end_unnoticed([{:load, "math.js"}])
      monitor = Process.monitor(worker)
      :sys.resume(worker)
      assert_receive {:DOWN, ^monitor, _, _, reason}, 60_000
      assert reason == {:shutdown, {:status, 137}}
    end

    test "does not lose a cast that comes just after it", context do
      pool = pool(context)
      file = temporary_file()
      worker = end_unnoticed(pool, [])
      Beamish.cast({"calls.js", :blockThenWrite}, [0, file], name: pool)
      :sys.resume(worker)
      eventually(fn -> File.exists?(file) end)
    end

    test "that an uncaught error causes waits for the running calls, while another process takes the next ones",
         context do
      pool = pool(context)

      for function <- [:throwLater, :emitLater] do
        {:ok, os_pid} = call(pool, :pid)
        release = hold(pool)

        log =
          capture_log(fn ->
            Beamish.call!({"errors.js", function}, [], name: pool, timeout: 60_000)
            eventually(fn -> call(pool, :pid) != {:ok, os_pid} end)
          end)

        assert log =~ ~r/uncaught exception, after which this process takes no new calls: Error: too late/
        assert alive?(os_pid)
        assert release.() == {:ok, "released"}
        eventually(fn -> not alive?(os_pid) end)
      end
    end

    test "is not caused by values that are nested too deeply", context do
      pool = pool(context, allow: [Beamish.ProcessesTest.Shop])
      {:ok, os_pid} = call(pool, :pid)
      release = hold(pool)
      deep = Enum.reduce(1..1_100, [], fn _, list -> [list] end)

      for values <- [:json, :terms] do
        assert {:error, %Error{message: message}} = call(pool, :echo, [deep], values: values)
        assert message =~ "JavaScript cannot read the arguments: nested more than 1024 deep"
      end

      assert {:error, %Error{message: message}} = call(pool, :ask, ["Beamish.ProcessesTest.Shop", "deep", 1_100])
      assert message =~ "JavaScript cannot read the result of the Elixir function: nested more than 1024 deep"

      log =
        capture_log(fn ->
          Beamish.cast({"calls.js", :echo}, [deep], name: pool)
          assert call(pool, :pid) == {:ok, os_pid}
        end)

      assert log =~ "JavaScript cannot read the arguments"
      assert release.() == {:ok, "released"}
    end

    test "makes another process repeat the idempotent calls", context do
      pool = pool(context)
      file = temporary_file()
      assert call(pool, :exitOnce, [file], idempotent: true) == {:ok, "second time"}
    end
  end

  describe "several calls" do
    test "run at the same time, up to the option :concurrency", context do
      pool = pool(context, concurrency: 3)

      most =
        1..9
        |> Task.async_stream(fn _ -> call(pool, :together, [3]) end, max_concurrency: 9, timeout: :infinity)
        |> Enum.map(fn {:ok, {:ok, most}} -> most end)
        |> Enum.max()

      assert most == 3
    end

    test "wait in the order in which they came", context do
      pool = pool(context, concurrency: 1)
      test = self()
      release = hold(pool)

      for n <- 1..5 do
        spawn_link(fn ->
          {:ok, ^n} = call(pool, :later, [n])
          send(test, n)
        end)

        eventually(fn -> waiting(pool) == n end)
      end

      release.()
      assert for(_ <- 1..5, do: receive(do: (n -> n))) == [1, 2, 3, 4, 5]
    end

    @tag :blocks
    test "go to the processes that are not blocked", context do
      pool = pool(context, size: 2)
      workers = eventually(fn -> with {[_, _] = all, _, _, _} <- Beamish.Pool.get(pool), do: all, else: (_ -> nil) end)
      release = hold(pool, {"calls.js", :holdAndBlock})
      {worker, _, _} = Enum.find(workers, &Beamish.Worker.used?(elem(&1, 2)))
      # Waits until Beamish has noticed this block. The loading of a module also closes a worker, but only for a moment.
      eventually(fn -> match?(%{suspended: true, loading: nil, blocked: ms} when ms != nil, :sys.get_state(worker)) end)

      1..50
      |> Task.async_stream(fn n -> assert {:ok, ^n} = call(pool, :later, [n]) end,
        max_concurrency: 10,
        timeout: :infinity
      )
      |> Stream.run()

      assert release.() == {:ok, "released"}
    end

    test "that wait longer than their time-out leave the queue, even if the manager is busy", context do
      pool = pool(context, concurrency: 1)
      release = hold(pool)
      {_, _, _, manager} = Beamish.Pool.get(pool)
      # The manager keeps the queue. It does not answer until `resume`.
      :sys.suspend(manager)
      assert {:error, %Error{reason: :timeout}} = call(pool, :later, [2], timeout: 10)
      :sys.resume(manager)
      eventually(fn -> waiting(pool) == 0 end)
      assert release.() == {:ok, "released"}
      assert {:ok, 3} = call(pool, :later, [3])
    end

    test "of callers that were killed leave the queue, too", context do
      pool = pool(context, concurrency: 1)
      release = hold(pool)
      caller = spawn(fn -> call(pool, :later, [2]) end)
      eventually(fn -> waiting(pool) == 1 end)
      Process.exit(caller, :kill)
      eventually(fn -> waiting(pool) == 0 end)
      assert release.() == {:ok, "released"}
      assert {:ok, 3} = call(pool, :later, [3])
    end
  end

  describe "the log" do
    test "gets what console.log and console.warn print, with the level, as one record for each call", context do
      pool = pool(context)

      {:ok, os_pid} = call(pool, :pid)

      log =
        capture_log([format: "<$level $metadata$message>", metadata: [:beamish, :os_pid]], fn ->
          assert call(pool, :print, ["one\ntwo", %{a: 1}]) == {:ok, "printed"}
          call(pool, :warn, ["careful"])
        end)

      assert log =~ "<info beamish=#{inspect(pool)} os_pid=#{os_pid} one\ntwo { a: 1 }>"
      assert log =~ ~r/<warn(ing)? .*careful>/
    end

    test "gets output without line ends, as a terminal shows it", context do
      pool = pool(context)
      {:ok, _} = call(pool, :pid)

      log =
        capture_log([format: "<$message>"], fn ->
          call(pool, :write, [["1 %\r", "2 %\r", "ready\r\n", "caf", <<195>>, <<169>>, "\n"]])
          call(pool, :write, [List.duplicate(".", 10_000)])
        end)

      assert log =~ ~r/^<ready><café><\.{8000}/
    end

    test "gets the stack of an unhandled rejection, and the process goes on", context do
      pool = pool(context)

      log =
        capture_log([format: "<$level $message>"], fn ->
          {:ok, os_pid} = call(pool, :pid)
          call(pool, :loose)
          assert call(pool, :pid) == {:ok, os_pid}
        end)

      assert log =~ ~r/<error unhandled rejection: Error: nobody handles this\n    at loose \(.*calls.js/
    end

    test "gets the error of a cast", context do
      pool = pool(context)

      log =
        capture_log(fn ->
          Beamish.cast({"calls.js", :reject}, [], name: pool)
          call(pool, :later, [1, 20])
        end)

      assert log =~ "TypeError: rejected"
    end
  end

  describe "JavaScript" do
    test "can call an Elixir function only if the option :allow lists it", context do
      pool = pool(context, allow: [{Integer, [:parse]}, Beamish.ProcessesTest.Shop])
      assert call(pool, :ask, ["Integer", "parse", "12x"]) == {:ok, [12, "x"]}

      assert {:ok, %{"id" => 1, "on" => "2026-01-02"}} = call(pool, :ask, ["Beamish.ProcessesTest.Shop", "get", 1])

      for {module, function} <- [{"Integer", "digits"}, {"System", "halt"}, {"Elixir.File", "rm"}, {"erlang", "halt"}] do
        assert {:error, %Error{name: "NotAllowedError", message: message}} = call(pool, :ask, [module, function, 1])
        assert message =~ "#{module}.#{function}/1 does not exist, or the option :allow"
      end
    end

    test "calls an Elixir function on behalf of its caller", context do
      pool = pool(context, allow: [Beamish.ProcessesTest.Shop])
      test = self()
      Logger.metadata(request_id: "abc")
      ask = fn -> call(pool, :ask, ["Beamish.ProcessesTest.Shop", "callers"]) end
      # The first call loads the module.
      for _ <- 1..2, do: assert(ask.() == {:ok, [[inspect(test)], "abc"]})
      task = Task.async(fn -> {self(), ask.()} end)
      assert {pid, {:ok, [callers, nil]}} = Task.await(task, :infinity)
      assert callers == [inspect(pid), inspect(test)]
    end

    test "can call an Elixir function that calls JavaScript, even if all places are taken", context do
      pool = pool(context, allow: [Beamish.ProcessesTest.Shop], concurrency: 1)

      for function <- ["nested", "nested_in_task", "nested_stream"] do
        pages =
          for n <- 1..3, do: Task.async(fn -> call(pool, :ask, ["Beamish.ProcessesTest.Shop", function, pool, n]) end)

        assert Task.await_many(pages, :infinity) == [{:ok, 1}, {:ok, 2}, {:ok, 3}]
      end
    end

    test "gets an error if an exit signal ends the Elixir function", context do
      pool = pool(context, allow: [Beamish.ProcessesTest.Shop], concurrency: 1)
      Beamish.cast({"calls.js", :ask}, ["Beamish.ProcessesTest.Shop", "linked"], name: pool)

      for {args, text} <- [
            {["linked"], "task failed"},
            {["signal", "kill"], "killed"},
            {["signal", "normal"], "normal"}
          ] do
        assert {:error, %Error{name: "exit", message: message}} =
                 call(pool, :ask, ["Beamish.ProcessesTest.Shop" | args])

        assert message =~ text
      end
    end

    test "gets the name, the message and the stack of an exception", context do
      pool = pool(context, allow: [Beamish.ProcessesTest.Shop])

      assert {:error, %Error{name: "ArgumentError", message: "no product 2", stack: [raised | stack]}} =
               call(pool, :ask, ["Beamish.ProcessesTest.Shop", "fetch", 2])

      assert raised =~ ~r{^at .*test/processes_test.exs:\d+: Beamish.ProcessesTest.Shop.fetch/1$}
      assert List.last(stack) =~ ~r{^at async ask \(.*/calls.js:\d+:\d+\)$}
    end
  end

  defmodule Shop do
    def get(id), do: %{id: id, on: ~D[2026-01-02]}
    def fetch(id), do: raise(ArgumentError, "no product #{id}")
    def callers, do: {Enum.map(Process.get(:"$callers"), &inspect/1), Logger.metadata()[:request_id]}
    def nested(pool, n), do: Beamish.call!({"calls.js", :later}, [n], name: String.to_existing_atom(pool))
    def nested_in_task(pool, n), do: Task.await(Task.async(fn -> nested(pool, n) end))

    def nested_stream(pool, n) do
      stream = Beamish.stream({"math.js", :count}, [20], name: String.to_existing_atom(pool), timeout: 60_000)
      # One reader takes more parts than JavaScript may send ahead, and the other halts.
      20 = Enum.count(stream)
      Enum.at(stream, n - 1)
    end

    def linked, do: Task.await(Task.async(fn -> raise "task failed" end), :infinity)
    def signal(reason), do: Process.exit(self(), String.to_existing_atom(reason))
    def deep(depth), do: Enum.reduce(1..depth, [], fn _, list -> [list] end)
  end

  describe "a stream" do
    test "makes its function wait for a slow reader", context do
      pool = pool(context)
      closed = temporary_file()
      stream = Beamish.stream({"calls.js", :numbers}, [closed], name: pool, timeout: 60_000)

      taken =
        stream
        |> Stream.map(fn n ->
          {:ok, made} = call(pool, :madeCount)
          assert made - n < 20
          n
        end)
        |> Enum.take(100)

      assert taken == Enum.to_list(1..100)
      # A reader that stops ends the generator.
      eventually(fn -> File.exists?(closed) end)
    end

    test "of Node.js, of the web or of React arrives in parts", context do
      pool = pool(context)

      for kind <- ~w(node web pipeable) do
        assert Beamish.stream({"calls.js", :parts}, [kind], name: pool, timeout: 60_000) |> Enum.join() == "<b>ä</b>"
      end
    end

    defp stream(pool, function, args), do: Beamish.stream({"streams.js", function}, args, name: pool, timeout: 60_000)

    # Starts a reader, and kills it while the function runs.
    defp kill_reader(pool, function, args) do
      started = temporary_file()
      reader = spawn(fn -> pool |> stream(function, args ++ [started]) |> Stream.run() end)
      eventually(fn -> File.exists?(started) end)
      Process.exit(reader, :kill)
    end

    test "that waits for its next chunk is closed when its reader halts", context do
      pool = pool(context)

      for kind <- ~w(node web pipeable) do
        closed = temporary_file()
        assert pool |> stream(:quiet, [kind, closed]) |> Enum.take(1) == ["first"]
        eventually(fn -> File.exists?(closed) end)
      end
    end

    test "is closed if its function returns it after its reader has ended", context do
      pool = pool(context)

      for kind <- ~w(node web pipeable) do
        closed = temporary_file()
        kill_reader(pool, :afterAbort, [kind, closed])
        eventually(fn -> File.exists?(closed) end)
      end
    end

    test "is closed if one of its chunks cannot be sent", context do
      pool = pool(context)

      for kind <- ~w(node web) do
        closed = temporary_file()
        assert_raise Error, ~r/unsendable/, fn -> pool |> stream(:unsendable, [kind, closed]) |> Stream.run() end
        eventually(fn -> File.exists?(closed) end)
      end
    end

    test "that fails before its first chunk raises the error, and its process goes on", context do
      pool = pool(context)
      {:ok, os_pid} = call(pool, :pid)
      # The first call loads the module.
      for _ <- 1..2, do: assert_raise(Error, ~r/failed at once/, fn -> pool |> stream(:failed, []) |> Stream.run() end)
      assert call(pool, :pid) == {:ok, os_pid}
    end

    test "that fails while it is closed does not end its process", context do
      pool = pool(context)
      {:ok, os_pid} = call(pool, :pid)

      log =
        capture_log(fn ->
          assert pool |> stream(:failsToClose, []) |> Enum.take(1) == [1]
          assert call(pool, :later, [1]) == {:ok, 1}
        end)

      assert log =~ "no symbol is not a symbol"
      assert call(pool, :pid) == {:ok, os_pid}
      closed = temporary_file()
      kill_reader(pool, :missingAfterAbort, [closed])
      eventually(fn -> File.exists?(closed) end)
      assert call(pool, :pid) == {:ok, os_pid}
    end

    test "raises an error that comes after the first parts", context do
      pool = pool(context)
      stream = Beamish.stream({"calls.js", :breaks}, [], name: pool, timeout: 60_000)
      test = self()
      assert_raise Error, ~r/RangeError: broken/, fn -> Enum.each(stream, &send(test, &1)) end
      assert_received "first"
    end
  end

  describe "a module" do
    @tag :blocks
    test "that takes long to load is loaded once by each process, even if its first caller gives up", context do
      [dir, loads, release] = [temporary_file(), temporary_file(), temporary_file()]
      File.mkdir!(dir)

      File.write!(Path.join(dir, "slow.mjs"), """
      import { appendFileSync, existsSync } from 'node:fs';
      appendFileSync(#{inspect(loads)}, `${process.pid}\\n`);
      while (!existsSync(#{inspect(release)}));
      export const pid = () => process.pid;
      """)

      pool = pool(context, path: dir, size: 2)
      eventually(fn -> match?({[_, _], _, _, _}, Beamish.Pool.get(pool)) end)
      assert {:error, %Error{reason: :timeout}} = Beamish.call({"slow", :pid}, [], name: pool, timeout: 500)
      eventually(fn -> match?({:ok, <<_, _::binary>>}, File.read(loads)) end)
      [first] = loads |> File.read!() |> String.split()
      File.write!(release, "")
      # Two processes take calls, and one is ready to replace them.
      eventually(fn -> loads |> File.read!() |> String.split() |> length() == 3 end)
      assert alive?(first)
      for _ <- 1..10, do: {:ok, _} = Beamish.call({"slow", :pid}, [], name: pool)
      assert loads |> File.read!() |> String.split() |> length() == 3
    end

    test "that causes an uncaught error when it is loaded is not loaded by other processes", context do
      dir = temporary_file()
      File.mkdir!(dir)
      File.write!(Path.join(dir, "bad.cjs"), "setTimeout(() => missing); exports.pid = () => process.pid;")
      pool = pool(context, path: dir)
      {_, _, _, manager} = Beamish.Pool.get(pool)
      {:ok, bad} = Beamish.call({"bad", :pid}, [], name: pool, timeout: 60_000)
      eventually(fn -> not alive?(bad) end)
      assert :sys.get_state(manager).loaded == []
    end

    test "that always fails soon after it was loaded does not end new processes for ever" do
      [dir, loads, broken] = [temporary_file(), temporary_file(), temporary_file()]
      File.mkdir!(dir)

      for {name, failure} <- [exits: "process.exit(1)", throws: "missing()"] do
        File.write!(Path.join(dir, "#{name}.cjs"), """
        const { appendFileSync, existsSync } = require('node:fs');
        appendFileSync(#{inspect(loads)}, `${process.pid}\\n`);
        setInterval(() => { if (existsSync(#{inspect(broken)})) #{failure}; }, 20);
        exports.pid = () => process.pid;
        """)

        File.write!(Path.join(dir, "good.cjs"), "exports.pid = () => process.pid")
        pool = pool(%{line: name}, path: dir)
        {:ok, _} = Beamish.call({"#{name}", :pid}, [], name: pool, timeout: 60_000)
        # One process takes calls, and one is ready to replace it.
        eventually(fn -> loads |> File.read!() |> String.split() |> length() == 2 end)
        File.write!(broken, "")

        eventually(fn ->
          case Beamish.call({"good", :pid}, [], name: pool, timeout: 60_000) do
            {:ok, os_pid} -> "#{os_pid}" not in (loads |> File.read!() |> String.split())
            {:error, _} -> false
          end
        end)

        for file <- [loads, broken], do: File.rm!(file)
      end
    end

    test "with a very large source map shows its own lines in errors", context do
      dir = temporary_file()
      File.mkdir!(dir)

      for {name, length} <- [small: 1, large: 17_000_000] do
        code = "exports.fail = () => { throw new Error('failed'); };\n//# sourceMappingURL=#{name}.cjs.map"
        content = String.duplicate("x", length)
        map = ~s({"version":3,"sources":["source.js"],"sourcesContent":["#{content}"],"names":[],"mappings":"AAAA"})
        File.write!(Path.join(dir, "#{name}.cjs"), code)
        File.write!(Path.join(dir, "#{name}.cjs.map"), map)
      end

      pool = pool(context, path: dir)

      log =
        capture_log(fn ->
          for {name, file} <- [large: "large.cjs", small: "source.js"] do
            assert {:error, %Error{stack: [line]}} = Beamish.call({name, :fail}, [], name: pool, timeout: 60_000)
            assert line =~ file
          end
        end)

      assert log =~ ~r/large.cjs.* 17 MB.*SOURCE_MAP_TOO_LARGE/
    end

    test "in CommonJS is loaded with `require`, which is faster", context do
      dir = temporary_file()
      File.mkdir!(dir)
      # `module.parent` is undefined after `import`.
      for name <- ["a.cjs", "b.js"],
          do:
            File.write!(Path.join(dir, name), """
            // This is no `export default`.
            exports.parent = () => typeof module.parent; exports.help = 'export { parent }';
            """)

      for {name, before} <- [{"c.js", ""}, {"d.js", "if (true) {}"}, {"e.js", "let x;/* x */ "}],
          do: File.write!(Path.join(dir, name), before <> "export const parent = () => typeof module")

      pool = pool(context, path: dir)
      parents = for file <- ~w(a b c d e), do: Beamish.call!({file, :parent}, [], name: pool, timeout: 60_000)
      assert parents == ~w(object object undefined undefined undefined)
    end
  end

  describe "changed files" do
    test "are used from the next call on, while running calls finish", context do
      dir = temporary_file()
      File.mkdir!(dir)
      others = inspect(Path.expand("js/calls.js", __DIR__))

      write = fn version ->
        text = "export { hold } from #{others};\nexport const version = () => #{version};\n"
        File.write!(Path.join(dir, "version.mjs"), text)
      end

      write.(1)
      pool = pool(context, path: dir, reload: true)
      version = fn -> Beamish.call!({"version.mjs", :version}, [], name: pool, timeout: 60_000) end
      assert version.() == 1
      release = hold(pool, {"version.mjs", :hold})

      for n <- 2..4 do
        write.(n)
        assert version.() == n
      end

      assert release.() == {:ok, "released"}
    end

    @tag timeout: 240_000
    test "are not searched for at each call if the folder has many files", context do
      dir = temporary_file()
      File.mkdir!(dir)
      for n <- 1..2_000, do: File.touch!(Path.join(dir, "#{n}.js"))
      File.write!(Path.join(dir, "one.cjs"), "module.exports = () => 1")
      pool = pool(context, path: dir, reload: true)

      looked = fn ->
        assert Beamish.call("one.cjs", [], name: pool, timeout: 60_000) == {:ok, 1}
        {_, _, _, manager} = Beamish.Pool.get(pool)
        :sys.get_state(manager).next_look
      end

      eventually(fn -> looked.() == looked.() end)
    end

    test "need a longer default time-out", context do
      assert Beamish.Pool.timeout(Beamish) == 5_000
      assert Beamish.Pool.timeout(pool(context, reload: true)) == 30_000
    end

    test "do not delay a call beyond its time-out", context do
      pool = pool(context, reload: true)
      {:ok, _} = call(pool, :pid)
      {_, _, _, manager} = Beamish.Pool.get(pool)
      # The manager looks for changed files. It does not answer until `resume`.
      :sys.suspend(manager)
      assert {:error, %Error{reason: :timeout}} = call(pool, :pid, [], timeout: 10)
      :sys.resume(manager)
      assert {:ok, _} = call(pool, :pid)
    end
  end

  test "files and their folder can be created after the start of the pool", context do
    dir = temporary_file()
    log = capture_log(fn -> send(self(), pool(context, path: dir)) end)
    assert log =~ ~r/#{Regex.escape(dir)}.*ELIXIR_FOLDER_MISSING/
    assert_received pool
    assert {:error, %{message: "Cannot find module" <> _}} = Beamish.call("new.cjs", [], name: pool, timeout: 60_000)
    File.mkdir!(dir)
    File.write!(Path.join(dir, "new.cjs"), "module.exports = () => 1")
    assert Beamish.call("new.cjs", [], name: pool, timeout: 60_000) == {:ok, 1}
  end

  test "a file name without its extension causes a warning if two files fit", context do
    dir = temporary_file()
    File.mkdir!(dir)
    File.write!(Path.join(dir, "page.mjs"), "export default () => 'new'")
    File.write!(Path.join(dir, "page.cjs"), "module.exports = () => 'old'")
    pool = pool(context, path: dir)
    log = capture_log(fn -> assert Beamish.call!("page", [], name: pool) == "new" end)
    assert log =~ ~r/'page' means .*page.mjs, not .*page.cjs.*MODULE_AMBIGUOUS/
    assert Beamish.call!("page.cjs", [], name: pool) == "old"
  end

  test "programs that JavaScript has started end with its Node.js process", context do
    pool = pool(context)

    for signal <- ~w(TERM KILL ABRT) do
      # The pool may not know yet that the last process has ended.
      {:ok, node} = call(pool, :pid, [], idempotent: true)
      {:ok, program} = call(pool, :start, ["sleep", "100000"])
      System.cmd("kill", ["-s", signal, "#{node}"])
      eventually(fn -> not alive?(program) end)
    end
  end

  test "programs that JavaScript has started end with the pool", context do
    pool = pool(context)
    {:ok, os_pid} = call(pool, :start, ["sleep", "100000"])
    assert alive?(os_pid)
    stop_supervised!(pool)
    eventually(fn -> not alive?(os_pid) end)
  end

  test "the processes end with the pool", context do
    pool = pool(context)
    {:ok, os_pid} = call(pool, :pid)
    [count] = running(pool)
    spawn(fn -> call(pool, :loop) end)
    eventually(fn -> count.() > 0 end)
    stop_supervised!(pool)
    eventually(fn -> not alive?(os_pid) end)
  end
end
