/** Lost and late answers, late random faults, and failed runs. `planted-apps.deep.spec.ts` uses default settings. */
import assert from 'node:assert/strict';
import { createServer, get } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { actor, entity, ReplyError, type TaskContext } from '../../src/index.ts';
import { randomPlan } from '../../src/testing/explore/random-faults.ts';
import { explore, remote } from '../../src/testing/index.ts';
import { compensation } from './explore/planted-apps.ts';
import { failureOf, ONE_SEED, PATIENT, replayWith } from './explore/support.ts';

beforeEach(() => void vi.spyOn(process.stderr, 'write').mockReturnValue(true));
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

const Stock = entity('stock', { state: {} }, () => ({ ask: () => 'yes' }));

function job(body: (context: TaskContext<object>, self) => Promise<unknown>) {
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', (context) => body(context, self));
    return { begin: () => work.start() };
  });
  return { entities: [Job, Stock], nodes: 1, client: (node) => node.client(Job('1'), PATIENT).begin() };
}

const SERVICES = {
  'ask()': () => remote({ ask: () => 'yes' }).ask(),
  'stock.ask()': (self) => self.client(Stock('1')).ask(),
  shop: async () => await (await fetch('http://shop.sim/')).text(),
  depot: () =>
    new Promise((resolve, reject) =>
      get('http://depot.sim/', (one) => resolve(text(one))).on('error', reject),
    ),
};

it.each(Object.entries(SERVICES))(
  'the answer of %s to a step is lost once and late once, and then its request is lost',
  async (name, ask) => {
    const outcomes: string[] = [];
    const serve = () => void createServer((_, response) => response.end('yes')).listen(80);
    const { answers } = await explore(
      () => ({
        programs: { shop: serve, depot: serve },
        ...job(({ step }, self) =>
          step('ask', async () => {
            const startMs = Date.now();
            const answer = await ask(self).catch(() => 'lost');
            outcomes.push(Date.now() - startMs > 20_000 ? `late ${answer}` : answer);
          }),
        ),
      }),
      ONE_SEED,
    );
    expect(answers).toEqual([`job.work: ask, the answer of ${name}`]);
    expect(outcomes.filter((one) => one !== 'yes')).toEqual(['lost', 'late yes', 'lost']);
  },
);

it('a cancellation after a minute meets each step, and the failure replays', async () => {
  const setup = () => compensation(false, 60_000);
  const error = await failureOf(explore(setup, ONE_SEED));
  const fault = 'the answer of book() to the step book of trip/1 is held back until the task is cancelled';
  expect(error.message).toContain(`the fault: ${fault}`);
  replayWith(error);
  expect((await failureOf(explore(setup, ONE_SEED))).timeline).toBe(error.timeline);
});

it('the basic search takes no answer, and another value of the option is refused', async () => {
  const { answers } = await explore(() => compensation(false), { ...ONE_SEED, search: 'basic' });
  expect(answers).toEqual([]);
  await expect(explore(() => compensation(false), { search: 'old' as never })).rejects.toThrow(
    /'full' or 'basic'/,
  );
});

it('runs of tasks that end as failed are named, and fail no test', async () => {
  const bank = remote({ charge: () => {} });
  const charge = () => bank.charge().catch(() => Promise.reject(new ReplyError('the bank is down')));
  const { failedRuns } = await explore(() => job(({ step }) => step('charge', charge)), ONE_SEED);
  const line =
    'job.work at charge: the bank is down (first when the answer of charge() to the step charge of job/1 is lost)';
  expect(failedRuns).toEqual([line]);
  expect(process.stderr.write).toHaveBeenCalledWith(expect.stringContaining(line));
});

it('random faults reach a step behind a sleep of a day', async () => {
  const setup = () => {
    const attempts: number[] = [];
    const slow = remote({ work: () => new Promise((resolve) => setTimeout(resolve, 1_000)) });
    return {
      ...job(async ({ step, sleep }) => {
        await sleep('a day', 86_400_000);
        await step('work', () => attempts.push(1) && slow.work());
      }),
      check: () => assert.equal(attempts.length, 1),
    };
  };
  const options = { ...ONE_SEED, seeds: 20, crashPoints: false, faults: ['restartAll' as const] };
  const { message } = await failureOf(explore(setup, options));
  expect(message).toContain('the faults, which begin at the write of job/1 (a day ended');
});

it('of twenty seeds, some have a partition or pause that outlasts a failover, and some an outage', () => {
  const world = { names: ['a@a.sim', 'b@b.sim'], database: 'db@db.sim' };
  const stepsOf = (isBasic: boolean) =>
    Array.from(
      { length: 20 },
      (_, at) =>
        randomPlan(at + 1, world, { kinds: ['partition', 'pause'], weather: false, isBasic }, []).steps,
    ).flat();
  const counts = (isBasic: boolean) => [
    stepsOf(isBasic).filter(({ fault, thenMs }) => fault !== 'heal' && thenMs >= 20_000).length,
    stepsOf(isBasic).filter((step) => 'from' in step && step.from.join() === world.database).length,
  ];
  expect(counts(true)).toEqual([0, 0]);
  expect(Math.min(...counts(false))).toBeGreaterThanOrEqual(5);
});

it('the error has the values that the message of an assertion has cut', async () => {
  const charges = Array.from({ length: 30 }, (_, at) => ({ order: `order ${at}` }));
  const setup = () => ({ ...job(async () => {}), check: () => expect(charges).toEqual([]) });
  expect((await failureOf(explore(setup, ONE_SEED))).message).toMatch(/actual: .*order 29.*\nexpected: \[\]/);
});

