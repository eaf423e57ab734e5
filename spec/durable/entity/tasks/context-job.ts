import type * as beamish from '../../../../src/index.ts';

/** The entity that has written `spec/golden/files-4.json`, for any release. Its older steps are in a feed. */
export const contextJob = ({ entity, ReplyError }: typeof beamish, options: beamish.TaskOptions = {}) =>
  entity('job', { state: { go: false, outcome: '' } }, (self) => {
    const task = self.task(
      'main',
      async ({ step, update, until }) => {
        const declined = Object.assign(new ReplyError('no', { data: 3 }), {
          name: 'Declined',
          code: 'DECLINED',
        });
        const error = await step('charge', () => Promise.reject(declined)).catch((thrown) => thrown);
        for (let count = 0; count < 10; count += 1) update('count', () => count);
        await until('go', ({ go }) => go);
        const user = await step('user', () => self.context.user);
        update('outcome', (state) => (state.outcome = `${error.name} ${error.code} ${error.data} ${user}`));
      },
      options,
    );
    return {
      start: () => task.start(),
      go: () => (self.state.go = true),
      status: () => task.status,
      outcome: () => self.state.outcome,
    };
  });
