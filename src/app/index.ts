/**
 * `appNode()`: the one node of an OS process, for apps whose modules are evaluated many times. A dev server
 * evaluates them after each edit, and Next.js once for each bundle, each time with another copy of this
 * package. All copies use the `App` of the copy that comes first.
 */
import { checkFunction, checkPlain } from '../core/checks.ts';
import { shared } from '../core/copies.ts';
import { platformEnv } from '../core/platform/node/index.ts';
import { currentScope } from '../core/platform/scope.ts';
import { simulated } from '../core/platform/simulated.ts';
import { pendingXState } from '../core/platform/xstate.ts';
import { tidy } from '../core/settings.ts';
import type { Node } from '../node.ts';
import type { NodeOptions } from '../options.ts';
import { App, type Evaluation } from './app.ts';

/** By `globalThis` for the real program, and by its environment for each run of a simulated one. */
const apps = shared('apps', () => new WeakMap<object, App>());

/**
 * Returns a function that gives the one node of this OS process. Use it instead of `startNode()` where a dev
 * server or a bundler evaluates your modules more than once, as Next.js and Vite do.
 *
 * ```ts
 * import { appNode, entity, memory } from 'beamish';
 *
 * const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));
 * const getNode = appNode({ entities: [Counter], storage: memory() });
 *
 * const node = await getNode();
 * console.log(await node.client(Counter('a')).add()); // 1
 * await node.stop();
 * ```
 *
 * The first call of the function starts the node. If the start or `setup` fails, the call rejects, and the
 * next one tries again. After `node.stop()`, it gives the stopped node, so that a late request cannot undo a
 * shutdown. Only a new evaluation of `appNode()` leads to a new node then.
 *
 * When `appNode()` is evaluated again, the running node hot-reloads the code:
 * - The keys of each entity that was evaluated again restart as in a move to another node, and `onStop` gets
 *   `'moved'`. Running handlers finish, waiting calls run with the new code, and readers of feeds resume.
 *   The streams of generators end with a `MovedError`. Deferred replies get 5 s, and so does a handler for
 *   which no caller waits.
 * - The node hosts entities that are new in the list, unless they use `postgres()` or `members` above
 *   1, or the list was empty.
 * - What the last `setup` has opened with `serve()` finishes its calls and closes, so browsers reconnect. The
 *   last cleanup runs, and then the new `setup`.
 * - All other options and all storages stay, also `memory()` with its states. After you have changed one of
 *   them, restart the development server.
 *
 * Next.js never evaluates `instrumentation.ts` again, so for hot reload also import your module in
 * `app/layout.tsx`.
 *
 * With `NODE_ENV=production`, the first evaluation stays, and later ones change nothing. Static hosts,
 * serverless functions and `vite preview` cannot run a node, so in production the app needs its own server.
 *
 * @param options - as for `startNode()`
 * @param setup - runs when the node has started, for example to call `serve()`. It may be async, and may
 *   return a cleanup function, which also runs when the node stops. Each is awaited for at most 5 s. A
 *   hot reload does not close a `serve()` that is called later than that: close it in the cleanup
 * @throws OptionsError if `options` is no object or `setup` no function
 */
export function appNode(options: NodeOptions, setup?: (node: Node) => unknown): () => Promise<Node> {
  checkPlain('options', options);
  if (setup !== undefined) checkFunction('setup', setup);
  const evaluation: Evaluation = { options, setup, pendingXState };
  const appHere = (): App => {
    const env = simulated.env?.();
    const program = env ?? globalThis;
    if (!apps.has(program)) {
      const isProduction = tidy((env ?? platformEnv()).host.variable('NODE_ENV')) === 'production';
      apps.set(program, new App(evaluation, isProduction, currentScope()));
    }
    return apps.get(program)!;
  };
  appHere().take(evaluation);
  return () => appHere().node();
}
