/** The task option `perNode`, and the pause of a limiter. */
import { describe, expect, it, vi } from 'vitest';
import { HostedEntity } from '../../../../src/durable/entity/host/hosted-entity.ts';
import { Slots } from '../../../../src/durable/entity/host/keys/slots.ts';
import { beginMoves, endMove } from '../../../../src/durable/entity/placement/moves.ts';
import { entity, hosts, limiter, memory } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startEach } from '../../../support/simulated.ts';
import { type Any, sleep } from '../state/lab.ts';
import { MINUTE, SECOND, warnings } from './world.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const Quota = limiter('quota', { concurrency: 5 });
const keys = (count: number) => Array.from({ length: count }, (_, at) => String(at));

/** The body also gets `work(ms)`, the function of a step that counts how many run on its node. */
async function world(body: Any, options: Any, { nodes = [A], idleTimeout = MINUTE }: Any = {}) {
  const [cluster, storage, { log, lines }] = [new SimCluster({ record: false }), memory(), warnings()];
  const [begun, running, peaks] = [[] as string[], {} as Any, {} as Any];
  const Job = entity('job', { state: {}, idleTimeout }, (self: Any, key) => {
    const node = `${self.node}`;
    const work = (ms: number) => async () => {
      begun.push(key);
      running[node] = (running[node] ?? 0) + 1;
      peaks[node] = Math.max(peaks[node] ?? 0, running[node]);
      await sleep(ms);
      running[node] -= 1;
    };
    const task = self.task('work', (context: Any) => body({ ...context, work, key }), options);
    return {
      start: () => task.start(),
      run: () => task.run(),
      cancel: () => task.cancel(),
      status: () => task.status,
      remove: () => self.remove(),
      block: (ms: number) => sleep(ms),
    };
  });
  const host = () => ({ entities: [Job, Quota], storage, log, discovery: hosts([A]) });
  await startEach(cluster, nodes, host, 5 * SECOND);
  const client = (key: string, from = A): Any =>
    cluster.node(from).client(Job(key), { timeout: 10 * MINUTE });
  const each = async (method: string, all: string[], from = A) => {
    const answers = [];
    for (const key of all) answers.push(await cluster.run(client(key, from)[method]()));
    return answers;
  };
  return {
    ...{ cluster, storage, lines, begun, running, peaks, Job, client, each },
    quota: (method: 'pause' | 'resume') => cluster.run(cluster.node(A).client(Quota('acme'))[method]()),
    processes: () => runtimeOf(cluster.node(A)).entities.view.snapshot().hosted.job!.runningKeys,
    [Symbol.asyncDispose]: () => cluster.dispose(),
  };
}

const oneStep = ({ step, work }: Any) => step('work', work(SECOND));
const limited = ({ step, work }: Any) => step('work', work(10 * SECOND), { limiter: Quota('acme') });

