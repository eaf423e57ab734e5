# The node behind the rows "Elixir to an entity" of `bench/rows/elixir.ts`. It reads one command per line, such as
# `signals host@127.0.0.1`, and answers each with a number.
defmodule Entities do
  @calls 10_000

  @doc "`signals` counts what this node sends for a call. `median` compares the times of both forms."
  def measure("signals", host) do
    before = sent(host)
    for n <- 1..@calls, do: via(n)
    (sent(host) - before) / @calls
  end

  def measure("median", host) do
    # A call ends with a signal that delays the next one. So the forms take turns in blocks, and each pays for its own.
    blocks = for block <- Enum.chunk_every(1..@calls, 250), do: {times(block, &via/1), times(block, &plain(host, &1))}
    {via, plain} = Enum.unzip(blocks)
    median(Enum.concat(via)) / median(Enum.concat(plain))
  end

  defp via(n), do: 2 = GenServer.call({:via, Beamish.Entity, {"counter", key(n)}}, {:add, 1})
  defp plain(host, n), do: 2 = GenServer.call({:counter, host}, {key(n), {:add, 1}})
  defp key(n), do: "k#{rem(n, 200)}"
  defp sent(host), do: elem(:net_kernel.node_info(host, :out), 1)
  defp median(times), do: Enum.at(Enum.sort(times), div(@calls, 2))

  defp times(block, call) do
    for n <- block do
      start = System.monotonic_time()
      call.(n)
      System.monotonic_time() - start
    end
  end
end

for line <- IO.stream() do
  [what, host] = String.split(line)
  host = String.to_atom(host)
  true = Node.connect(host)
  IO.puts(Entities.measure(what, host))
end
