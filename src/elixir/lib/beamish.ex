defmodule Beamish do
  @moduledoc """
  Calls JavaScript in Node.js processes: server-side rendering, npm packages, browser automation.

  This Elixir package is a part of the npm package `beamish`. Add it to `mix.exs`, and add a pool of Node.js processes to your supervisor:

      {:beamish, path: "assets/node_modules/beamish/src/elixir"}

      children = [{Beamish, otp_app: :shop, path: "priv/js", size: 2}]

  Then call any function that a module in that folder exports. If `priv/js/server.js` has
  `export const render = (name, props) => …`, this renders a component:

      {:ok, html} = Beamish.call({"server.js", :render}, ["Cart", %{items: items}], timeout: 500)

  ## Options of a pool

    * `:otp_app` - your application
    * `:path` - the folder with the JavaScript modules, relative to the folder of that application. Default: `"priv/js"`
    * `:name` - the name of the pool, an atom. If you have several pools, give each call the name of its pool. Default: `Beamish`
    * `:size` - how many Node.js processes take calls. One more process is kept ready to replace one that fails. Default: 2
    * `:concurrency` - how many calls each process runs at a time. Further calls wait. With 1, nothing else runs in a process
      during a call, not even the rest of an aborted call, but the calls that Elixir makes for it. Default: 32
    * `:max_waiting` - how many calls may wait. Further calls fail at once, with the reason `:busy`. Default: `:infinity`
    * `:allow` - the Elixir modules that JavaScript may call, as `[Shop.Products]` or `[{Shop.Products, [:list, :get]}]`. Default: none
    * `:reload` - whether a changed file in the folder is used from the next call on. This applies to code, templates, JSON and other text,
      but not to styles, images, logs and databases. With thousands of files, it may take 0.1 s for each thousand. Default: true in the
      environment `:dev` of Mix
    * `:node` - the program to start. Default: `"node"`
    * `:node_args` - the arguments of that program, such as `["--max-old-space-size=512"]`. By default, stack traces show the lines of your
      sources, and not of compiled files
    * `:env` - further environment variables, as `[{"API_KEY", key}]`. If `NODE_ENV` is not set, it becomes `production`, except in the
      environment `:dev` of Mix

  ## Functions

  A function is named by its file and its name: `{"server.js", :render}`. For a function inside of an object, list the names:
  `{"server.js", [:pages, :home]}`. `"server.js"` alone means the default export of that file. Files can be ES modules or CommonJS.
  If the name of the file has no extension, Beamish looks for `.js`, then `.mjs`, then `.cjs`.

  ## Components

  For React, Svelte, Vue and others, the npm package has a plugin for Vite:

      // assets/vite.config.js
      import { beamish } from 'beamish/vite';

      export default { plugins: [beamish({ input: 'js/server.js', outDir: '../priv/js' })] };

  `vite build` then makes `priv/js/server.js`. It contains all packages, so a release needs Node.js, but no `node_modules`. While Vite's
  development server runs, calls use the sources, and a changed component shows at once.

  The browser needs the same props to hydrate the page. JavaScript can write them beside the HTML, so Elixir needs no JSON library:

      const json = (props) => JSON.stringify(props).replaceAll('<', '\\u003c');

      export const cart = (props) => `
        <div id="app">${renderToString(createElement(Cart, props))}</div>
        <script>window.props = ${json(props)}</script>`;

  ## Values

  Arguments and results are JSON values. Atoms arrive in JavaScript as strings, maps as objects, tuples as arrays, and
  structs as `Beamish.Encoder` says. Two things go beyond JSON: bytes that are no text arrive as a `Uint8Array`, and a
  `Uint8Array` in the result becomes a binary. With the option `values: :terms`, atoms, tuples and pids keep their types: for them, the npm
  package `beamish` has the classes `Atom`, `Tuple` and `Pid`.

  ## JavaScript calls Elixir

  A function can call the Elixir functions that the option `:allow` lists, and nothing else of your program:

      import { elixir, signal } from 'beamish/elixir';

      export const title = async (id) => (await elixir('Shop.Products', 'get', id)).title;

  If the Elixir function raises an exception, `elixir()` throws an error with the name, the message and the stack trace of the exception.
  `signal()` returns the `AbortSignal` of the current call, which you can pass to `fetch`, for example.

  This is no protection against a hostile npm package. Like every program that your application starts, Node.js runs with the rights of its
  user: it can read files and environment variables, and open connections.

  ## What happens when something fails

  An error that JavaScript throws becomes a `Beamish.Error` with the message and the stack trace of the JavaScript code. When a call takes
  longer than its time-out, or its caller ends, the call is aborted. When a Node.js process ends or hangs, another one replaces it.
  If new processes fail again and again without a call, the pauses between them grow, up to 5 seconds. They then load no modules before
  their first call, so one module that always fails does not stop the others.
  What the JavaScript code prints goes to `Logger`, with the metadata `:beamish` (the name of the pool) and `:os_pid`.

  The Node.js processes end with the pool, and when the Erlang VM is killed. Programs that JavaScript has started end with them, except for
  those with `detached: true`.

  ## Telemetry

  If your program has the library `telemetry`, it gets an event when a `call/3` or `stream/3` has ended or failed, and when it has waited
  for a free process:

  | Event | Measurements | Metadata |
  |---|---|---|
  | `[:beamish, :call]` | `duration` | `pool`, `file`, `function`, and `error`, which is nil or a `Beamish.Error` |
  | `[:beamish, :queue]` | `duration` of the wait; `waiting`, the number of calls that still wait | `pool` |

  Durations have the unit `:native`. With the library `telemetry_metrics`, these metrics show the time of all calls, and the number of
  failures:

      summary("beamish.call.duration", unit: {:native, :millisecond}, tags: [:function])
      counter("beamish.call.duration", tags: [:function], keep: &(&1.error != nil))
  """
  alias Beamish.{Caller, Error, Frame, Pool, Telemetry, Values}

  @type target :: {file, function :: atom | String.t() | [atom | String.t()]} | file
  @type file :: String.t() | atom

  @typedoc """
    * `:timeout` - the longest time to wait, in milliseconds, or `:infinity`. Default: 5000, or 30000 if the pool has `reload: true`
    * `:name` - the name of the pool. Default: `Beamish`
    * `:idempotent` - whether it is safe to run the call more than once. If so, and the Node.js process ends during the call, another
      process repeats the call, up to twice. Default: false
    * `:keys` - the keys of maps in the result: `:strings`, or `:atoms!` for atoms, which must exist already. Default: `:strings`
    * `:values` - `:json`, or `:terms` to keep the types of atoms, tuples and pids. Default: `:json`
  """
  @type option ::
          {:timeout, timeout}
          | {:name, atom}
          | {:idempotent, boolean}
          | {:keys, :strings | :atoms!}
          | {:values, :json | :terms}

  @doc false
  def child_spec(options) do
    %{id: Keyword.get(options, :name, __MODULE__), type: :supervisor, start: {__MODULE__, :start_link, [options]}}
  end

  @doc "Starts a pool. The first calls wait until its processes are ready."
  def start_link(options), do: Pool.start_link(options)

  @doc """
  Calls a function and waits for its result. If the function returns a promise, this waits for the value of the promise.

      iex> Beamish.call({"math.js", :add}, [1, 2])
      {:ok, 3}

      iex> {:error, error} = Beamish.call({"math.js", :divide}, [1, 0])
      iex> {error.name, error.message}
      {"RangeError", "cannot divide by zero"}
  """
  @spec call(target, [term], [option]) :: {:ok, term} | {:error, Error.t()}
  def call(target, args, options \\ []) when is_list(args) do
    {values, flags} = flags(options, :call)
    pool = Keyword.get(options, :name, __MODULE__)
    timeout = Keyword.get_lazy(options, :timeout, fn -> Pool.timeout(pool) end)
    repeats = if Keyword.get(options, :idempotent, false), do: 2, else: 0

    function = function(target)
    started = System.monotonic_time()

    answer = Caller.run(pool, function, given(args, values), flags, timeout, repeats)
    Telemetry.call(pool, function, started, answer)
    with {:ok, term} <- answer, do: {:ok, result(term, options)}
  end

  @doc """
  Does the same as `call/3`, but returns the result itself, or raises the `Beamish.Error`.

      iex> Beamish.call!({"math.js", :add}, [1, 2])
      3
  """
  @spec call!(target, [term], [option]) :: term
  def call!(target, args, options \\ []) do
    case call(target, args, options) do
      {:ok, result} -> result
      {:error, error} -> raise error
    end
  end

  @doc """
  Calls a function without waiting for it. An error goes to the log.

      iex> Beamish.cast({"math.js", :add}, [1, 2])
      :ok
  """
  @spec cast(target, [term], [option]) :: :ok
  def cast(target, args, options \\ []) when is_list(args) do
    {values, flags} = flags(options, :cast)
    Caller.cast(Keyword.get(options, :name, __MODULE__), function(target), given(args, values), flags)
  end

  @doc """
  Returns the parts of a result as a stream. The JavaScript function can return an iterable, a generator, a stream of Node.js or of the web
  standard, or the result of React's `renderToPipeableStream`.

  In Plug and Phoenix, this sends a page to the browser:

      {"server.js", :render_stream}
      |> Beamish.stream(["Cart", props])
      |> Enum.reduce_while(conn, fn part, conn ->
        # Not earlier: if the function fails before its first part, the browser gets an error page.
        conn = if conn.state == :chunked, do: conn, else: send_chunked(conn, 200)

        case chunk(conn, part) do
          {:ok, conn} -> {:cont, conn}
          # The browser has left.
          {:error, _} -> {:halt, conn}
        end
      end)

  The function runs when the stream is read. It waits while the reader is slow, and is aborted when the reader stops. The stream raises a
  `Beamish.Error` if the function fails, or if it sends nothing for `:timeout` milliseconds. In Plug, an error after the first part closes
  the connection, so the browser knows that the page is incomplete.

      iex> Beamish.stream({"math.js", :count}, [3]) |> Enum.to_list()
      [1, 2, 3]
  """
  @spec stream(target, [term], [option]) :: Enumerable.t()
  def stream(target, args, options \\ []) when is_list(args) do
    {values, flags} = flags(options, :stream)
    pool = Keyword.get(options, :name, __MODULE__)
    timeout = Keyword.get_lazy(options, :timeout, fn -> Pool.timeout(pool) end)

    pool
    |> Caller.stream(function(target), given(args, values), flags, timeout)
    |> Stream.map(&result(&1, options))
  end

  defp flags([], :call), do: {:json, 0}

  defp flags(options, kind) do
    values = Keyword.get(options, :values, :json)
    {values, Frame.flags(values == :terms, kind)}
  end

  defp given(args, :json), do: Values.plain(args)
  defp given(args, :terms), do: args

  defp result(term, options) do
    value = :erlang.binary_to_term(term)
    if Keyword.get(options, :keys) == :atoms!, do: Values.atom_keys(value), else: value
  end

  defp function({file, name}) when is_atom(file), do: function({Atom.to_string(file), name})
  defp function({file, name}) when is_atom(name), do: file <> <<0>> <> Atom.to_string(name)
  defp function({file, name}) when is_binary(name), do: file <> <<0>> <> name
  defp function({file, names}) when is_list(names), do: file <> <<0>> <> Enum.join(names, ".")
  defp function(file) when is_binary(file), do: file <> <<0>>
  defp function(file) when is_atom(file), do: function(Atom.to_string(file))
end
