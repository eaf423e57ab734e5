/** Entities with sends, queues and children, for the tests of the tools. */
import { expect } from 'vitest';
import { entity, type Node, ReplyError, withContext } from '../../src/index.ts';
import { SOON } from './task-cases.ts';

export function bankOf() {
  const world = { isOpen: false, got: [] as string[], ran: [] as string[] };
  const Account = entity('account', { state: {} }, (_, key) => ({
    add(note: string, _padding: string) {
      if (!world.isOpen) throw new ReplyError('closed');
      world.got.push(`${key} ${note}`);
    },
  }));
  const Worker = entity('worker', { state: { mayEnd: false } }, (self) => {
    const work = self.task(
      'work',
      async ({ until, update }, job: string) => {
        await until('go', ({ mayEnd }) => mayEnd);
        update('note', () => void world.ran.push(job));
        return `secret of ${job}`;
      },
      { overlap: 'queue' },
    );
    return {
      run: (job: string) => work.run(job),
      start: (job: string) => work.start(job),
      go: () => (self.state.mayEnd = true),
    };
  });
  const Till = entity('till', { state: { count: 0 } }, (self) => {
    const close = self.task('close', async ({ call, step }, worker: string) => {
      const busy = ({ attempt }: { readonly attempt: number }) =>
        attempt === 1 ? Promise.reject(new Error('busy')) : 1;
      await step('count', busy, { backoff: 0 });
      if (worker === '') throw new ReplyError('nobody');
      await call('audit', Worker(worker)).run('audit');
    });
    return {
      send(keys: string[], notes: string[], padding: number, removes: boolean) {
        for (const key of keys)
          for (const note of notes) self.outbox(Account(key)).add(note, 'x'.repeat(padding));
        if (removes) void self.remove();
      },
      close: (worker: string) => close.start(worker),
      status: () => close.status,
      count: () => self.state.count,
    };
  });

  /** Resolves when the first send to each account is stuck. */
  async function stick(
    node: Node,
    key: string,
    keys: string[],
    { removes = false, padding = 0, count = 2 } = {},
  ) {
    const notes = Array.from({ length: count }, (_, at) => `note${at}`);
    const failures = () => node.inspect().counters['entity.task_stuck.till'] ?? 0;
    const before = failures();
    await withContext({ user: 'secret-context' }, () =>
      node.client(Till(key)).send(keys, notes, padding, removes),
    );
    await expect.poll(failures, SOON).toBe(before + keys.length);
    const read = () => node.rpc(node.name, 'beamish', 'taskTimelines', ['till', key, 0]);
    await expect.poll(async () => JSON.stringify(await read()), SOON).not.toContain('"running"');
  }
  return { world, Account, Worker, Till, entities: [Account, Worker, Till], stick };
}
