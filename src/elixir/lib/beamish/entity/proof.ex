defmodule Beamish.Entity.Proof do
  @moduledoc false
  # Tests whether a host keeps an entity in the storage of the hosts that this node already calls. The hosts do the work, as for
  # a Beamish node without entities (`src/durable/entity/host/sharing/storage-check.ts`). The evidence is one of these:
  #
  #   * `{:mark, witnesses}` - the first of these hosts that can do so writes a new mark, and the host must find it
  #   * `{:stamp, stamp}` - no witness is left, so the host must find the last stamp that one of them has sent

  require Logger

  @service :beamish_entities
  @answer_ms 30_000

  @doc "Returns `ref`. The caller gets `{:proof, node, entity, ref, result}`, with `:found`, `:missing` or `:failed`."
  def start(node, entity, evidence) do
    {caller, ref} = {self(), make_ref()}
    spawn(fn -> send(caller, {:proof, node, entity, ref, run(node, entity, evidence)}) end)
    ref
  end

  @doc "Lets the host cast `{:stamped, host, entities, stamp}` to the caller, for as long as it is connected."
  def follow(node) do
    caller = self()
    # A full connection would suspend the caller.
    spawn(fn -> GenServer.cast({@service, node}, {:followStamps, caller}) end)
  end

  def report_refusal(node, entity, evidence) do
    why =
      case evidence do
        {:mark, [witness | _]} ->
          "it keeps #{entity} in another storage than #{witness}. Give all nodes one storage, or each cluster its own cookie"

        {:stamp, _} ->
          "its storage lacks the last writes of an earlier host of #{entity}. Start a host with the earlier storage. " <>
            "If you have restored a backup or replaced the storage, restart #{node()}"
      end

    Logger.error("Beamish.Entity refuses #{node} as a host, because #{why} [STORAGE_MISMATCH]")
  end

  defp run(node, entity, {:stamp, stamp}), do: ask(node, "find stamp", entity, stamp)

  defp run(node, entity, {:mark, witnesses}) do
    id = Base.encode16(:crypto.strong_rand_bytes(12), case: :lower)

    if witness = Enum.find(witnesses, &(ask(&1, "write", entity, id) != :failed)) do
      result = ask(node, "find", entity, id)
      # A mark that the witness has lost proves nothing against the host.
      if ask(witness, "remove", entity, id) == :found or result == :found, do: result, else: :failed
    else
      :failed
    end
  end

  defp ask(node, operation, entity, id) do
    case GenServer.call({@service, node}, {:mark, operation, entity, id, Atom.to_string(node)}, @answer_ms) do
      true -> :found
      false -> :missing
      _error -> :failed
    end
  catch
    :exit, _ -> :failed
  end
end
