import { describe, expect, it } from 'vitest';
import { actor, at, CallTimeoutError, entity, hosts, ReplyError, withContext } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { slowExcept } from '../../support/slow.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

const PLACES = [
  ['an actor', 'the same node'],
  ['an actor', 'another node'],
  ['an entity', 'the same node'],
  ['an entity', 'another node'],
] as const;

async function world(cluster: SimCluster, kind: string, from: string, mailbox?: { max: number }) {
  const ran = new Set<number>();
  const setup = (self) => ({
    work: async (id: number, ms: number) => {
      ran.add(id);
      await sleep(ms);
    },
    refuse: () => {
      throw new ReplyError('no');
    },
    callMissing: () => self.call('nobody', 'work'),
  });
  const Hot = entity('hot', setup, mailbox && { mailbox });
  const a = await cluster.start(A, { entities: [Hot], log: 'silent' });
  a.spawn(actor('worker', setup), [], { name: 'worker', ...(mailbox && { mailbox }) });
  const node = from === 'the same node' ? a : await cluster.start(B, { discovery: hosts([A]) });
  await cluster.advance(3_000);
  const to = kind === 'an actor' ? at(A, 'worker') : Hot('k');
  await cluster.run(node.call(to, 'work', -1, 0));
  let ids = 0;
  const call = (ms: number, timeout = 1_000) => {
    const id = ids++;
    return node
      .client(to, { timeout })
      .work(id, ms)
      .then(
        () => ({ id, error: undefined }),
        (error) => ({ id, error }),
      );
  };
  /** Offers calls of 10 ms for 4 s, and returns those of the last 2 s. */
  const offer = async (perSecond: number, make = () => call(10)) => {
    const calls: ReturnType<typeof call>[] = [];
    for (let ms = 0; ms < 4_000; ms += 1_000 / perSecond)
      cluster.clock.setTimeout(() => calls.push(make()), ms);
    await cluster.advance(4_000);
    return (await cluster.run(Promise.all(calls))).slice(2 * perSecond);
  };
  return { a, node, to, ran, call, offer };
}

slowExcept(describe, 0, 3).each(PLACES)('%s, called from %s,', (kind, from) => {
  it('answers at its capacity under overload, and refuses the other calls before they run', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { offer, ran } = await world(cluster, kind, from);
    const results = await offer(300);
    const failed = results.filter(({ error }) => error !== undefined);
    expect(results.length - failed.length).toBeGreaterThan(180);
    expect(failed.filter(({ id }) => ran.has(id))).toEqual([]);
    expect(failed.every(({ error }) => error instanceof CallTimeoutError && !error.mayHaveRun)).toBe(true);
    expect(failed[0]!.error).toMatchObject({
      timeoutMs: 1_000,
      message: expect.stringContaining('is overloaded'),
    });
  });

  it('lets the excess of a burst time out, unless a bounded mailbox refuses it', async () => {
    for (const mailbox of [undefined, { max: 50 }]) {
      await using cluster = new SimCluster({ seed: 1, record: false });
      const { call, ran } = await world(cluster, kind, from, mailbox);
      const results = await cluster.run(Promise.all(Array.from({ length: 300 }, () => call(10))));
      const { id, error } = results.at(-1)!;
      await cluster.advance(3_000);
      expect(ran.has(id)).toBe(false);
      expect(error.code).toBe(mailbox ? 'ExitError' : 'CallTimeoutError');
      if (mailbox) expect(results.filter((one) => one.error?.mayHaveRun)).toEqual([]);
    }
  });

  it('refuses nothing of a burst that ends just in time, also after a call that was too slow by itself', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { call } = await world(cluster, kind, from);
    expect((await cluster.run(call(1_010))).error).toMatchObject({
      code: 'CallTimeoutError',
      mayHaveRun: true,
    });
    await cluster.advance(20);
    const results = await cluster.run(Promise.all(Array.from({ length: 97 }, () => call(10))));
    expect(results.filter(({ error }) => error !== undefined)).toEqual([]);
  });

  it('refuses no call that waits behind one that needed over half of its timeout, and missed it', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { call } = await world(cluster, kind, from);
    void call(600);
    void call(600);
    await cluster.advance(280);
    expect((await cluster.run(call(10))).error).toBeUndefined();
  });

  it('refuses no call without a timeout, and no call once a timeout has passed without a refusal', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { call, offer } = await world(cluster, kind, from);
    let made = 0;
    const results = await offer(200, () => call(10, made++ % 10 === 0 ? Number.POSITIVE_INFINITY : 1_000));
    expect(results.filter(({ id, error }) => id % 10 === 0 && error !== undefined)).toEqual([]);
    await cluster.advance(1_100);
    const burst = await cluster.run(Promise.all(Array.from({ length: 97 }, () => call(10))));
    expect(burst.filter(({ error }) => error !== undefined)).toEqual([]);
  });

  it('says in each error whether the method may have run', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { node, to, call } = await world(cluster, kind, from, { max: 1 });
    const errorOf = (method: string) => cluster.run(node.call(to, method).catch((error) => error));
    const running = call(100);
    await cluster.advance(20);
    const [waiting, refused] = await cluster.run(Promise.all([call(0), call(0), running]));
    expect(waiting.error).toBeUndefined();
    expect(refused.error).toMatchObject({
      message: expect.stringContaining('mailbox_full'),
      mayHaveRun: false,
    });
    expect(await errorOf('missing')).toMatchObject({
      message: expect.stringContaining('undef'),
      mayHaveRun: false,
    });
    expect((await errorOf('refuse')).mayHaveRun).toBe(true);
    // The reason is that of a call that has not run, but of another one.
    expect(await errorOf('callMissing')).toMatchObject({
      message: expect.stringContaining('noproc'),
      mayHaveRun: true,
    });
  });
});

