/** `explore` with tasks. `planted-order.deep.spec.ts` plants mistakes in a whole example. */
import { setTimeout as wait } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type AnyEntity, entity, memory, type Node, startNode, type TaskContext } from '../../src/index.ts';
import { explore, remote, SimCluster } from '../../src/testing/index.ts';
import { isDeep } from '../support/seeds.ts';
import { failureOf, ONE_SEED, PATIENT } from './explore/support.ts';

const DAY = 86_400_000;

const jobWith = (body: (context: TaskContext<object>) => Promise<unknown>) =>
  entity('job', { state: {} }, (self) => {
    const work = self.task('work', body);
    return { begin: () => work.start(), status: () => work.status };
  });

/** One key of one entity, whose task the client starts. */
function job(body: Parameters<typeof jobWith>[0], next?: typeof body) {
  const Job = jobWith(body);
  return {
    entities: [Job],
    nodes: 1,
    ...(next && { deploy: [jobWith(next)] }),
    client: (node: Node) => node.client(Job('1'), PATIENT).begin(),
    status: (node: Node) => node.client(Job('1'), PATIENT).status(),
  };
}

/** The setup of a run in which the task must end with this status. */
const ending = (expected: string, ...bodies: Parameters<typeof job>) => {
  const { status, ...rest } = job(...bodies);
  return { ...rest, check: async (node: Node) => expect(await status(node)).toBe(expected) };
};

beforeEach(() => void vi.spyOn(process.stderr, 'write').mockReturnValue(true));
afterEach(() => vi.restoreAllMocks());

const trial = (keyOf: (idempotencyKey: string) => string) => () => {
  const charges = new Set<string>();
  const bank = remote({ charge: (key: string) => void charges.add(key) });
  const { status: _, ...rest } = job(async ({ step, sleep }) => {
    await sleep('trial', 14 * DAY);
    await step('charge', ({ idempotencyKey }) => bank.charge(keyOf(idempotencyKey)));
  });
  return { ...rest, check: () => expect(charges.size).toBe(1) };
};

it('a long outage finds the service that forgets idempotency keys, and repeats no message', async () => {
  const payout = (remembersMs: number) => () => {
    const charges: number[] = [];
    const bank = remote({
      charge: () =>
        void (charges.some((atMs) => Date.now() - atMs < remembersMs) || charges.push(Date.now())),
    });
    const Ledger = entity('ledger', { state: { lines: 0 } }, (self) => ({
      add: () => ++self.state.lines,
      lines: () => self.state.lines,
    }));
    const { status: _, ...rest } = job(async ({ step, sleep, call }) => {
      await sleep('first', 60_000);
      await Promise.all([step('charge', () => bank.charge()), call('book', Ledger('1')).add()]);
    });
    const check = async (node: Node) =>
      expect([charges.length, await node.client(Ledger('1'), PATIENT).lines()]).toEqual([1, 1]);
    return { ...rest, entities: [...rest.entities, Ledger], check };
  };
  const options = { ...ONE_SEED, search: 'basic', outageMs: 3 * DAY } as const;
  expect((await explore(payout(Infinity), options)).outages).toContain('ledger: a change of the state');
  expect((await failureOf(explore(payout(DAY), options))).message).toContain('a long outage begins after');
});

it('the check waits for a task of two weeks, and the result says what was reached', {
  tags: 'slow',
}, async () => {
  const { runs, steps, crashPoints } = await explore(trial(String), ONE_SEED);
  expect(steps).toEqual(['job.work: trial', 'job.work: charge']);
  expect(crashPoints.map((name) => name.replace('job: ', '')).join(', ')).toBe(
    'task started, trial began, trial ended, charge began, charge ended, task done',
  );
  expect(runs).toBe(1 + 2 * crashPoints.length);
});

if (isDeep)
  it('a new idempotency key for each attempt fails where the result of the step is lost', async () => {
    const error = await failureOf(
      explore(
        trial(() => crypto.randomUUID()),
        ONE_SEED,
      ),
    );
    expect(error.crashPoint).toBe('a@a.sim crashes before the write of job/1 (charge ended, task done)');
    expect(error.timeline).toContain('task job/1 work: charge runs');
  });

