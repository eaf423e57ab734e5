/** Runs one short script many times, with a fault before or after each of its writes. `spec/properties/states.ts` has the random faults. */
import { describe, expect, it } from 'vitest';
import { type Deferred, entity, memory, type Storage } from '../../../../src/index.ts';
import { converged } from '../../../../src/testing/index.ts';
import { simulate } from '../../../properties/common.ts';
import {
  LedgerStorage,
  STORAGE_KINDS,
  type StorageKind,
} from '../../../properties/workloads/ledger-storage.ts';
import { LedgerWorkload, type Method } from '../../../properties/workloads/ledgers.ts';
import { isDeep, SEED, variants } from '../../../support/seeds.ts';

const KEY = 'one';
/** The calls of each row are sent together. */
const SCRIPT: readonly (readonly Method[])[] = [
  ['add', 'read', 'refuse'],
  ['addSlowly', 'crashSlowly', 'addDeferred', 'readDeferred'],
  ['crash', 'add', 'addAndCall', 'refuseSlowly'],
];
const ENTRIES = ['add-0', 'addSlowly-3', 'addDeferred-5', 'add-8', 'addAndCall-9'];
const FAULTS = ['is killed', 'loses its power', 'gets an error of the storage'] as const;

/** Each write has two points: before and after it lands. Returns the number of points that the run has passed. */
async function run(kind: StorageKind, fault: (typeof FAULTS)[number], point: number): Promise<number> {
  using cluster = simulate(SEED, { latencyMs: 1, record: false });
  const storage = new LedgerStorage(kind, () => 6);
  const workload = new LedgerWorkload(storage);
  let points = 0;
  storage.cluster = cluster;
  storage.hook = (_when, writer, key) => {
    // Hosts also write while they start, to prove that they share a storage.
    if (key !== `ledger/${KEY}` || points++ !== point) return;
    if (fault !== 'gets an error of the storage') cluster.crash(writer, { silently: fault !== 'is killed' });
    throw new Error('the write has failed');
  };
  cluster.always(workload.onlyDurableStatesShow);
  const host = { entities: [workload.Ledger] };
  const [client] = await Promise.all([
    cluster.start('z@z.sim'),
    cluster.start('a@a.sim', host),
    cluster.start('b@b.sim', host),
  ]);
  await cluster.until(converged, { withinMs: 30_000 });
  workload.start(client);
  const events = workload.follow(client, KEY);
  for (const row of SCRIPT) {
    void workload.stream(client, KEY);
    await cluster.run(Promise.all(row.map((method) => workload.call(client, KEY, method, true))), {
      withinMs: 100_000,
    });
  }
  await cluster.until(() => events.length >= ENTRIES.length, { withinMs: 100_000 });
  expect(storage.entriesOf(KEY)).toEqual(ENTRIES);
  workload.checkHistory(KEY, [client], true);
  workload.checkFeed(KEY, events);
  return points;
}

describe('calls with retry commit once and in order, and only durable states show', () => {
  const cases = STORAGE_KINDS.flatMap((kind) => FAULTS.map((fault) => ({ kind, fault })));
  for (const { kind, fault } of variants(cases, 8))
    it(`if the host ${fault} before or after any write to the ${kind} storage`, async () => {
      // Outside of `deep`, it tries one point before a write, and one after another write.
      const count = isDeep ? await run(kind, fault, -1) : 6;
      expect(count).toBeGreaterThanOrEqual(2 * SCRIPT.length);
      for (const point of variants([...Array(count).keys()], 3)) {
        const passed = await run(kind, fault, point).catch((cause) => {
          throw new Error(`the run with a fault at point ${point} has failed`, { cause });
        });
        expect(passed).toBeGreaterThan(point);
      }
    });
});

/** Returns a storage that rejects its first write after that has landed. */
function failingOnce(): Storage {
  const inner = memory();
  let writes = 0;
  return {
    ...inner,
    async save(...args) {
      await inner.save(...args);
      if (++writes === 1) throw new Error('the answer of the storage is lost');
    },
  };
}

it('a deferred call with retry commits once if the handler that answers it makes the change', async () => {
  using cluster = simulate(SEED);
  const Queue = entity('queue', { state: { items: [1, 2, 3] }, storage: failingOnce() }, (self) => {
    const waiting: Deferred<number>[] = [];
    self.onMessage(() => waiting.shift()!.reply(self.state.items.shift()!));
    return {
      take() {
        waiting.push(self.deferReply<number>());
        self.sendAfter(5, 'answer');
        return waiting.at(-1)!;
      },
      items: () => self.state.items,
    };
  });
  const node = await cluster.start('a@a.sim', { entities: [Queue] });
  const queue = node.client(Queue('jobs'), { retry: true, timeout: 30_000 });
  expect(await cluster.run(queue.take())).toBe(1);
  expect(await cluster.run(queue.items())).toEqual([2, 3]);
});
