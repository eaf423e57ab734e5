/** An `await` too many or too few. The nodes are real, because Node.js decides when it reports a rejection. */
import { describe, expect, it, vi } from 'vitest';
import { entity, memory, ReplyError, startNode } from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';
import { type Any, warnings } from './world.ts';

const refuse = () => Promise.reject(new ReplyError('no funds'));

/** Returns the answer of the method, and the log. */
async function outcomeOf(body: Any, method = (task: Any) => task.run(), options: Any = {}) {
  const { log, lines } = warnings();
  const Job = entity('job', { state: {} }, (self) => {
    const task = self.task('main', body);
    return { go: () => method(task) };
  });
  const node = await startNode({ entities: [Job], storage: memory(), log, ...options });
  try {
    const answer = await node.client(Job('1')).go();
    await new Promise((resolve) => setImmediate(resolve));
    return [answer, ...lines];
  } finally {
    await node.stop();
  }
}

describe('await task.run()', () => {
  const body = () => 'result';
  const aroundCall = async (_: unknown, next: () => unknown) => await next();
  const LINE = expect.stringMatching(/job\/1 .*"main".*awaits\.system\.spec.*return.*\[TASK_RUN_AWAITED\]/);

  it.each([{}, { aroundCall }])('is logged with its line: %o', async (options) => {
    const catches = async (task: Any) => {
      try {
        return await task.run();
      } catch {
        return 'declined';
      }
    };
    expect(await outcomeOf(body, catches, options)).toEqual(['result', LINE]);
  });

  it.each([{}, { aroundCall }])('differs from the return of an async function: %o', async (options) => {
    const helper = async (task: Any) => task.run();
    for (const method of [undefined, helper, async (task: Any) => await helper(task)])
      expect(await outcomeOf(body, method, options)).toEqual(['result']);
  });

  it('gets no promise', async () => {
    const look = vi.fn((run: Any) => [run instanceof Promise, 'then' in run]);
    await outcomeOf(body, (task) => [task.run()].find(look));
    expect(look).toHaveReturnedWith([false, false]);
  });
});

describe('steps in forEach(async …)', () => {
  it.each([0, 50])('are logged if one refuses, and the body goes on for %i ms', async (ms) => {
    const body = async ({ step, sleep }: Any) => {
      let isOver = false;
      [1].forEach(async () => void (await step('pay', refuse).finally(() => (isOver = true))));
      while (ms > 0 && !isOver) await sleep('rest', ms);
      if (ms > 0) await sleep('rest', 1);
      return 'paid';
    };
    expect(await outcomeOf(body)).toEqual(['paid', expect.stringMatching(/is done, but.*forEach.*no funds/)]);
  });

  it('are logged if the end of the body aborts them', async () => {
    const body = async ({ step }: Any) => {
      ['ada', 'bob'].forEach(async (name) => void (await step(`mail ${name}`, () => new Promise(() => {}))));
      return await step('note', () => 'sent');
    };
    expect(await outcomeOf(body)).toEqual([
      'sent',
      expect.stringMatching(naming('is done', 'aborted', '"mail ada"', 'Promise.all')),
    ]);
  });

  it('are not suspected if the body has caught the error of a Promise.all', async () => {
    const body = ({ step }: Any) =>
      Promise.all([step('slow', () => new Promise(() => {})), step('pay', refuse)]).catch(() => 'declined');
    expect(await outcomeOf(body)).toEqual(['declined']);
  });
});
