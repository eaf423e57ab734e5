/**
 * Run by `small-heap.deep.spec.ts` with a small heap. It calls each of so many keys once. Unless the keys
 * are spared, it repeats a refused call until it is answered.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { entity, memory, startNode } from '../../../../../src/index.ts';

const [kind, count] = [process.argv[2], Number(process.argv[3])];
const idleTimeout = kind === 'spared' ? Number.POSITIVE_INFINITY : 300_000;
const Item = entity('item', { state: { n: 0 }, idleTimeout }, () => {
  // The budget cannot see these 100 KB.
  const cache = new Array(12_500).fill(0);
  return { size: () => cache.length };
});
const options = { name: 'heap@127.0.0.1', cookie: 'heap', epmd: { mode: 'off' }, log: 'silent' } as const;
const node = await startNode({ ...options, entities: [Item], storage: memory() });
const result = { answered: 0, refused: 0 };
for (let at = 0; at < count; at += 1)
  try {
    await node.client(Item(`${at}`), { timeout: 600_000 }).size();
    result.answered += 1;
  } catch (error) {
    if (error.mayHaveRun !== false) throw error;
    result.refused += 1;
    if (kind !== 'spared') at -= await sleep(100, 1);
  }
console.log(JSON.stringify(result));
process.exit(0);
