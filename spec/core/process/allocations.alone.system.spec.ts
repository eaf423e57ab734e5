/**
 * The number of allocated bytes does not depend on the machine, unlike the results of benchmarks. So a test can fail when a change
 * allocates more memory, which makes messages slower. These tests need a process of their own.
 */
import { getHeapSpaceStatistics } from 'node:v8';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { atom } from '../../../src/core/term/atom.ts';
import { actor, at, Down, type Node, startNode, tuple } from '../../../src/index.ts';
import { bytesMade } from '../../support/counted.ts';
import { openNodes } from '../../support/nodes.ts';

let node: Node;
beforeEach(async () => {
  node = await startNode({ name: 'counted@127.0.0.1', cookie: 'c', listen: false, epmd: { mode: 'off' } });
});
afterEach(() => node.stop());

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const Sink = actor('sink', (self) => {
  let count = 0;
  let sum = 0;
  self.onMessage(() => {
    count += 1;
  });
  return {
    count: () => count,
    sum: () => sum,
    add: (n: number) => n + 1,
    put: (n: number) => {
      sum += n;
    },
  };
});

it('send() allocates almost no memory', async () => {
  const sink = node.spawn(Sink, []);
  const message = tuple(atom('msg'), 7);
  let sent = 0;
  const bytes = await bytesMade(async (count) => {
    for (let i = 0; i < count; i++) node.send(sink, message);
    sent += count;
    await turn();
  });
  expect(await node.call(sink, 'count')).toBe(sent);
  // In December 2026, a send took up to 61 bytes.
  expect(bytes).toBeLessThan(110);
});

it('a cast allocates an array for its arguments and one object', async () => {
  const sink = node.spawn(Sink, []);
  let sum = 0;
  const bytes = await bytesMade(async (count) => {
    for (let i = 0; i < count; i++) node.cast(sink, 'put', i);
    sum += (count * (count - 1)) / 2;
    await turn();
  });
  expect(await node.call(sink, 'sum')).toBe(sum);
  // In December 2026, a cast took 151 bytes.
  expect(bytes).toBeLessThan(200);
});

it('a call allocates one object, the promise that it returns, and what `await` needs', async () => {
  const sink = node.spawn(Sink, []);
  let wrong = 0;
  const bytes = await bytesMade(async (count) => {
    for (let i = 0; i < count; i++) if ((await node.call(sink, 'add', i)) !== i + 1) wrong += 1;
  });
  expect(wrong).toBe(0);
  // In December 2026, a call took 1,400 bytes.
  expect(bytes).toBeLessThan(1_650);
});

it('a spawn with a monitor allocates a process, a monitor and the message `Down`', async () => {
  let ends = 0;
  const bytes = await bytesMade(
    (count) =>
      new Promise((resolve) => {
        node.spawn(async (self) => {
          for (let i = 0; i < count; i++) {
            self.monitor(self.spawn(() => {}));
            if ((await self.receive()) instanceof Down) ends += 1;
          }
          resolve();
        });
      }),
  );
  expect(ends).toBe(330 * 200);
  // In December 2026, a spawn took 2,340 bytes.
  expect(bytes).toBeLessThan(2_650);
});

it('a message to another node needs little memory to be sent and received', async () => {
  const nodes = await openNodes();
  const [a, b] = await nodes.pair();
  let [sent, seen] = [0, 0];
  let wake = (): void => {};
  const Counter = actor('counter', (self) => {
    self.onMessage(() => {
      seen += 1;
      if (seen === sent) wake();
    });
    return {};
  });
  b.spawn(Counter, [], { name: 'sink' });
  await a.connect(b.name);
  const sink = at(b.name, 'sink');
  const message = tuple(atom('msg'), 7);
  const bytes = await bytesMade(async (count) => {
    sent += count;
    const arrived = new Promise<void>((resolve) => {
      wake = resolve;
    });
    for (let i = 0; i < count; i++) if (!a.send(sink, message)) await a.drained(b.name);
    await arrived;
  });
  // In December 2026, a message took 235 bytes on both nodes together.
  expect(bytes).toBeLessThan(400);
});

it('the answers of concurrent calls to another node die young', async () => {
  const nodes = await openNodes();
  const [a, b] = await nodes.pair();
  b.spawn(
    actor('source', () => ({ get: () => 'a'.repeat(50_000) })),
    [],
    { name: 'source' },
  );
  const oldBytes = () =>
    getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space')!.space_used_size;
  async function promotedBytes(): Promise<number> {
    let [sum, last] = [0, oldBytes()];
    const caller = async () => {
      for (let i = 0; i < 400; i++) {
        await a.call(at(b.name, 'source'), 'get');
        const now = oldBytes();
        sum += Math.max(0, now - last);
        last = now;
      }
    };
    await Promise.all(Array.from({ length: 8 }, caller));
    return sum;
  }
  await promotedBytes();
  // The answers have 160 MB.
  expect(await promotedBytes()).toBeLessThan(40_000_000);
});
