import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import { serve } from './serve.mjs';

const SHARDS = 1_024;

// The package does not export the class, and `tsx` would add a cost to each closure.
const source = fileURLToPath(new URL('../../src/entity/placement/coordinator.ts', import.meta.url));
const [{ text }] = buildSync({
  entryPoints: [source],
  bundle: true,
  format: 'esm',
  write: false,
}).outputFiles;
const { Coordinator } = await import(`data:text/javascript,${encodeURIComponent(text)}`);

serve({ idle });

/**
 * Returns the processor time, in milliseconds, that a coordinator needs for one second of an idle cluster: one
 * report of each host. The hosts begin without shards, and take what the coordinator gives them.
 */
function idle({ nodes, types, seconds }) {
  const names = Array.from({ length: nodes }, (_, at) => `app@10.0.0.${at}`);
  const coordinator = new Coordinator('id', 0);
  const hosts = names.map((host) => ({
    host,
    table: '',
    // As after a short report, the lists stay the same objects while they do not change.
    neighbours: JSON.parse(JSON.stringify(names.filter((other) => other !== host))),
    entities: Object.fromEntries(
      Array.from({ length: types }, (_, at) => [
        `type${at}`,
        { shards: SHARDS, version: 1, standing: 'steady', owned: [], giving: [], given: [] },
      ]),
    ),
  }));
  let number = 0;
  const second = () => {
    number += 1;
    const nowMs = number * 1_000;
    const around = { nowMs, heard: hosts[0].neighbours, lostAtMs: -60_000, mayGrow: false };
    for (const one of hosts) {
      const { leases, take, give, table } = coordinator.renew(
        {
          host: one.host,
          creation: 1,
          number,
          weight: 1,
          isLeaving: false,
          isExpired: false,
          partSize: nodes,
          coordinator: names[0],
          coordinatorMs: nowMs,
          neighbours: one.neighbours,
          entities: one.entities,
          table: one.table,
          part: { id: 'part', ageMs: nowMs },
        },
        around,
      );
      if (!(leases.type0 > 0) || give.length > 0) throw new Error(`${one.host} cannot keep its shards`);
      if (table !== undefined) one.table = table.version;
      if (take.type0?.length > 0) for (const type in take) one.entities[type].owned.push(...take[type]);
    }
  };
  for (let left = 10; left > 0; left -= 1) second();
  const before = process.cpuUsage();
  for (let left = seconds; left > 0; left -= 1) second();
  const { user, system } = process.cpuUsage(before);
  const owned = hosts.flatMap(({ entities }) => entities.type0.owned);
  if (owned.length !== SHARDS || new Set(owned).size !== SHARDS)
    throw new Error('not each shard has one owner');
  return (user + system) / 1_000 / seconds;
}
