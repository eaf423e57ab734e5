/** What reads and feed events cost in an entity with `state`. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { entity, files, memory, sqlite, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase, used } from './database.mjs';
import { serve } from './serve.mjs';

serve({ reads, feed });

function start(entities) {
  return startNode({
    name: 'state@127.0.0.1',
    listen: { host: '127.0.0.1' },
    epmd: { mode: 'off' },
    entities,
  });
}

/** Returns a state whose JSON has about this length. */
function rowsOf(bytes) {
  const rows = [];
  for (let length = 0; length < bytes; length += JSON.stringify(rows.at(-1)).length + 1)
    rows.push({ id: rows.length, name: `item ${rows.length}`, price: 100 + rows.length, isSold: false });
  return { rows };
}

/** Returns operations a second. The kinds take turns, and the first ten turns warm up. */
async function reads() {
  const reader = (name, bytes) =>
    entity(name, { state: { rows: [] }, storage: memory() }, (self) => ({
      fill: () => void Object.assign(self.state, rowsOf(bytes)),
      read: () => self.state.rows.length,
    }));
  const Plain = entity('plain', () => ({ read: () => 0 }));
  const [Small, Large] = [reader('small', 1_000), reader('large', 100_000)];
  const node = await start([Plain, Small, Large]);
  const [plain, small, large] = [Plain, Small, Large].map((kind) => node.client(kind('k')));
  await Promise.all([small.fill(), large.fill()]);
  const state = rowsOf(100_000);
  const kinds = {
    plain: plain.read,
    small: small.read,
    large: large.read,
    json: () => JSON.stringify(state),
  };
  const rates = { plain: 0, small: 0, large: 0, json: 0 };
  for (let turn = -10; turn < 20; turn += 1)
    for (const [name, read] of Object.entries(kinds)) {
      const startMs = performance.now();
      let count = 0;
      for (; performance.now() - startMs < 40; count += 20) for (let at = 0; at < 20; at += 1) await read();
      if (turn >= 0) rates[name] += (1_000 * count) / (performance.now() - startMs) / 20;
    }
  return rates;
}

/**
 * Returns the cost of an event in a full feed. Each event is a write of its own. There are enough to replace
 * the whole long feed, so that compaction counts too.
 */
async function feed({ kind, keeps, bin }) {
  const [events, turns] = [Math.max(...keeps), 20];
  const folder = mkdtempSync(join(tmpdir(), 'beamish-feed-'));
  const database = kind === 'postgres' ? await startDatabase(bin, folder) : undefined;
  const entities = keeps.map((keep) => {
    const storage = database
      ? postgres(database.url, { schema: `keep${keep}` })
      : { sqlite, files }[kind](join(folder, `${keep}`));
    return entity(`chat${keep}`, { state: {}, storage }, (self) => {
      const tokens = self.feed('tokens', { keep });
      return {
        push(count) {
          for (let at = 0; at < count; at += 1) tokens.push({ type: 'text', text: ' word' });
        },
      };
    });
  });
  const node = await start(entities);
  const result = {};
  for (const Chat of entities) await node.call(Chat('k'), 'push', events);
  for (let turn = -1; turn < turns; turn += 1)
    for (const [at, Chat] of entities.entries()) {
      const before = await used(database);
      for (let count = 0; count < events / turns; count += 1) await node.call(Chat('k'), 'push', 1);
      for (const [unit, value] of turn < 0 ? [] : Object.entries(await used(database)))
        result[unit + keeps[at]] = (result[unit + keeps[at]] ?? 0) + (value - before[unit]) / events;
    }
  await node.stop();
  await database?.stop();
  rmSync(folder, { recursive: true });
  return result;
}
