/** The periodic checks of a host: for idle keys, and for old work. */
import { expect, it, vi } from 'vitest';
import { inspectionOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { entity, memory } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { MINUTE, SECOND, world } from '../tasks/world.ts';

it('a node stops although the check for old work waits for its storage', async () => {
  const Refund = entity('refund', { state: {} }, (self) => {
    const pay = self.task('pay', ({ sleep }) => sleep('wait', MINUTE));
    return { start: () => pay.start() };
  });
  const [more, storage] = [[Refund], memory()];
  using job = await world(() => {}, { more, storage });
  await job.cluster.run(job.node.client(Refund('1')).start());
  const inspection = inspectionOf(storage)!;
  const head = vi.fn(() => new Promise<never>(() => {}));
  const reader = { ...inspection.reader(), head };
  vi.spyOn(inspection, 'reader').mockReturnValue(reader);
  more.pop();
  await job.deploy(() => {}, 'stop', 20 * MINUTE);
  await job.cluster.until(() => head.mock.calls.length > 0, { withinMs: 5 * MINUTE });
  const stopped = vi.fn();
  void job.node.stop().then(stopped);
  await job.advance(10 * SECOND);
  expect(stopped).toHaveBeenCalled();
});

it('many keys are checked less often, unless memory is short, and still stop', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const Room = entity('room', { idleTimeout: MINUTE }, () => ({ enter: () => {} }));
  const node = await cluster.start('a@a.sim', { entities: [Room] });
  await cluster.advance(5 * SECOND);
  await cluster.run(
    Promise.all(Array.from({ length: 2_500 }, (_, at) => node.client(Room(`${at}`)).enter())),
  );
  const { entities } = runtimeOf(node);
  const walk = vi.spyOn(entities.hosted('room')!.pacer, 'walk');
  const walksInSixSeconds = async (): Promise<number> => {
    walk.mockClear();
    for (let second = 0; second < 6; second += 1) await cluster.advance(SECOND);
    return walk.mock.calls.filter(([lane]) => lane === 'stops').length;
  };
  expect(await walksInSixSeconds()).toBe(2);
  const isExceeded = vi.spyOn(entities.budget, 'isExceeded', 'get').mockReturnValue(true);
  expect(await walksInSixSeconds()).toBe(6);
  isExceeded.mockRestore();
  await cluster.advance(47 * SECOND);
  expect(entities.running('room')).toHaveLength(2_500);
  await cluster.advance(5 * SECOND);
  expect(entities.running('room')).toEqual([]);
});

it('one of many keys keeps its idle time after the end of its stream', { tags: 'slow' }, async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const Room = entity('room', { idleTimeout: MINUTE }, () => ({
    enter: () => {},
    async *news() {
      for (;;) yield 'news';
    },
  }));
  const node = await cluster.start('a@a.sim', { entities: [Room] });
  await cluster.advance(5 * SECOND);
  const rooms = Array.from({ length: 5_000 }, (_, at) => node.client(Room(`${at}`)));
  await cluster.run(Promise.all(rooms.map((room) => room.enter())));
  const streams = await cluster.run(Promise.all(rooms.slice(0, 5).map((room) => room.news())));
  await cluster.advance(20 * SECOND);
  // One stream ends in each second between two checks.
  for (const stream of streams) {
    void stream[Symbol.asyncIterator]().return!();
    await cluster.advance(SECOND);
  }
  await cluster.advance(53 * SECOND);
  const running = () => runtimeOf(node).entities.running('room');
  for (const at of streams.keys()) {
    expect(running()).toContain(`${at}`);
    await cluster.advance(SECOND);
  }
  await cluster.advance(5 * SECOND);
  expect(running()).toEqual([]);
});
