import { checkInteger, checkOptions, checkText, isPlain, show, wrongOption } from '../checks.ts';
import { hostOf, isNodeName } from '../node-name.ts';
import { familyOf, isLoopback } from '../platform/address.ts';
import { checkInterval, poll } from './polling.ts';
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
 * Connects to a fixed list of nodes. As long as a node is not connected, it is retried with a growing backoff
 * of at most one minute.
 *
 * ```js
 * const discovery = hosts(['app@10.0.0.5', { name: 'app@10.0.0.6', port: 4370 }]);
 * const node = await startNode({ discovery });
 * ```
 *
 * @param nodes - names, or names with their ports
 * @throws OptionsError if a name, a port or an option has a wrong value
 */
export function hosts(nodes: readonly (string | HostAt)[], options: HostsOptions = {}): Strategy {
  if (!Array.isArray(nodes))
    throw wrongOption('hosts', 'a list of node names such as ["app@10.0.0.5"]', show(nodes));
  const wanted = nodes.map((node, index) => checkHost(`hosts[${index}]`, node));
  checkOptions('hosts', options, ['interval']);
  const intervalMs = checkInterval('hosts.interval', options.interval);
  return {
    kind: 'hosts',
    towards: () => {
      const addresses = wanted.map(({ name }) => hostOf(name));
      const outer = addresses.filter((host) => !isLoopback(host));
      return outer.length === 0 ? addresses[0] : outer.find((host) => familyOf(host) !== undefined);
    },
    start(context) {
      return poll(context, 'hosts', intervalMs, () => {
        for (const { name, ...whereabouts } of wanted)
          context.found(name, 'port' in whereabouts ? { ...whereabouts, certain: true } : undefined);
      });
    },
  };
}

function checkHost(option: string, node: string | HostAt): HostAt | { readonly name: string } {
  const { name, port, host }: Partial<HostAt> = isPlain(node)
    ? checkOptions(option, node, ['name', 'port', 'host'])
    : { name: node };
  if (typeof name !== 'string' || !isNodeName(name))
    throw wrongOption(option, 'a node name such as "app@10.0.0.5"', show(name));
  if (port === undefined && host === undefined) return { name };
  return {
    name,
    port: checkInteger(`${option}.port`, port as number, 1, 65_535),
    ...(host === undefined ? {} : { host: checkText(`${option}.host`, host, 'an address') }),
  };
}
