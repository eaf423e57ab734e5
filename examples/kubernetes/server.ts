/**
 * A node for Kubernetes: it finds the other replicas by DNS, answers probes, and stops without losing a call.
 * `README.md` beside this file explains it.
 */
import { actor, dns, startNode } from 'beamish';

const Prices = actor('prices', () => ({ priceOf: (product: string) => product.length * 100 }));

const node = await startNode({
  name: `shop@${process.env.POD_IP}`,
  discovery: dns({ query: process.env.SERVICE ?? 'shop', basename: 'shop', interval: 1_000 }),
  admin: { host: '0.0.0.0', port: 9464, checks: { others: () => node.nodes().length > 0 } },
  stopOnSignals: { drain: 20_000 },
});
await node.groups.join('prices', node.spawn(Prices));
console.log(`dashboard: ${node.adminUrl}`);
