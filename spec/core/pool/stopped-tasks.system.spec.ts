import { describe, expect, it } from 'vitest';
import { CallTimeoutError } from '../../../src/index.ts';
import { collector } from '../../support/nodes.ts';
import { closedGate, openGate, openGates, reached } from './open-gates.ts';
import { errorOf, node, setUp } from './open-pool.ts';

setUp();

describe('a task beside a stopped task', () => {
  it('fails and does not run again if it has begun', async () => {
    await using pool = await openGates(node, { tasksPerWorker: 2 });
    const [gate, controller] = [closedGate(), new AbortController()];
    const outcome = errorOf(pool.client().defer());
    void errorOf(pool.client({ signal: controller.signal }).pass(gate));
    await reached(gate);
    controller.abort();
    expect(await outcome).toMatchObject({ code: 'ExitError', mayHaveRun: true });
    expect(pool.running + pool.waiting).toBe(0);
  });

  it('runs once if the node was too busy to read its answer', async () => {
    await using pool = await openGates(node, { tasksPerWorker: 2 });
    const [first, second, controller] = [closedGate(), openGate(), new AbortController()];
    const stopped = errorOf(pool.client({ signal: controller.signal }).pass(first));
    const other = pool.client().pass(second);
    await reached(first);
    await new Promise((resolve) => setImmediate(resolve));
    controller.abort();
    openGate(first);
    Atomics.wait(closedGate(), 0, 0, 200);
    await stopped;
    expect(await other).toBe(1);
  });

  it('keeps its worker for as long as it holds the thread itself', { tags: 'slow' }, async () => {
    await using pool = await openGates(node, { tasksPerWorker: 2 });
    const [gate, controller] = [closedGate(), new AbortController()];
    const stopped = errorOf(pool.client({ signal: controller.signal }).defer());
    const other = pool.client().pass(gate);
    await reached(gate);
    controller.abort();
    await stopped;
    // This timer fires after the one that would end the worker.
    setTimeout(() => openGate(gate), 1_200);
    expect(await other).toBe(1);
    await expect.poll(() => pool.running).toBe(0);
  });

  it("fails with `isolation: 'process'`, where nothing proves that it has not begun", async () => {
    await using pool = await openGates(node, { tasksPerWorker: 2, isolation: 'process' });
    const [listener, controller] = [collector(node, 'listener'), new AbortController()];
    void errorOf(pool.client({ signal: controller.signal }).spin(listener.pid));
    const other = errorOf(pool.client().seen());
    await listener.take(1);
    controller.abort();
    expect(await other).toMatchObject({ code: 'ExitError', mayHaveRun: true });
  });

  it('has its `queue.timeout` when it goes back to the queue', async () => {
    await using pool = await openGates(node, { tasksPerWorker: 2, queue: { timeout: 20 } });
    const [gate, ahead, controller] = [closedGate(), closedGate(), new AbortController()];
    void errorOf(pool.client({ signal: controller.signal }).pass(gate));
    const requeued = errorOf(pool.client().seen());
    // These wait without a limit, and take the next worker.
    void errorOf(pool.map([ahead, ahead], 'pass').next());
    await reached(gate);
    controller.abort();
    expect((await requeued).message).toMatch('(queue.timeout)');
    openGate(ahead);
  });
});

describe.each(['thread', 'process'] as const)('with isolation %s', (isolation) => {
  it('a deferred task times out behind another one, and frees its place', async () => {
    await using pool = await openGates(node, { tasksPerWorker: 2, isolation });
    const first = pool.client().defer();
    expect(await errorOf(pool.client({ timeout: 10 }).defer())).toBeInstanceOf(CallTimeoutError);
    await pool.client().release();
    expect(await first).toBe('released');
  });

  it('a task in an endless loop times out right behind a task that has finished', async () => {
    await using pool = await openGates(node, { tasksPerWorker: 3, isolation });
    const before = [pool.client().pause(), pool.client().seen()];
    const stopped = errorOf(pool.client({ timeout: 10 }).spin());
    node.send(pool.pids()[0]!, 'go');
    expect(await stopped).toBeInstanceOf(CallTimeoutError);
    expect(await Promise.all(before)).toEqual([undefined, []]);
  });

  it('an aborted task never begins behind a task that awaits', async () => {
    await using pool = await openGates(node, { tasksPerWorker: 2, isolation });
    const controller = new AbortController();
    const first = pool.client().pause();
    const aborted = errorOf(pool.client({ signal: controller.signal }).note('aborted'));
    controller.abort();
    node.send(pool.pids()[0]!, 'go');
    await Promise.all([first, aborted]);
    expect(await pool.client().seen()).toEqual([]);
  });
});

