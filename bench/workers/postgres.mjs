/** What real nodes ask of PostgreSQL while no state changes. The server counts. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { entity, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase } from './database.mjs';
import { serve } from './serve.mjs';
import { HOST, retry } from './servers.mjs';

/** A node looks for alarms once a minute. */
const IDLE_SECONDS = 60;

serve({ unchanged: withDatabase(unchanged), idle: withDatabase(idle) });

function withDatabase(measure) {
  return async ({ bin }) => {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-postgres-'));
    const database = await startDatabase(bin, folder, 'shared_preload_libraries=pg_stat_statements');
    try {
      await database.pool.query('CREATE EXTENSION pg_stat_statements');
      return await measure(database);
    } finally {
      await database.stop();
      rmSync(folder, { recursive: true });
    }
  };
}

function start(name, url, entities) {
  const storage = postgres(url);
  return startNode({
    name: `${name}@${HOST}`,
    cookie: 'bench',
    listen: { host: HOST },
    epmd: { mode: 'off' },
    entities,
    storage,
    discovery: storage.discovery(),
  });
}

/**
 * `writes` counts the written rows of all tables, except those of the leases and the owners. `saves` counts
 * the saves of keys: an open sets `number` to 0, and a mark with which hosts compare storages is no key.
 */
const COUNT_WRITES = `
  CREATE SEQUENCE writes;
  CREATE SEQUENCE saves;
  CREATE FUNCTION counted() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM nextval(TG_ARGV[0]); RETURN NULL; END';
  CREATE TRIGGER saved AFTER INSERT OR UPDATE ON beamish.states
    FOR EACH ROW WHEN (NEW.entity = 'count' AND NEW.number > 0) EXECUTE FUNCTION public.counted('public.saves');
  DO $$ DECLARE name text; BEGIN
    FOR name IN SELECT tablename FROM pg_tables
      WHERE schemaname = 'beamish' AND tablename NOT IN ('hosts', 'shards')
    LOOP
      EXECUTE format('CREATE TRIGGER counted AFTER INSERT OR UPDATE OR DELETE ON beamish.%I
        FOR EACH ROW EXECUTE FUNCTION public.counted(''public.writes'')', name);
    END LOOP;
  END $$`;

/** Half of 1,000 keys have a saved state. All are read, stop, are read, move, and stop with their node. */
async function unchanged({ url, pool, number }) {
  let [starts, running] = [0, 0];
  const Count = entity('count', { state: { count: 0 }, idleTimeout: 3_000 }, (self) => {
    starts += 1;
    running += 1;
    self.onStop(() => void running--);
    return { read: () => self.state.count, add: () => ++self.state.count };
  });
  const all = (node, method, length) =>
    Promise.all(Array.from({ length }, (_, at) => node.call(Count(`k${at}`), method)));
  const a = await start('a', url, [Count]);
  await all(a, 'read', 1);
  await pool.query(COUNT_WRITES);
  const counts = async () => ({
    starts,
    rows: await number('SELECT last_value FROM writes'),
    saves: await number('SELECT last_value FROM saves'),
  });
  await all(a, 'add', 500);
  const before = await counts();
  if (before.saves !== 500) throw new Error(`500 changed keys have made ${before.saves} saves`);

  await all(a, 'read', 1_000);
  while (running > 0) await sleep(100);
  const b = await start('b', url, [Count]);
  await retry(() => b.nodes().length > 0 || Promise.reject(new Error('the nodes do not find each other')));
  await all(a, 'read', 1_000);
  await a.stop({ drain: 10_000 });
  await all(b, 'read', 1_000);
  await b.stop();
  const after = await counts();
  const more = (name) => after[name] - before[name];
  return { saves: more('saves'), rows: more('rows') / more('starts') };
}

/** Two nodes, each alone with a database. Each entity has a key that has stopped. */
async function idle({ url, pool, number }) {
  const nodes = [];
  for (const length of [1, 50]) {
    const name = `types${length}`;
    await pool.query(`CREATE DATABASE ${name}`);
    const entities = Array.from({ length }, (_, at) =>
      entity(`type${at}`, { state: { count: 0 }, idleTimeout: 1_000 }, (self) => ({
        add: () => ++self.state.count,
      })),
    );
    const node = await start(name, url.replace(/\w+$/, name), entities);
    await Promise.all(entities.map((Type) => node.call(Type('k'), 'add')));
    nodes.push(node);
  }
  await sleep(5_000);
  await pool.query('SELECT pg_stat_statements_reset()');
  await sleep(1_000 * IDLE_SECONDS);
  const statements = (name) =>
    number(
      `SELECT sum(calls) FROM pg_stat_statements JOIN pg_database ON oid = dbid WHERE datname = '${name}'`,
    );
  const [one, fifty] = await Promise.all([statements('types1'), statements('types50')]);
  await Promise.all(nodes.map((node) => node.stop()));
  return { one: one / IDLE_SECONDS, fifty: fifty / IDLE_SECONDS };
}
