/**
 * The entities of the golden files of format 7 and of PostgreSQL's schema 8. Their keys have what 0.3.0 has
 * added to stored values, also where that needs no new format.
 *
 * `fillTrips` has made the golden files, with a clock that was a year behind. So each retry in them is due,
 * and each timeout of a day has passed. Never change a body so that the stored runs no longer fit it.
 */
import { expect } from 'vitest';
import { ClusterTasks } from '../../../../src/durable/entity/operations/cluster-tasks.ts';
import {
  entity,
  limiter,
  type Node,
  ReplyError,
  type Storage,
  type TaskContext,
  withContext,
} from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { Nodes } from '../../../support/nodes.ts';
import type { Any } from '../../entity/state/lab.ts';
import { SOON, YEAR_MS, yearBehind } from './golden-files.ts';

const DAY_MS = 86_400_000;
const CENTURY_MS = 100 * YEAR_MS;
/** These are too large for the head of a key, and for a rewrite of that head in PostgreSQL. */
const LARGE_ARGUMENT = 'a'.repeat(1_100);
const LARGE_STATE = 's'.repeat(2_100);

class Unstorable {
  get rows(): number {
    return 1;
  }
}

const STATE = { isOpen: false, keys: {} as Record<string, string>, result: undefined as unknown };

/** What a body gets. The three kinds of step differ only while the golden files are recorded. */
interface Tools extends TaskContext<typeof STATE> {
  /** A step that returns its name. */
  done(name: string, options?: object): Promise<string>;
  /** A step that waits for a retry. */
  failing(name: string): Promise<string>;
  /** A step that the stop of its node interrupts. */
  running(name: string): Promise<string>;
  /** Waits for the method `open`. */
  opened(): Promise<boolean>;
  never(): Promise<boolean>;
}

const codeOf = (error: Any): string => {
  if (error.code === undefined) throw error;
  return error.code === 'ScopeTimeout' ? `ScopeTimeout ${error.data.scope}` : error.code;
};

