/**
 * Finds other nodes and connects to them.
 *
 * Strategies find the names of nodes: `gossip()`, `hosts()`, `dns()`, `kubernetes()`, `epmd()`, or a strategy
 * that a user has written. `Discovery` starts them. If a strategy finds a node that is not connected, the
 * `ConnectQueue` decides when to try to connect, and when to try again. The node itself opens the
 * connections, through functions that `runtime/` passes to `Discovery`.
 *
 * To add a strategy, start from `dns.ts` and export it here and in `src/index.ts`.
 */
export { Discovery } from './discovery.ts';
export { type DnsOptions, dns } from './dns.ts';
export { type EpmdStrategyOptions, epmd } from './epmd.ts';
export { gossip, gossipOptionsOf } from './gossip.ts';
export type { GossipOptions } from './gossip-options.ts';
export { type HostAt, type HostsOptions, hosts } from './hosts.ts';
export { type KubernetesOptions, kubernetes } from './kubernetes.ts';
export type { Strategy, StrategyContext, StrategyHandle, Topology, Whereabouts } from './strategy.ts';
