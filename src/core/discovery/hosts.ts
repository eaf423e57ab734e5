import { checkInteger, checkOptions, checkText, isPlain, show, showName, wrongOption } from '../checks.ts';
import { hostOf, isMistyped, isNodeName } from '../node-name.ts';
import { familyOf, isLoopback } from '../platform/address.ts';
import { tidy, tidyOptions } from '../settings.ts';
import { pollHosts } from './host-scan.ts';
import { checkInterval } from './polling.ts';
import type { Strategy } from './strategy.ts';

/** Options of `hosts()`. */
export interface HostsOptions {
  /** How often, in ms, the list is checked for nodes that are not connected. @default 5000 */
  readonly interval?: number;
}

/** A node with a known port. No port mapper is asked for it. */
export interface HostAt {
  /** The node's name: `app@10.0.0.5`. */
  readonly name: string;
  /** TCP port where the node accepts connections. */
  readonly port: number;
  /** Address of that port. @default the part of the name after the `@` */
  readonly host?: string;
}

/**
 * Connects to a fixed list of nodes, and retries those that are not connected. For a host without a node
 * name, it asks the port mapper there, and connects to all nodes except hidden Beamish nodes.
 *
 * ```js
 * const discovery = hosts(['app@10.0.0.5', { name: 'app@10.0.0.6', port: 4370 }, '10.0.0.7']);
 * const node = await startNode({ discovery });
 * ```
 *
 * Blank items are ignored, so the list can come from an environment variable, even with a comma at its end:
 *
 * ```ts
 * import { hosts, startNode } from 'beamish';
 *
 * const peers = process.env.PEERS ?? 'shop@127.0.0.1, office@127.0.0.1,';
 * const node = await startNode({ discovery: hosts(peers.split(',')) });
 * await node.stop();
 * ```
 *
 * `hosts()` replaces two strategies of libcluster: for `Epmd`, pass the names, and for `ErlangHosts`, the
 * hosts of `.hosts.erlang`. Their `timeout` is `interval` here.
 *
 * @param nodes - names, names with their ports, or hosts. Write a host without a dot as `{ host: 'db1' }`
 * @throws OptionsError if a name, a port or an option has a wrong value
 */
export function hosts(
  nodes: readonly (string | HostAt | { readonly host: string })[],
  options: HostsOptions = {},
): Strategy {
  if (!Array.isArray(nodes))
    throw wrongOption('hosts', 'a list of node names such as ["app@10.0.0.5"]', show(nodes));
  const wanted = tidy(nodes).map((node, index) => checkHost(`hosts[${index}]`, tidyOptions(node)));
  const named = wanted.filter((one) => typeof one !== 'string');
  const unnamed = wanted.filter((one) => typeof one === 'string');
  checkOptions('hosts', options, ['interval']);
  const intervalMs = checkInterval('hosts.interval', options.interval);
  return {
    kind: 'hosts',
    towards: () => {
      const addresses = wanted.map((one) => (typeof one === 'string' ? one : hostOf(one.name)));
      const outer = addresses.filter((host) => !isLoopback(host));
      return outer.length === 0 ? addresses[0] : outer.find((host) => familyOf(host) !== undefined);
    },
    start(context) {
      const dialled = named.map((one) => ('host' in one && one.host) || hostOf(one.name));
      return pollHosts(context, { kind: 'hosts', intervalMs, named: dialled }, () => {
        for (const { name, ...whereabouts } of named)
          context.found(name, 'port' in whereabouts ? { ...whereabouts, certain: true } : undefined);
        return unnamed;
      });
    },
  };
}

const isDialable = (text: unknown): text is string =>
  typeof text === 'string' && (familyOf(text) !== undefined || /^[\w-]+(\.[\w-]+)*$/.test(text));

/** Returns a string for a host without a node name. */
function checkHost(
  option: string,
  node: string | Partial<HostAt>,
): HostAt | { readonly name: string } | string {
  // A single word is more likely a node name whose host was forgotten.
  if (isDialable(node) && /[.:]|^localhost$/.test(node)) return node;
  const given: Partial<HostAt> = isPlain(node)
    ? checkOptions(option, node, ['name', 'port', 'host'])
    : { name: node };
  const { name, host, port } = given;
  if (name === undefined && port === undefined && isDialable(host)) return host;
  if (typeof name !== 'string' || !isNodeName(name))
    throw wrongOption(
      option,
      `a node name such as "app@10.0.0.5", or a host such as "10.0.0.5" or { host: 'db1' }`,
      show(name ?? node),
    );
  if (host === undefined && isMistyped(name))
    throw wrongOption(
      option,
      'a node name without quotes, brackets, commas or a port (for a port, use { name, port })',
      showName(name),
    );
  if (port === undefined && host === undefined) return { name };
  return {
    name,
    port: checkInteger(`${option}.port`, port as number, 1, 65_535),
    ...(host === undefined ? {} : { host: checkText(`${option}.host`, host, 'an address') }),
  };
}
