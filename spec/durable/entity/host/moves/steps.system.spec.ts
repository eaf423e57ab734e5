/** Drains and rebalances beside running steps, in virtual time. `deploysRepeatNothing` has them all at once. */
import { describe, expect, it, vi } from 'vitest';
import { Driver } from '../../../../../src/durable/entity/host/driver.ts';
import { shardOf } from '../../../../../src/durable/storage/contract/shards.ts';
import { actor, entity, hosts, limiter, memory, type Node } from '../../../../../src/index.ts';
import { Database } from '../../../../../src/testing/explore/database.ts';
import { SimCluster } from '../../../../../src/testing/index.ts';
import { warningsTo } from '../../../../support/output.ts';
import { startEach } from '../../../../support/simulated.ts';
import { type Any, MINUTE, SECOND } from '../../tasks/world.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const DRAIN = { drain: 30 * SECOND };
const Gate = limiter('gate', { concurrency: 1 });
const list = (count: number) => Array.from({ length: count }, (_, at) => `${at}`);

/** Returns another key in the shard of this one. */
function neighbourOf(key: string): string {
  for (let at = 0; ; at += 1) if (shardOf(`near ${at}`, 1_024) === shardOf(key, 1_024)) return `near ${at}`;
}

function world() {
  const cluster = new SimCluster({ seed: 1, record: false });
  const storage = memory();
  const begun: { step: string; host: string; atMs: number }[] = [];
  const codes: string[] = [];
  const pause = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
  const jobOn = (host: string) => {
    const Job: Any = entity('job', { state: {} }, (self, key) => {
      let reply: Any;
      const work = self.task('work', async ({ step, call, update }, times: number[], options: Any = {}) => {
        const lane = async (all: number[], first: number) => {
          for (const [at, ms] of all.entries()) {
            const run = async () => {
              begun.push({ step: `${key} ${first + at}`, host, atMs: cluster.clock.nowMs() });
              await pause(ms);
              if (options.helper) await cluster.node(host).client(options.helper).help();
            };
            await step(`step ${first + at}`, run, options.isLimited ? { limiter: Gate('all') } : {});
          }
        };
        await Promise.all([lane(times, 0), lane(options.beside ?? [], times.length)]);
        if (options.child) await call('child', Job(options.child)).run(options.childTimes ?? times);
        update('reply', () => void reply?.reply('replied'));
        return 'done';
      });
      return {
        start: (...args: Any[]) => work.start(...(args as [number[]])),
        run: (...args: Any[]) => work.run(...(args as [number[]])),
        defer(times: number[]) {
          reply = self.deferReply();
          work.start(times);
          return reply;
        },
        cancel: () => work.cancel(),
        status: () => work.status,
      };
    });
    return Job;
  };
  const Job = jobOn('');
  const note = (_: string, { area, code }: Any) => area === 'process' && codes.push(code);
  const log = warningsTo(note);
  const host = (name: string, all = [A, B]) => ({
    entities: [jobOn(name), Gate],
    storage,
    discovery: hosts(all),
    log,
  });
  const job = (node: Node, key: string, options = {}): Any => node.client(Job(key), options);
  return {
    cluster,
    begun,
    codes,
    host,
    job,
    repeated: () => begun.length - new Set(begun.map(({ step }) => step)).size,
    runJobs: (node: Node, keys: string[], ...args: unknown[]) =>
      cluster.run(Promise.all(keys.map((key) => job(node, key).start(...args)))),
    statuses: async (node: Node, keys: string[]) =>
      new Set(await cluster.run(Promise.all(keys.map((key) => job(node, key).status())))),
    /** Returns a key of this host. */
    async keyOn(node: Node) {
      for (let at = 0; ; at += 1)
        if ((await cluster.run(node.locate(Job(`k${at}`)))).node === node.name) return `k${at}`;
    },
    pair: () => startEach(cluster, [A, B], (name) => host(name), 10 * SECOND),
    [Symbol.dispose]: () => cluster.dispose(),
  };
}