describe('with perNode', () => {
  it('steps run in the order of their arrival, and their wait uses no attempt and no timeout', async () => {
    await using w = await world(oneStep, { perNode: 3, retries: 0, timeout: 2 * SECOND });
    await w.each('start', keys(30));
    expect(await w.each('status', ['0', '29'])).toEqual(['running', 'waiting']);
    expect(await w.cluster.run(w.cluster.node(A).tasks(w.Job, { status: 'waiting' }))).toHaveLength(27);
    await w.cluster.advance(10.5 * SECOND);
    expect([w.begun, w.peaks, w.lines]).toEqual([keys(30), { [A]: 3 }, []]);
    expect(new Set(await w.each('status', keys(30)))).toEqual(new Set(['done']));
  });

  it('each node has its own slots', async () => {
    await using w = await world(oneStep, { perNode: 2 }, { nodes: [A, B] });
    await w.each('start', keys(40));
    await w.cluster.advance(MINUTE);
    expect([w.begun.length, w.peaks]).toEqual([40, { [A]: 2, [B]: 2 }]);
  });

  it('a wide run takes turns with other keys', async () => {
    const body = ({ step, work, key }: Any) =>
      Promise.all(keys(key === 'wide' ? 50 : 1).map(() => step('work', work(SECOND))));
    await using w = await world(body, { perNode: 2 });
    await w.each('start', ['wide', 'small']);
    await w.cluster.advance(26.5 * SECOND);
    expect([w.begun.indexOf('small'), w.begun.length, w.peaks[A]]).toEqual([3, 51, 2]);
  });

  it('sleeps and the pauses between retries hold no slot', async () => {
    const body = async ({ step, sleep: rest, work, key }: Any) => {
      if (key === 'sleeps') await rest('rest', 10 * MINUTE);
      await step('work', key === 'fails' ? () => Promise.reject(new Error('down')) : work(SECOND));
    };
    await using w = await world(body, { perNode: 1, backoff: 10 * MINUTE });
    await w.each('start', ['sleeps', 'fails', 'plain']);
    await w.cluster.advance(2 * SECOND);
    expect(await w.each('status', ['sleeps', 'fails', 'plain'])).toEqual(['waiting', 'waiting', 'done']);
  });

  it('a waiting key needs no process until its turn', async () => {
    const body = ({ step, work }: Any) => step('work', work(2 * MINUTE));
    await using w = await world(body, { perNode: 1 }, { idleTimeout: SECOND });
    await w.each('start', keys(4));
    await w.cluster.advance(10 * SECOND);
    const counts = new Set<number>();
    for (let second = 0; second < 100; second += 1) {
      await w.cluster.advance(SECOND);
      counts.add(w.processes());
    }
    expect([...counts]).toEqual([1]);
    await w.cluster.advance(4.3 * MINUTE);
    expect(w.begun).toEqual(keys(4));
  });

  it("a scope's timeout reaches a step that waits without a process", async () => {
    const body = ({ scope, step, work, key }: Any) =>
      scope('try', () => step('work', work(5 * MINUTE)), { timeout: key === '1' ? MINUTE : Infinity });
    await using w = await world(body, { perNode: 1 }, { idleTimeout: SECOND });
    await w.each('start', keys(2));
    await w.cluster.advance(MINUTE + SECOND);
    const failed = await w.cluster.run(w.cluster.node(A).tasks(w.Job, { status: 'failed' }));
    expect([failed.map(({ code }) => code), w.begun]).toEqual([['ScopeTimeout'], ['0']]);
  });

  it.each(['cancel', 'remove'])('after %s(), a waiting step never runs, and delays no other', async (how) => {
    const body = ({ step, work }: Any) => step('work', work(20 * SECOND));
    await using w = await world(body, { perNode: 1 }, { idleTimeout: SECOND });
    await w.each('start', keys(20));
    await w.cluster.advance(5 * SECOND);
    await w.each(how, keys(19).slice(1));
    await w.cluster.advance(15.5 * SECOND);
    expect(w.begun).toEqual(['0', '19']);
  });

  it('a key in a long handler keeps no slot free, and is next afterwards', async () => {
    await using w = await world(oneStep, { perNode: 1 });
    await w.each('start', keys(20));
    const blocked = w.client('1').block(8 * SECOND);
    await w.cluster.advance(25 * SECOND);
    await blocked;
    expect([w.begun.length, w.peaks[A]]).toEqual([20, 1]);
    expect(w.begun.indexOf('1')).toBeGreaterThan(3);
    expect(w.begun.indexOf('1')).toBeLessThan(10);
  });

  it('a key queues again if the slot that it was offered is gone', async () => {
    await using w = await world(oneStep, { perNode: 1 });
    await w.each('start', keys(3));
    const full = vi.spyOn(Slots.prototype, 'roomFor').mockReturnValue(0);
    await w.cluster.advance(1.5 * SECOND).finally(() => full.mockRestore());
    await w.cluster.advance(5 * SECOND);
    expect(w.begun).toEqual(keys(3));
  });

  it('a function keeps its slot after its timeout, and the log says so', async () => {
    const body = ({ step, work, key }: Any) => step('work', work(key === '0' ? 2 * MINUTE : 1));
    await using w = await world(body, { perNode: 1, timeout: SECOND, retries: 0, onExhausted: 'throw' });
    await w.each('start', keys(2));
    await w.cluster.advance(MINUTE + 5 * SECOND);
    expect([w.begun, w.lines.at(-1)]).toEqual([['0'], expect.stringContaining('STEP_IGNORES_CANCELLATION')]);
    await w.cluster.advance(MINUTE);
    expect(w.begun).toEqual(keys(2));
  });

  it('after a crash, the limit holds, and no waiting step is lost or counts as interrupted', async () => {
    const body = ({ step, work }: Any) => step('work', work(20 * SECOND));
    await using w = await world(body, { perNode: 2 });
    await w.each('start', keys(8));
    await w.cluster.advance(SECOND);
    w.cluster.crash(A);
    w.running[A] = 0;
    await w.cluster.restart(A);
    await w.cluster.advance(10 * SECOND);
    const waiting = keys(8).filter((key) => !w.begun.includes(key));
    await w.each('cancel', waiting.slice(0, 1));
    await w.cluster.advance(3 * MINUTE);
    expect([new Set(w.begun).size, w.begun.length, w.peaks[A]]).toEqual([7, 9, 2]);
  });

  it('a drain waits only for the running steps, and another node takes the waiting ones', async () => {
    const body = ({ step, work }: Any) => step('work', work(5 * SECOND));
    await using w = await world(body, { perNode: 2 }, { nodes: [A, B] });
    await w.each('start', keys(60));
    let isStopped = false;
    void w.cluster
      .node(B)
      .stop({ drain: MINUTE })
      .then(() => (isStopped = true));
    await w.cluster.advance(8 * SECOND);
    expect(isStopped).toBe(true);
    await w.cluster.advance(4 * MINUTE);
    expect([w.begun.toSorted(), w.lines]).toEqual([keys(60).sort(), []]);
  });

  it('a key whose turn comes during a move goes on if that move is refused', async () => {
    using slotsOf = vi.spyOn(HostedEntity.prototype, 'slotsOf');
    const body = ({ step, work }: Any) => step('work', work(10 * SECOND));
    await using w = await world(body, { perNode: 1 }, { idleTimeout: SECOND });
    await w.each('start', keys(2));
    await w.cluster.advance(9_950);
    const hosted = slotsOf.mock.contexts[0] as HostedEntity;
    const holdings = new Map([['job', hosted.holdings]]);
    const [move] = beginMoves(holdings, [{ entity: 'job', shard: hosted.shardOf('1'), to: B }] as Any);
    await w.cluster.advance(100);
    endMove(holdings, move!, []);
    expect(w.begun).toEqual(['0']);
    await w.cluster.advance(2 * MINUTE);
    expect(w.begun).toEqual(keys(2));
  });

  it('the only node that drains still answers a caller whose run waits for a slot', async () => {
    await using w = await world(oneStep, { perNode: 1 });
    await w.each('start', keys(10));
    const answered = w.client('awaited').run();
    await w.cluster.advance(100);
    await w.cluster.run(Promise.all([answered, w.cluster.node(A).stop({ drain: MINUTE })]));
    expect(w.begun).toEqual(['0', 'awaited']);
  });

  it('a step that waits for its limiter holds no slot, and takes the next one with its permit', async () => {
    const body = (context: Any) => (context.key === 'limited' ? limited : oneStep)(context);
    await using w = await world(body, { perNode: 1 });
    await w.quota('pause');
    await w.each('start', ['limited', ...keys(10)]);
    await w.cluster.advance(2.5 * SECOND);
    await w.quota('resume');
    await w.cluster.advance(SECOND);
    expect(w.begun).toEqual(['0', '1', '2', 'limited']);
  });

  it('a cancelled step gives back the permit with which it has waited', async () => {
    await using w = await world(limited, { perNode: 1 });
    await w.each('start', keys(6));
    await w.cluster.advance(SECOND);
    await w.each('cancel', ['1']);
    await w.cluster.advance(SECOND);
    const waiting = await w.cluster.run(w.cluster.node(A).tasks(w.Job, { status: 'waiting' }));
    expect(waiting).toEqual([]);
  });

  it.each([0, 1.5, '2'])('the value %o is refused', async (perNode) => {
    await using w = await world(oneStep, { perNode });
    await expect(w.each('start', ['0'])).rejects.toThrow(/perNode/);
  });
});

