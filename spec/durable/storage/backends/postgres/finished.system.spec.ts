/** Removed keys that have only receipts: the sweep deletes them, and a process does so where no sweep can. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { shardOf, shardsOf } from '../../../../../src/durable/storage/contract/shards.ts';
import { AS_FINISHED } from '../../../../../src/durable/storage/contract/sweeper.ts';
import * as current from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { APPEND, once, Room, receipt, startRooms, written } from '../../storage-appends.ts';
import { DAY_MS, hostAt, sweep } from '../../sweep-cases.ts';
import { newSchema, storageAt, useServer } from './server.ts';

describe('a finished key in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const heads = async (schema: string) =>
    (await running.server.query(`SELECT FROM ${schema}.absent WHERE bytes IS NOT NULL OR key IS NOT NULL`))
      .length;
  const inDays = (days: number) => Date.now() + days * DAY_MS;

  async function finish(wrap = (storage: current.Storage) => storage) {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const node = await startRooms(wrap(storage));
    await once(node, 'ada', 'add').add();
    await node.client(Room('ada')).remove();
    await node.stop();
    return { schema, storage };
  }

  it('stays until its last receipt has expired on the slowest clock, and keeps its token', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const { token } = await storage.open('room/ada', true);
    const value = written({ isAbsent: true, receipts: [receipt('first', 10), receipt('last', 30)] });
    await storage.save('room/ada', { ...value, ...AS_FINISHED }, token, { ...APPEND, alarm: 30 });
    await sweep(storage, hostAt(40, { slowestClock: async () => ({ ms: 20, hosts: 2 }) }));
    expect(await heads(schema)).toBe(1);
    await sweep(storage, hostAt(40));
    expect(await heads(schema)).toBe(0);
    await storage.save('room/ada', 'again', token, APPEND);
  });

  it('is left alone once it was opened again, so its process can write days later', async () => {
    const { schema, storage } = await finish();
    const { token } = await storage.open('room/ada', true);
    for (const days of [2, 4]) {
      await sweep(storage, hostAt(inDays(days)));
      await running.server.query(`UPDATE ${schema}.absent SET opened_at = opened_at - interval '2 days'`);
    }
    await sweep(storage, hostAt(inDays(6)));
    await storage.save('room/ada', 'again', token, APPEND);
  });

  it('is not a key that never existed, whose process goes on after it has stored a receipt', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const node = await startRooms(storage);
    await once(node, 'ada', 'read').read();
    await sweep(storage, hostAt(inDays(2)));
    expect(await heads(schema)).toBe(1);
  });

  it('is not a removed key whose outbox has a message', async () => {
    const Sender = current.entity('sender', { state: { n: 0 } }, (self) => ({
      leave() {
        self.state.n += 1;
        self.outbox(current.entityAt<{ note(): void }>('unhosted', 'a')).note();
        void self.remove();
      },
    }));
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const node = await current.startNode({
      entities: [Sender],
      storage,
      epmd: { mode: 'off' },
      log: 'error',
    });
    onTestFinished(() => node.stop());
    await node.client(Sender('ada'), { idempotencyKey: 'leave', timeout: 60_000 }).leave();
    await node.stop();
    await sweep(storage, hostAt(inDays(2)));
    expect(await heads(schema)).toBe(1);
  });

  it('gets its alarm on time through a wrapper, which has no sweep', async () => {
    const { schema, storage } = await finish((given) => ({ ...given }));
    expect(await storage.due(shardOf('ada', shardsOf(false)), inDays(1.01))).toEqual(['room/ada']);
    await startRooms({ ...storage }, inDays(1.01));
    await expect.poll(() => heads(schema)).toBe(0);
  });

  it('is deleted a day later by a wrapper that the program has got meanwhile', async () => {
    const { schema, storage } = await finish();
    await startRooms({ ...storage }, inDays(2.01));
    await expect.poll(() => heads(schema)).toBe(0);
  });
});
