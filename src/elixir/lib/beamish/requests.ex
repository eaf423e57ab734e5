defmodule Beamish.Requests do
  @moduledoc false
  # Runs the Elixir functions that JavaScript calls, if the option `:allow` lists them.
  alias Beamish.{Caller, Frame, Values}

  @doc "Runs a function in an Elixir process of its own, and sends the result to the Node.js process."
  def run(pool, port, {id, module, function, args, caller}) do
    Task.Supervisor.start_child(pool.requests, fn ->
      task =
        Task.Supervisor.async_nolink(pool.requests, fn ->
          Caller.represent(caller)
          {ok?, value} = result(pool.allow, module, function, args)
          Frame.write(port, Frame.answer(id, ok?, value))
        end)

      # The function's own process cannot catch an exit signal, such as that of a linked task that fails.
      with {:exit, reason} <- Task.yield(task, :infinity),
           do: Frame.write(port, Frame.answer(id, false, {"exit", inspect(reason), []}))
    end)
  end

  defp result(allowed, module, function, args) do
    case find(allowed, module, function, length(args)) do
      {module, function} -> {true, module |> apply(function, args) |> Values.plain()}
      nil -> {false, {"NotAllowedError", refusal(module, function, length(args)), []}}
    end
  rescue
    error -> {false, {inspect(error.__struct__), Exception.message(error), lines(__STACKTRACE__)}}
  catch
    kind, reason -> {false, {"#{kind}", inspect(reason), lines(__STACKTRACE__)}}
  end

  # The stack trace, without the functions that have called the user's function.
  defp lines(stacktrace) do
    stacktrace
    |> Enum.take_while(&(elem(&1, 0) != __MODULE__))
    |> Enum.map(&Exception.format_stacktrace_entry/1)
  end

  # JavaScript sends the names of the module and the function as texts. We compare these texts with the allowed names, and do not turn them
  # into atoms, because Erlang never frees the memory of an atom.
  defp find(allowed, name, function, arity) do
    with {module, functions} <- Enum.find(allowed, fn {module, _} -> name in [inspect(module), "#{module}"] end),
         true <- Code.ensure_loaded?(module),
         {found, _} <-
           Enum.find(module.module_info(:exports), &match?({^function, ^arity}, {"#{elem(&1, 0)}", elem(&1, 1)})),
         true <- functions == :all or found in functions do
      {module, found}
    else
      _ -> nil
    end
  end

  defp refusal(module, function, arity) do
    "#{module}.#{function}/#{arity} does not exist, or the option :allow of Beamish does not list it"
  end
end
