defmodule Beamish.Entity.Run do
  @moduledoc false
  # The wait for a method that returns `task.run()`. Its answer is a stream that resumes, whose only item is the result
  # (`src/core/process/runs.ts`). After a move or a crash, the stream asks for the run by its ticket, and never repeats the method.

  alias Beamish.Entity.Hosts

  defguard is_run(reply)
           when tuple_size(reply) == 5 and elem(reply, 0) == :"$stream" and binary_part(elem(reply, 3), 0, 4) == "run:"

  @doc "Replies to `from`, or exits. `check` is called about once a second, and exits if the caller has left."
  def await(handle, {entity, key} = address, {request, context}, from, errors, check) do
    "run:" <> ticket = elem(handle, 3)

    ask = fn timeout, _resumes? ->
      check.()
      via = {:via, Beamish.Entity, {entity, key, timeout: timeout, context: context, run: :pass}}
      GenServer.call(via, awaiting(ticket, request), timeout)
    end

    moved? = fn node ->
      check.()
      Hosts.moved?(address, node)
    end

    %{ask: ask, retries?: false, moved?: moved?, convert_error: Beamish.ReplyError.converter(errors)}
    |> Beamish.Stream.resume(handle, __MODULE__)
    |> Enum.find(&GenServer.reply(from, &1))
  catch
    :exit, {{{:js_error, _name, message}, {:reply, data}}, __MODULE__} ->
      GenServer.reply(from, {:error, if(data == :undefined, do: message, else: data)})

    :exit, {{:error, error}, __MODULE__} when is_exception(error, Beamish.ReplyError) ->
      GenServer.reply(from, {:error, error})

    :exit, {reason, __MODULE__} ->
      exit(reason)
  end

  # The result of such a run passes the host's middleware, which needs the first call.
  defp awaiting("@" <> _ = ticket, request) do
    [method | args] = if is_tuple(request), do: Tuple.to_list(request), else: [request]
    List.to_tuple([:"$beamish:await", ticket, to_string(method) | args])
  end

  defp awaiting(ticket, _request), do: {:"$beamish:await", ticket}
end
