import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { actor, atom, entity, memory, type Node, type NodeOptions, startNode } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { converged } from '../../../src/testing/index.ts';
import { Nodes } from '../../support/nodes.ts';
import { useCluster } from '../../support/simulated.ts';

const DRAINING = { reason: atom('draining'), mayHaveRun: false };
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const never = () => new Promise(() => {});

let node: Node;

const Stock = entity('stock', { state: { taken: 0 } }, (self) => ({
  take: () => ++self.state.taken,
  where: () => self.node,
  async order(key: string) {
    await sleep(100);
    return [await self.client(Stock(key)).take(), await node.client(Stock(key)).take()];
  },
}));

const Worker = actor('worker', (self) => ({
  work: (ms: number) => sleep(ms).then(() => 'done'),
  hang: never,
  later: () => self.deferReply(),
  async *numbers() {
    for (;;) yield await sleep(10);
  },
  async ask(to: never, method: string, ...args: unknown[]) {
    await sleep(100);
    return await self.call(to, method as never, ...(args as never));
  },
  take: (key: string) => sleep(100).then(() => self.client(Stock(key)).take()),
  shutDown: async () => void (await node.stop()),
  async begin() {
    void node.stop();
    await sleep(100);
    return 'done';
  },
}));

describe('a plain stop()', () => {
  let options: NodeOptions;

  const cluster = useCluster({ seed: 1 });
  beforeEach(async () => {
    options = { entities: [Stock], storage: memory() };
    node = await cluster.start('a', options);
  });

  async function stopMs(stop = () => node.stop()): Promise<number> {
    const startMs = cluster.nowMs;
    await cluster.run(stop());
    return cluster.nowMs - startMs;
  }

  async function keyOn(host: Node): Promise<string> {
    for (let key = 0; ; key += 1)
      if ((await cluster.run(host.client(Stock(`${key}`)).where())) === host.name) return `${key}`;
  }

  it('finishes running and queued handlers, and refuses new calls', async () => {
    const worker = node.client(Worker, node.spawn(Worker));
    const answers = Promise.all([worker.work(500), worker.work(500)]);
    const took = stopMs();
    await expect(worker.work(0)).rejects.toMatchObject(DRAINING);
    await expect(node.client(Stock('new')).take()).rejects.toMatchObject(DRAINING);
    expect(await took).toBeLessThan(1_100);
    expect(await answers).toEqual(['done', 'done']);
  });

  it('gives a handler 3 s, and with drain: 0 no time', async () => {
    node.cast(node.spawn(Worker), 'hang');
    expect(Math.round((await stopMs()) / 100)).toBe(30);
    node = await cluster.start('b');
    node.cast(node.spawn(Worker), 'hang');
    expect(await stopMs(() => node.stop({ drain: 0 }))).toBeLessThan(100);
  });

  it('answers the calls of handlers, on this node and on others', async () => {
    const other = await cluster.start('b', options);
    await cluster.advance(20_000);
    const [here, there] = [await keyOn(node), await keyOn(other)];
    const ask = (to: unknown, method: string, ...args: unknown[]) =>
      node.call(node.spawn(Worker), 'ask', to as never, method, ...args);
    const answers = Promise.all([
      node.client(Stock(here)).order(there),
      node.call(node.spawn(Worker), 'take', here),
      ask(node.spawn(Worker), 'work', 10),
      ask(other.spawn(Worker), 'work', 10),
    ]);
    await stopMs();
    expect(await answers).toEqual([[1, 2], 1, 'done', 'done']);
  });

  describe('with the async context', () => {
    const deep = async (levels: number, call: () => unknown): Promise<unknown> =>
      levels === 0 ? sleep(100).then(call) : await deep(levels - 1, call);
    const ways = {
      'after an await': async (call) => {
        await sleep(100);
        return call();
      },
      'in a then()': (call) => sleep(100).then(call),
      'in a second call': async (call) => {
        await call();
        return call();
      },
      'in Promise.all()': async (call) => (await Promise.all([deep(0, call), deep(1, call)]))[1],
      'in Promise.race()': (call) => Promise.race([deep(1, call), sleep(1_000)]),
      'below a hundred functions': (call) => deep(100, call),
    };

    it.each(Object.keys(ways).flatMap((way) => [undefined, 2_000].map((drain) => [way, drain])))(
      'lets running and queued handlers call through node %s, with the drain %s, and refuses other calls',
      async (way, drain) => {
        node = await cluster.start('b');
        const ledger = node.client(Worker, node.spawn(Worker));
        const payer = node.spawn(actor('payer', () => ({ pay: () => ways[way](() => ledger.work(10)) })));
        const paid = Promise.all([node.call(payer, 'pay'), node.call(payer, 'pay')]);
        await cluster.advance(5);
        const stopped = node.stop(drain && { drain });
        await cluster.advance(1);
        await expect(ledger.work(0)).rejects.toMatchObject(DRAINING);
        expect(await cluster.run(paid)).toEqual(['done', 'done']);
        await cluster.run(stopped);
      },
    );
  });

  it('without the async context, answers calls through self, and says so to a call through node', async () => {
    node = await cluster.start('b', { asyncContext: false });
    const ledger = node.spawn(Worker);
    const Payer = actor('payer', () => ({ pay: () => sleep(100).then(() => node.call(ledger, 'work', 10)) }));
    const refused = expect(node.call(node.spawn(Payer), 'pay')).rejects.toThrow('call through self');
    const answer = node.call(node.spawn(Worker), 'ask', ledger as never, 'work', 10);
    await stopMs();
    await refused;
    expect(await answer).toBe('done');
  });

  it("leaves another node's new calls to the key's next host", async () => {
    const other = await cluster.start('b', options);
    await cluster.until(converged, { withinMs: 10_000 });
    await cluster.advance(20_000);
    const key = await keyOn(node);
    const pid = node.spawn(Worker);
    node.cast(pid, 'work', 2_000);
    const stopped = node.stop();
    const where = other.client(Stock(key)).where();
    await expect(cluster.run(other.call(pid, 'work', 0))).rejects.toMatchObject(DRAINING);
    await cluster.run(stopped);
    expect(await cluster.run(where)).toBe(other.name);
    expect(runtimeOf(other).telemetry.counters()['entity.resent.stock']).toBeLessThan(10);
  });

  it('waits for no stream, deferred reply, function or endless setup', async () => {
    const worker = node.client(Worker, node.spawn(Worker));
    worker.later().catch(() => {});
    (async () => {
      for await (const _ of worker.numbers());
    })().catch(() => {});
    node.spawn(never);
    node.spawn(actor('endless', never as never));
    await cluster.advance(100);
    expect(await stopMs()).toBeLessThan(100);
  });

  it('waits for the handler of an alarm', async () => {
    let taken = 0;
    const Bell = entity('bell', { state: {} }, (self) => {
      self.onAlarm(() => sleep(100).then(async () => (taken = await self.client(Stock('1')).take())));
      return { set: () => self.alarm({ in: 0 }) };
    });
    await cluster.stop('a');
    node = await cluster.start('b', { entities: [Bell, Stock], storage: memory() });
    await cluster.run(node.client(Bell('1')).set());
    await cluster.advance(50);
    await stopMs();
    expect(taken).toBe(1);
  });

  it('waits neither for a handler that awaits it, nor for the caller of that handler', async () => {
    node.cast(node.spawn(Worker), 'ask', node.spawn(Worker) as never, 'shutDown');
    await cluster.advance(101);
    expect(await stopMs()).toBeLessThan(100);
  });

  it('waits for a handler that has only begun it', async () => {
    expect(await cluster.run(node.call(node.spawn(Worker), 'begin'))).toBe('done');
  });
});

