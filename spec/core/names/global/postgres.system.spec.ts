/** Locks on nodes whose storage is `postgres()`. No two of these nodes are connected. */
import { once } from 'node:events';
import { beforeEach, describe, expect, it } from 'vitest';
import { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import { entity, type NodeOptions, tuple } from '../../../../src/index.ts';
import { newSchema, roomKeys, useServer } from '../../../durable/storage/backends/postgres/server.ts';
import { needs } from '../../../support/needs.ts';
import { useNodes } from '../../../support/nodes.ts';
import { warningsTo } from '../../../support/output.ts';
import { freePort } from '../../../support/ports.ts';
import { Relay } from '../../../support/relay.ts';
import { slowExcept } from '../../../support/slow.ts';

const Order = entity('order', { state: {} }, () => ({}));
const urlAt = (port: number) => `postgres://postgres@127.0.0.1:${port}/postgres`;

describe('locks with PostgreSQL', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  let schema: string;
  const lines: string[] = [];
  const warn = (line: unknown) => void lines.push(String(line));
  const log = warningsTo(warn);
  const nodes = useNodes();
  beforeEach(() => {
    schema = newSchema();
    lines.length = 0;
  });

  const onDatabase = (port = running.server.port): NodeOptions => ({
    storage: postgres(urlAt(port), { schema, timeout: 60_000, connectTimeout: 60_000 }),
  });
  const rows = () => running.server.query(`SELECT FROM ${schema}.beamish_locks`);

  it.each([
    ['with', { entities: [Order] }],
    ['without', {}],
  ])('two nodes %s entities never hold one lock, though they cannot reach each other', async (_, options) => {
    const [a, b] = [
      await nodes.start({ ...onDatabase(), ...options }),
      await nodes.start({ ...onDatabase(), ...options }),
    ];
    const events: string[] = [];
    let second: Promise<unknown> | undefined;
    await a.global.trans('migration', async () => {
      second = b.global.trans('migration', () => events.push('b enters'));
      expect(await b.global.setLock('migration', { retries: 0 })).toBe(false);
      expect(await b.global.trans('another', () => 'free')).toBe('free');
      events.push('a leaves');
    });
    await second;
    expect(events).toEqual(['a leaves', 'b enters']);
    await expect.poll(rows).toEqual([]);
  });

  it('a lock of setLock() has its row until delLock(), or until its node stops', async () => {
    const [a, b] = [await nodes.start(onDatabase()), await nodes.start(onDatabase())];
    expect(await a.global.setLock('migration')).toBe(true);
    expect(await b.global.setLock('migration', { retries: 0 })).toBe(false);
    await a.global.delLock('migration');
    expect(await b.global.setLock('migration')).toBe(true);
    await b.stop();
    expect(await rows()).toEqual([]);
  });

  it('a nested lock of the same requester is granted, and its end leaves the outer lock', async () => {
    const [a, b] = [await nodes.start(onDatabase()), await nodes.start(onDatabase())];
    const lock = tuple(
      'r',
      a.spawn((self) => self.receive()),
    );
    await a.global.trans(lock, async () => {
      expect(await a.global.trans(lock, () => 'here')).toBe('here');
      expect(await b.global.trans(lock, () => 'there')).toBe('there');
      expect(await b.global.setLock(tuple('r', 'you'), { retries: 0 })).toBe(false);
    });
    expect(await b.global.trans(tuple('r', 'you'), () => 'free')).toBe('free');
  });

  slowExcept(it, 1).each(['server', 'bouncer'] as const)(
    'a thousand held locks open one connection to the %s',
    async (to) => {
      const relay = await Relay.start(running[to].port);
      const node = await nodes.start(onDatabase(relay.port));
      nodes.atEnd(() => relay.close());
      const ending = new AbortController();
      const ended = once(ending.signal, 'abort');
      const signals: AbortSignal[] = [];
      const hold = (signal: AbortSignal) => signals.push(signal) && ended;
      const all = Promise.all(roomKeys(1_000).map((key) => node.global.trans(key, hold)));
      await expect.poll(() => signals.length).toBe(1_000);
      const [{ now }] = await running.server.query('SELECT now()::text');
      const renewed = `SELECT FROM ${schema}.beamish_locks WHERE renewed_at > $1`;
      await expect.poll(() => running.server.query(renewed, [now]), { interval: 200 }).toHaveLength(1_000);
      expect(signals.filter(({ aborted }) => aborted)).toEqual([]);
      ending.abort();
      await all;
      await expect.poll(rows).toEqual([]);
      // Each connection begins with the name of its user.
      expect(relay.text.match(/user\0postgres\0/g)).toHaveLength(1);
    },
  );

  it('nobody gets a lock without the database, and the timeout names it', async () => {
    const port = await freePort();
    const node = await nodes.start({ ...onDatabase(port), log });
    let hasEntered = false;
    const taking = node.global.trans('migration', () => (hasEntered = true), { timeout: 2_000 });
    await expect(taking).rejects.toMatchObject({
      name: 'CallTimeoutError',
      message: expect.stringContaining(`schema ${schema} of 127.0.0.1:${port}/postgres`),
    });
    expect(hasEntered).toBe(false);
    expect(lines).toEqual([expect.stringMatching(/cannot take the lock "migration".*LOCK_DATABASE_FAILED/)]);
  });

  it('a holder that loses the database is told before a rival enters', async () => {
    const relay = await Relay.start(running.server.port);
    const [a, b] = [
      await nodes.start({ ...onDatabase(relay.port), netTickTime: 3_000, log }),
      await nodes.start(onDatabase()),
    ];
    let wasTold: boolean | undefined;
    const holding = a.global.trans('migration', async (signal) => {
      await relay.close();
      wasTold = await b.global.trans('migration', () => signal.aborted);
    });
    await expect(holding).rejects.toThrow('migration');
    expect(wasTold).toBe(true);
    expect(lines.join()).toMatch(/cannot renew the lock "migration".*LOCK_DATABASE_FAILED/);
    expect(lines.join()).not.toContain('LOCK_LOST');
  });
});
