import { gossip, type Node, type Strategy } from '../../src/index.ts';
import { SeededRandom, SimCluster, type SimClusterOptions } from '../../src/testing/index.ts';

/** A statement that must be true for every seed. Rejects if it is false. */
export type Property = (seed: number) => Promise<void>;

export const replayOf = (seed: number): string => `npm run test:sim -- --seed ${seed}`;

/** Use it with `using`, which ends the cluster even if the property fails. */
export function simulate(seed: number, options: SimClusterOptions = {}): SimCluster & Disposable {
  const cluster = new SimCluster({ ...options, seed, replay: replayOf(seed) });
  return Object.assign(cluster, { [Symbol.dispose]: () => cluster.dispose() });
}

export const randomOf = (seed: number, label: string): SeededRandom => new SeededRandom(seed).fork(label);

export function assert(holds: boolean, what: () => string): asserts holds {
  if (!holds) throw new Error(what());
}

/** Each node has its own machine: `a@a.sim`, `b@b.sim`, … */
export const names = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => {
    const letter = String.fromCharCode(97 + at);
    return `${letter}@${letter}.sim`;
  });

export function strategyOf(seed: number): Strategy {
  const forms = [
    () => gossip(),
    () => gossip({ secret: 'sim' }),
    () => gossip({ secret: 'sim', seal: 'secretbox' }),
    () => gossip({ secret: 'sim', seal: 'secretbox', wire: 'both' }),
  ];
  return forms[seed % forms.length]!();
}

/** `netTickTime` of most properties. With this short time, nodes notice a crash soon. But it is much longer than a handshake. */
export const TICK_MS = 8_000;

/** `a@a.sim/3`: the name of the node, and its creation. */
export const idOf = ({ name, creation }: Node): string => `${name}/${creation}`;
