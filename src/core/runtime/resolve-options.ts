/** The defaults and checks of the core's options. `options.ts` says what the options mean. */

import {
  checkBoolean,
  checkFunction,
  checkInteger,
  checkNumber,
  checkPlain,
  isPlain,
  show,
  showWord,
  wrongOption,
} from '../checks.ts';
import { checkCookie, checkOwnCookies, warningFor } from '../cluster/cookies.ts';
import { checkTls } from '../cluster/tls.ts';
import { checkDiscovery } from '../discovery/topologies.ts';
import { checkExports } from '../erlang/exports.ts';
import { OptionsError } from '../errors.ts';
import { checkLimits, DEFAULT_LIMITS } from '../platform/limits.ts';
import type { AroundCall } from '../process/around-call.ts';
import type { AnyActor } from '../process/index.ts';
import { isBlank, tidy } from '../settings.ts';
import {
  type Checked,
  defaultsOf,
  integer,
  oneOf,
  optional,
  type Start,
  type Table,
} from './option-table.ts';
import type { CoreOptions } from './options.ts';
import { checkEnv, checkLog } from './resolve-env.ts';
import { checkName, checkNamedBy } from './resolve-name.ts';
import { checkEpmd, checkListen, EPMD, isHidden, listens } from './resolve-ports.ts';
import { MAX_TIMEOUT_MS, resolveDrain, type StopOptions } from './stop-options.ts';

export const CORE_OPTIONS = {
  name: { check: checkName },
  namedBy: { check: optional(checkNamedBy) },
  cookie: { check: checkOwnCookie },
  cookies: { check: checkCookies },
  authentication: { default: 'cookie', check: oneOf('cookie', 'bound') },
  allow: { check: optional(checkAllow) },
  tls: { check: optional((_, tls: NonNullable<CoreOptions['tls']>) => checkTls(tls)) },
  hidden: { default: false, check: (option, _, { options }) => checkBoolean(option, isHidden(options)) },
  listen: { check: checkListen },
  epmd: { default: { mode: EPMD.mode.default, port: EPMD.port.default }, check: checkEpmd },
  discovery: { check: checkDiscovery },
  actors: { check: checkActors },
  exports: { check: (_, exports) => checkExports(exports) },
  registry: { default: true, check: checkBoolean },
  preventOverlappingPartitions: { default: true, check: checkBoolean },
  netTickTime: { default: 60_000, check: integer(100, MAX_TIMEOUT_MS) },
  netTickIntensity: { default: 4, check: integer(4, 1000) },
  busyWait: { default: 0, check: (option, ms: number) => checkNumber(option, ms, 0, 1000) },
  binaries: { default: 'text', check: oneOf('text', 'bytes') },
  payload: { default: 'msgpack', check: oneOf('msgpack', 'etf') },
  encodeLocal: { default: false, check: checkBoolean },
  limits: { default: DEFAULT_LIMITS, check: checkLimits },
  watchdog: { check: optional(checkWatchdog) },
  stopOnSignals: { check: checkStopOnSignals },
  asyncContext: { check: checkAsyncContext },
  aroundCall: { check: optional((option, hook: AroundCall) => checkFunction(option, hook)) },
  log: { default: 'warn', check: checkLog },
  env: { check: checkEnv },
} as const satisfies Table<CoreOptions>;

/** The defaults of `startNode()` that do not depend on the machine. */
export const DEFAULT_OPTIONS = defaultsOf(CORE_OPTIONS);

export type ResolvedCoreOptions = Omit<Checked<typeof CORE_OPTIONS>, 'env'>;

