/** A pool refuses a call while the copied arguments of waiting tasks take more than a quarter of the heap. */
import { expect, it, vi } from 'vitest';
import { heap } from '../../../src/core/platform/node/heap.ts';
import { transfer } from '../../../src/index.ts';
import { closedGate, openGate, openGates, reached } from './open-gates.ts';
import { errorOf, nodes, setUp } from './open-pool.ts';

setUp();

const MIB = 2 ** 20;
const TWO_OF_FOUR = ['passed', 'passed', 'queue.max', 'queue.max'];

/** Returns a node whose copies may take 1 MiB. */
async function startSmall(options = {}) {
  using _limit = vi.spyOn(heap, 'limitBytes', 'get').mockReturnValue(4 * MIB);
  return await nodes.start(options);
}

const openSmall = async (options = {}, nodeOptions = {}) => openGates(await startSmall(nodeOptions), options);

/** Makes a call for each value while the worker is busy. */
async function outcomes(pool, values) {
  const gate = closedGate();
  const passed = pool.client().pass(gate);
  const results = values.map((value) =>
    pool
      .client()
      .note(value)
      .then(
        () => 'passed',
        ({ limit }) => limit,
      ),
  );
  openGate(gate);
  await passed;
  return Promise.all(results);
}

it.each([
  ['objects', Array.from({ length: 12_000 }, (_, id) => ({ id }))],
  ['empty maps', Array.from({ length: 3_000 }, () => new Map())],
  ['text', 'a'.repeat(0.6 * MIB)],
  ['text in an object', { text: 'a'.repeat(0.6 * MIB) }],
  ['bytes', new Uint8Array(0.6 * MIB)],
  ['a view, which is copied with its whole buffer', new Uint8Array(0.6 * MIB).subarray(0.3 * MIB)],
])('a pool refuses calls with %s until the waiting tasks have begun', async (_kind, value) => {
  await using pool = await openSmall();
  for (const _round of [1, 2]) expect(await outcomes(pool, Array(4).fill(value))).toEqual(TWO_OF_FOUR);
});

it.each([
  ['in a worker', { tasksPerWorker: 10 }, {}],
  ['in middleware', {}, { aroundCall: (_call, next) => Promise.resolve().then(next) }],
])('the copies of tasks that wait %s count too', async (_where, options, nodeOptions) => {
  await using pool = await openSmall(options, nodeOptions);
  const values = Array(4).fill(new Uint8Array(0.6 * MIB));
  for (const _round of [1, 2]) expect(await outcomes(pool, values)).toEqual(TWO_OF_FOUR);
});

it('a long text beside an object arrives whole', async () => {
  await using pool = await openSmall();
  const [gate, text] = [closedGate(), 'a'.repeat(0.2 * MIB)];
  const passed = pool.client().pass(gate);
  const lengths = [1, 2, 3, 4].map(() => pool.client().lengthOf(text, {}));
  openGate(gate);
  await passed;
  expect(await Promise.all(lengths)).toEqual(Array(4).fill(text.length));
});

