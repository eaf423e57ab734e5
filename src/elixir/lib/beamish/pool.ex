defmodule Beamish.Pool do
  @moduledoc false
  # The processes of one pool: a manager, and one worker for each Node.js process.
  #
  # A table in memory, with the name of the pool, says which workers take calls. Callers read it without asking another process. In the
  # table, a worker is `{pid, port, running}`: its pid, the pipe to its Node.js process, and the number of its running calls.
  #
  # If the pool reloads changed files, callers ask the manager instead, because it must look for changes first.
  use Supervisor
  require Logger

  # A worker that takes no new calls adds this to the number of its running calls. So callers think that it is busy, and use other workers.
  @closed 0x100000000

  def closed, do: @closed

  @required "Node.js 26 or later"

  @doc """
  Returns what a caller needs, `{workers, waiting, concurrency, manager}`: the workers that take calls, the number of waiting calls, how
  many calls a worker may run at the same time, and the pid of the manager.
  """
  def get(name), do: name |> get(:infinity) |> elem(0)

  @doc """
  Returns the result of `get/1` and the rest of the time-out, as a tuple. Returns `:timeout` if no time is left, because the search for
  changed files has taken too long.
  """
  def get(name, timeout) do
    case read(name, :pool) do
      {:reload, manager} -> Beamish.Manager.reload(manager, timeout)
      pool -> {pool, timeout}
    end
  end

  @doc "Returns the default time-out of a call, in milliseconds."
  def timeout(name), do: read(name, :timeout)

  defp read(name, key) do
    :ets.lookup_element(name, key, 2)
  rescue
    ArgumentError ->
      reraise ArgumentError,
              "no Beamish pool #{inspect(name)} is running; add {Beamish, otp_app: :my_app} to the children of your supervisor",
              __STACKTRACE__
  end

  def start_link(options) when is_function(options), do: start_link(options.())

  def start_link(options) do
    pool = config(options)
    # For `Beamish.Encoder`. If one does not exist, a search for each struct would take long.
    Enum.each([Jason.Encoder, JSON.Encoder], &Code.ensure_loaded/1)
    Supervisor.start_link(__MODULE__, pool, name: pool.name)
  end

  @impl true
  def init(pool) do
    :ets.new(pool.name, [:named_table, :public, read_concurrency: true])
    # After a change, a call waits for a new process, which loads all modules. Development servers are slow at first.
    :ets.insert(pool.name, {:timeout, if(pool.reload, do: 30_000, else: 5_000)})

    children = [
      {Task.Supervisor, name: pool.requests},
      {DynamicSupervisor, name: pool.workers},
      {Beamish.Manager, pool}
    ]

    Supervisor.init(children, strategy: :one_for_all)
  end

  @doc false
  # Checks the options and adds the defaults. The module `Beamish` explains the options.
  def config(options) do
    options =
      validate(options, [
        :otp_app,
        path: "priv/js",
        name: Beamish,
        size: 2,
        concurrency: 32,
        max_waiting: :infinity,
        allow: [],
        reload: development?(),
        node: "node",
        # In Elixir projects, no package.json says whether the files are ES modules or CommonJS. Node.js finds that out itself, but prints
        # a warning, which we turn off.
        node_args: ["--enable-source-maps", "--disable-warning=MODULE_TYPELESS_PACKAGE_JSON"],
        env: []
      ])

    options = Enum.reduce([:path, :node, :node_args], options, &Keyword.update!(&2, &1, fn value -> tidy(value) end))
    name = options[:name]
    env = variables(options[:env])

    %{
      name: name,
      workers: Module.concat(name, Workers),
      requests: Module.concat(name, Requests),
      dir: dir(options[:otp_app], options[:path]),
      size: positive(options, :size),
      concurrency: positive(options, :concurrency),
      max_waiting: if(options[:max_waiting] == :infinity, do: :infinity, else: positive(options, :max_waiting)),
      reload: options[:reload],
      allow: Enum.map(options[:allow], &allowed/1),
      node: executable(options[:node], options[:node_args], node_env() ++ env),
      node_args: options[:node_args],
      env: charlists(node_env()),
      # The option :env has secrets. Crash reports print states and arguments, but not what a function holds.
      user_env: fn -> charlists(env) end,
      program: program(),
      # If a Node.js process does not answer a ping for this time, another one takes its place.
      blocked_ms: 80,
      waiting: :atomics.new(1, [])
    }
  end

  # The rule of `settings.ts`: whitespace around a text is not part of it, and a list has no blank items.
  defp tidy(text) when is_binary(text), do: text |> String.trim_leading("\uFEFF") |> String.trim()
  defp tidy(list) when is_list(list), do: list |> Enum.map(&tidy/1) |> Enum.reject(&(&1 == ""))
  defp tidy(other), do: other

  # The errors of `Keyword.validate!/2` print all options, and so the secrets in :env.
  defp validate(options, known) do
    if not Keyword.keyword?(options), do: raise(ArgumentError, "Beamish: the options must be a keyword list")

    case Keyword.validate(options, known) do
      {:ok, options} ->
        options

      {:error, keys} ->
        names = for option <- known, do: with({name, _} <- option, do: name)

        raise ArgumentError,
              "Beamish: unknown keys #{inspect(keys)} in the options; known, once each, are: #{inspect(names)}"
    end
  end

  # Elixir's own errors for a wrong variable print its value.
  defp variables(env) do
    Enum.map(env, fn {key, value} ->
      {key, value} = {to_string(key), to_string(value)}
      true = String.valid?(key <> value) and not String.contains?(key <> value, <<0>>) and key =~ ~r/^[^=]+$/
      {key, value}
    end)
  rescue
    _ -> raise ArgumentError, ~s(Beamish: the option :env must be a list of names and texts, such as [{"API_KEY", key}])
  end

  defp charlists(env), do: for({key, value} <- env, do: {to_charlist(key), to_charlist(value)})

  defp dir(app, path) do
    dir =
      cond do
        Path.type(path) == :absolute -> path
        app != nil -> Application.app_dir(app, path)
        true -> raise ArgumentError, "Beamish needs the option :otp_app, or an absolute :path"
      end

    # This is only a warning, because a build tool that the application starts may create the folder later. But if the folder `priv` is new
    # too, Mix finds it only after another start.
    if not File.dir?(dir),
      do:
        Logger.warning(
          "Beamish: there is no folder #{dir} yet. Make it and start again, or change the option :path [ELIXIR_FOLDER_MISSING]"
        )

    dir
  end

  defp positive(options, name) do
    case options[name] do
      value when is_integer(value) and value > 0 ->
        value

      value ->
        raise ArgumentError, "Beamish: the option #{inspect(name)} must be a positive integer, got: #{inspect(value)}"
    end
  end

  defp program do
    file = Application.app_dir(:beamish, "priv/beamish.mjs")
    if File.exists?(file), do: file, else: raise("#{file} is missing; run `npm run build` in the npm package beamish")
  end

  defp allowed({module, functions}) when is_atom(module) and is_list(functions), do: {module, functions}
  defp allowed(module) when is_atom(module), do: {module, :all}

  # React and other packages are slow if NODE_ENV is not `production`.
  defp node_env do
    given = System.get_env("NODE_ENV", "")

    case tidy(given) do
      "" -> if development?(), do: [], else: [{"NODE_ENV", "production"}]
      ^given -> []
      tidied -> [{"NODE_ENV", tidied}]
    end
  end

  # Only if Mix runs this program, its environment is the one of the program. In a release that contains Mix, it would always be :dev. When
  # Beamish is compiled, the environment is not known: Mix compiles dependencies in the environment :prod.
  defp development? do
    List.keymember?(Application.started_applications(), :mix, 0) and
      (apply(Mix.Project, :get, []) != nil or apply(Mix, :installed?, [])) and
      apply(Mix, :env, []) == :dev
  end

  defp executable(name, args, env) do
    node =
      System.find_executable(name) ||
        raise ArgumentError,
              "Beamish cannot find the executable #{inspect(name)}; install #{@required}, or set the option :node to its path"

    # A Node.js that is too old does not know our arguments, so we first ask for its version without them.
    for args <- [[], args] do
      {printed, status} = run(node, args ++ ["--version"], env)

      if status != 0 do
        raise ArgumentError,
              "Beamish cannot start #{node}: #{String.trim(printed)}. Correct NODE_OPTIONS or the option :node_args"
      end

      with [version, major] <- Regex.run(~r/^v(\d+)\.\S*/m, printed),
           true <- String.to_integer(major) < 26 do
        raise ArgumentError,
              "Beamish cannot use #{node}, because Node.js #{version} is too old; install #{@required}, or set the option :node to its path"
      end
    end

    node
  end

  # Runs the program in an Elixir process of its own. Otherwise, a caller that traps exits would get a message when the program ends.
  defp run(program, args, env) do
    {_, ref} = spawn_monitor(fn -> exit(System.cmd(program, args, env: env, stderr_to_stdout: true)) end)
    receive do: ({:DOWN, ^ref, _, _, result} -> result)
  end
end