describe('a paused limiter', () => {
  it('lets running steps finish, and waiting ones go on after resume()', async () => {
    await using w = await world(limited, { retries: 0, timeout: MINUTE });
    await w.each('start', keys(8));
    await w.cluster.advance(SECOND);
    await w.quota('pause');
    await w.each('start', ['8']);
    await w.cluster.advance(20 * MINUTE);
    expect(await w.each('status', ['4', '5', '8'])).toEqual(['done', 'waiting', 'waiting']);
    await w.quota('resume');
    await w.cluster.advance(11 * SECOND);
    expect([w.begun.toSorted(), w.lines]).toEqual([keys(9), []]);
  });

  it('stays paused without waiters and through a crash', async () => {
    await using w = await world(limited, {});
    await w.quota('pause');
    await w.cluster.advance(10 * MINUTE);
    w.cluster.crash(A);
    await w.cluster.restart(A);
    await w.each('start', ['0']);
    await w.cluster.advance(MINUTE);
    expect(w.begun).toEqual([]);
    await w.quota('resume');
    await w.cluster.advance(SECOND);
    expect(w.begun).toEqual(['0']);
  });

  it('takes back the permits of steps that wait for a slot', async () => {
    await using w = await world(limited, { perNode: 1, retries: 0 });
    await w.each('start', keys(4));
    await w.cluster.advance(SECOND);
    await w.quota('pause');
    await w.cluster.advance(2 * MINUTE);
    expect(w.begun).toEqual(['0']);
    await w.quota('resume');
    await w.cluster.advance(MINUTE);
    expect([w.begun.toSorted(), w.lines]).toEqual([keys(4), []]);
  });
});