it('one large call passes, and the refusal of the next names the cures and moves nothing', async () => {
  await using pool = await openSmall();
  const [gate, bytes] = [closedGate(), Uint8Array.of(1)];
  const passed = [pool.client().pass(gate), pool.client().note(new Uint8Array(5 * MIB))];
  const refused = errorOf(pool.client().note(transfer(bytes)));
  openGate(gate);
  await Promise.all(passed);
  expect(await refused).toMatchObject({
    code: 'LimitError',
    mayHaveRun: false,
    message: expect.stringMatching(/^note\(.*queue is full.* 5 MiB.*pool\.map\(\).*option args.*await/),
  });
  expect(bytes).toHaveLength(1);
});

it('a large task that has begun leaves the queue to the next one', async () => {
  await using pool = await openSmall({ tasksPerWorker: 3 });
  const held = [1, 2].map(() => pool.client().defer(new Uint8Array(2 * MIB)));
  await expect
    .poll(() =>
      pool
        .client()
        .note(new Uint8Array(2 * MIB))
        .catch(() => 'refused'),
    )
    .toBe(undefined);
  await pool.client().release();
  expect(await Promise.all(held)).toEqual(['released', 'released']);
});

it.each([
  ['moved buffers', () => transfer(new Uint8Array(MIB))],
  ['shared memory', () => new Uint8Array(new SharedArrayBuffer(MIB))],
])('a call with %s makes no copy that counts', async (_kind, make) => {
  await using pool = await openSmall();
  expect(await outcomes(pool, Array.from({ length: 4 }, make))).toEqual(Array(4).fill('passed'));
});

it('map() takes items that are larger than the limit', async () => {
  await using pool = await openSmall();
  const items = Array(6).fill(new Uint8Array(2 * MIB));
  expect(await Array.fromAsync(pool.map(items, 'note', { concurrency: 6 }))).toHaveLength(6);
});

it('a task that is aborted in the queue makes room', async () => {
  await using pool = await openSmall();
  const [gate, controller, large] = [closedGate(), new AbortController(), new Uint8Array(2 * MIB)];
  const passed = pool.client().pass(gate);
  const aborted = errorOf(pool.client({ signal: controller.signal }).note(large));
  controller.abort();
  const noted = pool.client().note(large);
  openGate(gate);
  expect(await Promise.all([passed, aborted, noted])).toEqual([1, controller.signal.reason, undefined]);
});

it('a call that middleware answers makes room', async () => {
  await using pool = await openSmall({}, { aroundCall: () => 'cached' });
  for (const _round of [1, 2]) expect(await pool.client().note(new Uint8Array(2 * MIB))).toBe('cached');
});

it('the pools of a node share one quarter, and a flooded pool leaves the others a little room', async () => {
  const node = await startSmall();
  await using first = await openGates(node);
  await using second = await openGates(node);
  const values = Array(4).fill(new Uint8Array(0.6 * MIB));
  expect(await Promise.all([outcomes(first, values), outcomes(second, [{}, ...values])])).toEqual([
    TWO_OF_FOUR,
    ['passed', 'passed', 'queue.max', 'queue.max', 'queue.max'],
  ]);
});

it("a call to a worker's pid counts until the worker has answered", async () => {
  const node = await startSmall();
  await using pool = await openGates(node);
  const [client, large] = [node.client(pool.pids()[0]!), new Uint8Array(2 * MIB)];
  for (const gate of [closedGate(), closedGate()]) {
    const passed = [client.pass(gate), client.note(large)];
    await reached(gate);
    const refused = errorOf(client.note(large));
    openGate(gate);
    await Promise.all(passed);
    expect(await refused).toMatchObject({ code: 'LimitError', mayHaveRun: false });
  }
});

it('a worker that refuses calls still takes casts and messages, which streams consist of', async () => {
  const node = await startSmall();
  await using pool = await openGates(node);
  const [pid, large, gate] = [pool.pids()[0]!, new Uint8Array(2 * MIB), closedGate()];
  const client = node.client(pid);
  const passed = [client.pass(gate), client.note(large)];
  expect(await errorOf(client.note(large))).toMatchObject({ code: 'LimitError' });
  expect([node.cast(pid, 'note', large), node.send(pid, large)]).toEqual([true, true]);
  openGate(gate);
  await Promise.all(passed);
});

it('a worker that refuses calls still takes one without data, which may answer the others', async () => {
  const node = await startSmall();
  await using pool = await openGates(node);
  const client = node.client(pool.pids()[0]!);
  expect(await Promise.all([client.defer(new Uint8Array(2 * MIB)), client.release()])).toContain('released');
});

it('a worker that ends with calls to its pid makes room', async () => {
  const node = await startSmall();
  await using ended = await openGates(node);
  await using pool = await openGates(node);
  const lost = errorOf(node.client(ended.pids()[0]!).note(new Uint8Array(2 * MIB)));
  node.exit(ended.pids()[0]!, 'kill');
  await lost;
  expect(await outcomes(pool, Array(4).fill(new Uint8Array(0.6 * MIB)))).toEqual(TWO_OF_FOUR);
});
