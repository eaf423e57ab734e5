# These modules stand in for the Elixir package jason, so that the tests need no other package. They return an encoded term and not JSON.
defprotocol Jason.Encoder do
  @fallback_to_any true
  def encode(value, options)
end

defimpl Jason.Encoder, for: Any do
  def encode(value, _), do: raise(Protocol.UndefinedError, protocol: @protocol, value: value)
end

defmodule Jason do
  def encode!(value), do: value |> Jason.Encoder.encode([]) |> :erlang.term_to_binary()
  def decode!(text), do: :erlang.binary_to_term(text)
end

# Elixir has these modules since version 1.18.
if not Code.ensure_loaded?(JSON) do
  defprotocol JSON.Encoder do
    def encode(value, encoder)
  end

  defmodule JSON do
    def encode!(value), do: JSON.Encoder.encode(value, nil)
    def decode!(~s({"id":1})), do: %{"id" => 1}
  end
end

# This module stands in for the hex package decimal.
defmodule Decimal do
  defstruct [:cents]
  def to_string(%{cents: cents}, :normal), do: "#{div(cents, 100)}.#{rem(cents, 100)}"
end

defmodule Beamish.ValuesTest do
  use ExUnit.Case, async: true

  defmodule Item do
    @derive {Beamish.Encoder, only: [:id, :price]}
    defstruct [:id, :price, :secret]
  end

  defmodule Secretive do
    defstruct [:secret]
  end

  defmodule Custom do
    defstruct [:cents]

    defimpl Beamish.Encoder do
      def encode(%{cents: cents}), do: %{euros: cents / 100, on: ~D[2026-01-02]}
    end
  end

  defmodule ForJason do
    defstruct [:id, :secret]

    defimpl Jason.Encoder do
      def encode(%{id: id}, _), do: %{"id" => id}
    end
  end

  defmodule ForJSON do
    defstruct [:id, :secret]

    defimpl JSON.Encoder do
      def encode(%{id: id}, _), do: ~s({"id":#{id}})
    end
  end

  defp echo(value), do: Beamish.call!({"calls.js", :echo}, [value]) |> hd()
  defp json(value), do: Beamish.call!({"calls.js", :json}, [value])

  test "JSON values come back as they were" do
    for value <- [
          nil,
          true,
          false,
          0,
          -1,
          255,
          256,
          2 ** 31,
          -(2 ** 40),
          1.5,
          "",
          "text",
          "日本 🎉",
          [],
          [1, 2],
          [1, [2, "x"]],
          %{},
          %{"a" => %{"b" => [1]}}
        ] do
      assert echo(value) == value
    end
  end

  test "atoms become strings, keywords and tuples become arrays" do
    assert echo(%{5 => {1, :two}, name: :ada, list: [a: 1]}) == %{
             "name" => "ada",
             "list" => [["a", 1]],
             "5" => [1, "two"]
           }
  end

  test "an integer that is too large for a JavaScript number arrives as a string" do
    assert echo(2 ** 53) == "9007199254740992"
    assert echo(2 ** 53 - 1) == 2 ** 53 - 1
  end

  test "bytes that are no text stay bytes" do
    assert Beamish.call!({"calls.js", :kind}, [<<255, 0, 1>>]) == "[object Uint8Array]"
    assert echo(<<255, 0, 1>>) == <<255, 0, 1>>
  end

  test "structs arrive in their JSON form" do
    assert echo([~D[2026-01-02], ~T[08:00:00.5], ~N[2026-01-02 08:00:00], ~U[2026-01-02 08:00:00Z]]) ==
             ["2026-01-02", "08:00:00.5", "2026-01-02T08:00:00", "2026-01-02T08:00:00Z"]

    assert echo(MapSet.new([1])) == [1]
    assert echo(URI.parse("https://example.com/a")) == "https://example.com/a"
    assert echo(struct!(Decimal, cents: 250)) == "2.50"
  end

  test "a struct sends the fields that it names" do
    assert echo(%{items: [%Item{id: 1, price: 2, secret: "x"}]}) == %{"items" => [%{"id" => 1, "price" => 2}]}
    assert echo(%Custom{cents: 250}) == %{"euros" => 2.5, "on" => "2026-01-02"}
  end

  test "a struct with an encoder for Jason or for Elixir's JSON is sent as that encodes it" do
    assert echo([%ForJason{id: 1, secret: "x"}, %ForJSON{id: 1, secret: "x"}]) == [%{"id" => 1}, %{"id" => 1}]
  end

  test "a struct without an encoder is refused" do
    assert_raise Protocol.UndefinedError, ~r/@derive \{Beamish.Encoder, only:/, fn -> echo(%Secretive{secret: 1}) end
  end

  test "a function is refused" do
    for value <- [&is_atom/1, [1 | &is_atom/1], %{a: {fn -> 1 end}}] do
      assert_raise ArgumentError, ~r/^a function cannot be sent to JavaScript: (&:erlang.is_atom\/1|#Function<)/, fn ->
        echo(value)
      end
    end
  end

  test "JavaScript can write all arguments as JSON, for hydration" do
    assert json(%{props: [1, :a, nil, ~D[2026-01-02], %{ok: true}]}) ==
             ~s({"props":[1,"a",null,"2026-01-02",{"ok":true}]})
  end

  test "results are what JSON.stringify writes, but a BigInt becomes an integer" do
    assert Beamish.call!({"results.js", :all}, []) == %{
             "date" => "2026-01-02T00:00:00.000Z",
             "list" => [1, nil, nil],
             "nan" => nil,
             "big" => 2 ** 70,
             "float" => 0.5,
             "whole" => 2,
             "own" => %{"instead" => true},
             "class" => %{"x" => 1},
             "map" => %{}
           }

    assert Beamish.call!({"calls.js", :nothing}, []) == nil
  end

  test "a result that contains itself is an error" do
    assert {:error, %{name: "EncodeError", message: "the result contains itself (at a.self)"}} =
             Beamish.call({"results.js", :circle}, [])
  end

  test "large texts arrive completely" do
    assert Beamish.call!({"calls.js", :large}, [3_000_000]) == String.duplicate("ä", 3_000_000)
    text = String.duplicate("日本", 500_000)
    assert echo(text) == text
  end

  test "keys can be atoms that exist" do
    assert Beamish.call!({"calls.js", :echo}, [%{name: [%{id: 1}]}], keys: :atoms!) == [%{name: [%{id: 1}]}]

    assert_raise ArgumentError, fn ->
      Beamish.call!({"calls.js", :echo}, [%{"no such atom #{System.unique_integer()}" => 1}], keys: :atoms!)
    end
  end

  test "terms come back as they were" do
    for value <- [:ok, {:ok, 1}, %{a: 1}, self(), make_ref(), 2 ** 70] do
      assert Beamish.call!({"calls.js", :echo}, [value], values: :terms) == [value]
    end
  end
end
