import { getEventListeners } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Node, Pool, PoolOptions } from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import { Nodes } from '../../support/nodes.ts';
import type Worker from '../../support/pool/worker.ts';
import type Starts from './starts.ts';
import { CRASHES, HANGS, THROWS, WELL } from './starts.ts';

const ENDLESS_MS = 1_000_000_000;

let nodes: Nodes;
let node: Node;
beforeAll(async () => {
  nodes = await Nodes.open();
  node = await nodes.start();
});
afterAll(() => nodes.close());

const open = (options: PoolOptions<typeof Worker>): Promise<Pool<typeof Worker>> =>
  node.pool<typeof Worker>(pathToFileURL(compiled('spec/support/pool/worker')), options);

describe('the limits of a pool', () => {
  it('end tasks that wait forever, and the other tasks of the same worker still get their results', {
    tags: 'slow',
  }, async () => {
    await using pool = await open({ size: 1, tasksPerWorker: 3 });
    const stuck = [1, 2].map(() => pool.client({ timeout: 20 }).wait(ENDLESS_MS));
    const others = [1, 2, 3].map((value) => pool.client().echo(value));
    for (const { status } of await Promise.allSettled(stuck)) expect(status).toBe('rejected');
    expect(await Promise.all(others)).toEqual([1, 2, 3]);
    expect([pool.running, pool.waiting]).toEqual([0, 0]);
  });

  it('for the running time of a task do not include its time in the queue', async () => {
    await using pool = await open({ size: 1 });
    const memory = new Int32Array(new SharedArrayBuffer(4));
    const first = pool.client().hold(memory);
    const second = pool.client({ timeout: 10 }).wait(ENDLESS_MS);
    second.catch(() => {});
    await setTimeout(50);
    expect([pool.running, pool.waiting]).toEqual([1, 1]);
    Atomics.store(memory, 0, 1);
    Atomics.notify(memory, 0);
    await first;
    await expect(second).rejects.toThrow(`wait(${ENDLESS_MS}) took longer than 10 ms, so it was stopped`);
  });

  it('explain in their errors what the worker does meanwhile', async () => {
    await using pool = await open({ size: 1, queue: { timeout: 20 } });
    const [pid] = pool.pids();
    pool
      .client()
      .wait(ENDLESS_MS)
      .catch(() => {});
    await expect(pool.client().echo(1)).rejects.toThrow(/while wait has been running for \d/);
    await expect(node.client(pid!, { timeout: 20 }).echo(1)).rejects.toThrow(
      /it has been running wait for [\d.]+ s, and 1 message waits/,
    );
  });

  it('need only one listener for all tasks with the same signal', async () => {
    await using pool = await open({ size: 1 });
    const controller = new AbortController();
    const { signal } = controller;
    const client = pool.client({ signal });
    const tasks = [client.spin(), client.echo(1), client.echo(2)];
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    controller.abort(new Error('enough'));
    for (const task of tasks) await expect(task).rejects.toThrow('enough');
    expect(await pool.client({ signal: new AbortController().signal }).echo(3)).toBe(3);
    expect([pool.running, pool.waiting]).toEqual([0, 0]);
  });

  it('for the queue do not apply to the tasks of map()', async () => {
    await using pool = await open({ size: 2, queue: { max: 1 } });
    const got: unknown[] = [];
    for await (const value of pool.map([1, 2, 3, 4, 5, 6], 'echo')) got.push(value);
    expect(got).toEqual([1, 2, 3, 4, 5, 6]);
  });
});

describe('a worker that does not start', () => {
  const plan = (...starts: readonly number[]): Int32Array => {
    const memory = new Int32Array(new SharedArrayBuffer(4_000));
    memory.set(starts, 1);
    return memory;
  };
  const openStarts = (memory: Int32Array, options: PoolOptions<typeof Starts> = {}) =>
    node.pool<typeof Starts>(pathToFileURL(compiled('spec/core/pool/starts')), {
      size: 1,
      args: [memory],
      ...options,
    });

  it('is stopped after `startTimeout`', async () => {
    await expect(openStarts(plan(HANGS), { startTimeout: 50 })).rejects.toThrow(
      /cannot start .*longer than 50 ms \(startTimeout\)/,
    );
  });

  it('is replaced, also if its actor has crashed and hangs in its setup when it starts again', {
    tags: 'slow',
  }, async () => {
    const memory = plan(WELL, HANGS);
    // After these 7 seconds, a spare worker replaces the worker that hangs. The spare worker starts to load when a task with a limit
    // begins, and needs this time on a slow machine.
    await using pool = await openStarts(memory, { startTimeout: 7_000 });
    await pool.client({ timeout: ENDLESS_MS }).echo(0);
    await expect(pool.client().fail()).rejects.toThrow('fail() failed');
    expect(await pool.client().echo(1)).toBe(1);
    expect(memory[0]).toBe(3);
  });

  it('does not fail the tasks that wait', { tags: 'slow' }, async () => {
    const memory = plan(WELL, THROWS, THROWS);
    await using pool = await openStarts(memory);
    const lost = pool.client().exit();
    const tasks = Array.from({ length: 20 }, (_, i) => pool.client().echo(i));
    await expect(lost).rejects.toThrow('exit() failed');
    expect(await Promise.all(tasks)).toEqual(Array.from({ length: 20 }, (_, i) => i));
    expect(memory[0]).toBe(4);
  });

  it('restarts with growing pauses, and fails the waiting tasks after several failures', async () => {
    const memory = plan(...Array.from({ length: 900 }, () => CRASHES!));
    await using pool = await openStarts(memory);
    await expect(pool.client().echo(1)).rejects.toThrow(/cannot start .*crashed after its start/);
    expect(memory[0]).toBeLessThan(10);
  });
});
