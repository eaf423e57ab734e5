/** Keys whose state, feeds or receipts are too large for one statement, or for the buffers of a socket. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { inspectionOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import type { Appended, StoredEvent } from '../../../../../src/durable/storage/formats/appended.ts';
import { FencedError, memory, type Storage, states } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { APPEND, receipt, written } from '../../storage-appends.ts';
import { wholeValue } from '../../whole-value.ts';
import { DETAILS, fill, impatientAt, newSchema, storageAt, useServer } from './server.ts';

const KEY = 'room/1';
const FAR_MS = 4e12;

const eventsOf = (feed: number, count: number, bytes: number): StoredEvent[] =>
  Array.from({ length: count }, (_, at) => [feed, at + 1, randomBytes(bytes / 2).toString('hex')]);
const receiptsOf = (count: number) =>
  Array.from({ length: count }, (_, at) => receipt(`id${at}`, FAR_MS + at));

async function holdingValue<S extends Storage>(storage: S, value: Appended): Promise<S> {
  await storage.save(KEY, value, (await storage.open(KEY)).token, DETAILS);
  return storage;
}

/** A failure does not print megabytes. */
const expectSame = (one: unknown, other: unknown): void =>
  expect(JSON.stringify(one) === JSON.stringify(other)).toBe(true);

describe('postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();

  /** Returns a storage that waits for `work` before each statement. */
  async function interruptedAt(schema: string, work: (statement: number) => unknown): Promise<Storage> {
    const pool = new pg.Pool({ connectionString: running.server.url });
    onTestFinished(() => pool.end());
    const storage = storageAt(pool, { schema });
    await storage.keys('none');
    const take = pool.connect.bind(pool);
    let statements = 0;
    pool.connect = async (done) => {
      await work(++statements);
      take(done);
    };
    return storage;
  }

  // Other systems have no TCP_USER_TIMEOUT.
  it.runIf(process.platform === 'linux')(
    'frees a key whose node freezes while it is sent its state',
    async () => {
      const [schema, sockets] = [newSchema(), [] as Socket[]];
      const storage = storageAt(running.server.url, { schema, timeout: 30_000 });
      await fill(storage, [KEY], 'x'.repeat(12_000_000));
      const network = createServer((client) => {
        const server = connect(running.server.port, '127.0.0.1');
        for (const socket of [client, server]) sockets.push(socket.on('error', () => {}));
        client
          .pipe(server)
          .on('data', (bytes) => (server.bytesRead > 50_000 ? server.pause() : client.write(bytes)));
      });
      await once(network.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => {
        network.close();
        for (const socket of sockets) socket.destroy();
      });
      const url = `postgres://postgres@127.0.0.1:${(network.address() as AddressInfo).port}/postgres`;
      await expect(storageAt(url, { schema, timeout: 3_000 }).open(KEY)).rejects.toThrow('no answer');
      expect(((await storage.open(KEY)).state as string).length).toBe(12_000_000);
    },
  );

  it.each([
    [
      'a feed of 50 MB',
      () => ({ firsts: [1, 1], events: [...eventsOf(0, 10_000, 5_000), ...eventsOf(1, 2, 700_000)] }),
    ],
    ['200,000 receipts', () => ({ events: eventsOf(0, 100, 1_000), receipts: receiptsOf(200_000) })],
  ])('copies, opens and shows a key with %s, which takes longer than the timeout', async (_, lists) => {
    const [schema, value] = [newSchema(), written({ state: 1, ...lists() })];
    const source = await holdingValue(memory(), value);
    await storageAt(running.server.url, { schema }).keys('none');
    const storage = await impatientAt(running.bouncer.url, { schema, timeout: 1_000 });
    expect(await states(source).copy(storage)).toMatchObject({ copied: 1, failed: [] });
    for (const toAppend of [false, true]) {
      const { events, receipts } = (await storage.open(KEY, toAppend)).state as Appended;
      expectSame(events, value.events);
      expectSame(receipts, toAppend ? [] : value.receipts);
    }
    expect(await states(storage).show(KEY)).toEqual(await states(source).show(KEY));
    expect(await states(storage).copy(source)).toMatchObject({ unchanged: 1, failed: [] });
  });

  it('fails an open if another node opens the key between two pages', async () => {
    const [schema, value] = [newSchema(), written({ state: 1, events: eventsOf(0, 400, 5_000) })];
    const other = await holdingValue(storageAt(running.server.url, { schema }), value);
    const storage = await interruptedAt(schema, (statement) => statement === 3 && other.open(KEY));
    await expect(storage.open(KEY)).rejects.toThrow(FencedError);
  });

  it('reads one version of a large feed that changes between all pages', async () => {
    const [schema, events] = [newSchema(), eventsOf(0, 1_100, 5_000)];
    const after = (writes: number, from = writes) =>
      written({ state: writes, firsts: [writes + 1], events: events.slice(from, 1_000 + writes) });
    const other = await holdingValue(storageAt(running.server.url, { schema }), after(0));
    const { token } = await other.open(KEY, true);
    const reader = inspectionOf(storageAt(running.server.url, { schema }))!.reader();
    onTestFinished(() => reader.close!());
    const read = await reader.snapshot!(KEY, async ({ lists }) => {
      const all: StoredEvent[] = [];
      for (let page = 1; page <= 11; page += 1) {
        await other.save(KEY, after(page, 999 + page), token, APPEND);
        all.push(
          ...(await lists!.events({ feed: 0, from: all.length + 1, to: 1_100, reverse: false, limit: 100 })),
        );
      }
      return all;
    });
    expectSame(read, after(0).events);
    expectSame(((await wholeValue(reader, KEY)) as Appended).events, after(11).events);
  });
});
