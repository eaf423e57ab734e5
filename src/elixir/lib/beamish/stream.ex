defmodule Beamish.Stream do
  @moduledoc """
  Streams between Elixir processes and the actors of Beamish nodes in the same cluster.

  Consume a generator method:

      {:chat, :"shop@10.0.0.5"}
      |> GenServer.call({:ask, "hello"})
      |> Beamish.Stream.read()
      |> Enum.each(&IO.write/1)

  Let a Beamish node read an enumerable with `for await`:

      def handle_call({:lines, path}, _from, state) do
        {:reply, Beamish.Stream.serve(File.stream!(path)), state}
      end

  In both directions, a slow consumer applies backpressure, and the producer stops when the consumer does.
  """

  @window 64
  # A producer ends if no reader has come after this many milliseconds.
  @unread_ms 5_000
  @ask_ms 5_000
  # A call that is repeated must outlast a failover. The same as `OPENING_MS` in `src/core/inbox.ts`.
  @retry_ms 20_000
  @check_ms 1_000

  defguardp is_handle(term) when elem(term, 0) == :"$stream" and is_pid(elem(term, 1))
  defguardp is_of_producer(message) when elem(message, 0) in [:item, :at, :done, :error]

  @typedoc "The reply of a generator method."
  @type handle :: tuple()

  @type option ::
          {:timeout, timeout()}
          | {:positions, boolean}
          | {:from, String.t() | non_neg_integer | nil}
          | {:on_missed, (pos_integer -> term)}

  @doc """
  Returns the items of a handle as a `Stream`. Enumerate it only once, starting within five seconds.

  If the method fails or its node is lost, the reading process exits with `{reason, {Beamish.Stream, :read, [handle]}}`. For a
  feed that resumes instead, use `Beamish.Entity.stream/3`.

  Options:

    * `:timeout` - limits the wait for each item, in milliseconds. Defaults to `:infinity`
    * `:positions` - with `true`, each item is `{item, position}`. The position is `nil` if the stream has none
    * `:from` - begins after this position of a feed
    * `:on_missed` - a function that gets the number of events that the feed no longer keeps, or 1 if it does not know the
      position. The stream then goes on. Without it, the reader exits with `{:missed, count}`; but `read/2` skips such events
      unless it has `:positions` or `:from`
  """
  @spec read(handle, [option]) :: Enumerable.t()
  def read(handle, options \\ [])

  def read(handle, options) when is_handle(handle) do
    reader = reader(options, nil, {__MODULE__, :read, [handle]})
    reader = if reader.positions or reader.from, do: reader, else: %{reader | on_missed: reader.on_missed || (& &1)}
    Stream.resource(fn -> attach(reader, handle) end, &next/1, &close/1)
  end

  def read(other, _options) do
    raise ArgumentError, "expected the reply of a generator method, got: #{inspect(other)}"
  end

  @doc false
  # `source.ask` gets a timeout and whether it resumes, and returns a handle. It is called again if a resuming producer is lost,
  # or `source.moved?` says that its node has been replaced. The connection to a frozen node closes only after `net_ticktime`.
  # With `source.retries?`, `source.ask` itself repeats a call that is lost. With `source.convert_error`, the producer sends the
  # code of a `ReplyError`, and that function converts the reason.
  def follow(source, options, location) do
    reader = reader(options, source, location)
    Stream.resource(fn -> reader end, &next/1, &close/1)
  end

  @doc false
  # As `follow`, for a handle that the caller already has.
  def resume(source, handle, location) do
    Stream.resource(fn -> attach(reader([], source, location), handle) end, &next/1, &close/1)
  end

  defp reader(options, source, location) do
    options = Keyword.validate!(options, timeout: :infinity, positions: false, from: nil, on_missed: nil)
    from = options[:from]

    unless options[:timeout] == :infinity or is_integer(options[:timeout]),
      do: raise(ArgumentError, "expected :timeout to be milliseconds or :infinity, got: #{inspect(options[:timeout])}")

    unless from == nil or is_binary(from) or (is_integer(from) and from >= 0),
      do: raise(ArgumentError, "expected :from to be the position of an item, got: #{inspect(from)}")

    unless options[:on_missed] == nil or is_function(options[:on_missed], 1),
      do:
        raise(
          ArgumentError,
          "expected :on_missed to be a function of one argument, got: #{inspect(options[:on_missed])}"
        )

    Enum.into(options, %{
      source: source,
      location: location,
      position: from,
      # Nil before the first call, and between two producers.
      producer: nil,
      monitor: nil,
      resumes?: false,
      # The last list of users, if the producer may send changes of it.
      users: nil,
      # The keys are the producers on replaced nodes. Such a node may wake up, and send more.
      abandoned: %{},
      # What this producer has reported as missed, and the items since the last request for more.
      missed: 0,
      taken: 0,
      # The lost producers and failed calls since the last item, and when the wait for the next item ends.
      failures: 0,
      deadline: nil
    })
  end

  defp attach(reader, handle) do
    [_, producer | rest] = Tuple.to_list(handle)
    monitor = Process.monitor(producer)
    # A producer that has already failed answers the first message with its error.
    if reader.source[:convert_error], do: send(producer, {:more, self(), 0, :codes})
    # Only the handle of a stream that resumes has more elements: its address and its position.
    if rest != [], do: send(producer, {:more, self(), 0, :positions})
    # Only the handle of a list of users ends with the id of a user.
    users = if match?([_address, _position, _missed, _source, _user], rest), do: []
    if users, do: send(producer, {:more, self(), 0, :changes})
    if rest != [] and reader.position, do: send(producer, {:from, reader.position})
    send(producer, {:more, self(), @window})

    resumes? = reader.source != nil and Enum.at(rest, 0, "") != ""
    position = if rest != [], do: reader.position || position(Enum.at(rest, 1))
    reader = %{reader | users: users}
    %{reader | producer: producer, monitor: monitor, resumes?: resumes?, position: position, missed: 0, taken: 0}
  end

  defp give_users(reader, item) do
    users = users_after(reader.users, item)
    give(%{reader | users: users}, users)
  end

  # A map is a `ListChange` of `src/core/process/streams/protocol.ts`.
  defp users_after(_users, list) when is_list(list), do: list
  defp users_after(users, %{"left" => [], "came" => came}), do: users ++ came

  defp users_after(users, %{"left" => left, "came" => came}) do
    left = MapSet.new(left)
    for({user, at} <- Enum.with_index(users), at not in left, do: user) ++ came
  end

  defp next(%{deadline: nil, timeout: timeout} = reader) when timeout != :infinity,
    do: next(%{reader | deadline: now() + timeout})

  defp next(%{producer: nil} = reader) do
    if reader.failures > 0, do: Process.sleep(min(pause(reader.failures), left(reader)))
    if left(reader) == 0, do: fail(reader, :timeout)

    case ask(reader) do
      {:ok, handle} when is_handle(handle) -> {[], reader |> opened() |> attach(handle)}
      {:ok, {:error, _} = error} -> fail(reader, error)
      {:ok, value} -> fail(reader, {:not_a_stream, value})
      {:exit, {:undef, _} = reason} -> fail(reader, reason)
      {:exit, _reason} when reader.resumes? -> {[], lost(reader)}
      {:exit, reason} -> fail(reader, reason)
    end
  end

  defp next(%{taken: taken} = reader) when 2 * taken >= @window do
    send(reader.producer, {:more, self(), taken})
    next(%{reader | taken: 0})
  end

  defp next(%{producer: producer, monitor: monitor, abandoned: abandoned} = reader) do
    receive do
      {:item, ^producer, item} -> give(reader, item)
      {:item, ^producer, item, _position, _missed} when reader.users != nil -> give_users(reader, item)
      {:item, ^producer, item, position, missed} -> reader |> advance(position, missed) |> give(item)
      {:at, ^producer, position, missed} -> {[], advance(reader, position, missed)}
      {:done, ^producer, _value} -> {:halt, reader}
      {:error, ^producer, reason} -> fail(reader, convert_error(reader, reason))
      {:DOWN, ^monitor, _, _, reason} -> if reader.resumes?, do: {[], lost(reader)}, else: fail(reader, reason)
      message when is_of_producer(message) and is_map_key(abandoned, elem(message, 1)) -> {[], reader}
    after
      if(reader.resumes?, do: min(left(reader), @check_ms), else: left(reader)) ->
        cond do
          left(reader) == 0 -> fail(reader, :timeout)
          reader.resumes? and reader.source.moved?.(node(producer)) -> {[], abandon(reader)}
          true -> {[], reader}
        end
    end
  end

  defp abandon(%{producer: producer} = reader) do
    Process.demonitor(reader.monitor, [:flush])
    # A full connection suspends the sender.
    spawn(fn -> send(producer, :stop) end)
    lost(put_in(reader.abandoned[producer], true))
  end

  defp ask(reader) do
    {:ok, reader.source.ask.(ask_ms(reader), reader.resumes?)}
  catch
    :exit, {reason, _call} -> {:exit, reason}
  end

  defp ask_ms(reader) do
    usual = if reader.source.retries?, do: @retry_ms, else: @ask_ms

    cond do
      # If this call goes to a frozen host, the next one may find another.
      reader.resumes? or reader.timeout == :infinity -> min(usual, left(reader))
      reader.source.retries? -> max(usual, left(reader))
      true -> left(reader)
    end
  end

  # A first call with `retry` may outlast the timeout, which then begins again for the first item.
  defp opened(%{resumes?: false, source: %{retries?: true}} = reader), do: %{reader | deadline: nil}
  defp opened(reader), do: reader

  defp give(reader, item) do
    item = if reader.positions, do: {item, reader.position}, else: item
    {[item], %{reader | taken: reader.taken + 1, failures: 0, deadline: nil}}
  end

  # `self.latest()` has positions, but does not count what it skips.
  defp advance(reader, position, missed) when not is_integer(missed), do: advance(reader, position, 0)

  defp advance(reader, position, missed) do
    count = missed - reader.missed

    cond do
      count <= 0 -> :ok
      # A reader that names no position begins with the first event that its first producer keeps.
      reader.from == nil and reader.position == "0@" and reader.failures == 0 -> :ok
      reader.on_missed -> reader.on_missed.(count)
      true -> fail(reader, {:missed, count})
    end

    %{reader | position: position(position), missed: missed}
  end

  defp convert_error(%{source: %{convert_error: convert}}, reason) when convert != nil, do: convert.(reason)
  defp convert_error(_reader, reason), do: reason

  defp lost(reader), do: %{reader | producer: nil, failures: reader.failures + 1}
  defp fail(reader, reason), do: exit({reason, reader.location})
  defp position(term), do: if(is_binary(term), do: term)
  # With jitter, because all readers of a node lose it together.
  defp pause(failures), do: :rand.uniform(min(20 * 2 ** min(failures, 6), 1_000))
  defp left(%{deadline: nil}), do: :infinity
  defp left(%{deadline: deadline}), do: max(deadline - now(), 0)
  defp now, do: System.monotonic_time(:millisecond)

  defp close(%{producer: nil} = reader), do: flush(reader.abandoned)

  # Items may be on their way. They arrive before the end of the producer, and must not stay in the mailbox.
  defp close(%{producer: producer, monitor: monitor} = reader) do
    Process.demonitor(monitor, [:flush])
    last = Process.monitor(producer)
    send(producer, :stop)

    receive do
      {:DOWN, ^last, _, _, _} -> :ok
    after
      @unread_ms -> Process.demonitor(last, [:flush])
    end

    flush(Map.put(reader.abandoned, producer, true))
  end

  defp flush(producers) do
    receive do
      message when is_of_producer(message) and is_map_key(producers, elem(message, 1)) -> flush(producers)
    after
      0 -> :ok
    end
  end

  @doc """
  Spawns a process that consumes an enumerable, and returns a handle. Reply to a call with it: the caller on a Beamish node
  gets a stream. An error of the enumerable reaches its loop as an `ExitError`.
  """
  @spec serve(Enumerable.t()) :: handle
  def serve(enumerable), do: {:"$stream", spawn(fn -> await_reader(enumerable) end)}

  defp await_reader(enumerable) do
    receive do
      {:more, reader, count} ->
        Process.monitor(reader)

        if Enum.reduce_while(enumerable, count, &send_item(&1, &2, reader)),
          do: send(reader, {:done, self(), :undefined})
    after
      @unread_ms -> :ok
    end
  end

  defp send_item(item, wanted, reader) do
    receive do
      {:more, ^reader, count} -> send_item(item, wanted + count, reader)
      {:DOWN, _, _, ^reader, _} -> {:halt, nil}
      :stop -> {:halt, nil}
    after
      if(wanted > 0, do: 0, else: :infinity) ->
        send(reader, {:item, self(), item})
        {:cont, wanted - 1}
    end
  end
end
