defmodule PatientPool do
  # A pool replaces a Node.js process that seems blocked, and on a busy machine each one may seem so. This pool does not, so the same
  # process answers all calls of a test.
  def child_spec(options) do
    pool = %{Beamish.Pool.config(options) | blocked_ms: 3_600_000}
    %{id: pool.name, start: {Supervisor, :start_link, [Beamish.Pool, pool, [name: pool.name]]}, type: :supervisor}
  end
end

ExUnit.start(capture_log: true)
{:ok, _} = Beamish.start_link(path: Path.expand("js", __DIR__))
