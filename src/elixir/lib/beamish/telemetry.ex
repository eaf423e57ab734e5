defmodule Beamish.Telemetry do
  @moduledoc false
  # Sends events to the library telemetry, if the program uses it. The module `Beamish` explains the events.

  @doc "A call or a stream, which began at `started`, has ended. The result is `{:error, error}` if it has failed."
  def call(pool, function, started, result) do
    if loaded?() do
      [file, name] = String.split(function, <<0>>)
      error = if match?({:error, _}, result), do: elem(result, 1)
      execute(:call, %{duration: duration(started)}, %{pool: pool, file: file, function: name, error: error})
    end
  end

  @doc "A call no longer waits for a free place, but `waiting` others do."
  def queue(pool, started, waiting) do
    if loaded?(), do: execute(:queue, %{duration: duration(started), waiting: waiting}, %{pool: pool})
  end

  # Before this module is loaded, no program can have asked for events.
  defp loaded?, do: function_exported?(:telemetry, :execute, 3)

  defp duration(started), do: System.monotonic_time() - started

  # Telemetry is no dependency of this package, so the compiler would warn of a direct call.
  defp execute(event, measurements, metadata),
    do: apply(:telemetry, :execute, [[:beamish, event], measurements, metadata])
end
