/** The option `admin` with its checks. The server in `tools/admin/` is loaded only if the option is set. */

import { checkBoolean, checkFunction, checkPlain, checkText, showWord, wrongOption } from './core/checks.ts';
import { OptionsError } from './core/errors.ts';
import { checkAddress, checkAll, integer, type Start, type Table } from './core/runtime/option-table.ts';
import { tidyOptions } from './core/settings.ts';

/**
 * A health check for `/ready`. It fails if it throws, rejects, returns or resolves to `false`, or takes
 * longer than 5 seconds. `/ready` waits for half a second. The result of a slower check counts for the next
 * request.
 */
export type ReadyCheck = () => unknown;

/** The HTTP server for health checks, Prometheus metrics and the dashboard. */
export interface AdminOptions {
  /**
   * The port to listen on; 0 lets the system choose. `node.adminUrl` contains the port.
   *
   * In pm2's cluster mode, all instances share a fixed port, so a health check or a request for metrics
   * reaches any one of them. Give each instance its own port, and probe each port:
   * `9464 + Number(process.env.NODE_APP_INSTANCE ?? 0)`.
   *
   * @default 0
   */
  readonly port?: number;
  /** The address to listen on. Kubernetes and Prometheus need `0.0.0.0` or `::`. @default "127.0.0.1" */
  readonly host?: string;
  /**
   * Further health checks for `/ready`, by name: `{ database: () => pool.query('select 1') }`, or
   * `{ peers: () => node.nodes().length > 0 }`.
   *
   * ```ts
   * import { startNode } from 'beamish';
   *
   * let isLoaded = false;
   * const node = await startNode({ admin: { checks: { catalogue: () => isLoaded } } });
   * const ready = new URL('/ready', node.adminUrl);
   * console.log((await (await fetch(ready)).text()).trim());
   * isLoaded = true;
   * console.log((await (await fetch(ready)).text()).trim());
   * await node.stop();
   * ```
   *
   * ```text
   * catalogue: false
   * ready
   * ```
   *
   * @default none
   */
  readonly checks?: Readonly<Record<string, ReadyCheck>>;
  /**
   * Further host names under which browsers may open the dashboard, besides `localhost` and IP addresses.
   * Needed behind a proxy that passes its own name on: `['ops.example.com']`. The proxy may serve the
   * dashboard under any path that ends with `/`.
   *
   * All pages of that origin can read the token, so do not share the origin with an app that you do not
   * trust. The page sends the token only in a header, but the first request has it in its URL, which the
   * proxy logs. Health checks and metrics need no token, so a proxy that forwards their paths makes them
   * public.
   *
   * @default none
   */
  readonly hosts?: readonly string[];
  /**
   * Whether the dashboard can change the cluster: call methods, restart, stop and kill processes, retry,
   * rerun and cancel runs, mark a stuck call as committed, pause limiters, and drain nodes. Then everybody
   * who has the address in `node.adminUrl` can do this, on all nodes. The log of this node gets a line at
   * `info` for each of these actions.
   *
   * The page asks before each change except a call. If an answer is lost, as after a proxy's timeout, the
   * page says that the change may have been applied.
   *
   * To rerun a failed run, select its key under **Failures**, and press **Rerun**. A rerun repeats every
   * step, so the question names the steps that could have their effect twice, and what other runs of the task
   * and key have done. The rerun is refused if the task has run again by the time you confirm.
   *
   * To retry, cancel or rerun several runs, tick their rows under **Tasks** or **Failures**. **Retry all
   * stuck** and **Rerun all** cover all pages of the list. **Rerun all** leaves out cancelled runs, and runs
   * whose input was not kept. The page then follows each run to one of the outcomes that `beamish tasks
   * --help` explains. After a lost answer, press **Check the outcome**.
   *
   * @default false
   */
  readonly write?: boolean;
}

const ADMIN = {
  port: { default: 0, check: integer(0, 65_535) },
  host: { default: '127.0.0.1', check: checkAddress },
  checks: { default: {}, check: checkReadyChecks },
  hosts: { default: [], check: checkPageHosts },
  write: { default: false, check: checkBoolean },
} as const satisfies Table<AdminOptions>;

export function checkAdmin(option: string, given: AdminOptions, start: Start): Required<AdminOptions> {
  const admin = checkAll(option, tidyOptions(given), ADMIN, start);
  if (start.env.isSimulated)
    throw new OptionsError(option, `${option}: a simulated node has no HTTP server; leave the option out`);
  return admin;
}

function checkReadyChecks(option: string, given: NonNullable<AdminOptions['checks']>) {
  for (const [name, check] of Object.entries(checkPlain(option, given)))
    checkFunction(`${option}.${name}`, check);
  return given;
}

function checkPageHosts(option: string, given: readonly string[]): readonly string[] {
  if (!Array.isArray(given)) throw wrongOption(option, 'an array of names', showWord(given));
  for (const name of given) checkText(option, name, 'a name');
  return given;
}
