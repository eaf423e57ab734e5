import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { actor, topic, withContext } from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import { useNodes } from '../../support/nodes.ts';
import type Streams from '../../support/pool/streams.ts';

const nodes = useNodes();

it('the workers of a pool serve and read streams, publish, and have the context and the hook', async () => {
  const methods: string[] = [];
  const node = await nodes.start({
    aroundCall: ({ actor: name, method, context }, next) => {
      methods.push(`${name}.${method}`);
      if (context.user === 'Eve') throw new Error('not you');
      return next();
    },
  });
  const other = await nodes.start();
  const pool = await node.pool<typeof Streams>(pathToFileURL(compiled('spec/support/pool/streams')), {
    size: 1,
  });
  for (const client of [pool.client(), other.client(pool.pids()[0]!)]) {
    const items: string[] = [];
    for await (const item of withContext({ user: 'Ada' }, () => client.count(200))) items.push(item);
    expect([items.length, items.at(-1)]).toEqual([200, '200 for Ada']);
    await expect(withContext({ user: 'Eve' }, () => client.count(1))).rejects.toThrow('not you');
  }
  expect(methods).toEqual(Array(4).fill('streams.count'));
  const Counter = actor('counter', () => ({
    async *count() {
      yield* [1, 2, 3];
    },
  }));
  expect(await pool.client().read(other.spawn(Counter) as never)).toEqual([1, 2, 3]);
  const news = node.subscribe(topic('news'));
  await pool.client().shout('hello');
  expect((await news.next()).value).toBe('hello');
});

it('a subscription in a worker counts a value that cannot reach it, and a lost connection', async () => {
  const [node, other] = await nodes.pair();
  await node.connect(other.name);
  const pool = await node.pool<typeof Streams>(pathToFileURL(compiled('spec/support/pool/streams')), {
    size: 1,
  });
  const values = await pool.client().listen();
  await expect.poll(() => node.groups.members('news')).toHaveLength(1);
  node.publish(
    topic('news'),
    new (class Job {
      run = () => {};
    })(),
  );
  await other.disconnect(node.name);
  await expect.poll(() => node.nodes()).toEqual([]);
  node.publish(topic('news'), 'hello');
  expect([(await values.next()).value, values.missed]).toEqual(['hello', 2]);
});

it('the values that wait for a blocked worker have a limit, and the others count as missed', async () => {
  const node = await nodes.start();
  const pool = await node.pool<typeof Streams>(pathToFileURL(compiled('spec/support/pool/streams')), {
    size: 1,
  });
  const gate = new Int32Array(new SharedArrayBuffer(4));
  const result = pool.client({ timeout: 30_000 }).blocked(gate);
  await expect.poll(() => node.groups.members('news')).toHaveLength(1);
  const text = 'x'.repeat(2 ** 20);
  for (let n = 0; n < 100; n++) node.publish(topic('news'), text);
  Atomics.store(gate, 0, 1);
  Atomics.notify(gate, 0);
  await expect.poll(() => nodes.log.at(-1)?.message, { timeout: 20_000 }).toContain('worker is blocked');
  node.publish(topic('news'), 'last');
  expect(await result).toEqual([32, 68]);
});

it('a worker casts to a method whose atom would arrive as a boolean', async () => {
  const node = await nodes.start();
  const pool = await node.pool<typeof Streams>(pathToFileURL(compiled('spec/support/pool/streams')), {
    size: 1,
  });
  let casts = 0;
  const pid = node.spawn(actor('counter', () => ({ true: () => ++casts, casts: () => casts })));
  await pool.client().castByAtom(pid as never, 'true');
  expect(await node.call(pid, 'casts')).toBe(1);
});

it('a pool refuses a bad method name', async () => {
  const node = await nodes.start();
  const pool = await node.pool<typeof Streams>(pathToFileURL(compiled('spec/support/pool/streams')), {
    size: 1,
  });
  await expect(pool.client()['m'.repeat(256) as 'shout']('hello')).rejects.toThrow('the name of a method');
  expect(() => pool.map(['hello'], undefined as unknown as 'shout')).toThrow('the name of a method');
});
