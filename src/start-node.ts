/**
 * `startNode()`. It loads the strict checks and the admin server only if an option asks for them, so that
 * importing the package stays fast.
 */

import type { Env } from './core/platform/index.ts';
import { platformEnv } from './core/platform/node/index.ts';
import { simulated } from './core/platform/simulated.ts';
import { pendingXState } from './core/platform/xstate.ts';
import { defaultHost } from './core/runtime/resolve-name.ts';
import { hasStrictChecks } from './durable/entity/key/strict-hooks.ts';
import { Node } from './node.ts';
import { type NodeOptions, type ResolvedOptions, resolveEnv, resolveOptions } from './options.ts';
import { Runtime } from './runtime.ts';

/**
 * Starts a node. One OS process can have several.
 *
 * Whitespace around a setting, such as a line end or a byte order mark, is ignored in options, variables,
 * flags and files. So are blank items in a list. A blank variable counts as not set, but a blank option or
 * `BEAMISH_COOKIE` is refused. A blank `secret` of `gossip()` without `seal` only logs a warning. Passwords
 * and your data stay as they are. So do the path of a storage that exists and the spaces in the name of a
 * PostgreSQL schema, because states may be stored under them.
 *
 * Under the fake timers of Vitest or Jest, calls still get their answers, while sleeps, retries and timeouts
 * follow the fake clock. Use `memory()`, because fake timers do not wait for a disk. To wait for a task, call
 * a method that returns its `run()`, as in `const done = client.fulfil()`, advance the clock, and then `await
 * done`. For several nodes, or for days of time, use a `SimCluster`.
 *
 * @throws OptionsError if an option is unknown, has a wrong value, or is impossible on this machine
 * @throws NameTakenError if a node with this name already runs on this machine
 * @throws ConnectionError if the node cannot listen, or cannot reach its port mapper
 * @example
 * ```ts
 * import { gossip, startNode } from 'beamish';
 *
 * const node = await startNode({ discovery: gossip() });
 * console.log(`${node.name} runs, and looks for others`);
 * await node.stop();
 * ```
 */
export async function startNode(options: NodeOptions = {}): Promise<Node> {
  // Node.js 24 loads the package, and would fail later with an error that names no cure.
  if (Map.prototype.getOrInsert === undefined)
    throw new Error('Beamish needs Node.js 26, or the latest Bun or Deno. Update your runtime');
  const env = resolveEnv(options, simulated.env?.() ?? platformEnv());
  if (pendingXState() !== undefined) await pendingXState();
  return await startWith(resolveOptions(options, env, await defaultHost(options, env, true)), env);
}

async function startWith(options: ResolvedOptions, env: Env): Promise<Node> {
  if (options.strict && !hasStrictChecks())
    (await import('./durable/entity/strict/index.ts')).installStrictChecks();
  const runtime = new Runtime(options, env);
  const node = new Node(runtime);
  await runtime.start();
  if (options.admin !== undefined)
    try {
      const { startAdmin } = await import('./tools/admin/index.ts');
      const { url, stop } = await startAdmin(node, runtime, options.admin, startWith);
      runtime.adminUrl = url;
      runtime.afterStop = stop;
    } catch (error) {
      await node.stop();
      throw error;
    }
  env.started?.(node);
  return node;
}
