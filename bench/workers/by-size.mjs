/** Measures the same operation on keys of several sizes. Each size has its own database. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { entity, sqlite, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase, used } from './database.mjs';

const TURNS = 10;
const WARM_UP_TURNS = 2;
const BATCH = 2_000;

export const anyBelow = (size) => Math.floor(Math.random() * size);

/** Returns the costs of one call of `act`. The sizes take turns. */
export async function compare({ kind, sizes, bin }, { setup, act, callsPerTurn }) {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-sizes-'));
  const database = kind === 'postgres' ? await startDatabase(bin, folder) : undefined;
  const entities = sizes.map((size) => {
    const storage = database
      ? postgres(database.url, { schema: `of${size}` })
      : sqlite(join(folder, `${size}`));
    return entity(`of${size}`, { state: {}, storage }, setup);
  });
  const node = await startNode({ listen: { host: '127.0.0.1' }, epmd: { mode: 'off' }, entities });
  const clients = entities.map((Kind) => node.client(Kind('k'), { timeout: 60_000 }));
  for (const [at, size] of sizes.entries())
    for (let from = 0; from < size; from += BATCH) await clients[at].fill(from, Math.min(size, from + BATCH));
  // Otherwise the work of autovacuum for the new rows would count for any call.
  await database?.pool.query('VACUUM ANALYZE');
  const now = async () => ({ ...(await used(database)), waitUs: 1_000 * performance.now() });
  const result = {};
  for (let turn = -WARM_UP_TURNS; turn < TURNS; turn += 1)
    for (const [at, size] of sizes.entries()) {
      const before = await now();
      for (let count = 0; count < callsPerTurn; count += 1) await act(clients[at], size);
      for (const [unit, value] of turn < 0 ? [] : Object.entries(await now()))
        result[unit + size] = (result[unit + size] ?? 0) + (value - before[unit]) / TURNS / callsPerTurn;
    }
  await node.stop();
  await database?.stop();
  rmSync(folder, { recursive: true });
  return result;
}