it('no answer of an actor on the node of the step is lost, because no connection can break', async () => {
  const Lock = actor('lock', () => ({ take: () => true }));
  const setup = () => job(({ step }, self) => step('lock', () => self.call(self.spawn(Lock), 'take')));
  expect(await explore(setup, ONE_SEED)).toMatchObject({ steps: ['job.work: lock'], answers: [] });
});

it('a cancellation that the client sends only after the step is not listed as tried', async () => {
  const setup = () => {
    const hotel = remote({ book: () => {} });
    let isBooked = false;
    const Trip = entity('trip', { state: {} }, (self) => {
      const plan = self.task('plan', async ({ step, sleep }) => {
        await step('book', () => hotel.book());
        isBooked = true;
        await sleep('a day', 86_400_000);
      });
      return { begin: () => plan.start(), cancel: () => plan.cancel() };
    });
    const client = async (node) => {
      await node.client(Trip('1'), PATIENT).begin();
      while (!isBooked) await new Promise((resolve) => setTimeout(resolve, 500));
      await node.client(Trip('1'), PATIENT).cancel();
    };
    return { entities: [Trip], nodes: 1, client };
  };
  expect((await explore(setup, ONE_SEED)).cancellations).toEqual([]);
});

/** Returns the timeline of each seed's last run, and the time from the end of its faults to its check. */
async function randomRuns(app: () => ReturnType<typeof job>, seeds: number) {
  const runs = new Map<number, { timeline: string; recoveredMs: number }>();
  const check = (_node, _result, { seed, timeline, nowMs }) => {
    const endMs = timeline.events.findLast(({ event }) => event === 'faults_end').atMs;
    runs.set(seed, { timeline: timeline.toString(), recoveredMs: Math.round(nowMs - endMs) });
  };
  await explore(() => ({ ...app(), check }), { ...ONE_SEED, seeds, crashPoints: false, faults: ['restart'] });
  return runs;
}

it('the check waits for the recovery from faults that begin at a write after the client has ended', async () => {
  const Cart = entity('cart', { state: { rings: 0 } }, (self) => {
    self.onAlarm(() => void self.state.rings++);
    return { hold: () => self.alarm({ in: 2_000 }) };
  });
  const client = (node) => node.client(Cart('1'), PATIENT).hold();
  const runs = await randomRuns(() => ({ entities: [Cart], nodes: 1, client }) as never, 5);
  for (const { recoveredMs } of runs.values()) expect(recoveredMs).toBeGreaterThanOrEqual(5_000);
});

it('each seed has its faults and replays without them, also if seeds take different branches', async () => {
  const app = () =>
    job(async ({ step }) => {
      const count = await step('count', () => Math.floor(Math.random() * 20));
      for (let at = 0; at < count; at++) await step('work', () => at);
    });
  const runs = await randomRuns(app, 5);
  for (const { timeline } of runs.values()) expect(timeline).toMatch(/ crash/);
  vi.stubEnv('BEAMISH_SIM_SEED', '5');
  expect((await randomRuns(app, 1)).get(5)).toEqual(runs.get(5));
});

it('a step keeps the virtual clock and network after the answer of fetch', async () => {
  const seen = new Set<string>();
  const ask = async () => await (await fetch('http://shop.sim/')).text();
  const both = async () => void seen.add(`${await ask()} ${await ask()} ${new Date().getUTCFullYear()}`);
  const shop = () => void createServer((_, response) => response.end('yes')).listen(80);
  const setup = () => ({ programs: { shop }, ...job(({ step }) => step('ask', both)) });
  await explore(setup, { ...ONE_SEED, crashPoints: false });
  expect([...seen]).toEqual(['yes yes 2024']);
});

it('each of two parallel steps that share a connection has its answer tried', async () => {
  const bank = () =>
    void createTcpServer((socket) => {
      const answer = (bytes: Buffer) =>
        bytes.forEach((byte) => void setTimeout(() => socket.write('.'), byte));
      socket.on('error', () => {}).on('data', answer);
    }).listen(7_000);
  const setup = () => {
    const waiting: (() => void)[] = [];
    let socket: ReturnType<typeof connect> | undefined;
    const ask = (ms: number) =>
      new Promise<void>((resolve) => {
        waiting.push(resolve);
        if (socket?.destroyed !== false) {
          socket = connect(7_000, 'bank.sim').on('data', () => waiting.shift()?.());
          socket.on('error', () => waiting.splice(0).forEach((end) => void end()));
        }
        socket.write(Uint8Array.of(ms));
      });
    const both = ({ step }) => Promise.all([step('quote', () => ask(100)), step('charge', () => ask(200))]);
    const parts = job(both);
    return { programs: { bank }, ...parts };
  };
  const options = { ...ONE_SEED, withinMs: 120_000 };
  const { answers } = await explore(setup, options);
  expect(answers).toEqual(['quote', 'charge'].map((step) => `job.work: ${step}, the answer of bank`));
});

it('the answer to a method is not lost, although a step has used its connection', async () => {
  const ask = async () => await (await fetch('http://shop.sim/')).text();
  const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', async ({ step }) => {
      await step('ask', ask);
      await step('think', () => pause(2_000));
    });
    return { begin: () => work.start(), ask };
  });
  const setup = () => ({
    entities: [Job],
    programs: { shop: () => void createServer((_, response) => response.end('yes')).listen(80) },
    async client(node) {
      await node.client(Job('1'), PATIENT).begin();
      await pause(1_000);
      await node.client(Job('1'), PATIENT).ask();
    },
  });
  expect((await explore(setup, ONE_SEED)).answers).toEqual(['job.work: ask, the answer of shop']);
});