it('an aborted task never begins behind a task that blocks its thread', async () => {
  await using pool = await openGates(node, { tasksPerWorker: 2 });
  const [gate, never, controller] = [closedGate(), openGate(), new AbortController()];
  const first = pool.client().pass(gate);
  const aborted = errorOf(pool.client({ signal: controller.signal }).pass(never));
  await reached(gate);
  controller.abort();
  openGate(gate);
  await Promise.all([first, aborted, pool.client().seen()]);
  expect(never[0]).toBe(0);
});

describe('a stream', () => {
  it.each(['timeout', 'signal'])(
    'that blocks its thread is stopped by its %s',
    { tags: 'slow' },
    async (limit) => {
      await using pool = await openGates(node);
      const [gate, controller] = [closedGate(), new AbortController()];
      const limits = limit === 'signal' ? { signal: controller.signal } : { timeout: 2_000 };
      const items = await pool.client(limits).passInStream(gate);
      await items.next();
      const failed = errorOf(items.next());
      await reached(gate);
      const behind = pool.client().seen();
      controller.abort();
      expect((await failed).name).toBe(limit === 'signal' ? 'AbortError' : 'CallTimeoutError');
      expect(await Promise.all([behind, pool.client().seen()])).toEqual([[], []]);
    },
  );

  it('that blocks its thread is stopped by its timeout after its reader has left', {
    tags: 'slow',
  }, async () => {
    await using pool = await openGates(node);
    const gate = closedGate();
    for await (const _ of pool.client({ timeout: 1_000 }).passInStream(gate)) {
      await reached(gate);
      break;
    }
    expect(await pool.client({ timeout: 10_000 }).seen()).toEqual([]);
  });

  it('is stopped by its signal after a break, before its timeout', { tags: 'slow' }, async () => {
    await using pool = await openGates(node);
    const [gate, controller] = [closedGate(), new AbortController()];
    for await (const _ of pool.client({ timeout: 600_000, signal: controller.signal }).passInStream(gate)) {
      await reached(gate);
      break;
    }
    controller.abort();
    const [pid] = pool.pids();
    await expect.poll(() => pool.pids(), { timeout: 15_000 }).not.toContain(pid);
  });

  it('does not end a task that has begun between its break and its signal', { tags: 'slow' }, async () => {
    await using pool = await openGates(node);
    const [first, gate, controller] = [closedGate(), closedGate(), new AbortController()];
    const items = await pool.client({ timeout: 600_000, signal: controller.signal }).waitInStream();
    await items.next();
    void node.client(pool.pids()[0]!, { timeout: 30_000 }).pass(first);
    await reached(first);
    const other = pool.client().passLater(gate);
    void items.return();
    // Each of these timers fires after the next one of the pool.
    setTimeout(() => openGate(first), 1_200);
    await reached(gate);
    controller.abort();
    setTimeout(() => openGate(gate), 1_200);
    expect(await other).toBe(1);
  });

  it('does not end a task that blocks the thread after an await', { tags: 'slow' }, async () => {
    await using pool = await openGates(node);
    const [gate, controller] = [closedGate(), new AbortController()];
    const items = await pool.client({ signal: controller.signal }).waitInStream();
    await items.next();
    const other = pool.client().passLater(gate);
    await reached(gate);
    controller.abort();
    // This timer fires after the one that would end the worker.
    setTimeout(() => openGate(gate), 1_200);
    expect(await other).toBe(1);
  });

  it('that only awaits keeps its worker when it is stopped', async () => {
    await using pool = await openGates(node);
    const controller = new AbortController();
    await pool.client().note('kept');
    const items = await pool.client({ signal: controller.signal }).waitInStream();
    await items.next();
    controller.abort();
    expect(await pool.client().seen()).toEqual(['kept']);
  });
});