it('a step that runs when its node crashes gets no abort, and never ends', async () => {
  const seen = new Set<string>();
  await explore(() => {
    const events: string[] = [];
    const { status: _, ...rest } = job(async ({ step }) => {
      const slow = step('slow', async ({ signal }) => {
        signal.addEventListener('abort', () => events.push('abort'));
        events.push('begin');
        await wait(100).finally(() => events.push('finally'));
      });
      await Promise.all([slow, step('fast', () => wait(10))]);
    });
    return { ...rest, check: () => seen.add(events.join()) };
  }, ONE_SEED);
  expect([...seen].sort()).toEqual(['begin,begin,finally', 'begin,finally', 'begin,finally,begin,finally']);
});

const broken = async ({ step }: TaskContext<object>) =>
  step('send', () => Promise.reject(new Error('no mail today')), { retries: 1 });

it('a stuck task fails the run, unless the test allows it', async () => {
  const { message } = await failureOf(explore(() => ending('stuck', broken), ONE_SEED));
  expect(message).toMatch(/^seed 1: the task work of job\/1 is stuck at the step send: .*no mail today/);
  await explore(() => ending('stuck', broken), { ...ONE_SEED, allowStuck: true, crashPoints: false });
});

it('a task that waits for ever is no failure, and explains a check that fails', async () => {
  const waits = ({ until }: TaskContext<object>) => until('never', () => false);
  const options = { ...ONE_SEED, crashPoints: false };
  await explore(() => ending('waiting', waits), options);
  const { message } = await failureOf(explore(() => ending('done', waits), options));
  expect(message).toContain('hint: the task work of job/1 is still waiting');
});

it('a renamed step fails the deploy', async () => {
  const sleeps = (name: string) => (context: TaskContext<object>) => context.sleep(name, 60_000);
  const error = await failureOf(explore(() => ending('done', sleeps('old'), sleeps('new')), ONE_SEED));
  expect(error.crashPoint).toContain('a rolling deploy begins after the write of job/1 (task started');
  expect(error.message).toContain('is stuck');
});

/** The old code fails when it repeats its step during a rolling deploy, on the node that is replaced last. */
const breaksInDeploy =
  (Next: AnyEntity, timelines: string[] = []) =>
  () => {
    const stop = vi.spyOn(SimCluster.prototype, 'stop').mockClear();
    const poll = () => (stop.mock.calls.length > 0 ? Promise.reject(new Error('gone')) : wait(2_000));
    const Old = jobWith(({ step }) => step('poll', poll, { retries: 0 }));
    return {
      entities: [Old],
      deploy: [Next],
      client: (node: Node) => node.client(Old('1'), PATIENT).begin(),
      check: (_: Node, __: unknown, { timeline }: SimCluster) => timelines.push(`${timeline}`),
    };
  };

if (isDeep)
  it('a task may be stuck on a node that the deploy has not replaced yet, if it goes on afterwards', async () => {
    const timelines: string[] = [];
    await explore(
      breaksInDeploy(
        jobWith(({ step }) => step('poll', () => {})),
        timelines,
      ),
      ONE_SEED,
    );
    expect(timelines.filter((timeline) => /task stuck.*task done/s.test(timeline))).not.toEqual([]);
    const error = await failureOf(explore(breaksInDeploy(entity('other', () => ({}))), ONE_SEED));
    expect(error.message).toContain('the task work of job/1 is stuck at the step poll');
  });

it('programs that run a task get crash points without an option', async () => {
  const failing = explore(
    {
      programs: () => {
        const storage = memory();
        const Job = jobWith(async ({ sleep }) => {
          await sleep('first', 1_000);
          await sleep(`at ${Date.now()}`, 1_000);
        });
        const shop = async () => {
          const node = await startNode({ entities: [Job], storage });
          setTimeout(() => void node.client(Job('1'), PATIENT).begin(), 100);
        };
        return { shop };
      },
      client: () => {},
    },
    ONE_SEED,
  );
  const error = await failureOf(failing);
  expect(error.crashPoint).toMatch(/^shop@shop.sim crashes /);
  expect(error.message).toContain('is stuck');
});
