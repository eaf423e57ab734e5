import { describe, expect, it } from 'vitest';
import { LimitError, OptionsError, transfer } from '../../../src/index.ts';
import { naming } from '../../support/messages.ts';
import type Worker from '../../support/pool/worker.ts';
import { errorOf, MODULE, node, nodes, open, setUp } from './open-pool.ts';

setUp();

it.each(['thread', 'process'] as const)(
  'a module that starts a pool of itself gets an error in a %s',
  { tags: 'slow' },
  async (isolation) => {
    const url = new URL('../../support/pool/recursive.ts', import.meta.url);
    expect((await errorOf(node.pool(url, { size: 1, isolation }))).message).toMatch(
      naming('module of its own'),
    );
  },
);

describe('a pool', () => {
  it('moves buffers that are marked with transfer()', async () => {
    await using pool = await open();
    const bytes = transfer(new Uint8Array([0, 255]));
    expect(await pool.client().invert(bytes)).toEqual(new Uint8Array([255, 0]));
    expect(bytes.length).toBe(0);
  });

  it('moves the buffers inside a marked object', async () => {
    await using pool = await open();
    const [one, other, part] = [Uint8Array.of(1), Uint8Array.of(2), Uint8Array.of(3, 4).subarray(1)];
    const value = { one, more: [new Map([[0, other]])], part };
    const copy = structuredClone(value);
    expect(await pool.client().echo(transfer(value))).toEqual(copy);
    expect([one.length, other.length, part.length]).toEqual([0, 0, 1]);
  });

  it('moves a marked buffer inside an argument or a result', async () => {
    await using pool = await open();
    const [bytes, kept] = [transfer(new Uint8Array([0, 255])), new Uint8Array(1)];
    expect(await pool.client().echo({ images: [bytes, bytes], kept })).toEqual({
      images: [new Uint8Array([0, 255]), new Uint8Array([0, 255])],
      kept,
    });
    expect([bytes.length, kept.length]).toEqual([0, 1]);
    expect(await pool.client().makeImage()).toEqual({ pixels: new Uint8Array([1, 2]) });
    expect(await pool.client().keptBytes()).toBe(0);
  });

  it('maps items in order, and counts those that are done', async () => {
    await using pool = await open({ size: 2 });
    const results = pool.map([30, 1, 2, 3], 'wait');
    const got: number[] = [];
    for await (const ms of results) got.push(ms);
    expect(got).toEqual([30, 1, 2, 3]);
    expect([results.done, results.total]).toEqual([4, 4]);
    async function* texts() {
      yield 'a';
      yield 'b';
    }
    const settled = pool.map(texts(), 'fail', { settled: true, concurrency: 1 });
    const errors: string[] = [];
    for await (const result of settled) if (result.status === 'rejected') errors.push(result.reason.message);
    expect(errors).toEqual(['fail("a") failed: RangeError: a', 'fail("b") failed: RangeError: b']);
    await expect(pool.map(['c'], 'fail').next()).rejects.toThrow('fail("c")');
  });

  it('refuses tasks when its queue is full, and ends those that wait too long', async () => {
    await using pool = await open({ queue: { max: 1, timeout: 20 } });
    const running = pool.client({ timeout: 60_000 }).spin();
    const waiting = pool.client().echo(1);
    expect([pool.running, pool.waiting]).toEqual([1, 1]);
    const refused = await errorOf(pool.client().echo(2));
    expect(refused).toBeInstanceOf(LimitError);
    expect(refused.message).toMatch(/^echo\(2\) was refused: the queue is full \(queue.max is 1\)/);
    await expect(waiting).rejects.toThrow(naming('echo(1)', '20 ms', 'queue.timeout'));
    void pool.stop();
    await expect(running).rejects.toThrow('spin() failed');
  });

  it('starts more workers when tasks wait, and stops idle workers', async () => {
    await using pool = await open({ minimum: 1, maximum: 3, idleTime: 10 });
    expect(pool.pids()).toHaveLength(1);
    const memory = new Int32Array(new SharedArrayBuffer(4));
    const tasks = Array.from({ length: 4 }, () => pool.client().hold(memory));
    await expect.poll(() => pool.running).toBe(3);
    expect([pool.pids().length, pool.waiting]).toEqual([3, 1]);
    Atomics.store(memory, 0, 1);
    Atomics.notify(memory, 0);
    await Promise.all(tasks);
    await expect.poll(() => pool.pids().length).toBe(1);
  });

  it('gives each task its own result or error, whatever happens to the workers', async () => {
    await using pool = await open({ size: 2 });
    const outcome = async (i: number): Promise<string> => {
      const client = pool.client();
      try {
        if (i % 50 === 10) await client.exit(i);
        else if (i % 50 === 20) await client.fail(`${i}`);
        else if (i % 50 === 30) await pool.client({ timeout: 10 }).spin();
        else return (await client.echo(i)) === i ? 'right' : 'wrong';
        return 'no error';
      } catch (error) {
        return (error as Error).message.replace(/ failed.*| took.*/, '');
      }
    };
    const results = await Promise.all(Array.from({ length: 200 }, (_, i) => outcome(i)));
    const failures = Array.from({ length: 4 }, (_, i) => [
      `exit(${i * 50 + 10})`,
      `fail("${i * 50 + 20}")`,
      'spin()',
    ]);
    expect(results.filter((result) => result !== 'right')).toEqual(failures.flat());
    expect([pool.running, pool.waiting]).toEqual([0, 0]);
  });

  it('replaces a worker that needs too much memory', async () => {
    await using pool = await open({ memory: 32 });
    await expect(pool.client().fill()).rejects.toThrow(naming('fill()', 'thread', 'memory'));
    expect(await pool.client().echo(1)).toBe(1);
  });

  it('does not start with a wrong module, wrong arguments or wrong options', { tags: 'slow' }, async () => {
    await expect(open({ args: [-1] })).rejects.toThrow(/cannot start .*: start is negative/);
    await expect(node.pool(new URL('missing.ts', import.meta.url))).rejects.toThrow(/missing\.ts'$/);
    await expect(node.pool(new URL('../../support/flag-set.ts', import.meta.url).href)).rejects.toThrow(
      /no actor|import beamish/,
    );
    await expect(node.pool('https://example.com/x.js')).rejects.toThrow(OptionsError);
    await expect(open({ size: 0 })).rejects.toThrow('size: expected a whole number from 1');
    await expect(open({ sise: 1 } as never)).rejects.toThrow('unknown option sise');
  });

  it('does not start on a node that stops', async () => {
    const other = await nodes.start();
    const starting = errorOf(other.pool(MODULE, { size: 1 }));
    await other.stop();
    expect(await starting).toMatchObject({ code: 'ExitError', message: 'the pool has stopped' });
    await expect(other.pool(MODULE)).rejects.toThrow(`${other.name} has stopped`);
  });

  it.each([{ drain: 60_000 }, {}])('finishes its tasks when the node stops with %j', async (options) => {
    const other = await nodes.start();
    const pool = await other.pool<typeof Worker>(MODULE, { size: 1 });
    const tasks = [pool.client().wait(20), pool.client().wait(21)];
    await other.stop(options);
    expect(await Promise.all(tasks)).toEqual([20, 21]);
    await expect(pool.client().echo(1)).rejects.toThrow('the pool has stopped');
  });
});
