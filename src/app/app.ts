/**
 * The node of `appNode()`. Evaluations say what is wanted, and one run of `#catchUp` at a time gets there: it
 * starts the node, gives it the newest entities, and runs the newest setup. So edits may come at any time.
 */

import { messageOf } from '../core/errors.ts';
import type { WarningCode } from '../core/platform/logger.ts';
import type { Scope } from '../core/platform/scope.ts';
import { atMost } from '../core/platform/wait.ts';
import { describeThrown } from '../core/process/index.ts';
import type { Pages } from '../core/runtime/index.ts';
import { type Node, runtimeOf } from '../node.ts';
import type { NodeOptions } from '../options.ts';
import type { Runtime } from '../runtime.ts';
import { startNode } from '../start-node.ts';
import { checkEdits, clashOf, takeEdits } from './edits.ts';

/** How long a setup or a cleanup is awaited. One that awaits the node would wait for itself. */
const HOOK_MS = 5_000;
/** How long the calls of browsers may take before the cleanup closes their connections. */
const DRAIN_MS = 5_000;

/** One call of `appNode()`. */
export interface Evaluation {
  readonly options: NodeOptions;
  readonly setup: ((node: Node) => unknown) | undefined;
  /** Of the copy of this package that has made the entities. */
  readonly pendingXState: () => Promise<unknown> | undefined;
}

interface Running {
  readonly node: Node;
  readonly runtime: Runtime;
  readonly first: Evaluation;
  /** Whose entities the node runs. */
  taken: Evaluation;
  /** Undefined before a setup, and after its failure or its cleanup. */
  setUp?: { readonly by: Evaluation; readonly result: Promise<unknown>; pages: readonly Pages[] } | undefined;
  /** Whether the last setup is being ended. That may wait for calls which ask for the node. */
  isClosing?: boolean;
  readonly warnings: Set<string>;
}

export class App {
  #wanted: Evaluation;
  readonly #isProduction: boolean;
  /** The node must not inherit the `AsyncLocalStorage` stores of the request that happens to start it. */
  readonly #scope: Scope;
  #running: Running | undefined;
  #work: Promise<Node> | undefined;
  /** The stop of a node that a new evaluation has left behind. */
  #stopping: Promise<void> | undefined;
  /** What a second app has done to the first, until a node has logged it. */
  #clash: string | undefined;

  constructor(first: Evaluation, isProduction: boolean, scope: Scope) {
    this.#wanted = first;
    this.#isProduction = isProduction;
    this.#scope = scope;
  }

