/** A task has its arguments as they were at the call, however late a worker begins it. */
import { Worker } from 'node:worker_threads';
import { expect, it, vi } from 'vitest';
import { transfer, tuple } from '../../../src/index.ts';
import { closedGate, openGate, openGates, reached } from './open-gates.ts';
import { errorOf, MODULE, node, nodes, open, setUp } from './open-pool.ts';

setUp();

const LARGE = 100_000;

it.each(['thread', 'process'] as const)(
  'a caller reuses its objects while tasks wait for a %s',
  async (isolation) => {
    await using pool = await open({ isolation });
    const [bytes, order] = [Buffer.alloc(1), { id: 0 }];
    const results = [1, 2, 3].flatMap((number) => {
      bytes[0] = order.id = number;
      return [pool.client().echo({ bytes, order }), pool.client().echo(tuple(order))];
    });
    expect(await Promise.all(results)).toStrictEqual(
      [1, 2, 3].flatMap((id) => [{ bytes: Buffer.of(id), order: { id } }, tuple({ id })]),
    );
  },
);

it('the generator of a map() reuses one buffer', async () => {
  await using pool = await open();
  function* chunks() {
    const chunk = new Uint8Array(1);
    for (const number of [1, 2, 3, 4]) yield chunk.fill(number);
  }
  expect(await Array.fromAsync(pool.map(chunks(), 'echo', { concurrency: 4 }))).toEqual(
    [1, 2, 3, 4].map((n) => Uint8Array.of(n)),
  );
});

it('a task that waits takes a transferred buffer at once, unless the queue is full', async () => {
  await using pool = await open({ queue: { max: 1 } });
  const buffers = [1, 2, 3].map((number) => Uint8Array.of(number));
  const results = buffers.map((bytes) => pool.client().invert(transfer(bytes)));
  const lengths = buffers.map(({ length }) => length);
  expect(await Promise.all(results.map((result) => result.catch(({ code }) => code)))).toEqual([
    Uint8Array.of(254),
    Uint8Array.of(253),
    'LimitError',
  ]);
  expect(lengths).toEqual([0, 0, 1]);
});

it('a task that waits for an OS process leaves a transferred buffer to its caller', async () => {
  await using pool = await open({ isolation: 'process' });
  const bytes = new Uint8Array(1);
  const results = [1, 2, 3].map((number) => pool.client().invert(transfer(bytes.fill(number))));
  expect(await Promise.all(results)).toEqual([254, 253, 252].map((number) => Uint8Array.of(number)));
});

it('waiting tasks with the same pid as an argument each move their own buffer', async () => {
  await using pool = await openGates(node);
  const [pid] = pool.pids();
  const out = new Int32Array(new SharedArrayBuffer(4));
  const fill = () => pool.client().fill(pid, { out }, transfer(Uint8Array.of(1)));
  await Promise.all([fill(), fill(), fill()]);
  expect(out[0]).toBe(42);
});

it('a task that waits still shares its shared memory', async () => {
  await using pool = await openGates(node);
  const out = new Int32Array(new SharedArrayBuffer(4));
  await Promise.all([pool.client().seen(), pool.client().fill(tuple(1), { out })]);
  expect(out[0]).toBe(42);
});

it('a task with an argument that cannot be sent fails without waiting for a worker', async () => {
  await using pool = await openGates(node);
  const gate = closedGate();
  const passed = pool.client().pass(gate);
  const refused = errorOf(pool.client().note(() => {}));
  const { waiting } = pool;
  openGate(gate);
  await passed;
  expect([waiting, await refused]).toMatchObject([0, { code: 'EncodeError', mayHaveRun: false }]);
});

it('a caller changes an argument while middleware holds the task', async () => {
  const seen: unknown[] = [];
  const hooked = await nodes.start({
    aroundCall: async ({ args }, next) => {
      await null;
      seen.push(structuredClone(args));
      return next();
    },
  });
  await using pool = await hooked.pool(MODULE, { size: 1 });
  const order = { id: 1 };
  const result = pool.client().echo!(order);
  order.id = 2;
  expect([await result, seen]).toEqual([{ id: 1 }, [[{ id: 1 }]]]);
});

it('a task that is withdrawn from a stopped worker keeps its arguments', async () => {
  await using pool = await openGates(node, { tasksPerWorker: 2 });
  const [gate, controller, order] = [
    closedGate(),
    new AbortController(),
    { id: 1, bytes: Buffer.alloc(LARGE) },
  ];
  const stopped = errorOf(pool.client({ signal: controller.signal }).pass(gate));
  await reached(gate);
  const noted = pool.client().note(order);
  order.id = 2;
  controller.abort();
  await Promise.all([stopped, noted]);
  expect(await pool.client().seen()).toEqual([{ id: 1, bytes: Buffer.alloc(LARGE) }]);
});

it('a task that finds its actor ended keeps its arguments', async () => {
  await using pool = await openGates(node);
  const [gate, order] = [closedGate(), { id: 1 }];
  await pool.client().endAfter(gate);
  await reached(gate);
  const noted = pool.client().note(order);
  order.id = 2;
  openGate(gate);
  await noted;
  expect(await pool.client().seen()).toEqual([{ id: 1 }]);
});

it('each worker gets the option args as it was when the pool was made', async () => {
  const args: [number] = [1];
  const opening = open({ args });
  args[0] = 2;
  await using pool = await opening;
  expect(await pool.client().add(0)).toBe(1);
});

it("the copy of a waiting task moves to its thread, and the caller's buffer stays", async () => {
  await using pool = await open();
  using post = vi.spyOn(Worker.prototype, 'postMessage');
  const bytes = new Uint8Array(LARGE).fill(1);
  const values = [bytes, { bytes }, transfer(bytes.slice())];
  const results = await Promise.all(values.map((value) => pool.client().echo(value)));
  expect(results).toEqual([bytes, { bytes }, bytes]);
  expect([bytes.length, ...post.mock.calls.map(([, moved]) => moved?.length)]).toEqual([LARGE, 0, 1, 1]);
});

it('middleware can repeat a task with a large buffer', async () => {
  const hooked = await nodes.start({ aroundCall: async (_call, next) => [await next(), await next()] });
  await using pool = await hooked.pool(MODULE, { size: 1 });
  const results = await Promise.all([1, 2].map(() => pool.client().echo!(new Uint8Array(LARGE))));
  expect(results).toMatchObject(Array(2).fill([{ length: LARGE }, { length: LARGE }]));
});

it.each(['thread', 'process'] as const)('a call to a %s refuses a detached buffer', async (isolation) => {
  await using pool = await open({ isolation });
  const bytes = new Uint8Array(1);
  bytes.buffer.transfer();
  for (const client of [pool.client(), node.client(pool.pids()[0]!)])
    for (const value of [bytes, { buffer: bytes.buffer }, tuple(bytes)])
      expect(await errorOf(client.echo(value))).toMatchObject({
        code: 'EncodeError',
        mayHaveRun: false,
        message: expect.stringMatching(/^a detached buffer .* transferred before/),
      });
});
