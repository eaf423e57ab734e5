# The node behind the rows "Elixir to an entity" of `bench/rows/elixir.ts`. It reads one command per line, such as
# `signals host@127.0.0.1`, and answers each with a number.
defmodule Entities do
  @calls 10_000

  @doc "`signals` counts what this node sends for a call. `median` compares the times of both forms, which take turns."
  def measure("signals", host) do
    before = sent(host)
    for n <- 1..@calls, do: via(n)
    (sent(host) - before) / @calls
  end

  def measure("median", host) do
    {via, plain} = Enum.unzip(for n <- 1..@calls, do: {time(fn -> via(n) end), time(fn -> plain(host, n) end)})
    median(via) / median(plain)
  end

  defp via(n), do: 2 = GenServer.call({:via, Beamish.Entity, {"counter", key(n)}}, {:add, 1})
  defp plain(host, n), do: 2 = GenServer.call({:counter, host}, {key(n), {:add, 1}})
  defp key(n), do: "k#{rem(n, 200)}"
  defp sent(host), do: elem(:net_kernel.node_info(host, :out), 1)
  defp median(times), do: Enum.at(Enum.sort(times), div(@calls, 2))

  defp time(call) do
    start = System.monotonic_time()
    call.()
    System.monotonic_time() - start
  end
end

for line <- IO.stream() do
  [what, host] = String.split(line)
  host = String.to_atom(host)
  true = Node.connect(host)
  IO.puts(Entities.measure(what, host))
end
