/** Keys make their first writes after another real host has claimed their shards. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { entity } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { Nodes } from '../../../../support/nodes.ts';
import { freePort } from '../../../../support/ports.ts';
import { newSchema, useServer } from './server.ts';

const KEYS = Array.from({ length: 20 }, (_, at) => `${at}`);
const PATIENT = { timeout: 40_000 };

describe('a planned move of new keys', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();

  it('fails no call, and loses no save at a stop', { timeout: 120_000 }, async () => {
    const [schema, nodes, gate] = [newSchema(), await Nodes.open(), Promise.withResolvers<void>()];
    onTestFinished(() => {
      gate.resolve();
      return nodes.close();
    });
    let waiting = 0;
    const wait = (): Promise<void> => {
      waiting += 1;
      return gate.promise;
    };
    const WithState = entity('state', { state: { count: 0 } }, (self) => ({
      add: () => wait().then(() => ++self.state.count),
      get: () => self.state.count,
    }));
    const WithOnSave = entity('saved', {}, (self, _key, count: number = 0) => {
      self.onSave(() => count);
      return { add: () => wait().then(() => ++count), get: () => count };
    });
    const optionsOf = async (isHost: boolean) => {
      const storage = postgres(running.server.url, { schema, lease: 10_000 });
      return {
        ...(isHost && { entities: [WithState, WithOnSave], storage }),
        discovery: storage.discovery(),
        epmd: { port: await freePort() },
      };
    };
    const [first, caller] = [
      await nodes.start(await optionsOf(true)),
      await nodes.start(await optionsOf(false)),
    ];
    const keys = KEYS.flatMap((key) => [
      caller.client(WithState(key), PATIENT),
      caller.client(WithOnSave(key), PATIENT),
    ]);
    const added = Promise.all(keys.map((key) => key.add().catch(String)));
    await expect.poll(() => waiting, PATIENT).toBe(keys.length);

    const second = await nodes.start(await optionsOf(true));
    await expect.poll(() => second.nodes(), PATIENT).toContain(first.name);
    const stopped = first.stop({ drain: 60_000 });
    // No shard waits for a handler, which may be calling another key of that shard.
    const claimed = `SELECT FROM ${schema}.shards s JOIN ${schema}.hosts h ON h.id = s.host
      WHERE node = '${second.name}'`;
    await expect.poll(async () => (await running.server.query(claimed)).length, PATIENT).toBe(2 * 1_024);
    gate.resolve();
    expect(await added).toEqual(keys.map(() => 1));
    await stopped;
    const stored = `SELECT FROM ${schema}.states WHERE entity IN ('state', 'saved')`;
    expect(await running.server.query(stored)).toHaveLength(keys.length);
    expect(await Promise.all(keys.map((key) => key.get()))).toEqual(keys.map(() => 1));
  });
});