describe('a drain', () => {
  it('begins no step, answers calls, and lets the running steps end', async () => {
    using w = world();
    const [a, b] = await w.pair();
    await w.runJobs(a, list(20), [12 * SECOND, 12 * SECOND]);
    await w.cluster.advance(SECOND);
    const [stopped, startMs] = [b.stop(DRAIN), w.cluster.clock.nowMs()];
    await w.cluster.advance(5 * SECOND);
    expect(await w.statuses(a, list(20))).toEqual(new Set(['running']));
    await w.cluster.run(stopped);
    expect(w.cluster.clock.nowMs() - startMs).toBeLessThan(15 * SECOND);
    await w.cluster.advance(MINUTE);
    expect(w.begun.filter(({ host }) => host === B).length).toBeGreaterThan(0);
    expect(w.begun.filter(({ host, atMs }) => host === B && atMs > startMs)).toEqual([]);
    expect([w.begun.length, await w.statuses(a, list(20)), w.codes]).toEqual([40, new Set(['done']), []]);
  });

  it('of the only node waits for its steps, which may call its actors', async () => {
    using w = world();
    const a = await w.cluster.start(A, w.host(A, [A]));
    a.spawn(
      actor('helper', () => ({ help: () => 1 })),
      [],
      { name: 'helper' },
    );
    await w.runJobs(a, ['1'], [12 * SECOND], { helper: 'helper' });
    await w.runJobs(a, ['2'], [SECOND, SECOND]);
    await w.cluster.advance(100);
    await w.cluster.run(a.stop(DRAIN));
    await w.cluster.stop(A);
    expect(w.begun.map(({ step }) => step)).toEqual(['1 0', '2 0']);
    const next = await w.cluster.start(A, w.host(A, [A]));
    await w.cluster.advance(MINUTE);
    expect([w.begun.length, await w.statuses(next, ['1', '2']), w.codes]).toEqual([3, new Set(['done']), []]);
  });

  it.each([
    ['at its limit', DRAIN],
    ['without a drain time', {}],
  ])('aborts and logs a step %s, and the other host repeats it', async (_, options) => {
    using w = world();
    const [, b] = await w.pair();
    await w.runJobs(b, [await w.keyOn(b)], [10 * MINUTE]);
    await w.cluster.advance(SECOND);
    await w.cluster.run(b.stop(options));
    await w.cluster.advance(5 * SECOND);
    expect([w.begun.map(({ host }) => host), w.codes[0]]).toEqual([[B, A], 'STEP_ABORTED']);
  });

  it('never runs a paused step of a run that is cancelled meanwhile', async () => {
    using w = world();
    const [a, b] = await w.pair();
    const key = await w.keyOn(b);
    await w.runJobs(a, [neighbourOf(key)], [20 * SECOND]);
    await w.runJobs(a, [key], [SECOND, SECOND]);
    await w.cluster.advance(100);
    const stopped = b.stop(DRAIN);
    await w.cluster.advance(3 * SECOND);
    await w.cluster.run(w.job(a, key).cancel());
    await w.cluster.run(stopped);
    await w.cluster.advance(MINUTE);
    expect([w.begun.length, await w.statuses(a, [key])]).toEqual([2, new Set(['failed'])]);
  });

  it.each(['run', 'defer', 'child'])('goes on beside a long step for a caller who waits: %s', async (how) => {
    using w = world();
    const [a, b] = await w.pair();
    const [key, parent] = [await w.keyOn(b), await w.keyOn(a)];
    await w.runJobs(a, [neighbourOf(key)], [20 * SECOND]);
    await w.cluster.advance(100);
    const stopped = b.stop(DRAIN);
    await w.cluster.advance(2 * SECOND);
    const [times, limit] = [[200, 200, 200], { timeout: 3 * SECOND }];
    const answer =
      how === 'child' ? w.job(a, parent, limit).run(times, { child: key }) : w.job(a, key, limit)[how](times);
    expect(await w.cluster.run(answer)).toBe(how === 'defer' ? 'replied' : 'done');
    await w.cluster.run(stopped);
    expect([w.repeated(), w.codes]).toEqual([0, []]);
  });

  it('of the only node aborts no step if another host starts meanwhile', async () => {
    using w = world();
    const a = await w.cluster.start(A, w.host(A));
    await w.runJobs(a, list(8), [12 * SECOND, SECOND]);
    await w.cluster.advance(100);
    const stopped = a.stop(DRAIN);
    await w.cluster.advance(SECOND);
    const b = await w.cluster.start(B, w.host(B));
    await w.cluster.run(stopped);
    await w.cluster.advance(5 * SECOND);
    expect([w.begun.length, await w.statuses(b, list(8)), w.codes]).toEqual([16, new Set(['done']), []]);
  });

  it('moves an awaited run whose parallel branches leave no gap', async () => {
    using w = world();
    const [a, b] = await w.pair();
    const answer = w.job(a, await w.keyOn(b)).run(Array(12).fill(4_100), { beside: Array(12).fill(4_700) });
    await w.cluster.advance(SECOND);
    await w.cluster.run(b.stop(DRAIN));
    expect([await w.cluster.run(answer), w.begun.length, w.codes]).toEqual(['done', 24, []]);
  });

  it('of the only node pauses a long child whose caller has left', async () => {
    using w = world();
    const a = await w.cluster.start(A, w.host(A, [A]));
    const answer = w
      .job(a, 'parent', { timeout: 15 * SECOND })
      .run([12 * SECOND], { child: 'child', childTimes: Array(30).fill(7 * SECOND) });
    await expect(w.cluster.run(answer)).rejects.toThrow('no answer');
    await w.cluster.advance(2 * MINUTE);
    await w.cluster.run(a.stop(DRAIN));
    expect(w.codes).toEqual([]);
  });

  it('moves a long run for which a caller waits between two of its steps', async () => {
    using w = world();
    const [a, b] = await w.pair();
    const answer = w.job(a, await w.keyOn(b)).run(Array(4).fill(12 * SECOND));
    await w.cluster.advance(SECOND);
    await w.cluster.run(b.stop(DRAIN));
    expect(await w.cluster.run(answer)).toBe('done');
    expect(w.begun.map(({ host }) => host)).toEqual([B, A, A, A]);
  });

  it("of the only node keeps the order of a limiter's queue, and leaves no permit behind", async () => {
    using w = world();
    const a = await w.cluster.start(A, w.host(A, [A]));
    await w.runJobs(a, ['long'], [10 * SECOND]);
    for (const key of list(8)) await w.runJobs(a, [key], [SECOND], { isLimited: true });
    await w.cluster.run(a.stop(DRAIN));
    await w.cluster.stop(A);
    await w.cluster.start(A, w.host(A, [A]));
    await w.cluster.advance(15 * SECOND);
    const order = w.begun.slice(1).map(({ step }) => Number.parseInt(step, 10));
    // The next waiter gets the returned permit before its holder can ask again.
    expect(order).toEqual([0, 2, 1, 3, 4, 5, 6, 7]);
  });

  it('gives the permit of a paused step to the steps of other hosts', async () => {
    using w = world();
    const [a, b] = await w.pair();
    const [paused, other] = [await w.keyOn(b), await w.keyOn(a)];
    await w.runJobs(a, [neighbourOf(paused)], [25 * SECOND]);
    for (const key of [neighbourOf(other), paused, other])
      await w.runJobs(a, [key], [SECOND], { isLimited: true });
    const stopped = b.stop(DRAIN);
    await w.cluster.advance(5 * SECOND);
    expect(await w.statuses(a, [other])).toEqual(new Set(['done']));
    await w.cluster.run(stopped);
    await w.cluster.advance(5 * SECOND);
    expect([await w.statuses(a, [paused]), w.repeated()]).toEqual([new Set(['done']), 0]);
  });
});