/** @param recording - its `gate` holds the bank's answer to the call that gives up */
export function tripsOf(recording?: { readonly gate: Promise<void> }) {
  /** Each attempt of a step, as `ENTITY/KEY STEP`, with its idempotency key. */
  const attempts: [step: string, idempotencyKey: string][] = [];
  let queries = 0;
  const Quota = limiter('quota', { concurrency: 1 });
  const Bank = entity('bank', { state: { got: [] as unknown[] }, idempotencyTtl: CENTURY_MS }, (self) => ({
    async add(value: unknown) {
      if (recording && value === 'slow') await recording.gate;
      if (recording && value === 'refused') throw new ReplyError('closed');
      if (recording && value === 'failing') throw new Error('down');
      return self.state.got.push(value === 'context' ? { ...self.context } : value);
    },
    got: () => self.state.got,
  }));
  const Log = entity('log', { state: { text: LARGE_STATE } }, (self) => {
    const feeds = [self.feed<number>('short', { keep: 2 }), self.feed<number>('long', { keep: 50_000 })];
    return {
      push(event: number) {
        for (const feed of feeds) feed.push(event);
      },
      events: () => feeds.map((feed) => feed.state().events),
    };
  });

  const bodies: Record<string, (tools: Tools, argument: Any) => Promise<unknown>> = {
    nested: ({ scope, done, failing }) =>
      scope('outer', async () => [await scope('inner', () => done('room')), await failing('car')], {
        timeout: CENTURY_MS,
      }),
    timeout: ({ scope, never }) => scope('book', never, { timeout: DAY_MS }),
    /** The run is cancelled while its shield is open. */
    shield: async ({ scope, done, opened }) => [
      await scope('pay', () => opened().then(() => done('charge')), { shield: true }),
      await done('skipped').catch(codeOf),
    ],
    /** The run has got its cancellation, and cleans up inside of the cancelled scope. */
    cleanup: ({ scope, done, opened, never }) =>
      scope('book', async () => {
        await never().catch(codeOf);
        await scope('undo', () => opened().then(() => done('release')), { shield: true });
        await done('skipped');
      }),
    /** The scope has timed out, and stays cancelled. */
    cancelled: ({ scope, done, opened, never }) =>
      scope(
        'book',
        async () => {
          await never().catch(codeOf);
          await scope('undo', () => opened().then(() => done('release')), { shield: true });
          await done('skipped');
        },
        { timeout: 1 },
      ),
    /** The function of the scope has returned, and the scope awaits the loser. */
    race: ({ scope, until, running }) =>
      scope('race', () => Promise.race([running('slow'), until('begun', ({ keys }) => 'slow' in keys)])),
    /** The body has ended while its scope is open. */
    closing: ({ scope, until, running }) =>
      Promise.race([scope('left', () => running('slow')), until('begun', ({ keys }) => 'slow' in keys)]),
    unstored: async ({ step, done, opened }) => {
      const ignored = await step('query', () => (recording ? [new Unstorable()] : 'repeated'));
      await opened();
      return [Array.isArray(ignored), await done('next')];
    },
    /** The run is stuck, because it has used a result that was not stored. */
    used: async ({ step }) => (await step('query', () => (recording ? new Unstorable() : { rows: 2 }))).rows,
    /** The same after `retry()`, whose attempt has failed. */
    reopened: async ({ step }) => {
      const query = () => {
        if (!recording) return { rows: 2 };
        if (++queries > 1) throw new Error('down');
        return new Unstorable();
      };
      return (await step('query', query)).rows;
    },
    /** The second of these waits for the slot of the first. */
    slot: ({ running }) => running('work'),
    queued: ({ running }) => running('work'),
    named: async ({ done, failing }, argument) => [
      await done('item'),
      await failing('item'),
      await done('größe'),
      argument,
    ],
    /** The call has given up and asks the bank, which has committed it. */
    asks: ({ call }) =>
      call('pay', Bank('asked'), { timeout: 3_000, retries: 0, onExhausted: 'throw' }).add('slow'),
    parent: ({ scope, call }) => scope('all', () => (call('child', Order('child')) as Any).run()),
    child: ({ done, opened }) => opened().then(() => done('work')),
    limited: ({ done }) => done('work', { limiter: Quota('acme') }),
  };

  const entityOf = (name: string): Any =>
    entity(
      name,
      { state: STATE, idempotencyTtl: CENTURY_MS, ...(recording && { idleTimeout: 500 }) },
      (self, key) => {
        const stepOf =
          ({ step }: TaskContext<typeof STATE>, whileRecording?: () => Promise<never>) =>
          (label: string, options = {}) =>
            step(
              label,
              async ({ idempotencyKey, signal }) => {
                attempts.push([`${name}/${key} ${label}${signal.aborted ? ' aborted' : ''}`, idempotencyKey]);
                if (!recording || !whileRecording) return label;
                await self.commit(() => (self.state.keys[label] = idempotencyKey));
                return await whileRecording();
              },
              options,
            );
        const down = () => Object.assign(new Error('down', { cause: new Error('reset') }), { code: 'DOWN' });
        const main = self.task(
          'main',
          async (context, argument?: unknown) => {
            const tools: Tools = {
              ...context,
              done: stepOf(context),
              failing: stepOf(context, () => Promise.reject(down())),
              running: stepOf(context, () => new Promise(() => {})),
              opened: () => context.until('open', ({ isOpen }) => isOpen),
              never: () => context.until('never', () => false),
            };
            const result = await bodies[key]!(tools, argument).catch(codeOf);
            return context.update('end', (state) => (state.result = result));
          },
          { backoff: DAY_MS, ...(['slot', 'queued'].includes(key) && { perNode: 1 }) },
        );
        const kept = self.task(
          'kept',
          async (context, amount: number) => {
            await stepOf(context)('reserve');
            const user = await context.step('charge', () => {
              if (recording && amount > 0) throw new ReplyError('declined', { code: 'DECLINED' });
              return self.context.user;
            });
            context.update('end', (state) => (state.result = [amount, user]));
          },
          { keepInput: true, context: true },
        );
        const task = ['failed', 'free'].includes(key) ? kept : main;
        return {
          start: (argument: Any) => task.start(argument),
          run: () => main.run(),
          cancel: () => task.cancel(),
          open: () => (self.state.isOpen = true),
          look: async () => ({ ...self.state, status: task.status, runs: await task.runs() }),
        };
      },
    );
  /** In the golden files, the steps of `trip` have positional idempotency keys, and those of `order` named ones. */
  const [Trip, Order] = [entityOf('trip'), entityOf('order')];
  return { Trip, Order, Bank, Log, Quota, attempts };
}

