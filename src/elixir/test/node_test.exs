defmodule Beamish.NodeTest do
  # Not async, because this test gives the program a node name.
  use ExUnit.Case, async: false

  test "a program can start Erlang's distribution during a call" do
    calls = for n <- 1..2, do: Task.async(fn -> Beamish.call({"calls.js", :later}, [n, 300], timeout: 60_000) end)
    stream = Beamish.stream({"calls.js", :numbers}, [], timeout: 60_000)

    first_parts =
      Enum.map(Stream.take(stream, 20), fn n ->
        if n == 5, do: {:ok, _} = :net_kernel.start(:"late@127.0.0.1", %{name_domain: :longnames, dist_listen: false})
        n
      end)

    assert Node.alive?()
    assert length(first_parts) == 20
    assert Task.await_many(calls, :infinity) == [{:ok, 1}, {:ok, 2}]
    :ok = :net_kernel.stop()
    assert Beamish.call({"calls.js", :later}, [3]) == {:ok, 3}
  end
end
