/** The warning codes about the start and stop of a node, apps, browsers and simulations. */
import type { WarningRule } from './rule.ts';

export const NODE_WARNINGS = {
  /**
   * The server for health checks, metrics and the dashboard could not accept or answer a request, or could
   * not show the cluster. The node itself goes on. The line gives the error. If it does not point to a limit
   * of the machine, such as open files, report it as a bug.
   */
  ADMIN_SERVER_FAILED: ['error', 'node', 'always'],
  /**
   * The cleanup of `appNode()` has thrown, or its setup has thrown after the app had stopped waiting for it.
   * The app goes on, but the rest of that function has not run. Fix the error that the line shows.
   */
  APP_HOOK_FAILED: ['error', 'node', 'always'],
  /**
   * The setup or the cleanup of `appNode()` has not finished in time, so the app goes on without waiting for
   * it. Check what it awaits. If it awaits the function that `appNode()` returns, the two wait for each
   * other.
   */
  APP_HOOK_TIMEOUT: ['warn', 'node', 'always'],
  /**
   * The program calls `appNode()` twice with different entities, but an OS process has only one such node. In
   * production the second call is ignored, and in development it replaces the first. List all entities in one
   * `appNode()`, and import it wherever you need the node.
   */
  APP_NODE_DUPLICATE: ['warn', 'node', 'always'],
  /**
   * After an edit, `appNode()` could not apply the new code to the running node. Fix the error that the line
   * shows, and save the file again.
   */
  APP_RELOAD_FAILED: ['error', 'node', 'always'],
  /**
   * You have edited something in `appNode()` that a running node cannot follow, such as an option of the
   * node. The node keeps what it had before. Restart the development server. Each such change is logged once.
   */
  APP_RESTART_NEEDED: ['warn', 'node', 'always'],
  /**
   * Your function `authorize` has thrown or has not answered in time, so the browser must connect again
   * later. Or it has returned a user that cannot be part of a call's context, so the browser is refused.
   * Return a small, plain value, such as `{ id, role }`. To refuse a user, return undefined and do not throw.
   */
  AUTHORIZE_FAILED: ['warn', 'node', 'always'],
  /**
   * A browser's call had `undefined` or `NaN` in its arguments, or has returned `NaN`, and no schema checks
   * the arguments of that method. A browser can send any value, whatever the types say. In `serve()`, give
   * the method a schema for each argument.
   */
  BROWSER_ARGUMENTS_UNCHECKED: ['warn', 'node', 'always'],
  /**
   * A browser's call has failed on the server: the method, `aroundCall`, `allow` or a schema has thrown or
   * timed out, or the method's node is gone. The browser gets an error without the details, which are in this
   * line. Fix that cause. To tell the browser why a call fails, throw a `ReplyError`.
   */
  BROWSER_CALL_FAILED: ['warn', 'node', 'always'],
  /**
   * A browser has called an entity that no connected node hosts, so the call waits. List the entity in the
   * option `entities` of a node, and check that this node is connected to that node.
   */
  BROWSER_CALL_WITHOUT_HOST: ['warn', 'node', 'always'],
  /**
   * A browser has called a method that `serve()` lists, but that the actor does not have. Correct the name in
   * `methods`. During a rolling deploy, the actor may also run on a node that does not have the method yet.
   */
  BROWSER_METHOD_MISSING: ['warn', 'node', 'always'],
  /**
   * The server has refused a browser, usually because its page belongs to another site. If that site is
   * yours, add it to the option `origins` of `serve()`. Behind a proxy, check the headers `X-Forwarded-Host`
   * and `X-Forwarded-Proto`.
   */
  BROWSER_ORIGIN_REFUSED: ['warn', 'node', 'always'],
  /**
   * A browser reads more slowly than the server sends, and more than `limits.unsentBytes` were waiting for
   * it. The server has closed that connection. Send fewer or smaller items to browsers, or raise the limit.
   */
  BROWSER_TOO_SLOW: ['warn', 'node', 'always'],
  /**
   * The cookie has quotes, spaces or a line end around it, which usually come from a file or an environment
   * variable by mistake. Erlang takes each byte of a cookie, so this node accepts the cookie both with and
   * without these characters. Remove them, one node after the other.
   */
  COOKIE_EXTRA_CHARACTERS: ['warn', 'node', 'always'],
  /**
   * The folder from which a pool of Node.js processes loads its JavaScript does not exist yet. Create the
   * folder and start again, or change the option `:path`. If a build tool creates the folder later, calls may
   * work from then on. The Elixir package writes this line to Elixir's `Logger`.
   */
  ELIXIR_FOLDER_MISSING: ['warn', 'node', 'always'],
  /**
   * Elixir has named a JavaScript module without its extension, and two files fit that name. The line, which
   * goes to Elixir's `Logger`, says which file is used. Remove one of the files, or name the file with its
   * extension.
   */
  MODULE_AMBIGUOUS: ['warn', 'node', 'always'],
  /**
   * One of your listeners for nodes, global names or process groups has thrown, or its promise was rejected.
   * The node goes on, and still calls the other listeners. Fix the error that the line shows, or catch it in
   * the listener.
   */
  NODE_LISTENER_FAILED: ['error', 'node', 'always'],
  /**
   * This node got its name from another node, and the connection to that node has ended. The other node may
   * now give the name away, so this node makes no more connections. Stop this node, and start another one.
   */
  NODE_NAME_LOST: ['warn', 'node', 'always'],
  /**
   * The node cannot listen on the port `epmd.nodePort`, and listens on another port instead. Nodes that
   * expect it at `epmd.nodePort` cannot find it. Free that port, or give each node its own machine or
   * container.
   */
  NODE_PORT_UNAVAILABLE: ['warn', 'node', 'always'],
  /**
   * A test has injected network faults for a name under which no simulated node has started, so those faults
   * had no effect. Check the spelling, and give `cluster.network` one full name for each side. The simulator
   * writes this line directly to stderr.
   */
  SIM_FAULT_TARGET_UNKNOWN: ['warn', 'node', 'always'],
  /**
   * A program ends while a simulated cluster is still open. Usually the test awaits a promise of the
   * simulation directly, so virtual time stands still: write `await cluster.run(promise)`. If the test has
   * reached its end, call `await cluster.dispose()` there. The simulator writes this line directly to stderr.
   */
  SIM_STILL_OPEN: ['warn', 'node', 'always'],
  /**
   * A JavaScript module that Elixir calls has a source map that would take too much memory, so the map is not
   * loaded. Errors then show lines of the built file. For lines of your sources, build several smaller files.
   * This line goes to Elixir's `Logger`.
   */
  SOURCE_MAP_TOO_LARGE: ['warn', 'node', 'always'],
  /**
   * The node has started with `strict` under `NODE_ENV=production`. A strict node is slower, fails handlers
   * and tasks where another node only warns, and does not stop crash loops. Set the option `strict` and the
   * variable `BEAMISH_STRICT` only in development and in tests.
   */
  STRICT_IN_PRODUCTION: ['warn', 'node', 'always'],
  /**
   * The plugin in `beamish/vite` could not offer your sources to Elixir through Vite's development server.
   * Fix the error that the line shows, check that the plugin can write to its output folder, and restart
   * Vite. This line goes to Vite's log.
   */
  VITE_SOURCES_UNAVAILABLE: ['error', 'node', 'always'],
  /**
   * The thread of the option `watchdog` has failed, so the log no longer reports code that blocks the event
   * loop. The node itself goes on. Check that the program may start worker threads, and restart it.
   */
  WATCHDOG_FAILED: ['error', 'node', 'always'],
} as const satisfies Readonly<Record<string, WarningRule>>;
