/** Finds the name of a node from the options `name` and `namedBy`, the environment and discovery. */

import { isPlain, show, showName, wrongOption } from '../checks.ts';
import { ownHost, waitForAddress } from '../discovery/own-host.ts';
import { checkDiscovery } from '../discovery/topologies.ts';
import { OptionsError } from '../errors.ts';
import { aliveOf, isLongName, isMistyped, isNodeName, MAX_NODE_NAME_CHARACTERS } from '../node-name.ts';
import type { Env } from '../platform/index.ts';
import { Logger } from '../platform/logger.ts';
import { ifSet, tidy } from '../settings.ts';
import type { Start } from './option-table.ts';
import type { CoreOptions } from './options.ts';
import { checkLog } from './resolve-env.ts';

/** @param waits - whether to wait for a network that is still coming up */
export async function defaultHost(
  options: CoreOptions,
  env: Env,
  waits = false,
): Promise<string | undefined> {
  if (!isPlain(options) || options.name !== undefined || options.namedBy !== undefined) return undefined;
  for (const variable of ['BEAMISH_HOST', 'POD_IP']) {
    const host = ifSet(env.host.variable(variable));
    if (host === undefined) continue;
    if (!/^[^\s\p{Cc}@]+$/u.test(host) || isMistyped(host))
      throw wrongOption(
        variable,
        'a host name or an address, without quotes, brackets, commas or a port',
        showName(host),
      );
    return host;
  }
  const topologies = Object.values(checkDiscovery('discovery', options.discovery));
  const strategies = topologies.map((topology) => ('strategy' in topology ? topology.strategy : topology));
  if (waits)
    await waitForAddress(strategies, env, (text) => {
      const level = checkLog('log', tidy(options.log) ?? 'warn', { options, env, ownHost: '' });
      const logger = new Logger(env.log, env.clock, env.host.hostname(), undefined, level);
      logger.report('NETWORK_ADDRESS_MISSING', text);
    });
  return await ownHost(strategies, env.host);
}

export function checkName(option: string, given: string | undefined, start: Start): string {
  const { env, ownHost } = start;
  const { namedBy } = start.options;
  if (namedBy !== undefined)
    return checkUndefinedName(option, given, checkNamedBy('namedBy', namedBy, start), env);
  if (given === undefined) return `beamish-${Buffer.from(env.random.bytes(5)).toString('hex')}@${ownHost}`;
  if (typeof given !== 'string' || !/^[\w-]+(@[^@,\s\p{Cc}]+)?$/u.test(given))
    throw wrongOption(
      option,
      '"a" or "a@host" with letters, digits, "_" and "-" before the "@" and no spaces or commas after it',
      String(given).includes('@') ? showName(given) : show(given),
    );
  if (aliveOf(`${given}@`) === UNDEFINED)
    throw new OptionsError(
      option,
      `${option}: "undefined" asks another node for a name. Set namedBy to that node, or choose another name`,
    );
  const name = given.includes('@') ? given : `${given}@${env.host.hostname().split('.')[0]}`;
  if (name.length > MAX_NODE_NAME_CHARACTERS)
    throw wrongOption(option, `at most ${MAX_NODE_NAME_CHARACTERS} characters`, name.length);
  return name;
}

/** The name of a node that asks another node for its name, as in OTP. */
const UNDEFINED = 'undefined';

export function checkNamedBy(option: string, given: string, { options }: Start): string {
  if (typeof given !== 'string' || !isNodeName(given))
    throw wrongOption(option, 'a node name ("name@host")', show(given));
  if (options.listen !== undefined && options.listen !== false)
    throw new OptionsError('listen', 'listen: a node with namedBy does not listen. Leave this option out');
  if (options.hidden === false)
    throw new OptionsError('hidden', 'hidden: a node with namedBy is hidden. Leave this option out');
  return given;
}

/**
 * Nodes with long names cannot connect to nodes with short names. So the host must be of the same kind as the
 * host in `namedBy`.
 */
function checkUndefinedName(option: string, given: string | undefined, namedBy: string, env: Env): string {
  const isLong = isLongName(namedBy);
  const ownHost = isLong ? '127.0.0.1' : env.host.hostname().split('.')[0];
  const [, host = ownHost] = /^undefined(?:@([^@\s]+))?$/.exec(given ?? UNDEFINED) ?? [undefined, ''];
  const name = `${UNDEFINED}@${host}`;
  if (host !== '' && isLongName(name) === isLong) return name;
  const kind = isLong ? 'long' : 'short';
  throw wrongOption(option, `"undefined@host" with a ${kind} host, as ${namedBy} has`, showName(given));
}
