defmodule Beamish.MixProject do
  use Mix.Project

  def project do
    [
      app: :beamish,
      version: version(),
      elixir: "~> 1.14",
      start_permanent: Mix.env() == :prod,
      deps: [],
      # The tests define further encoders while they run. Elixir ignores such encoders if protocols are consolidated.
      consolidate_protocols: Mix.env() != :test,
      description: "Call JavaScript functions, which run in Node.js processes"
    ]
  end

  def application, do: [mod: {Beamish.Application, []}, extra_applications: [:logger, :crypto]]

  # The version of the npm package that this project is a part of.
  defp version do
    [_, version] = Regex.run(~r/"version": "([^"]+)"/, File.read!("#{__DIR__}/../../package.json"))
    version
  end
end
