import { checkBoolean, checkOneOf, checkOptions, checkText } from '../checks.ts';
import { hostOf } from '../node-name.ts';
import { tidyOptions } from '../settings.ts';
import { checkBasename, pollHosts } from './host-scan.ts';
import { checkInterval } from './polling.ts';
import type { Strategy } from './strategy.ts';

/** Options of `dns()`. */
export interface DnsOptions {
  /**
   * DNS name to look up, such as the name of a Kubernetes headless service. A short
   * name such as `shop` can belong to a search domain of the system.
   */
  readonly query: string;
  /**
   * The part of the node names before the `@`. With a regular expression, the port mapper of each address is
   * asked for its nodes, and those that match are used. Hidden Beamish nodes are left out. Omit this option
   * where the names change with each deploy, as on Fly.io.
   * @default all nodes that the port mappers list
   */
  readonly basename?: string | RegExp;
  /**
   * Which DNS records lead to the nodes. `"addresses"`: A and AAAA records, for nodes called
   * `basename@address`. If there are both, a node with an IPv4 address in its name uses only A records, and a
   * node with an IPv6 address only AAAA records. `"services"`: SRV records, for nodes called
   * `basename@target`, or `basename@address` with an address of the target. @default "addresses"
   */
  readonly records?: 'addresses' | 'services';
  /** Interval between two lookups, in ms. @default 5000 */
  readonly interval?: number;
  /**
   * Whether to disconnect nodes whose record is gone, as libcluster does. DNS servers sometimes leave out
   * some records of an answer, and then this closes working connections. @default false
   */
  readonly disconnectRemoved?: boolean;
}

/**
 * Polls a DNS name, and finds the nodes at each of its records.
 *
 * ```js
 * const discovery = dns({ query: 'shop.default.svc.cluster.local', basename: 'shop' });
 * const node = await startNode({ name: `shop@${process.env.POD_IP}`, discovery });
 * ```
 *
 * A lookup that fails is counted (`dns.failed`) and repeated after the interval. This is usual in
 * Kubernetes: the name of a service does not exist while the service has no ready pod. That is an answer, and
 * a starting node goes on. After a timeout or `SERVFAIL`, it asks again within 2 seconds, and takes no keys
 * for up to 30 seconds.
 *
 * It replaces these strategies of libcluster, and dns_cluster. In all of them, `polling_interval` is
 * `interval` here, and `resolver` is the node's `env.resolver`.
 *
 * - `DNSPoll`: `query` stays, and `node_basename` is `basename`.
 * - `Kubernetes.DNS`: `service` is `query`, and `application_name` is `basename`.
 * - `Kubernetes.DNSSRV`: set `records: 'services'` and `query: 'SERVICE.NAMESPACE.svc.cluster.local'`.
 *   `application_name` is `basename`.
 * - `Rancher`: `query` is the service's name, and `node_basename` is `basename`.
 * - `DNSCluster`: use one `dns()` for each query, where `{basename, query}` gives these two options.
 *   `interval` stays, `resource_types: [:srv]` is `records: 'services'`, and `connect_timeout` is the node's
 *   `limits.setupMs`.
 *
 * @throws OptionsError if an option has a wrong value
 */
export function dns(options: DnsOptions): Strategy {
  options = tidyOptions(options);
  checkOptions('dns', options, ['query', 'basename', 'records', 'interval', 'disconnectRemoved']);
  const { basename, records = 'addresses', disconnectRemoved = false } = options;
  const query = checkText('dns.query', options.query, 'a DNS name');
  checkBasename('dns.basename', basename);
  checkOneOf('dns.records', records, ['addresses', 'services']);
  checkBoolean('dns.disconnectRemoved', disconnectRemoved);
  const intervalMs = checkInterval('dns.interval', options.interval);
  return {
    kind: 'dns',
    start: (context) =>
      pollHosts(context, { kind: 'dns', intervalMs, basename, disconnectRemoved }, async () => {
        const { env, self } = context;
        if (records === 'addresses') return await env.resolver.addresses(query, hostOf(self.name));
        return (await env.resolver.services(query)).map(({ host }) => host.replace(/\.$/, ''));
      }),
  };
}
