defmodule Beamish.Values do
  @moduledoc false
  # Converts Elixir values to values that JavaScript can read, and back. The JavaScript side does the rest (`src/core/term/json.ts`).

  @doc "Replaces all structs, and raises an error for a function. Copies only values that contain structs, because copying is slow."
  def plain(value), do: if(plain?(value), do: value, else: replace(value))

  defp replace(%_{} = struct), do: struct |> Beamish.Encoder.encode() |> plain()
  defp replace(%{} = map), do: :maps.map(fn _key, value -> plain(value) end, map)
  defp replace([first | rest]), do: [plain(first) | replace(rest)]
  defp replace(tuple) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> replace() |> List.to_tuple()

  defp replace(value) when is_function(value),
    do: raise(ArgumentError, "a function cannot be sent to JavaScript: #{inspect(value)}")

  defp replace(value), do: value

  defp plain?(%_{}), do: false
  defp plain?(%{} = map), do: map |> :maps.values() |> all_plain?()
  defp plain?(list) when is_list(list), do: all_plain?(list)
  defp plain?(tuple) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> all_plain?()
  defp plain?(value), do: not is_function(value)

  defp all_plain?([value | rest]) when is_binary(value) or is_number(value) or is_atom(value), do: all_plain?(rest)
  defp all_plain?([value | rest]), do: plain?(value) and all_plain?(rest)
  # The end of a list. It is usually `[]`, but Erlang allows any value there.
  defp all_plain?(value), do: not is_struct(value) and not is_function(value)

  @doc "Turns the keys of all maps into atoms. Raises an error for a new atom, because Erlang never frees the memory of an atom."
  def atom_keys(%{} = map), do: Map.new(map, fn {key, value} -> {String.to_existing_atom(key), atom_keys(value)} end)
  def atom_keys(list) when is_list(list), do: Enum.map(list, &atom_keys/1)
  def atom_keys(value), do: value
end
