/** Faults at each moment of the first write of a job, in the simulated database. */
import { expect, it, vi } from 'vitest';
import { abilitiesOf } from '../../../src/durable/storage/contract/abilities.ts';
import type { AppendingStorage } from '../../../src/durable/storage/contract/appending.ts';
import type { Change } from '../../../src/durable/storage/contract/arbiter.ts';
import { NewKeys } from '../../../src/durable/storage/contract/new-keys.ts';
import { entity, FencedError } from '../../../src/index.ts';
import { Database } from '../../../src/testing/explore/database.ts';
import { worldOfEntities } from '../../../src/testing/explore/worlds.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { jobIn } from '../../durable/storage/backends/postgres/first-write-job.ts';
import { PATIENT } from './support.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];

type Fault = (cluster: SimCluster, host: string, database: string) => (() => void) | undefined;

/** Each returns the function that ends it. */
const FAULTS: Record<string, Fault> = {
  'a kill': (cluster, host) => void cluster.crash(host),
  'a freeze': (cluster, host) => {
    cluster.pause(host);
    return () => cluster.resume(host);
  },
  'lost answers': (cluster, host, database) => {
    cluster.partitionOneWay(database, host);
    return () => cluster.heal();
  },
  'lost requests': (cluster, host, database) => {
    cluster.partitionOneWay(host, database);
    return () => cluster.heal();
  },
};

/** Which opens write: none, those until the fault, as in a roll from 0.3.0, or all, as in 0.3.0. */
type Writing = 'none' | 'until the fault' | 'all';

/** Returns how often the step has run. */
async function stepsAfter(fault: Fault, afterMs: number, writing: Writing): Promise<number> {
  let [steps, writes] = [0, writing !== 'none'];
  const { opens } = NewKeys.prototype;
  using _ = vi.spyOn(NewKeys.prototype, 'opens').mockImplementation(function (this: NewKeys, key) {
    return Object.assign(opens.call(this, key), writes && { mustWrite: true });
  });
  const Job = jobIn({ entity }, () => (steps += 1));
  const world = worldOfEntities({ entities: [Job], client: () => {} }, true);
  const cluster = new SimCluster({ record: false, seed: 1 });
  try {
    await world.start(cluster);
    await cluster.advance(5_000);
    const host = (await cluster.run(cluster.node(A).locate(Job('1')))).node!;
    const job = (from: string, more = {}) => cluster.node(from).client(Job('1'), { ...PATIENT, ...more });
    let isAdded = false;
    const added = job(host, { idempotencyKey: 'add', timeout: 1_000 }).add();
    added.then(() => (isAdded = true)).catch(() => {});
    await cluster.advance(afterMs);
    const end = fault(cluster, host, world.database!);
    writes = writing === 'all';
    await cluster.advance(30_000);
    const next = host === A ? B : A;
    const { adds } = await cluster.run(job(next).read());
    end?.();
    await cluster.advance(30_000);
    expect((await cluster.run(job(next).read())).adds).toBe(adds);
    if (isAdded) expect(adds).toBe(1);
    await cluster.run(job(next, { idempotencyKey: 'add' }).add());
    await cluster.advance(30_000);
    expect(await cluster.run(job(next).read())).toEqual({ adds: 1, isDone: true });
    return steps;
  } finally {
    cluster.dispose();
  }
}

it.each(Object.keys(FAULTS))(
  'a job survives %s at each moment, and repeats no more steps than with opens that write',
  { tags: 'slow' },
  async (name) => {
    for (let afterMs = 0; afterMs <= 7; afterMs += 1) {
      const most = await stepsAfter(FAULTS[name]!, afterMs, 'all');
      for (const writing of ['none', 'until the fault'] as const)
        expect(await stepsAfter(FAULTS[name]!, afterMs, writing), `${afterMs} ms`).toBeLessThanOrEqual(most);
    }
  },
);

it('the simulated database takes a first write only with the claim of its open', async () => {
  const cluster = new SimCluster({ record: false });
  try {
    await cluster.start(A);
    const storage = new Database(cluster.network).storageOf(A) as AppendingStorage;
    const session = abilitiesOf(storage).arbiter!({ node: A, creation: 1, port: 1, entities: ['k'] });
    let number = 0;
    const change = (type: Exclude<Change['type'], 'evict'>) =>
      session.renew({ run: 'a', after: number, number: ++number, change: { type, shards: [['k', [0]]] } });
    const open = async (key: string) => {
      const { token } = await cluster.run(storage.open(key, true, { run: 'a', shard: 0 }));
      return () => cluster.run(storage.save(key, 1, token, { shard: 0, alarm: undefined }));
    };
    await change('claim');
    const [released, reclaimed] = [await open('k/1'), await open('k/2')];
    await change('release');
    await expect(released()).rejects.toThrow(FencedError);
    await change('claim');
    await expect(reclaimed()).rejects.toThrow(FencedError);
    const [earlier, later] = [await open('k/3'), await open('k/3')];
    await expect(earlier()).rejects.toThrow(FencedError);
    await later();
    expect(await cluster.run(storage.keys('k'))).toEqual(['3']);
  } finally {
    cluster.dispose();
  }
});
