/** Checks the options `listen` and `epmd`, for the table in `resolve-options.ts`. */

import { checkInteger, showWord, wrongOption } from '../checks.ts';
import { OptionsError } from '../errors.ts';
import { hostOf } from '../node-name.ts';
import { familyOf, findInterface } from '../platform/address.ts';
import { addressElsewhere } from '../platform/advice.ts';
import type { Env } from '../platform/index.ts';
import { ifSet, tidyOptions } from '../settings.ts';
import { checkAddress, checkAll, integer, oneOf, optional, type Start, type Table } from './option-table.ts';
import type { CoreOptions, EpmdOptions, ListenOptions } from './options.ts';

const LISTEN = {
  host: { check: checkListenHost },
  port: { check: optional(integer(0, 65_535)) },
} as const satisfies Table<ListenOptions>;

export const EPMD = {
  mode: { default: 'auto', check: oneOf('auto', 'external', 'embedded', 'off') },
  port: { default: 4369, check: checkMapperPort },
  host: { check: checkMapperHost },
  nodePort: { check: optional(integer(1, 65_535)) },
} as const satisfies Table<EpmdOptions>;

export const listens = ({ listen, namedBy }: CoreOptions): boolean =>
  listen !== false && namedBy === undefined;

/**
 * Other nodes cannot connect to a node that does not listen, so it is hidden unless the options say
 * otherwise.
 */
export const isHidden = (options: CoreOptions): boolean => options.hidden ?? !listens(options);

export function checkListen(option: string, given: CoreOptions['listen'], start: Start) {
  if (given === false || start.options.namedBy !== undefined) return false;
  return checkAll(option, tidyOptions(given ?? {}), LISTEN, start);
}

/** Without this option, a node whose name has an address listens only there. */
function checkListenHost(option: string, given: string | undefined, start: Start): string | undefined {
  if (given !== undefined) return checkAddress(option, given);
  const { name } = start.options;
  const host = name === undefined ? start.ownHost : hostOf(name);
  if (familyOf(host) === undefined) return undefined;
  if (isHere(host, start.env)) return host;
  if (name !== undefined) throw new OptionsError(option, `name: ${addressElsewhere(host)}`);
  // BEAMISH_HOST may be the address of a router that forwards to this machine. Then listen on all interfaces.
  return undefined;
}

/** In some sandboxes, the system cannot list the interfaces. Then we assume that the address is right. */
function isHere(address: string, env: Env): boolean {
  try {
    return findInterface(env.host.interfaces(), address) !== undefined;
  } catch {
    return true;
  }
}

export function checkEpmd(option: string, given: EpmdOptions, start: Start) {
  const epmd = checkAll(option, tidyOptions(given), EPMD, start);
  const { epmd: own, listen } = start.options;
  if (listen && listen.port === epmd.port && epmd.mode !== 'off')
    throw new OptionsError(
      'listen.port',
      `listen.port: ${listen.port} is also the port of the port mapper. Use another one, or 0`,
    );
  // Erlang nodes ask no other port.
  return { ...epmd, isUsualPort: own?.port === undefined };
}

function checkMapperPort(option: string, port: number, { options, env }: Start): number {
  if (options.epmd?.port !== undefined) return checkInteger(option, port, 1, 65_535);
  const variable = 'ERL_EPMD_PORT';
  const text = ifSet(env.host.variable(variable)) ?? String(port);
  const found = /^\d{1,5}$/.test(text) ? Number(text) : 0;
  if (found < 1 || found > 65_535) throw wrongOption(variable, 'a port from 1 to 65535', showWord(text));
  return found;
}

function checkMapperHost(option: string, given: string | undefined, { env }: Start): string | undefined {
  if (given !== undefined) return checkAddress(option, given);
  return ifSet(env.host.variable('ERL_EPMD_ADDRESS'));
}
