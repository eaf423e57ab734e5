defmodule Beamish.Entity do
  @moduledoc """
  Calls the entities of connected Beamish nodes, without naming a node. It needs no process in your supervision tree.

      GenServer.call({:via, Beamish.Entity, {"account", "ada"}}, {:deposit, 20})
      GenServer.cast({:via, Beamish.Entity, {"account", "ada"}}, {:deposit, 20})

  An address is `{entity, key}`, or the name of a singleton. A node that drains answers its open calls, and later calls go to
  other nodes. A cast waits until a host has been found, and is dropped if there is none. Casts keep their order,
  except while hosts come, go or do not answer.

  All calls to an entity go to hosts of one storage: the one that this node has met first, even before its first call. A host
  of another storage, or of an earlier copy, is refused with an error in the log. So restart this node after you have restored a
  backup.

  `GenServer.whereis/1` returns a local process that ends after one call or five idle seconds. Do not keep or monitor it.

  A frozen host gets messages for 3 more seconds, so plain calls can time out even for other hosts' keys. A drain waits for a frozen
  Elixir node. After a partition, an Erlang node's connection recovers only with TCP or after `net_ticktime`.

  ## Errors

  A `ReplyError` is returned as `{:error, data_or_message}`, or with `errors: :struct` as `{:error, %Beamish.ReplyError{}}`.
  Otherwise the caller exits, as with any GenServer:

    * `{:no_host, entity}` - no connected node hosts this entity. The call has waited for one for 4 seconds; with `call/3`, for
      four fifths of its timeout
    * `{:undef, method}` - the entity has no such method
    * `{:undone, error}` - the method of an entity with `state` has thrown, and its changes are undone
    * `{:badarg, why}` - an entity got no key, a singleton got one, or the context is too large
    * `:mailbox_full` - the key's bounded mailbox is full, and the method has not run
    * `:overloaded` - the key could not have answered `call/3` within its timeout, and the method has not run
    * `:timeout` - the method may have run, or may still run
    * `{:nodedown, host}`, `:shutdown` - the host that took the call, or the key's owner, was lost or stopped without a drain. The
      method may have run
    * `:idempotency_conflict` - the idempotency key was used with another method or other arguments
    * `:idempotency_begun` - an earlier call with this idempotency key has begun a generator, or has committed changes
      but left no answer
    * `:idempotency_unsupported` - the entity has no option `state`
    * `{:stuck, why}` - the method has returned `task.run()`, and that task is stuck
    * `{:forgotten, why}` - its run has ended while the caller was cut off, and the result is no longer kept
    * `{:unsupported, why}` - `GenServer.stop/3` and the functions of `:sys` do not work with these names
  """

  import Kernel, except: [send: 2]
  alias Beamish.Entity.{Call, Hosts, Run}
  require Run

  @typedoc "The name of an entity and a key, or the name of a singleton."
  @type address :: {String.t(), String.t()} | String.t()

  @typedoc "The options that `call/3` and `stream/3` share."
  @type option :: {:retry, boolean} | {:context, map | nil} | {:errors, :data | :struct}

  @default_timeout 5_000
  @shared_defaults [retry: false, context: nil, errors: :data]

  @doc """
  Like `GenServer.call/3`, with options:

    * `:timeout` - in milliseconds, or `:infinity`. Defaults to 5000
    * `:idempotency_key` - a string. The call commits at most once, and is repeated after a lost node until its timeout. A
      repetition gets the first answer, also if that call came from JavaScript with the same `idempotencyKey`
    * `:retry` - `true` gives the call a new idempotency key. With a timeout above 15 seconds, it then survives the crash of a host
    * `:context` - a map, which the method reads as `self.context`, and middleware as `context`. It is converted as with
      `values: 'json'`, and may have 16,384 characters as JSON
    * `:errors` - with `:struct`, a `ReplyError` or a cancelled run is returned as `{:error, %Beamish.ReplyError{}}`, which has
      the code, the message and the data. Defaults to `:data`, which returns `{:error, data_or_message}`

  If the method returns `task.run()`, the call returns the result of that run, or `{:error, message}` if it is cancelled. The default
  timeout then covers only the start, and a `:timeout` that you give covers the whole wait. The wait outlasts moves, crashes and times
  without a host, and never repeats the method.
  """
  @spec call(address, term, [option | {:timeout, timeout()} | {:idempotency_key, String.t() | nil}]) :: term
  def call(address, request, options \\ []) do
    has_timeout? = Keyword.has_key?(options, :timeout)
    options = Keyword.validate!(options, [timeout: @default_timeout, idempotency_key: nil] ++ @shared_defaults)
    Enum.each(options, &check_option/1)
    ask(parse(address), request, options, has_timeout?)
  end

  defp ask({entity, key}, request, options, has_timeout?) do
    ask = &GenServer.call({:via, __MODULE__, {entity, key, &1}}, request, &1[:timeout])

    case ask.(if has_timeout?, do: options, else: [run: :pass] ++ options) do
      run when Run.is_run(run) -> ask.([run: run, timeout: :infinity] ++ Keyword.take(options, [:errors, :context]))
      reply -> reply
    end
  end

  @doc """
  Like `GenServer.cast/2`, with the option `:context` of `call/3`. A host drops the cast if the context is too large.
  """
  @spec cast(address, term, context: map | nil) :: :ok
  def cast(address, request, options \\ []) do
    options |> Keyword.validate!([:context]) |> Enum.each(&check_option/1)
    send(address, {:"$gen_cast", Call.with_options(request, options)})
    :ok
  end

  @doc """
  Returns the items of a method as a `Stream`. Each enumeration calls the method.

      Beamish.Entity.stream({"room", "lobby"}, :messages) |> Enum.each(&IO.inspect/1)

  A feed resumes after a move, a failover or a lost connection, without a gap or a duplicate: the method is then called again. So
  do `self.latest()` and lists of users. If that call would change anything, it fails as with a `ReplyError`.

  It takes the options of `Beamish.Stream.read/2`, and `:retry`. The first call waits for `:timeout`, or 5 seconds if that is
  `:infinity`. It is not repeated, because only its answer says whether the stream resumes. With `retry: true` it is repeated as
  in `call/3`, and waits at least 20 seconds, so the stream opens while a host is frozen or lost.

  The reader exits if the first call fails, and with `{:error, data_or_message}` if the method throws a `ReplyError`.

  `:context` and `:errors` are as in `call/3`. A stream that resumes passes its context again. With `errors: :struct`, the reader
  exits with `{:error, %Beamish.ReplyError{}}`, even if the error is thrown after some items.
  """
  @spec stream(address, term, [Beamish.Stream.option() | option]) :: Enumerable.t()
  def stream(address, request, options \\ []) do
    parsed = parse(address)
    {shared, options} = Keyword.split(options, Keyword.keys(@shared_defaults))
    shared = for {name, default} <- @shared_defaults, do: {name, Keyword.get(shared, name, default)}
    Enum.each(shared, &check_option/1)

    source = %{
      ask: &ask(parsed, request, [timeout: &1, resumes?: &2] ++ shared, true),
      retries?: shared[:retry],
      moved?: &Hosts.moved?(parsed, &1),
      convert_error: Beamish.ReplyError.converter(shared[:errors])
    }

    Beamish.Stream.follow(source, options, {__MODULE__, :stream, [address, request]})
  end

  @doc false
  def whereis_name({entity, key, options}) when is_list(options), do: Call.start({entity, key}, options)
  def whereis_name(address), do: Call.start(parse(address), timeout: @default_timeout, assumed?: true)

  @doc false
  def send(address, message), do: Hosts.deliver(parse(address), message)

  defp parse(address) do
    parts = with {entity, key} <- address, do: [entity, key], else: (singleton -> [singleton])

    unless Enum.all?(parts, &text?/1) do
      raise ArgumentError,
            ~s(expected an entity and a key as UTF-8 strings, such as {"account", "ada"}, or the name of a singleton, got: ) <>
              inspect(address)
    end

    if is_binary(address), do: {address, ""}, else: address
  end

  defp text?(term), do: is_binary(term) and term != "" and String.valid?(term)

  defp check_option({:timeout, ms}) when ms == :infinity or (is_integer(ms) and ms >= 0), do: :ok
  defp check_option({:retry, retry}) when is_boolean(retry), do: :ok
  defp check_option({:idempotency_key, nil}), do: :ok
  defp check_option({:context, map}) when map == nil or (is_map(map) and not is_struct(map)), do: :ok
  defp check_option({:errors, form}) when form in [:data, :struct], do: :ok

  defp check_option({name, value}) do
    expected = [
      timeout: "milliseconds or :infinity",
      retry: "a boolean",
      idempotency_key: "a string that is not empty",
      context: ~s(a map, such as %{user: "ada"}),
      errors: ":data or :struct"
    ]

    unless name == :idempotency_key and text?(value),
      do: raise(ArgumentError, "expected #{inspect(name)} to be #{expected[name]}, got: #{inspect(value)}")
  end
end