describe('a plain stop() under fake timers', () => {
  afterEach(() => vi.useRealTimers());

  it('finishes a handler although the fake time stands still', async () => {
    node = await startNode({ listen: false });
    const Reader = actor('reader', () => ({ read: () => real }));
    const real = sleep(50).then(() => 'done');
    vi.useFakeTimers();
    const answer = node.call(node.spawn(Reader), 'read');
    await node.stop();
    expect(await answer).toBe('done');
  });

  it('ends when the fake time passes the limit', async () => {
    node = await startNode({ listen: false, log: 'silent' });
    vi.useFakeTimers();
    const failure = expect(node.call(node.spawn(Worker), 'hang')).rejects.toThrow('shutdown');
    const stopped = node.stop();
    await vi.advanceTimersByTimeAsync(0);
    await vi.advanceTimersByTimeAsync(3_000);
    await Promise.all([stopped, failure]);
  });
});

// In virtual time, no turn of a run waits in a mailbox.
it('a plain stop() waits for no run, however busy', async () => {
  const Busy = entity('busy', { state: {} }, (self) => {
    const task = self.task('loop', async ({ step }) => {
      for (;;) await step('next', () => sleep(1));
    });
    return { loop: () => void task.start() };
  });
  const nodes = await Nodes.open();
  node = await nodes.start({ entities: [Busy], storage: memory(), log: 'info' });
  await Promise.all(Array.from({ length: 200 }, (_, key) => node.client(Busy(`${key}`)).loop()));
  await node.stop();
  expect(nodes.log.filter(({ message }) => message.includes('handlers still run'))).toEqual([]);
});
