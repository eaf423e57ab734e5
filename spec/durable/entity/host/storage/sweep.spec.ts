/** How hosts drive the sweep. `spec/durable/storage/sweep-cases.ts` has what each backend deletes. */

import { expect, it, vi } from 'vitest';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import type { Appended } from '../../../../../src/durable/storage/formats/appended.ts';
import { copies, entity, hosts, memory, type Storage } from '../../../../../src/index.ts';
import { warningsTo } from '../../../../support/output.ts';
import { openCluster, startEach } from '../../../../support/simulated.ts';
import { wholeValue } from '../../../storage/whole-value.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const [MINUTE, DAY] = [60_000, 86_400_000];
const KEYS = ['1', '2', '3', '4', '5', '6'];

function simulate() {
  const cluster = openCluster({ seed: 1, record: false });
  const [starts, warnings] = [[] as string[], [] as string[]];
  const Order = entity('order', { state: { count: 0 }, idleTimeout: MINUTE }, (self, key) => {
    starts.push(key);
    return { add: () => ++self.state.count, read: () => self.state.count };
  });
  const note = (...line: unknown[]) => void warnings.push(line.map((part) => JSON.stringify(part)).join());
  const log = warningsTo(note);
  const hostOn = (storage: Storage, names: string[] = [A]) => ({
    entities: [Order],
    storage,
    discovery: hosts(names),
    log,
  });
  const pay = (key: string) =>
    cluster.run(cluster.node(A).client(Order(key), { idempotencyKey: 'once' }).add());
  const replies = async (storage: Storage) => {
    const reader = abilitiesOf(storage).inspection!.reader();
    const values = await cluster.run(Promise.all(KEYS.map((key) => wholeValue(reader, `order/${key}`))));
    return values.flatMap((value) => (value as Appended).receipts).length;
  };
  return { cluster, Order, starts, warnings, hostOn, pay, replies };
}

it.each([memory, copies])(
  'hosts delete expired replies of %o, start no key, and let time be skipped',
  async (make) => {
    const { cluster, starts, hostOn, pay, replies } = simulate();
    const storage = make();
    await startEach(cluster, [A, B], () => hostOn(storage, [A, B]), 10_000);
    for (const key of KEYS) await pay(key);
    await cluster.advance(DAY - MINUTE);
    expect(await replies(storage)).toBe(KEYS.length);
    await cluster.advance(5 * MINUTE);
    expect(await replies(storage)).toBe(0);
    expect(starts).toEqual(KEYS);
    expect(cluster.clock.fired).toBeLessThan(10_000);
  },
);

it('a host whose clock is days ahead deletes no reply', async () => {
  const { cluster, hostOn, pay, replies } = simulate();
  const storage = memory();
  await startEach(cluster, [A, B], () => hostOn(storage, [A, B]), 10_000);
  for (const key of KEYS) await pay(key);
  cluster.clockSkew(B, 2 * DAY);
  await cluster.advance(2 * MINUTE);
  expect(await replies(storage)).toBe(KEYS.length);
});

it('the idle stop of a key that was only read releases its token', async () => {
  const { cluster, Order, hostOn } = simulate();
  const storage = memory();
  const release = vi.spyOn(abilitiesOf(storage).sweeper!, 'release');
  const node = await cluster.start(A, hostOn(storage));
  await cluster.run(Promise.all([node.call(Order('read'), 'read'), node.call(Order('written'), 'add')]));
  await cluster.advance(MINUTE / 2);
  expect(release).not.toHaveBeenCalled();
  await cluster.advance(MINUTE);
  expect(release.mock.calls).toEqual([[[['order/read', expect.anything()]]]]);
});

it('a sweep that fails is logged once, and tried again', async () => {
  const { cluster, warnings, hostOn } = simulate();
  const storage = memory();
  const passes = vi.spyOn(abilitiesOf(storage).sweeper!, 'sweep').mockImplementation(() => {
    throw new Error('the disk is gone');
  });
  await cluster.start(A, hostOn(storage));
  await cluster.advance(70_000);
  expect(passes).toHaveBeenCalledTimes(2);
  expect(warnings).toEqual([expect.stringMatching(/order: the disk is gone.*\[STORAGE_CLEANUP_FAILED\]/)]);
});

it('a sweep that hangs is not begun again, and keeps no node from stopping', async () => {
  const { cluster, hostOn } = simulate();
  const storage = memory();
  const passes = vi.spyOn(abilitiesOf(storage).sweeper!, 'sweep').mockImplementation(async function* () {
    yield await new Promise<void>(() => {});
  });
  const node = await cluster.start(A, hostOn(storage));
  await cluster.advance(3 * MINUTE);
  await cluster.run(node.stop());
  expect(passes).toHaveBeenCalledOnce();
});

it('a stop that has too many files to rewrite leaves the rest, and writes nothing afterwards', async () => {
  const { cluster, Order, hostOn } = simulate();
  const storage = memory();
  let released = 0;
  const release = async (blanks: readonly unknown[]) => {
    await new Promise<void>((resolve) => clock.setTimeout(resolve, blanks.length * 30));
    released += blanks.length;
  };
  Object.assign(abilitiesOf(storage).sweeper!, { usesTokens: true, release });
  const node = await cluster.start(A, hostOn(storage));
  const { clock } = cluster;
  await cluster.run(Promise.all(Array.from({ length: 400 }, (_, at) => node.client(Order(`${at}`)).add())));
  await cluster.run(node.stop());
  const atStop = released;
  await cluster.advance(MINUTE);
  expect(atStop).toBeGreaterThan(0);
  expect(atStop).toBeLessThan(400);
  expect(released).toBe(atStop);
});