it('a call with a context carries its time to another node too', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { call, offer } = await world(cluster, 'an actor', 'another node');
  const results = await offer(300, () => withContext({ user: 'ada' }, () => call(10)));
  expect(results.filter(({ error }) => error === undefined).length).toBeGreaterThan(180);
});

it('one slow call that has timed out does not make an idle process refuse quick calls for ever', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { call } = await world(cluster, 'an entity', 'the same node');
  await cluster.run(Promise.all([1, 2, 3].map(() => call(2_000, 5_000))));
  const failed: number[] = [];
  for (let round = 0; round < 20; round += 1) {
    const results = await cluster.run(Promise.all(Array.from({ length: 8 }, () => call(5))));
    failed.push(results.filter(({ error }) => error !== undefined).length);
    await cluster.advance(500);
  }
  expect(failed.slice(-5)).toEqual([0, 0, 0, 0, 0]);
});

it('a difference between the clocks of two nodes refuses no call, and does not prevent refusals', {
  tags: 'slow',
}, async () => {
  for (const offsetMs of [-3_600_000, 3_600_000]) {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { offer } = await world(cluster, 'an entity', 'another node');
    cluster.clockSkew(B, { offsetMs });
    expect((await offer(50)).filter(({ error }) => error !== undefined)).toEqual([]);
    expect((await offer(300)).filter(({ error }) => error === undefined).length).toBeGreaterThan(180);
  }
});

describe('a call has not run', () => {
  it('if it times out in the mailbox of the same node, or waits there when the process crashes', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { a, to, call } = await world(cluster, 'an actor', 'the same node');
    const results = await cluster.run(Promise.all([call(200, 100), call(0, 100)]));
    expect(results.map(({ error }) => error.mayHaveRun)).toEqual([true, false]);
    const crash = a.call(to, 'callMissing').catch((error) => ({ error }));
    expect((await cluster.run(Promise.all([crash, call(0)]))).map(({ error }) => error.mayHaveRun)).toEqual([
      true,
      false,
    ]);
  });

  it('if there is no such process or node, or its arguments cannot be sent', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { node, to } = await world(cluster, 'an actor', 'another node');
    const calls = [
      node.call('nobody', 'work'),
      node.call(at(A, 'nobody'), 'work'),
      node.call(at('c@a.sim', 'worker'), 'work'),
      node.call(to, 'work', () => {}),
    ];
    const errors = await cluster.run(Promise.all(calls.map((call) => call.catch((error) => error))));
    expect(errors.map(({ mayHaveRun }) => mayHaveRun)).toEqual([false, false, false, false]);
  });
});

it('a call may have run if its connection is lost', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { call } = await world(cluster, 'an entity', 'another node');
  const running = call(500);
  await cluster.advance(100);
  cluster.crash(A, { silently: false });
  expect((await cluster.run(running)).error).toMatchObject({ code: 'ExitError', mayHaveRun: true });
});