/** For each key: its result, and the attempts that its run still makes, with the ends of their keys. */
const ENDS: Record<string, [result: unknown, attempts: Record<string, string>]> = {
  'trip/nested': [['room', 'car'], { car: '3' }],
  'trip/timeout': ['ScopeTimeout book', {}],
  'trip/shield': [['charge', 'TaskCancelledError'], { charge: '2' }],
  'trip/cleanup': ['TaskCancelledError', { release: '4' }],
  'trip/cancelled': ['ScopeTimeout book', { release: '4' }],
  'trip/race': [true, { 'slow aborted': '1' }],
  'trip/closing': [true, { 'slow aborted': '1' }],
  'trip/unstored': [[true, 'next'], { next: '2' }],
  'trip/used': [2, {}],
  'trip/reopened': [2, {}],
  'trip/slot': ['work', { work: '0' }],
  'trip/queued': ['work', { work: '0' }],
  // The rerun is a new run, so its keys come from the names of its steps.
  'trip/failed': [[30, 'ada'], { reserve: 'ba74e53650d502fc' }],
  'order/named': [
    ['item', 'item', 'größe', LARGE_ARGUMENT],
    { item: '278949d2f26c817e', größe: 'a5432a32db75970f' },
  ],
  'order/asks': [1, {}],
  'order/parent': ['work', {}],
  'order/child': ['work', { work: 'f907b297d2d0a2de' }],
  'order/limited': ['work', { work: 'f907b297d2d0a2de' }],
};
const RUN_KEYS = Object.keys(ENDS);

const clientsOf =
  (node: Node, { Trip, Order }: ReturnType<typeof tripsOf>) =>
  (address: string): Any => {
    const [name, key] = address.split('/');
    return node.client((name === 'trip' ? Trip : Order)(key), SOON);
  };

/** Made the golden files. */
export async function fillTrips(nodes: Nodes, storageOf: () => Storage): Promise<void> {
  let answer!: () => void;
  const trips = tripsOf({ gate: new Promise((resolve) => (answer = resolve)) });
  const { Trip, Order, Bank, Log, Quota } = trips;
  const plain = await nodes.start({
    ...yearBehind(nodes),
    entities: [Trip, Bank, Log],
    storage: storageOf(),
  });
  const named = await nodes.start({ ...yearBehind(nodes), entities: [Order, Quota], storage: storageOf() });
  await named.connect(plain.name);
  await Promise.all([plain.joined(SOON), named.joined(SOON)]);
  const at = clientsOf(named, trips);
  const rowOf = async (address: string): Promise<Any> => {
    const status = ['running', 'waiting', 'stuck', 'failed'] as const;
    const rows = await named.tasks(address.startsWith('trip') ? Trip : Order, { status });
    return rows.find(({ entity, key, task }) => `${entity}/${key}` === address && !task.includes(':'));
  };
  const reaches = (address: string, row: object) =>
    expect.poll(() => rowOf(address), SOON).toMatchObject(row);
  const begins = (address: string, step: string) =>
    expect.poll(async () => (await at(address).look()).keys, SOON).toHaveProperty(step);

  for (let event = 1; event <= 5; event++) await plain.client(Log('large'), SOON).push(event);
  await named.client(Bank('asked'), SOON).got();
  await named.client(Quota('acme'), SOON).pause();
  await at('trip/slot').start();
  await begins('trip/slot', 'work');
  await withContext({ user: 'ada' }, () => at('trip/failed').start(30));
  await at('trip/free').start(0);
  await at('order/named').start(LARGE_ARGUMENT);
  const started = ['trip/slot', 'trip/failed', 'order/named', 'order/parent', 'order/child'];
  for (const address of RUN_KEYS) if (!started.includes(address)) await at(address).start();
  at('order/parent').run().catch(codeOf);

  for (const address of ['trip/shield', 'trip/cleanup']) {
    await reaches(address, { status: 'waiting' });
    await at(address).cancel();
  }
  await reaches('trip/reopened', { status: 'stuck' });
  await (await rowOf('trip/reopened')).retry({ force: true });
  await reaches('trip/failed', { status: 'failed' });
  const first = await rowOf('trip/failed');
  await first.rerun({ force: true });
  await expect.poll(async () => (await at('trip/failed').look()).runs, SOON).toHaveLength(2);
  await expect.poll(async () => (await at('trip/free').look()).status, SOON).toBe('done');
  for (const address of ['trip/race', 'trip/closing']) await begins(address, 'slow');
  for (const [address, row] of Object.entries({
    'trip/nested': { attempts: 1 },
    'trip/timeout': { step: 'never' },
    'trip/cleanup': { step: 'open' },
    'trip/cancelled': { step: 'open' },
    'trip/unstored': { step: 'open' },
    'trip/used': { status: 'stuck' },
    'trip/reopened': { status: 'waiting' },
    'trip/queued': { awaitsSlot: true },
    'order/named': { attempts: 1 },
    'order/asks': { givesUp: true },
    'order/parent': { awaits: true },
    'order/child': { step: 'open' },
    'order/limited': { status: 'waiting' },
  }))
    await reaches(address, row);
  // The stop of its process would end this key's wait for the slot.
  await expect.poll(() => runtimeOf(plain).entities.running('trip'), SOON).not.toContain('queued');

  // The bank commits the call only when its caller can no longer hear of that.
  await named.stop();
  answer();
  await expect.poll(() => plain.call(Bank('asked'), 'got'), SOON).toEqual(['slow']);
  await plain.stop();
}

