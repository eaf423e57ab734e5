import type { Host } from '../platform/index.ts';
import { atom } from '../term/atom.ts';
import { type Tuple, tuple } from '../term/tuple.ts';
import { atomName } from './erlang-error.ts';

/**
 * Answers `erlang:memory/0,1` in bytes. As in Erlang, `total` is the sum of `processes` and `system`. Here,
 * `processes` is the heap of the JavaScript engine, and `system` is all other memory of the program.
 */
export function memory(host: Host, ...args: readonly unknown[]): unknown {
  const { residentBytes, heapBytes, heapUsedBytes, externalBytes } = host.memory();
  const total = Math.max(residentBytes, heapBytes + externalBytes);
  const sizes: Readonly<Record<string, number>> = {
    total,
    processes: heapBytes,
    processes_used: heapUsedBytes,
    system: total - heapBytes,
    atom: 0,
    atom_used: 0,
    binary: externalBytes,
    code: 0,
    ets: 0,
  };
  const size = (item: unknown): Tuple => tuple(item, sizes[atomName(item, Object.keys(sizes))]);
  if (args.length === 0) return Object.keys(sizes).map((name) => size(atom(name)));
  const [items] = args;
  return Array.isArray(items) ? items.map(size) : size(items).at(1);
}
