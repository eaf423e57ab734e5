defmodule NodeJSTest do
  use ExUnit.Case, async: true
  import ExUnit.CaptureLog

  # Starts a pool for one test, which needs other options, or ends or blocks the processes of the pool.
  defp pool(context, options \\ []) do
    name = Module.concat(__MODULE__, "Pool#{context.line}")
    options = Keyword.merge([name: name, path: Path.expand("js", __DIR__), pool_size: 1], options)
    start_supervised!({NodeJS.Supervisor, options})
    name
  end

  describe "modules" do
    test "are files of the folder, with and without their extension" do
      for file <- ["echo", "echo.js", "./echo.js"], do: assert(NodeJS.call(file, [1]) == {:ok, 1})
      assert NodeJS.call!("sub") == "index"
      assert NodeJS.call!("sub/index.js") == "index"
    end

    test "can be modules of Node.js itself" do
      assert {:ok, "a/b"} = NodeJS.call({"path", :join}, ["a", "b"])
    end

    @tag :tmp_dir
    test "are packages in the folder node_modules", %{tmp_dir: dir} = context do
      package = Path.join(dir, "node_modules/greet")
      File.mkdir_p!(package)
      File.write!(Path.join(package, "package.json"), ~s({"name": "greet", "main": "main.js"}))
      File.write!(Path.join(package, "main.js"), "exports.greet = (name) => `hi ${name}`;")
      assert NodeJS.call!({"greet", :greet}, ["you"], name: pool(context, path: dir)) == "hi you"
    end

    test "can be ES modules" do
      for options <- [[], [esm: true]] do
        assert NodeJS.call({"page.mjs", :render}, ["A", %{}, %{}], options) == {:ok, "<b>A</b>{}"}
        assert NodeJS.call({"./page.mjs", "later"}, [1], options) == {:ok, 1}
        assert NodeJS.call({"page.mjs", "default"}, ["x"], options) == {:ok, "default x"}
        assert NodeJS.call("page.mjs", ["x"], options) == {:ok, "default x"}
      end
    end

    test "that do not exist or do not load are errors" do
      assert {:error, "Cannot find module 'none'" <> _} = NodeJS.call("none")
      assert {:error, "Cannot find module 'none.mjs'" <> _} = NodeJS.call({"none.mjs", :render}, [], esm: true)
      assert {:error, message} = NodeJS.call({"broken.mjs", :render})
      assert message =~ "\nReferenceError: require is not defined in ES module scope"
    end
  end

  describe "functions" do
    test "can be inside of objects" do
      assert NodeJS.call!({"functions", "hello"}, ["you"]) == "Hello you"
      assert NodeJS.call!({"functions", "math", "add"}, [1, 2]) == 3
      assert NodeJS.call!({:functions, :math, :deep, :twice}, [2]) == 4
    end

    test "that do not exist are errors" do
      assert {:error, message} = NodeJS.call({"functions", :none})
      assert message =~ "\nError: Could not find function 'none' in module 'functions'"
      assert {:error, _} = NodeJS.call({"functions", :none, :deeper})
      assert {:error, _} = NodeJS.call("functions")
    end

    test "can return promises" do
      assert NodeJS.call({"functions", :later}, ["soon", 1]) == {:ok, "soon"}
    end

    test "return their results to the right callers, whatever the order in which they end" do
      results =
        20..1//-1
        |> Task.async_stream(&{&1, NodeJS.call!({"functions", :later}, [&1, &1])},
          max_concurrency: 20,
          timeout: :infinity
        )
        |> Enum.map(fn {:ok, result} -> result end)

      assert results == for(n <- 20..1//-1, do: {n, n})
    end
  end

  describe "values" do
    test "are those of JSON" do
      for value <- [nil, true, 1, 1.5, "two", [1, [2]], %{"a" => %{"b" => nil}}],
          do: assert(NodeJS.call!("echo", [value]) == value)

      assert NodeJS.call!("echo", [%{three: :four}]) == %{"three" => "four"}
      assert NodeJS.call!("echo", [%{on: ~D[2026-01-02]}]) == %{"on" => "2026-01-02"}
      assert NodeJS.call!("echo") == nil
    end

    test "can have any characters, with and without binary: true" do
      text = "’ä€😀\n\r\u2028\0"
      for options <- [[], [binary: true], [binary: false]], do: assert(NodeJS.call!("echo", [text], options) == text)
    end

    test "can be large" do
      assert NodeJS.call!({"functions", :repeat}, ["ä", 2_000_000], binary: true) == String.duplicate("ä", 2_000_000)
      text = String.duplicate("x", 2_000_000)
      assert NodeJS.call!("echo", [text]) == text
    end

    test "that contain themselves are errors" do
      assert {:error, message} = NodeJS.call({"functions", :circle})
      assert message =~ "contains itself"
    end
  end

  describe "errors" do
    test "are texts: the message, then the name, the message and the stack" do
      assert {:error, text} = NodeJS.call({"functions", :fail})
      assert ["no such product", "TypeError: no such product", "    at " <> place | _] = String.split(text, "\n")
      assert place =~ "functions.js:"
      assert {:error, "too late\nRangeError: too late" <> _} = NodeJS.call({"functions", :failLater})
      assert {:error, "only text\n" <> _} = NodeJS.call({"functions", :throwText})
    end

    test "are raised by call!" do
      error = assert_raise NodeJS.Error, fn -> NodeJS.call!({"functions", :fail}) end
      assert {:error, error.message} == NodeJS.call({"functions", :fail})
    end

    test "of a missing supervisor are exits with :noproc" do
      assert {:noproc, _} = catch_exit(NodeJS.call("echo", [1], name: NoSuchPool))
      assert {:noproc, _} = catch_exit(NodeJS.call!("echo", [1], name: NoSuchPool))
    end
  end

  describe "time-outs" do
    test "have their own text, and the caller gets no late message" do
      for timeout <- [0, 50] do
        assert NodeJS.call({"functions", :later}, [1, 500], timeout: timeout) == {:error, "Call timed out."}
      end

      assert_raise NodeJS.Error, "Call timed out.", fn -> NodeJS.call!({"functions", :later}, [1, 500], timeout: 0) end
      refute_receive _, 600
    end

    test "do not give a late result to the next call", context do
      pool = pool(context)
      assert NodeJS.call("echo", [0], name: pool) == {:ok, 0}
      assert NodeJS.call({"functions", :later}, [1, 500], name: pool, timeout: 10) == {:error, "Call timed out."}
      assert NodeJS.call({"functions", :later}, [2, 600], name: pool) == {:ok, 2}
    end

    test "leave all processes usable", context do
      pool = pool(context, pool_size: 2)
      assert NodeJS.call("echo", [0], name: pool) == {:ok, 0}

      for result <- Task.await_many(for(_ <- 1..4, do: Task.async(fn -> forever(pool) end)), :infinity),
          do: assert(result == {:error, "Call timed out."})

      assert NodeJS.call("echo", [1], name: pool) == {:ok, 1}
    end

    defp forever(pool), do: NodeJS.call({"functions", :later}, [1, 1_000_000], name: pool, timeout: 20)
  end

  test "if a process ends during a call, the call returns an error, and another process takes the next call", context do
    pool = pool(context)
    os_pid = NodeJS.call!({"functions", :pid}, [], name: pool)
    assert {:error, message} = NodeJS.call({"functions", :exit}, [3], name: pool)
    # The status is missing if Beamish has written to the process after its end.
    assert message =~ ~r/has ended( with status 3)?$/
    assert NodeJS.call!({"functions", :pid}, [], name: pool) != os_pid
  end

  test "what JavaScript prints during a call goes to the log" do
    log = capture_log(fn -> assert NodeJS.call({"functions", :print}) == {:ok, 42} end)
    for text <- ["a line", "no end of line", "an error"], do: assert(log =~ text)
  end

  test "pool_size is the number of processes, each of which runs one call at a time", context do
    pool = pool(context, pool_size: 3)
    # The first process may answer all calls before the others have started.
    started? = fn -> Process.sleep(20) && match?({[_, _, _], _, 1, _}, Beamish.Pool.get(pool)) end
    assert started? |> Stream.repeatedly() |> Enum.any?()
    call = fn _ -> NodeJS.call!({"functions", :together}, [], name: pool) end
    assert 1..12 |> Task.async_stream(call, max_concurrency: 12, timeout: :infinity) |> Enum.uniq() == [{:ok, 1}]
  end

  describe "the supervisor" do
    test "needs a path" do
      assert_raise KeyError, ~r/:path/, fn -> NodeJS.Supervisor.start_link([]) end
    end

    test "can be used with an id of its own", context do
      path = Path.expand("js", __DIR__)
      spec = Supervisor.child_spec({NodeJS.Supervisor, path: path, name: :other, pool_size: 1}, id: context.test)
      pid = start_supervised!(spec)
      assert Process.whereis(:other) == pid
      assert NodeJS.Supervisor.call!({"functions", :hello}, ["you"], name: :other) == "Hello you"
    end
  end
end