function checkOwnCookie(option: string, given: CoreOptions['cookie'], { env, options, hasOwnWork }: Start) {
  // A node that does not listen, such as that of a command, can only be meant to connect to others.
  const isClient = !listens(options) && !hasOwnWork;
  const isLone = !isClient && Object.keys(checkDiscovery('discovery', options.discovery)).length === 0;
  /** Whether the cookie file was created just now, so that no other machine has this cookie. */
  let isNew = false;
  let isTemporary = false;
  const fromFile = (): string =>
    env.host.cookie((hasNoFile = false) => {
      isNew = true;
      isTemporary = hasNoFile;
    }, isLone);
  const variable = env.host.variable('BEAMISH_COOKIE');
  // With the cookie file in its place, the node would run all keys alone.
  if (given === undefined && isBlank(variable))
    throw new OptionsError(option, 'cookie: BEAMISH_COOKIE is empty. Fill the variable, or remove it');
  const all = checkOwnCookies(option, given ?? variable ?? fromFile());
  const source = variable === undefined ? 'the cookie file' : 'BEAMISH_COOKIE';
  const isConfigured = (given ?? variable) !== undefined;
  return {
    all,
    isNew,
    isTemporary,
    isConfigured,
    warning: warningFor(given === undefined ? source : option, all),
  };
}

function checkCookies(option: string, given: CoreOptions['cookies'] = {}): ReadonlyMap<string, string> {
  const cookies = new Map<string, string>();
  for (const [key, cookie] of Object.entries(checkPlain(option, given))) {
    const peer = tidy(key);
    if (!/^[^@]+@[^@]+$/.test(peer))
      throw wrongOption(option, 'full node names ("name@host") as keys', showWord(peer));
    cookies.set(peer, checkCookie(`${option}.${peer}`, cookie));
  }
  return cookies;
}

function checkAllow(option: string, given: readonly string[]): readonly string[] {
  if (!Array.isArray(given)) throw wrongOption(option, 'an array of node names and hosts', showWord(given));
  // A list of only blank items is a blank option. As an empty list, it would leave the node alone.
  const entries = given.every(isBlank) ? given : tidy(given);
  for (const [index, entry] of entries.entries())
    if (typeof entry !== 'string' || !/^(?:[^@,\s]+@)?[^@,\s]+$|^[^@,\s]+@$/.test(entry))
      throw wrongOption(
        `${option}[${index}]`,
        'a node name ("a@host"), a host ("host") or a name at any host ("a@")',
        show(entry),
      );
  return [...entries];
}

function checkActors(option: string, given: CoreOptions['actors'] = []): readonly AnyActor[] {
  if (!Array.isArray(given)) throw wrongOption(option, 'an array of actors', showWord(given));
  const names = new Set<string>();
  for (const [index, actor] of given.entries()) {
    const isActor =
      (typeof actor === 'object' || typeof actor === 'function') &&
      typeof actor?.name === 'string' &&
      typeof actor.behave === 'function';
    if (!isActor) throw wrongOption(`${option}[${index}]`, 'an actor()', showWord(actor));
    if (names.has(actor.name))
      throw new OptionsError(
        `${option}[${index}]`,
        `${option}[${index}]: two actors are named "${actor.name}"`,
      );
    names.add(actor.name);
  }
  return given as readonly AnyActor[];
}

function checkWatchdog(option: string, given: number, { env }: Start): number {
  if (env.watchdog === undefined)
    throw new OptionsError(
      option,
      `${option}: the given env has a clock but no watchdog; leave the option out`,
    );
  return checkInteger(option, given, 10, 3_600_000);
}

function checkStopOnSignals(
  option: string,
  given: CoreOptions['stopOnSignals'],
  { env }: Start,
): StopOptions | undefined {
  if (given === undefined || given === false) return undefined;
  if (given !== true && !isPlain(given))
    throw wrongOption(option, 'true, false or { drain }', showWord(given));
  const options = given === true ? {} : given;
  resolveDrain(option, options);
  if (env.stopSignals === undefined)
    throw new OptionsError(
      option,
      `${option}: simulations and worker threads get no signals; leave the option out and call node.stop()`,
    );
  return options;
}

function checkAsyncContext(option: string, given: boolean | undefined, { env }: Start): boolean {
  const isOn = checkBoolean(option, given ?? env.rejections !== undefined);
  if (isOn && env.rejections === undefined)
    throw new OptionsError(
      option,
      `${option}: this runtime does not say which process an unhandled rejection belongs to; leave the option out`,
    );
  return isOn;
}