  take(evaluation: Evaluation): void {
    const runtime = this.#running?.runtime;
    if (runtime?.stopped === undefined) {
      this.#clash ??= clashOf(this.#wanted.options, evaluation.options, this.#isProduction);
      this.#warnOfClash();
    }
    if (this.#isProduction) return;
    this.#wanted = evaluation;
    if (runtime?.stopped !== undefined) {
      this.#stopping = runtime.stopped;
      this.#running = undefined;
    } else if (runtime !== undefined)
      Promise.all([this.node(), this.#work]).catch((error: unknown) => {
        if (evaluation === this.#wanted)
          runtime.logger.report(
            'APP_RELOAD_FAILED',
            `appNode() cannot take the new code: ${describeThrown(error)}`,
            { thrown: error },
          );
      });
  }

  node(): Promise<Node> {
    const running = this.#running;
    if (running?.isClosing) return this.#scope.run(() => this.#takeCode(running));
    this.#work ??= this.#scope.run(() => this.#catchUp());
    return this.#work;
  }

  async #catchUp(): Promise<Node> {
    // The module that has called `appNode()` finishes first, and `#work` is set.
    await this.#stopping;
    for (;;) {
      const wanted = this.#wanted;
      const [outcome] = await Promise.allSettled([this.#reach(wanted)]);
      if (wanted !== this.#wanted) continue;
      this.#work = undefined;
      if (outcome.status === 'rejected') throw outcome.reason;
      return outcome.value;
    }
  }

  async #reach(wanted: Evaluation): Promise<Node> {
    await this.#stopping;
    const running = this.#running;
    if (running === undefined) return await this.#start(wanted);
    const node = await this.#takeCode(running);
    const { runtime, setUp } = running;
    if (runtime.stopped !== undefined || setUp?.by === wanted) return node;
    running.isClosing = true;
    await Promise.all((setUp?.pages ?? []).map((pages) => pages.drain(DRAIN_MS)));
    await cleanUp(running);
    running.isClosing = false;
    if (runtime.stopped === undefined) await runSetup(running, wanted);
    return node;
  }

  async #takeCode(running: Running): Promise<Node> {
    const wanted = this.#wanted;
    await wanted.pendingXState();
    if (running.runtime.stopped === undefined && running.taken !== wanted)
      await checkEdits(running.runtime, wanted.options);
    if (wanted !== this.#wanted) return await this.#takeCode(running);
    const { node, runtime, first, taken } = running;
    if (runtime.stopped !== undefined || taken === wanted) return node;
    for (const what of takeEdits(runtime, first.options, taken.options, wanted.options))
      warnOnce(
        running,
        'APP_RESTART_NEEDED',
        `${what}, and a running node cannot follow that. Restart the server`,
      );
    running.taken = wanted;
    return node;
  }

  async #start(first: Evaluation): Promise<Node> {
    await first.pendingXState();
    const node = await startNode(first.options);
    const running: Running = { node, runtime: runtimeOf(node), first, taken: first, warnings: new Set() };
    running.runtime.beforeStop = () => cleanUp(running);
    try {
      await runSetup(running, first);
    } catch (error) {
      // Nobody has this node, so nobody else could stop it.
      await node.stop();
      throw error;
    }
    this.#running = running;
    this.#warnOfClash();
    return node;
  }

  #warnOfClash(): void {
    if (this.#running === undefined || this.#clash === undefined) return;
    warnOnce(
      this.#running,
      'APP_NODE_DUPLICATE',
      `${this.#clash}, because an OS process has only one. List all entities in one appNode()`,
    );
    this.#clash = undefined;
  }
}

function warnOnce({ runtime, warnings }: Running, code: WarningCode, text: string): void {
  if (!warnings.has(text)) runtime.logger.report(code, text);
  warnings.add(text);
}

async function runSetup(running: Running, by: Evaluation): Promise<void> {
  const { node, runtime } = running;
  const before = new Set(runtime.pages);
  const ownPages = (): Pages[] => [...runtime.pages].filter((pages) => !before.has(pages));
  const setUp = { by, result: (async () => by.setup?.(node))(), pages: [] as Pages[] };
  running.setUp = setUp;
  try {
    await awaitHook(runtime, 'setup', setUp.result);
    setUp.pages = ownPages();
  } catch (error) {
    running.setUp = undefined;
    // The next setup needs their paths.
    for (const pages of ownPages()) pages.close();
    throw error;
  }
}

async function cleanUp(running: Running): Promise<void> {
  const { runtime, setUp } = running;
  if (setUp === undefined) return;
  running.setUp = undefined;
  for (const pages of setUp.pages) pages.close();
  const cleaned = setUp.result.then(
    (cleanup) => (typeof cleanup === 'function' ? cleanup() : undefined),
    () => {},
  );
  await awaitHook(runtime, 'cleanup', cleaned).catch((error: unknown) =>
    runtime.logger.report('APP_HOOK_FAILED', `the cleanup of appNode() failed: ${describeThrown(error)}`, {
      thrown: error,
    }),
  );
}

/** Rejects if the hook fails in time. A later failure is logged. */
async function awaitHook({ env, logger }: Runtime, hook: string, result: Promise<unknown>): Promise<void> {
  let hasEnded = false;
  const ended = result.finally(() => {
    hasEnded = true;
  });
  await atMost(env.clock, HOOK_MS, ended);
  if (hasEnded) return void (await ended);
  logger.report(
    'APP_HOOK_TIMEOUT',
    `the ${hook} of appNode() has not finished after ${HOOK_MS / 1000} s, so the app goes on without it. Check what it awaits: it must not wait for the function that appNode() returns`,
  );
  ended.catch((error: unknown) =>
    logger.report('APP_HOOK_FAILED', `the ${hook} of appNode() failed: ${messageOf(error)}`, {
      thrown: error,
    }),
  );
}