describe('a rebalance', () => {
  it('gives a new host its share of the busy keys, and repeats no step', async () => {
    using w = world();
    await w.runJobs(await w.cluster.start(A, w.host(A)), list(60), Array(10).fill(5 * SECOND));
    await w.cluster.start(B, w.host(B));
    await w.cluster.advance(70 * SECOND);
    const onNewHost = w.begun.filter(({ step, host }) => step.endsWith(' 9') && host === B);
    expect(onNewHost.length).toBeGreaterThan(15);
    expect([w.begun.length, w.repeated(), w.codes]).toEqual([600, 0, []]);
  });

  it.each(['memory', 'a database'])(
    'repeats no step on %s if the new host accepts too late',
    async (kind) => {
      using w = world();
      const database = new Database(w.cluster.network, memory());
      const host = (name: string) => ({
        ...w.host(name),
        ...(kind === 'a database' && { storage: database.storageOf(name) }),
      });
      const a = await w.cluster.start(A, host(A));
      await w.statuses(a, list(100));
      await w.cluster.start(B, host(B));
      using step = vi.spyOn(Driver.prototype, 'step');
      const isMoving = () =>
        step.mock.calls.some(([event]) => event.type === 'move' && event.orders.length > 0);
      await w.cluster.until(isMoving, { withinMs: MINUTE });
      w.cluster.pause(B);
      // The old host waits two seconds for the answer, and then keeps the shards.
      await w.cluster.advance(2_100);
      const started = Promise.all(
        list(100).map((key) => w.job(a, key, { timeout: MINUTE }).start([12 * SECOND])),
      );
      await w.cluster.advance(400);
      w.cluster.resume(B);
      await w.cluster.run(started);
      await w.cluster.advance(MINUTE);
      expect([w.begun.length, await w.statuses(a, list(100))]).toEqual([100, new Set(['done'])]);
    },
  );

  it('leaves a shard that stays busy where it is, and pauses it for at most 15 s in five minutes', async () => {
    using w = world();
    const a = await w.cluster.start(A, w.host(A));
    await w.runJobs(a, list(8), [30 * MINUTE]);
    await w.runJobs(a, list(8).map(neighbourOf), Array(200).fill(SECOND));
    await w.cluster.start(B, w.host(B));
    await w.cluster.advance(280 * SECOND);
    const pausedMs = list(8).map((key) => {
      const times = w.begun
        .filter(({ step }) => step.startsWith(`${neighbourOf(key)} `))
        .map(({ atMs }) => atMs);
      return times[199]! - times[0]! - 199 * SECOND;
    });
    expect(Math.max(...pausedMs)).toSatisfy((ms) => ms > 10 * SECOND && ms <= 15 * SECOND);
    expect([new Set(w.begun.map(({ host }) => host)), w.repeated()]).toEqual([new Set([A]), 0]);
  });
});
