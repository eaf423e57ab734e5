defmodule NodeJS do
  @moduledoc """
  A drop-in replacement for the Hex package `nodejs`, built on `Beamish`.

  Packages that use `nodejs` work unchanged with this package:

      {:nodejs, path: "node_modules/beamish/src/elixir/nodejs", override: true}

  Start the pool in your supervision tree, as before:

      children = [{NodeJS.Supervisor, path: "/app/js", pool_size: 4}]

  New code should call `Beamish` directly, which adds streams, cancellation, structured errors, and calls from JavaScript to Elixir. To use
  both, also add `{:beamish, path: "node_modules/beamish/src/elixir"}`.

  ## Differences from the Hex package

  | | Hex package | This package |
  |---|---|---|
  | `console.log` | lost, or logged with `debug_mode` | always logged, with its level |
  | non-ASCII text | corrupted without `binary: true` | preserved |
  | ES modules | need `esm: true` or `.mjs` | detected |
  | a `Buffer` in a result | a map with a list of numbers | a binary |
  | after a timeout | the function keeps running | the function has at most one more second, then its process is replaced |
  | a process exits during a call | `{:error, {:node_js_worker_exit, …}}` | `{:error, message}`, which Inertia can log |
  | code reloading | CommonJS on every call, unless `NODE_ENV` is `production` | changed files, in the Mix environment `:dev` |
  | number of processes | `pool_size` | `pool_size`, plus one on standby |

  ## LiveView and Inertia

  These packages keep their usual settings, in development too:

  | Package | Child | `config/prod.exs` |
  |---|---|---|
  | live_vue | `{NodeJS.Supervisor, path: LiveVue.SSR.NodeJS.server_path()}` | `config :live_vue, ssr: true, ssr_module: LiveVue.SSR.NodeJS` |
  | live_svelte | `{NodeJS.Supervisor, path: LiveSvelte.SSR.NodeJS.server_path()}` | `config :live_svelte, ssr: true, ssr_module: LiveSvelte.SSR.NodeJS` |
  | live_react | `{NodeJS.Supervisor, path: LiveReact.SSR.NodeJS.server_path()}` | `config :live_react, ssr: true, ssr_module: LiveReact.SSR.NodeJS` |
  | Inertia | `{Inertia.SSR, path: Application.app_dir(:shop, "priv")}` | `config :inertia, ssr: true` |

  If your components run in an embedded engine, which is live_vue's default, prefer that engine, because your image then needs no Node.js.

  Your own `ssr_module` can instead call `render` in the package's bundle with `Beamish.call!/3`. Below `priv`, the bundles are
  `static/server.mjs` for live_vue, `react-components/server.js` for live_react, and `svelte/server.js` for live_svelte, whose props need
  `LiveSvelte.Encoder.encode/1` first. Such a renderer also keeps `nil`, which `LiveSvelte.SSR.NodeJS` sends as the string `"null"`:

      defmodule Shop.SvelteRenderer do
        @behaviour LiveSvelte.SSR

        def render(name, props, slots) do
          props = LiveSvelte.Encoder.encode(props)
          Beamish.call!({"svelte/server.js", :render}, [name, props, slots], idempotent: true)
        end
      end

      defmodule Shop.ReactRenderer do
        @behaviour LiveReact.SSR

        def render(name, props, slots),
          do: Beamish.call!({"react-components/server.js", :render}, [name, props, slots], idempotent: true)
      end

  ## Embedded engines

  QuickBEAM embeds QuickJS in the BEAM, mquickjs_ex a minimal QuickJS, and DenoRider embeds Deno, with V8. QuickBEAM limits the memory and the
  steps of each context, whereas Node.js is no sandbox. Beamish and DenoRider compile JavaScript just in time, which suits large pages and heavy
  computation.

  Beamish and the Hex package `nodejs` use separate OS processes. So they run any npm package, such as a database driver, and a native crash does
  not take down the BEAM. On Windows or without npm, use that Hex package or an embedded engine, because Beamish needs `/bin/sh` and npm.
  """

  @doc "See `NodeJS.Supervisor.start_link/1`."
  defdelegate start_link(options \\ []), to: NodeJS.Supervisor

  @doc "See `NodeJS.Supervisor.stop/0`."
  defdelegate stop, to: NodeJS.Supervisor

  @doc "See `NodeJS.Supervisor.call/3`."
  defdelegate call(function, args \\ [], options \\ []), to: NodeJS.Supervisor

  @doc "See `NodeJS.Supervisor.call!/3`."
  defdelegate call!(function, args \\ [], options \\ []), to: NodeJS.Supervisor
end
