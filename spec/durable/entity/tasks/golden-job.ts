import { entity, ReplyError, TaskCancelledError } from '../../../../src/index.ts';

/** The entity that has written `spec/golden/files-3-tasks.json`. `work` is the function of each step. */
export const goldenJob = (work: (name: string, idempotencyKey: string) => unknown) =>
  entity('job', { state: { isPaid: false, outcome: '', rings: 0 } }, (self) => {
    const task = self.task(
      'main',
      async ({ step, update, until, sleep }, label: string) => {
        const run = (name: string) => step(name, ({ idempotencyKey }) => work(name, idempotencyKey));
        const results: unknown[] = [label];
        for (let count = 0; count < 10; count += 1) results.push(await run('count'));
        await sleep('pause', 1);
        results.push(
          await run('refused').catch((error: ReplyError) => error instanceof ReplyError && error.data),
        );
        try {
          await until('payment', ({ isPaid }) => isPaid);
        } catch (error) {
          results.push(error instanceof TaskCancelledError && 'cancelled');
        }
        results.push(await run('last'));
        update('outcome', (state) => (state.outcome = results.join()));
      },
      { retries: 0 },
    );
    self.onAlarm(() => {
      self.state.rings += 1;
    });
    return {
      start: (label: string) => task.start(label),
      pay: () => (self.state.isPaid = true),
      cancel: () => task.cancel(),
      schedule: () => self.alarm({ cron: '* * * * * *', timeZone: 'Europe/Berlin' }, 'tick'),
      look: () => ({ status: task.status, ...self.state }),
    };
  });
