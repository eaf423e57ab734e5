defmodule Beamish.Frame do
  @moduledoc false
  # Writes and reads the frames that travel between Elixir and a Node.js process. `src/bridges/serve/protocol.ts` explains them.

  # Flags of a call.
  @terms 1
  @stream 2
  @cast 4

  @doc "Sends a frame. Returns false if the Node.js process has ended, which its worker may not know yet."
  def write(port, frame) do
    Port.command(port, frame)
  rescue
    ArgumentError -> false
  end

  @doc "Returns the first frame: the folder of the modules, and the files that the Node.js process loads before its first call."
  def config(dir, files), do: frame(0, {dir, files})

  @doc """
  Encodes a call. With large arguments, this takes long. So a caller does it before it chooses a Node.js process, and adds the reference
  with `call/2`.
  """
  def call(function, args, flags) do
    head =
      case trace() do
        [] -> {function, flags, self()}
        trace -> {function, flags, self(), Enum.map_join(trace, "\n", fn {name, value} -> "#{name}:#{value}" end)}
      end

    [:erlang.term_to_binary(head) | :erlang.term_to_binary(args)]
  end

  def call(ref, call), do: [header(1, ref) | call]

  # Returns the current span of the caller, if the program uses OpenTelemetry.
  defp trace do
    if function_exported?(:otel_propagator_text_map, :inject, 1),
      do: apply(:otel_propagator_text_map, :inject, [[]]),
      else: []
  end

  def cancel(ref), do: header(2, ref)
  def more(ref, chunks), do: [header(3, ref) | :erlang.term_to_binary(chunks)]
  def answer(id, ok?, value), do: [frame(4, {id, ok?}) | :erlang.term_to_binary(value)]
  def ping(number), do: frame(5, number)
  def load(file), do: frame(6, file)

  def flags(terms?, kind) do
    if(terms?, do: @terms, else: 0) + %{call: 0, stream: @stream, cast: @cast}[kind]
  end

  defp frame(kind, term), do: [<<kind, 0>> | :erlang.term_to_binary(term)]

  # Only the numbers of a reference travel. In the external term format, the name of the node is before them. It changes when the program
  # starts Erlang's distribution, and the answer to an earlier call must still reach its caller.
  defp header(kind, ref) do
    <<131, 90, count::16, rest::binary>> = :erlang.term_to_binary(ref)
    [<<kind, 4 * count>> | binary_part(rest, byte_size(rest), -4 * count)]
  end

  defp ref(numbers) do
    <<131, node::binary>> = :erlang.term_to_binary(node())
    count = div(byte_size(numbers), 4)
    :erlang.binary_to_term(<<131, 90, count::16, node::binary, :erlang.system_info(:creation)::32, numbers::binary>>)
  end

  @doc "Reads a frame. Does not decode the result of a call: the caller does that, so that `Beamish.Worker` stays fast."
  def read(<<>>), do: :alive
  def read(<<0, 0, term::binary>>), do: {:ready, :erlang.binary_to_term(term)}
  def read(<<1, n, ref::binary-size(n), term::binary>>), do: {:done, ref(ref), :ok, term}
  def read(<<2, n, ref::binary-size(n), term::binary>>), do: {:done, ref(ref), :error, term}
  def read(<<3, n, ref::binary-size(n), term::binary>>), do: {:chunk, ref(ref), term}
  def read(<<4, 0, term::binary>>), do: {:log, :erlang.binary_to_term(term)}
  def read(<<5, 0, term::binary>>), do: {:request, :erlang.binary_to_term(term)}
  def read(<<6, 0, term::binary>>), do: {:pong, :erlang.binary_to_term(term)}
  def read(<<7, n, ref::binary-size(n), _::binary>>), do: {:abandoned, ref(ref)}
  def read(<<8, 0, term::binary>>), do: {:loaded, :erlang.binary_to_term(term)}
  def read(<<9, n, ref::binary-size(n), _::binary>>), do: {:long, ref(ref)}
  def read(<<10, _::binary>>), do: :failed
  def read(<<11, 0, term::binary>>), do: {:loading, :erlang.binary_to_term(term)}
end
