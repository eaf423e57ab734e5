defmodule Beamish.Application do
  @moduledoc false
  # Starts the directory of entities, so that this node knows their storage before its first call.

  use Application

  @impl true
  def start(_type, _args), do: Supervisor.start_link([Beamish.Entity.Directory], strategy: :one_for_one)
end