/** Checks the results of ended runs, and the idempotency key of each attempt since the start of the node. */
async function expectEnds(node: Node, trips: ReturnType<typeof tripsOf>, addresses: readonly string[]) {
  const at = clientsOf(node, trips);
  const expected: string[][] = [];
  for (const address of addresses) {
    const [result, attempts] = ENDS[address]!;
    await expect
      .poll(() => at(address).look(), { ...SOON, message: address })
      .toMatchObject({ status: 'done', result });
    const { keys, runs } = await at(address).look();
    const own = Object.entries(attempts).map(([step, end]) => [
      `${address} ${step}`,
      `${runs.at(-1).id}-${end}`,
    ]);
    // The state has the keys that the interrupted and failed attempts got from 0.3.0.
    expect(own.map(([, key]) => key)).toEqual(expect.arrayContaining(Object.values(keys)));
    expected.push(...own);
  }
  expect(trips.attempts.toSorted()).toEqual(expected.toSorted());
}

/** Lets the run of `fillNamed` end. No call starts its key. */
export async function expectGoldenNamed(storage: Storage): Promise<void> {
  const [nodes, trips] = [await Nodes.open(), tripsOf()];
  try {
    const node = await nodes.start({ entities: [trips.Order], storage });
    await expect.poll(() => trips.attempts, SOON).toHaveLength(2);
    await expectEnds(node, trips, ['order/named']);
  } finally {
    await nodes.close();
  }
}

/**
 * Lets all runs of `fillTrips` end.
 * @param more - checks more with that node
 */
export async function expectGoldenTrips(
  storage: Storage,
  more?: (node: Node, trips: ReturnType<typeof tripsOf>) => Promise<void>,
): Promise<void> {
  const [nodes, trips] = [await Nodes.open(), tripsOf()];
  const { Trip, Order, Bank, Log, Quota, attempts } = trips;
  try {
    const node = await nodes.start({ entities: [Trip, Order, Bank, Log, Quota], storage });
    const at = clientsOf(node, trips);
    const open = async () => {
      const rows = await Promise.all([Trip, Order].map((one) => node.tasks(one)));
      return rows.flat().map(({ entity, key, status }) => `${entity}/${key} ${status}`);
    };
    // No call starts the keys whose runs need nothing from outside.
    const waiting = ['shield', 'cleanup', 'cancelled', 'unstored'].map((key) => `trip/${key}`);
    waiting.push('order/child');
    const held = [...waiting, 'order/parent', 'order/limited'].map((address) => `${address} waiting`);
    await expect.poll(async () => (await open()).sort(), SOON).toEqual([...held, 'trip/used stuck'].sort());
    for (const address of waiting) await at(address).open();

    const [used] = await node.tasks(Trip, { status: 'stuck' });
    // Each new start of a node replays a stuck run once.
    await expect
      .poll(() => at('trip/used').look(), SOON)
      .toMatchObject({ status: 'stuck', result: undefined });
    await expect.poll(() => used!.retry({ force: true }), SOON).toBe(true);

    const [failed] = await node.tasks(Trip, { status: 'failed' });
    expect(failed).toMatchObject({ key: 'failed', step: 'charge', code: 'DECLINED' });
    await expect(failed!.rerun()).rejects.toMatchObject({
      code: 'RerunNeedsForce',
      data: { steps: ['reserve'] },
    });
    expect(await failed!.rerun({ force: true })).toBe(true);

    await expect.poll(open, SOON).toEqual(['order/limited waiting']);
    expect(attempts.map(([step]) => step)).not.toContain('order/limited work');
    await node.client(Quota('acme'), SOON).resume();
    await expectEnds(node, trips, RUN_KEYS);
    expect(await node.call(Bank('asked'), 'got')).toEqual(['slow']);
    expect(await node.call(Log('large'), 'events')).toEqual([
      [4, 5],
      [1, 2, 3, 4, 5],
    ]);

    const tools = await ClusterTasks.at({ node, timeoutMs: SOON.timeout }, node.name);
    const historyOf = async (address: string) =>
      (await tools.timelines(address, 'kept', 10))[0]!.endedRuns!.toSorted(
        (one, other) => one.startedAt - other.startedAt,
      );
    const [first, second, third] = await historyOf('trip/failed');
    const failure = { args: expect.stringContaining('30'), stack: expect.stringContaining('golden-trip.ts') };
    expect([first, second]).toMatchObject([
      { ...failure, rerunAs: second!.run },
      { ...failure, rerunAs: third!.run },
    ]);
    await more?.(node, trips);
  } finally {
    await nodes.close();
  }
}
