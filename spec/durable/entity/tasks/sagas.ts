/** Short words for the bodies in the tests of scopes, and a way to run such a body through faults. */
import { vi } from 'vitest';
import { clock } from '../../../../src/core/platform/node/clock.ts';
import { ClusterTasks } from '../../../../src/durable/entity/operations/cluster-tasks.ts';
import { Run } from '../../../../src/durable/entity/tasks/run/run.ts';
import { entity, limiter, memory, ReplyError, TaskCancelledError } from '../../../../src/index.ts';
import { BulkAction } from '../../../../src/tools/inspect/bulk.ts';
import { type Any, MINUTE, SECOND, world } from './world.ts';

export const HOUR = 60 * MINUTE;
export const SHIELD = { shield: true };
export const One = limiter('one', { concurrency: 1 });

/** Until the result is disposed, new runs are stored like those of 0.3.0, without `rules`. */
export function beginByOldRules() {
  const { begin } = Run;
  return vi
    .spyOn(Run, 'begin')
    .mockImplementation((task, { rules: _, ...run }, nowMs) => begin(task, run, nowMs));
}

/** When each fault comes, in milliseconds after the start. After the deploy, the body gets `isNew`. */
export interface Faults {
  cancel?: number;
  crash?: number;
  deploy?: number;
  retry?: number;
  /** `retry --force`, and `retry --committed`. */
  repeat?: number;
  repeatAgain?: number;
  confirm?: number;
  retryAll?: number;
  /** How long the node is down in the crash. */
  downMs?: number;
}

/** Returns the effects in the order of their first occurrence, the last status, and the codes in the log. */
export async function play(body: (words: Any) => unknown, faults: Faults = {}) {
  const effects = new Map<unknown, string>();
  let isNew = false;
  const wordsOf = (context: Any) => {
    const { step, update, call } = context;
    let said = 0;
    const say = (what: string) => {
      const id = ++said;
      update('say', () => void effects.set(id, what));
    };
    return {
      ...context,
      isNew,
      say,
      /** Says how a promise ends. */
      tell: (promise: Promise<unknown>) =>
        promise.then(
          () => say('ok'),
          ({ code }) => say(code),
        ),
      /** A step that ignores its signal. */
      work: (name: string, ms = 0, options = {}) =>
        step(
          name,
          ({ idempotencyKey }) => w.pause(ms).then(() => void effects.set(idempotencyKey, name)),
          options,
        ),
      refuse: (name: string, ms: number) =>
        step(name, () => w.pause(ms).then(() => Promise.reject(new ReplyError('no', { code: 'NO' })))),
      fail: (name: string) => step(name, () => Promise.reject(new Error('503')), { retries: 4 }),
      child: (name: string, ms: number) => call(name, Supplier(name)).ship(ms),
      supplier: (options = {}) => call('supplier', Supplier('plain'), options),
    };
  };
  const Supplier = entity('supplier', { state: { orders: 0 } }, (self, name) => {
    const ship = self.task('ship', async (context, ms: number) => {
      const { sleep, work, fail } = wordsOf(context);
      try {
        await (name === 'broken' ? fail('pack') : name === 'deaf' ? work('pack', ms) : sleep('pack', ms));
        if (name !== 'deaf') await work(name);
      } catch (error) {
        if (error instanceof TaskCancelledError) await work(`undo-${name}`, SECOND);
        if (name !== 'quiet') throw error;
      }
    });
    return {
      ship: (ms: number) => ship.run(ms),
      order: (ms: number) => w.pause(ms).then(() => ++self.state.orders),
      crash: () => Promise.reject(new Error('bug')),
      async refuseLate() {
        self.state.orders++;
        await self.save();
        throw new ReplyError('closed', { code: 'CLOSED' });
      },
      async crashLate() {
        self.state.orders++;
        await self.save();
        throw new Error('bug');
      },
    };
  });
  const program = (context: Any) => body(wordsOf(context));
  using w = await world(program, { nodeOptions: {}, storage: memory(), more: [Supplier, One] });
  const { downMs, ...times } = faults;
  await w.call('start');
  const startMs = w.cluster.nowMs;
  let report: object | undefined;
  const retryAll = async () => {
    const tasks = await ClusterTasks.at({ node: w.node, timeoutMs: 5_000 }, w.node.name);
    const action = new BulkAction('retry', clock);
    await action.change(tasks, tasks.stuck('job', undefined));
    return action.toJSON();
  };
  for (const [fault, atMs] of Object.entries(times).sort(([, one], [, other]) => one - other)) {
    await w.advance(Math.max(0, startMs + atMs - w.cluster.nowMs));
    isNew ||= fault === 'deploy';
    if (fault === 'cancel') await w.call('cancel');
    else if (fault === 'retry' || fault === 'confirm') await w.command(fault);
    else if (fault === 'repeat' || fault === 'repeatAgain') await w.command('repeat');
    else if (fault === 'retryAll') report = await w.cluster.run(retryAll());
    else await w.deploy(program, 'crash', downMs);
    if (fault === 'deploy') await w.look();
  }
  let status = 'running';
  for (let ms = 10 * SECOND; ms < 2 * HOUR && status !== 'done' && status !== 'failed'; ms *= 5) {
    await w.advance(ms);
    const before = effects.size;
    ({ status } = await w.look());
    if (effects.size > before) throw new Error('the run has gone on only because of the look at it');
  }
  const codes = new Set(w.lines.map((line) => /\[([A-Z_]+)\]/.exec(line)?.[1]));
  codes.delete('STEP_FAILED');
  return { story: [...effects.values(), status].join(' '), codes: [...codes], lines: w.lines, report };
}
