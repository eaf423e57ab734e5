defmodule Beamish.StartTest do
  # Not async, because these tests change the environment of Mix and of the Erlang VM.
  use ExUnit.Case, async: false

  describe "NODE_ENV and the option :reload" do
    defp settings(config), do: {List.keyfind(config.env, ~c"NODE_ENV", 0), config.reload}

    # Asks a new Erlang VM that can load Mix, but was not started by it. A release that contains Mix is such a program.
    defp settings_without_mix(applications) do
      {:ok, peer, _} = :peer.start_link(%{connection: :standard_io})
      :ok = :peer.call(peer, :code, :add_paths, [:code.get_path()])
      for app <- applications, do: {:ok, _} = :peer.call(peer, :application, :ensure_all_started, [app])
      config = :peer.call(peer, Beamish.Pool, :config, [[path: __DIR__]], 60_000)
      :peer.stop(peer)
      settings(config)
    end

    @production {{~c"NODE_ENV", ~c"production"}, false}

    test "are for development only if Mix runs the program in its environment :dev" do
      assert settings(Beamish.Pool.config(path: __DIR__)) == @production
      Mix.env(:dev)
      assert settings(Beamish.Pool.config(path: __DIR__)) == {nil, true}
    after
      Mix.env(:test)
    end

    test "are the same with stray whitespace in the settings" do
      System.put_env("NODE_ENV", " ")
      config = Beamish.Pool.config(path: "\uFEFF#{__DIR__}\r\n", node: "node\n", node_args: ["--no-warnings ", ""])
      assert {config.dir, config.node_args, settings(config)} == {__DIR__, ["--no-warnings"], @production}
      System.put_env("NODE_ENV", "production\r")
      assert settings(Beamish.Pool.config(path: __DIR__)) == @production
    after
      System.delete_env("NODE_ENV")
    end

    test "are for production in a program that contains Mix, but was started without it" do
      assert settings_without_mix([:elixir, :logger]) == @production
      assert settings_without_mix([:elixir, :logger, :mix]) == @production
    end
  end

  describe "a secret in the option :env" do
    @secret "Zq7hunterXw9"

    defp refute_secret(term) do
      text = inspect(term, limit: :infinity, printable_limit: :infinity)
      refute text =~ @secret
    end

    test "is in no state and in no argument that a crash report would print" do
      spec = Beamish.child_spec(name: Secretive, path: __DIR__, size: 1, env: [{"API_KEY", @secret}])
      refute_secret(spec)
      pool = start_supervised!(spec)
      assert Beamish.call({"node:path", :extname}, ["a.js"], name: Secretive) == {:ok, ".js"}
      children = Supervisor.which_children(pool) ++ Supervisor.which_children(Secretive.Workers)
      for pid <- [pool | Enum.map(children, &elem(&1, 1))], do: refute_secret(:sys.get_state(pid))
    end

    test "is in no error about the options" do
      right = [{"API_KEY", @secret}]
      wrong = [@secret, [@secret], [{"API_KEY=" <> @secret, ""}], [{"A", {@secret}}], [{"A", @secret <> <<0>>}]]

      for options <- [[envs: right], [env: right, sise: 1], right | Enum.map(wrong, &[env: &1])] do
        try do
          Beamish.start_link([name: Refused, path: __DIR__] ++ options)
          flunk("the pool has started")
        rescue
          error in ArgumentError -> refute_secret({error, __STACKTRACE__})
        end
      end
    end
  end

  describe "a pool does not start" do
    defp refusal(options),
      do: Exception.message(catch_error(Beamish.start_link([name: Refused, path: __DIR__] ++ options)))

    test "with a Node.js that is too old" do
      for version <- ["v8.17.0", "v25.9.0"] do
        # Like the real one, this program does not know all our arguments.
        node = Path.join(System.tmp_dir!(), "old-node-#{System.pid()}")
        on_exit(fn -> File.rm_rf!(node) end)
        File.write!(node, ~s(#!/bin/sh\n[ "$*" = --version ] && echo #{version} || { echo bad option; exit 9; }\n))
        File.chmod!(node, 0o755)

        assert refusal(node: node) ==
                 "Beamish cannot use #{node}, because Node.js #{version} is too old; " <>
                   "install Node.js 26 or later, or set the option :node to its path"
      end
    end

    test "if Node.js refuses NODE_OPTIONS or the option :node_args" do
      assert refusal(env: [{"NODE_OPTIONS", "--no-such"}]) =~
               ~r/^Beamish cannot start .*: --no-such is not allowed in NODE_OPTIONS. Correct NODE_OPTIONS or/

      assert refusal(node_args: ["--no-such"]) =~ ~r/: bad option: --no-such. Correct/
    end
  end
end
