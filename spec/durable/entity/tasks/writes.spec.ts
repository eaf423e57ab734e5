/** What runs and outboxes leave out of their writes. */
import { describe, expect, it } from 'vitest';
import { ClusterTasks } from '../../../../src/durable/entity/operations/cluster-tasks.ts';
import { entity, limiter, memory, ReplyError } from '../../../../src/index.ts';
import { type Any, MINUTE, type Program, SECOND, world } from './world.ts';

describe('a large argument', () => {
  const people = Array.from({ length: 500 }, (_, id) => `person ${id}`);
  const count: Program = async ({ until, update }, list) => {
    await until('go', ({ go }: Any) => go);
    update('count', (state: Any) => (state.counts = [...(state.counts ?? []), list.length]));
  };

  it('is not in each write', async () => {
    using w = await world(count, { storage: memory() });
    await w.call('start', people);
    expect((await w.stored()).lists.tasks[0].args).toEqual([]);
    const tasks = await w.cluster.run(ClusterTasks.at({ node: w.node, timeoutMs: 5_000 }, w.node.name));
    expect((await w.cluster.run(tasks.timelines('job/1', 'main', 1)))[0]!.args).toContain('person 50');
  });

  it.each([memory(), undefined])(
    'outlasts crashes, is not mixed up in a queue, and ends with its run',
    async (storage) => {
      using w = await world(count, { storage, options: { overlap: 'queue' } });
      for (const list of [people, ['small'], people.slice(100)]) await w.call('start', list);
      await w.deploy(count);
      await w.call('set', 'go', true);
      await w.deploy(count);
      await w.advance(MINUTE);
      expect((await w.look()).state.counts).toEqual([500, 1, 400]);
      expect(JSON.stringify(await w.stored())).not.toContain('person');
    },
  );

  it('is kept for a rerun', async () => {
    let isDown = true;
    const program: Program = async (context, list) => {
      await context.sleep('first', MINUTE);
      if (isDown) throw new ReplyError('not now');
      await count(context, list);
    };
    using w = await world(program, { state: { go: true }, options: { keepInput: true } });
    await w.call('start', people);
    await w.deploy(program, 'crash', 2 * MINUTE);
    await w.advance(MINUTE);
    isDown = false;
    const tasks = await w.cluster.run(ClusterTasks.at({ node: w.node, timeoutMs: 5_000 }, w.node.name));
    await w.cluster.run(tasks.rerun({ entity: 'job', key: '1', task: 'main' }, { isForced: false } as Any));
    await w.advance(2 * MINUTE);
    expect((await w.look()).state.counts).toEqual([500]);
  });
});

describe('the acknowledgement of a send', () => {
  const Ledger = entity('ledger', { state: { lines: 0 } }, (self) => ({
    add: () => ++self.state.lines,
    lines: () => self.state.lines,
  }));
  async function sent() {
    const w = await world(() => {}, { more: [Ledger] });
    await w.run((self) => self.outbox(Ledger('1')).add());
    await w.advance(100);
    const isInOutbox = async () => (await w.stored()).lists?.kept !== undefined;
    expect(await isInOutbox()).toBe(true);
    return { w, isInOutbox, [Symbol.dispose]: w[Symbol.dispose] };
  }

  it("goes with the key's next write", async () => {
    using test = await sent();
    const { writes } = test.w.disk;
    await test.w.call('set', 'other', 1);
    expect(await test.isInOutbox()).toBe(false);
    await test.w.advance(MINUTE);
    // The other one releases the receiver's receipt.
    expect(test.w.disk.writes).toBe(writes + 2);
  });

  it('is stored alone within a second', async () => {
    using test = await sent();
    await test.w.advance(SECOND);
    expect(await test.isInOutbox()).toBe(false);
  });

  it('is stored when the node stops', async () => {
    using test = await sent();
    await test.w.cluster.stop(test.w.node.name);
    expect((await test.w.disk.storage.open('job/1')).state).not.toHaveProperty('kept');
  });

  it('can be lost in a crash, and the send still commits once', async () => {
    using test = await sent();
    await test.w.deploy(() => {});
    await test.w.advance(MINUTE);
    expect(await test.isInOutbox()).toBe(false);
    expect(await test.w.cluster.run(test.w.node.client(Ledger('1')).lines())).toBe(1);
  });
});

describe('a run', () => {
  const Child = entity('child', { state: {} }, (self) => {
    const work = self.task('work', ({ sleep }, ms: number) => sleep('rest', ms));
    return { work: (ms: number) => work.run(ms) };
  });
  const Quota = limiter('quota', { concurrency: 1 });

  /** Returns how often the key of the run is written for ten rounds. */
  async function writesOfTen(round: (context: Any, at: number) => Promise<unknown>): Promise<number> {
    const program: Program = async (context) => {
      for (let at = 0; at < 10; at += 1) await round(context, at);
    };
    using w = await world(program, { more: [Child, Quota] });
    const { save } = w.disk.storage;
    let writes = 0;
    w.disk.storage.save = (key, ...more) => {
      writes += Number(key === 'job/1');
      return save(key, ...more);
    };
    await w.call('result');
    await w.advance(MINUTE);
    return writes;
  }

  it('saves a write for each quick child', async () => {
    const writesWith = (ms: number) => writesOfTen(({ call }, at) => call('child', Child(`${at}`)).work(ms));
    expect(await writesWith(100)).toBe((await writesWith(2 * SECOND)) - 10);
  });

  it('writes twice for each step with a limiter', async () => {
    expect(
      await writesOfTen(({ step }) => step('send', () => 1, { limiter: Quota('a') })),
    ).toBeLessThanOrEqual(22);
  });

  it('becomes stuck if the storage refuses the result of a step beside a child', async () => {
    const program: Program = ({ call, step, pause }) =>
      Promise.all([
        call('child', Child('1')).work(60 * MINUTE),
        step('mail', () => pause(200).then(() => 'poison')),
      ]);
    using w = await world(program, { more: [Child] });
    const { save } = w.disk.storage;
    w.disk.storage.save = (key, state, ...more) =>
      JSON.stringify(state).includes('poison')
        ? Promise.reject(new Error('refused'))
        : save(key, state, ...more);
    await w.call('start');
    await w.advance(30 * MINUTE);
    expect((await w.look()).status).toBe('stuck');
  });

  it('is stored as waiting within a second of the start of a slow child', async () => {
    using w = await world(({ call }) => call('child', Child('1')).work(MINUTE), { more: [Child] });
    await w.call('start');
    await w.advance(SECOND);
    expect((await w.stored()).lists.tasks[0]).toMatchObject({ status: 'waiting', steps: [{ awaits: true }] });
  });
});
