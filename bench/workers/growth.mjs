/**
 * How the CPU time of one operation grows with the size of what is beside it. Each reading is the time at ten
 * times the usual size, divided by the time at the usual size.
 */
import { beamish, PATIENT, startHost } from './beamish.mjs';
import { callTimes, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { newFolder } from './servers.mjs';

const DAY = 86_400_000;
const ROUNDS = 3;

const range = (length) => Array.from({ length }, (_, at) => at);
const itemOf = (id) => ({ id, text: 'x'.repeat(80) });

/** Returns a promise, and a function that resolves it at its last call. Before that, it returns true. */
function countdown(left) {
  const { promise, resolve } = Promise.withResolvers();
  return { ended: promise, tick: () => --left > 0 || resolve() };
}

/** Of the operations that go on after their call. */
let pending;

const Part = beamish.entity('part', { state: { count: 0 } }, (self) => {
  const work = self.task('work', ({ step }) => step('work', () => 1));
  return {
    add() {
      self.state.count += 1;
      pending.tick();
    },
    work: () => work.run(),
  };
});

/** Returns a feature whose `act` is one operation, which one caller repeats. */
const calls = (usual, count, setup) => ({
  usual,
  setup,
  async round(key, size, first) {
    if (first) await key.fill(size);
    return () => callTimes(scaled(count), (at) => key.act(at % size), 1);
  },
});

/** Returns a feature whose `act` begins `size` operations, each of which calls `pending.tick`. */
const bulk = (usual, setup) => ({
  usual,
  setup,
  round: (key, size) => async () => {
    const total = scaled(10 * usual);
    for (let done = 0; done < total; done += size) {
      pending = countdown(size);
      await Promise.all([key.act(size), pending.ended]);
    }
    return size * Math.ceil(total / size);
  },
});

const reads = (make) =>
  calls(1_000, 100, (self) => ({
    fill(size) {
      self.state.items = make(range(size).map(itemOf));
    },
    act: () => self.state.count,
  }));

const FEATURES = {
  record: reads((items) => Object.fromEntries(items.map((item) => [`item-${item.id}`, item]))),
  array: reads((items) => items),
  alarms: bulk(100, (self) => {
    self.onAlarm(() => pending.tick());
    return { act: (size) => void range(size).map((at) => self.alarm({ in: 0 }, `entry ${at}`)) };
  }),
  loneAlarm: {
    usual: 100,
    setup(self) {
      self.onAlarm(() => pending.tick() && self.alarm({ in: 0 }));
      return {
        fill: (size) => void range(size - 1).map((at) => self.alarm({ in: DAY }, `entry ${at}`)),
        act: () => self.alarm({ in: 0 }),
      };
    },
    async round(key, size, first) {
      if (first) await key.fill(size);
      return async () => {
        const count = scaled(50);
        pending = countdown(count);
        await Promise.all([key.act(), pending.ended]);
        return count;
      };
    },
  },
  untils: calls(100, 500, (self) => {
    const wait = self.task('wait', ({ until }, size) =>
      Promise.all(range(size).map((at) => until(`${at}`, (state) => state.count === -at - 1))),
    );
    return { fill: (size) => wait.start(size), act: () => ++self.state.count };
  }),
  sends: bulk(100, (self, id) => ({
    act: (size) => void range(size).map(() => self.outbox(Part(id)).add()),
  })),
  fanOut: bulk(100, (self, id) => ({
    act: (size) => void range(size).map((at) => self.outbox(Part(`${id}-${at}`)).add()),
  })),
  table: calls(1_000, 300, (self) => {
    const items = self.table('items');
    return {
      fill: (size) => void range(size).map((at) => items.set(at, itemOf(at))),
      act: async (at) => items.set(at, await items.get(at)),
    };
  }),
  feed: calls(1_000, 300, (self, id) => {
    const events = self.feed('events', { keep: Number(id) });
    return {
      fill: (size) => void range(size).map((at) => events.push(itemOf(at))),
      act: (at) => void events.push(itemOf(at)),
    };
  }),
  queue: bulk(100, (self) => {
    const job = self.task('job', ({ step }) => step('work', () => pending.tick()), { overlap: 'queue' });
    return { act: (size) => void range(size).map(() => job.start()) };
  }),
  children: bulk(50, (self, id) => {
    const all = self.task('all', async ({ call }, size) => {
      const child = (at) => call('child', Part(`${id}-child-${at}`)).work();
      await Promise.all(range(size).map((at) => child(at).then(pending.tick)));
    });
    return { act: (size) => all.run(size) };
  }),
  index: {
    usual: 100,
    setup: () => ({}),
    // `memory()` has no indexes.
    storage: () => beamish.local(newFolder()),
    async round(_key, size, first, node) {
      const Order = ORDERS[size];
      if (first) await callTimes(size, (at) => node.client(Order(`${at}`), PATIENT).rank(at));
      const act = async (at) => {
        await node.client(Order('0'), PATIENT).rank(at + 1);
        await node.entityStates(Order, { orderBy: 'rank', limit: 10 });
      };
      return () => callTimes(scaled(100), act, 1);
    },
  },
  limiter: bulk(50, (self) => {
    const all = self.task('all', async ({ step }, size) => {
      await Promise.all(range(size).map(() => step('work', () => pending.tick(), { limiter: Quota('all') })));
    });
    return { act: (size) => all.run(size) };
  }),
};

const orderEntity = (size) =>
  beamish.entity(`order${size}`, { state: { rank: -1 }, index: ['rank'] }, (self) => ({
    rank(rank) {
      self.state.rank = rank;
    },
  }));
const ORDERS = { 100: orderEntity(100), 1000: orderEntity(1_000) };
const Quota = beamish.limiter('quota', { concurrency: 10 });

/** Returns the CPU time of one operation at each size, in µs. It is the least of a few rounds. */
async function costsOf(name) {
  const { usual, setup, round, storage = beamish.memory } = FEATURES[name];
  const Owner = beamish.entity('owner', { state: { count: 0, items: null } }, setup);
  const entities = [Owner, Part, Quota, ...Object.values(ORDERS)];
  const node = await startHost(entities, storage(), { log: 'silent' });
  const costs = [Infinity, Infinity];
  for (const turn of range(ROUNDS))
    for (const [at, size] of [usual, 10 * usual].entries()) {
      const work = await round(node.client(Owner(`${size}`), PATIENT), size, turn === 0, node);
      const before = process.cpuUsage();
      const count = await work();
      const { user, system } = process.cpuUsage(before);
      costs[at] = Math.min(costs[at], (user + system) / count);
    }
  await node.stop();
  return costs;
}

serve({
  async growth({ feature }) {
    const [usualUs, largeUs] = await costsOf(feature);
    return { [feature]: largeUs / usualUs, [`${feature}Us`]: largeUs };
  },
  async oneReceiver() {
    const [[, toOneUs], [, toManyUs]] = [await costsOf('sends'), await costsOf('fanOut')];
    return { oneReceiver: toOneUs / toManyUs };
  },
});
