/** The work of an operation beside many alarms, a large state, or many conditions. */
import { afterEach, expect, it, vi } from 'vitest';
import { Alarms } from '../../../src/durable/entity/key/alarms.ts';
import { FailingAlarms } from '../../../src/durable/entity/key/failing-alarms.ts';
import { Handlers } from '../../../src/durable/entity/state/handlers.ts';
import { capture, isSame } from '../../../src/durable/entity/state/shadow.ts';
import { entity, memory, startNode } from '../../../src/index.ts';
import { simulate } from '../../properties/common.ts';
import { SEED } from '../../support/seeds.ts';

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

afterEach(() => void vi.restoreAllMocks());

async function hostOf(...entities) {
  const cluster = simulate(SEED, { record: false });
  const node = await cluster.start('a@a.sim', { entities, storage: memory() });
  await cluster.advance(5_000);
  return { cluster, node, [Symbol.dispose]: () => cluster.dispose() };
}

it('300 alarms that are due together ring in order, with a few looks at each and a few writes', async () => {
  const rung: number[] = [];
  const Calendar = entity('calendar', { state: {} }, (self) => {
    self.onAlarm((name) => void rung.push(Number(name)));
    return { fill: () => void range(300).map((at) => self.alarm({ in: 10 }, `${at}`)) };
  });
  using host = await hostOf(Calendar);
  const looks = vi.spyOn(FailingAlarms.prototype, 'pauseMs');
  const encodings = vi.spyOn(Alarms.prototype, 'saved');
  await host.cluster.run(host.node.call(Calendar('ada'), 'fill'));
  await host.cluster.advance(1_000);
  expect(rung).toEqual(range(300));
  expect(looks.mock.calls.length).toBeLessThan(5 * 300);
  expect(encodings.mock.calls.length).toBeLessThan(30);
});

it('alarms that wait behind a slow handler are each put into the mailbox once', async () => {
  const ends: (() => void)[] = [];
  const Calendar = entity('calendar', { state: {} }, (self) => {
    self.onAlarm(() => new Promise<void>((end) => ends.push(end)));
    return { fill: () => void range(30).map((at) => self.alarm({ in: 10 }, `${at}`)) };
  });
  using host = await hostOf(Calendar);
  const begins = vi.spyOn(Alarms.prototype, 'begin');
  await host.cluster.run(host.node.call(Calendar('ada'), 'fill'));
  for (const at of range(30)) {
    await host.cluster.advance(20);
    ends[at]!();
  }
  await host.cluster.advance(1_000);
  expect(begins).toHaveBeenCalledTimes(30);
});

it('a later alarm rings after the last due one was removed in the mailbox', async () => {
  const rung: string[] = [];
  const Calendar = entity('calendar', { state: {} }, (self) => {
    self.onAlarm((name) => {
      rung.push(name);
      self.alarm(undefined, 'second');
    });
    const delays = { later: 100, first: 10, second: 10 };
    return { fill: () => void Object.entries(delays).map(([name, ms]) => self.alarm({ in: ms }, name)) };
  });
  using host = await hostOf(Calendar);
  await host.cluster.run(host.node.call(Calendar('ada'), 'fill'));
  await host.cluster.advance(200);
  expect(rung).toEqual(['first', 'later']);
});

it('a call compares the state once, and the delivery of its sends never', async () => {
  const { promise: arrived, resolve } = Promise.withResolvers<void>();
  const Sink = entity('sink', { state: {} }, () => ({ take: (at) => void (at === 9 && resolve()) }));
  let first: object | undefined;
  const Source = entity('source', { state: { first: new Date(0), last: { count: 0 } } }, (self) => ({
    find() {
      first = self.state.first;
    },
    add: () => ++self.state.last.count,
    send: () => void range(10).map((at) => self.outbox(Sink('one')).take(at)),
  }));
  // A simulation compares the state before each handler too.
  await using node = await startNode({ entities: [Source, Sink], storage: memory(), log: 'silent' });
  const source = node.client(Source('one'));
  await source.find();
  const getTime = vi.spyOn(Date.prototype, 'getTime');
  const comparisons = () => getTime.mock.contexts.filter((date) => date === first).length;
  await source.add();
  expect(comparisons()).toBe(1);
  await source.send();
  await arrived;
  expect(comparisons()).toBe(2);
});

it.each([
  ['names', (at) => `item ${at}`],
  ['indexes', (at) => `${at}`],
])('each change of a large record with %s is found', (_, nameOf) => {
  const changes = [
    (record) => (record[nameOf(7)] = -0),
    (record) => (record[nameOf(500)] = undefined),
    (record) => (record.other = 1),
    (record) => delete record[nameOf(0)],
    (record) => delete record[nameOf(0)] && Object.assign(record, { [nameOf(500)]: undefined }),
  ];
  for (const change of changes) {
    const record = Object.fromEntries(range(200).map((at) => [nameOf(at), at === 0 ? undefined : 0]));
    const shadow = capture(record, undefined, 'record');
    expect(isSame(shadow)).toBe(true);
    change(record);
    expect(isSame(shadow), String(change)).toBe(false);
  }
});

it('a call beside 200 open untils calls each condition once, and looks only at the one that is met', async () => {
  const passed: number[] = [];
  let checks = 0;
  let open = -1;
  const Gates = entity('gates', { state: {} }, (self) => {
    const wait = self.task('wait', ({ until }) => {
      const isOpen = (at) => () => ++checks > 0 && open === at;
      return Promise.all(range(200).map((at) => until(`${at}`, isOpen(at)).then(() => passed.push(at))));
    });
    return { start: () => wait.start(), read: () => 1 };
  });
  using host = await hostOf(Gates);
  await host.cluster.run(host.node.call(Gates('all'), 'start'));
  await host.cluster.advance(1_000);
  const looks = vi.spyOn(Handlers.prototype, 'inside');
  checks = 0;
  await host.cluster.run(host.node.call(Gates('all'), 'read'));
  expect(checks).toBe(200);
  open = 150;
  await host.cluster.run(host.node.call(Gates('all'), 'read'));
  await host.cluster.advance(1_000);
  expect(passed).toEqual([150]);
  expect(looks.mock.calls.length).toBeLessThan(10);
});

it('a small change of a large state needs no search for its weight, and a large one does', () => {
  const state = { count: 0, items: range(2_000).map((id) => ({ id })), more: new Set<number>() };
  const shadow = capture(state, undefined, 'state');
  const ifHeavy = vi.fn();
  state.count += 1;
  state.items.push({ id: -1 });
  capture(state, shadow, 'state', true, ifHeavy);
  expect(ifHeavy).not.toHaveBeenCalled();
  for (const id of range(5_000)) state.more.add(id);
  capture(state, shadow, 'state', true, ifHeavy);
  expect(ifHeavy).toHaveBeenCalledTimes(1);
});
