/** A key makes what its tasks need at their first use, and a step its signal. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Tasks } from '../../../../src/durable/entity/tasks/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { type Any, MINUTE, type Program, SECOND, world } from './world.ts';

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

describe('a task that has never run', () => {
  const ship: Program = ({ step, effect }) => step('ship', effect('ship'));

  it('needs no scheduler until its start, also if methods read its status and its runs', async () => {
    const define = vi.spyOn(Tasks.prototype, 'define');
    using w = await world(ship);
    await w.call('set', 'paid', true);
    expect(await w.look()).toMatchObject({ status: 'idle', state: { paid: true } });
    expect(await w.run((_, task) => task.runs())).toEqual([]);
    expect(define).not.toHaveBeenCalled();
    await w.call('start');
    await w.advance(SECOND);
    expect(define).toHaveBeenCalledOnce();
    expect(w.done).toEqual(['ship']);
  });

  it('does not run if the method that first starts it throws', async () => {
    using w = await world(ship);
    const refused = w.run((_, task) => {
      task.start();
      throw new Error('not paid');
    });
    await expect(refused).rejects.toThrow('not paid');
    await w.advance(SECOND);
    expect([w.done, (await w.look()).status]).toEqual([[], 'idle']);
  });

  it('has no failed run to rerun', async () => {
    using w = await world(ship, { options: { keepInput: true } });
    await w.call('set', 'paid', true);
    const { tasks } = runtimeOf(w.node).entities;
    const rerun = (task: string) => w.cluster.run(tasks.rerun('job', '1', task, { isForced: false } as Any));
    expect(await rerun('main')).toEqual({ outcome: 'not failed' });
    expect(await rerun('other')).toEqual({ outcome: 'no task' });
  });

  it('can be spread', async () => {
    using w = await world(ship);
    const seen = await w.run((_, task) => {
      const { start, status } = { ...task };
      return [status, start(), task.status];
    });
    expect(seen).toEqual(['idle', true, 'running']);
  });
});

describe('the signal of a step', () => {
  it('is made only for the steps that read it', async () => {
    let made = 0;
    const counts: number[] = [];
    using w = await world(async ({ step }) => {
      await step('first', () => {
        made = 0;
      });
      await step('plain', ({ attempt }: Any) => void counts.push(attempt && made));
      await step(
        'spread',
        (context: Any) => void counts.push({ ...context }.signal === context.signal && made),
      );
    });
    vi.stubGlobal(
      'AbortController',
      class extends AbortController {
        readonly number = ++made;
      },
    );
    await w.call('start');
    await w.advance(SECOND);
    expect(counts).toEqual([0, 1]);
  });

  it.each(['cancellation', 'timeout'])('is aborted if the step first reads it after a %s', async (why) => {
    const reasons: string[] = [];
    using w = await world(({ step, pause }) => {
      const late = async (context: Any) => {
        await pause(10 * SECOND);
        reasons.push(context.signal.reason.message);
      };
      return step('late', late, why === 'timeout' ? { timeout: 5 * SECOND, retries: 0 } : {});
    });
    await w.call('start');
    await w.advance(SECOND);
    if (why === 'cancellation') await w.call('cancel');
    await w.advance(MINUTE);
    expect(reasons).toEqual([expect.stringContaining(why === 'timeout' ? 'timeout' : 'cancelled')]);
  });
});
