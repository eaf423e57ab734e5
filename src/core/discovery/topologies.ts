/** Checks the option `discovery` of a node: one strategy, or several strategies and topologies by name. */

import { checkFunction, checkKeys, isPlain, showWord, wrongOption } from '../checks.ts';
import type { Strategy, Topology } from './strategy.ts';

type Topologies = Readonly<Record<string, Strategy | Topology>>;

export function checkDiscovery(option: string, given: Strategy | Topologies = {}): Topologies {
  refuseStorage(option, given);
  const topologies = isStrategy(given) ? { [given.kind]: given } : given;
  if (!isPlain(topologies))
    throw wrongOption(
      option,
      'a strategy such as gossip(), or strategies by name as in { main: gossip() }',
      showWord(given),
    );
  for (const [name, topology] of Object.entries(topologies)) {
    if (isStrategy(topology)) continue;
    const path = `${option}.${name}`;
    const strategy = (topology as Topology | undefined)?.strategy;
    refuseStorage(path, strategy ?? topology);
    if (!isStrategy(strategy))
      throw wrongOption(path, 'a strategy such as gossip() or hosts([...])', showWord(topology));
    // A topology may be an instance of a class, which `checkOptions` would refuse.
    checkKeys(path, topology, ['strategy', 'connect', 'disconnect', 'listNodes']);
    for (const key of ['connect', 'disconnect', 'listNodes'] as const)
      if (topology[key] !== undefined) checkFunction(`${path}.${key}`, topology[key]);
  }
  return topologies;
}

function refuseStorage(option: string, given: unknown): void {
  const { discovery, save } = (given ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof discovery === 'function' && typeof save === 'function')
    throw wrongOption(option, 'db.discovery()', 'the storage db itself');
}

function isStrategy(value: unknown): value is Strategy {
  return (
    typeof value === 'object' &&
    value !== null &&
    typeof (value as Strategy).kind === 'string' &&
    typeof (value as Strategy).start === 'function'
  );
}
