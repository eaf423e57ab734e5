/**
 * The HTTP server of one node, for the option `admin`: `/live` and `/ready` for load balancers and container
 * platforms, `/metrics` for Prometheus, and the dashboard at `/`. `start-node.ts` loads this folder only if
 * the option is set.
 */

import type { AdminOptions, ReadyCheck } from '../../admin-options.ts';
import { ConnectionError, messageOf } from '../../core/errors.ts';
import { plainText } from '../../core/plain-text.ts';
import type { Clock } from '../../core/platform/clock.ts';
import { atMost, within } from '../../core/platform/wait.ts';
import type { Node } from '../../node.ts';
import type { Runtime } from '../../runtime.ts';
import { checkingNode, type StartNode } from '../doctor/checking-node.ts';
import { Dashboard, type DashboardOptions } from './dashboard/index.ts';
import { Metrics } from './metrics.ts';
import { type Page, serve } from './server.ts';

/** The server waits at most this long for the first check of the storages. */
const FIRST_CHECK_MS = 10_000;
/** `/ready` waits this long for the user's checks. Kubernetes gives up after one second. */
const ANSWER_MS = 500;
/** A check that takes longer has failed. */
const CHECK_MS = 5_000;
const OPEN_METRICS = 'application/openmetrics-text; version=1.0.0; charset=utf-8';

interface AdminServer {
  /** The address of the page `/`, with the token that this page requires. */
  readonly url: string;
  stop(): Promise<void>;
}

/** @throws ConnectionError if the port cannot be opened */
export async function startAdmin(
  node: Node,
  runtime: Runtime,
  options: Required<AdminOptions>,
  start: StartNode,
): Promise<AdminServer> {
  const { checks, hosts, write } = options;
  const { env, logger } = runtime;
  // Otherwise `/ready` could say yes for a database that cannot be read.
  if (runtime.entities !== undefined)
    await atMost(env.clock, FIRST_CHECK_MS, runtime.entities.firstStorageCheck());
  const metrics = new Metrics(runtime);
  const failed = (message: string): void => void logger.report('ADMIN_SERVER_FAILED', `admin ${message}`);
  const log = (line: string): void => logger.info('node', `the dashboard ${line}`);
  const dashboard = new Dashboard({
    node,
    env,
    hosts,
    write,
    log,
    failed,
    program: checkingNode(runtime, start),
  });
  const failures = Object.entries(checks).map(([name, check]) => failureOf(name, check, env.clock));
  const pages: Readonly<Record<string, Page>> = {
    '/live': () => ({ status: 200, body: 'live\n' }),
    '/ready': async () => {
      const failed = await Promise.all(failures.map((failure) => failure()));
      const reasons = [...runtime.notReady, ...failed.filter((failure) => failure !== '')];
      if (reasons.length === 0) return { status: 200, body: 'ready\n' };
      const lines = reasons.map((reason) => `${plainText(reason).replaceAll('\n', ' ')}\n`);
      return { status: 503, body: lines.join('') };
    },
    '/metrics': async () => ({ status: 200, type: OPEN_METRICS, body: await metrics.text() }),
    ...dashboard.pages,
  };
  try {
    const server = await serve(options, pages, failed);
    return {
      url: dashboard.urlAt(server),
      stop: async () => {
        metrics.stop();
        await dashboard.stop();
        await server.stop();
      },
    };
  } catch (cause) {
    metrics.stop();
    const text = `admin ${messageOf(cause)}. Choose another admin.port or admin.host`;
    throw new ConnectionError(text, { cause });
  }
}

/**
 * Serves only the dashboard, without probes and metrics, for `beamish dashboard`.
 * @throws ConnectionError if the port cannot be opened
 */
export async function serveDashboard(
  address: { readonly host: string; readonly port: number },
  options: DashboardOptions,
): Promise<AdminServer> {
  const dashboard = new Dashboard(options);
  const server = await serve(address, dashboard.pages, options.failed).catch((error) => {
    dashboard.stop();
    throw error;
  });
  return {
    url: dashboard.urlAt(server),
    stop: async () => {
      await dashboard.stop();
      await server.stop();
    },
  };
}

/**
 * Returns a function that runs a check of the user. It returns why the check has failed, or an empty text. If
 * the result comes after `ANSWER_MS`, it counts for the next request.
 */
function failureOf(name: string, check: ReadyCheck, clock: Clock): () => Promise<string> {
  let last: string | undefined;
  const none = (timeoutMs: number) => ({
    clock,
    timeoutMs,
    late: () => new Error(`no result within ${timeoutMs} ms`),
  });
  const run = async (): Promise<string> => {
    try {
      const result = await within([], async () => await check(), none(CHECK_MS));
      return result === false ? `${name}: false` : '';
    } catch (error) {
      return `${name}: ${messageOf(error)}`;
    }
  };
  return async () => {
    const running = run();
    try {
      const failure = await within([], () => running, none(ANSWER_MS));
      last = undefined;
      return failure;
    } catch (error) {
      running.then((failure) => {
        last = failure;
      });
      return last ?? `${name}: ${messageOf(error)}`;
    }
  };
}
