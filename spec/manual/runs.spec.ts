/** Runs the manual's fragments about runs. */
import { expect, it } from 'vitest';
import { entity } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('a timeout cancels no run, and a call with the same idempotency key waits for that run', async () => {
  const runs: string[] = [];
  const Report = entity('report', { state: {} }, (self, key) => {
    const write = self.task('write', async ({ sleep, step }, topic) => {
      await step('count', () => runs.push(key));
      await sleep('think', 90_000);
      return `about ${topic}`;
    });
    return { write: (topic) => write.run(topic) };
  });
  const { cluster, node } = await simulate({ entities: [Report] });

  const impatient = node.client(Report('q4'), { timeout: 60_000 });
  const answers = Promise.all([
    runFragment("idempotencyKey: 'tea report'", { node, Report }).then(({ text }) => text),
    impatient.write('tea').catch((error) => error.name),
    node.client(Report('q1')).write('milk'),
  ]);
  await cluster.advance(100_000);

  expect(await cluster.run(answers)).toEqual(['about tea', 'CallTimeoutError', 'about milk']);
  expect(runs.sort()).toEqual(['q1', 'q3', 'q4']);
});

it('the follow-up work in the task is done when the caller gets its answer', async () => {
  const uploads: string[] = [];
  const upload = (topic) => void uploads.push(topic);
  const Report = entity('report', { state: { published: false } }, (self) => ({
    ...runFragment("step('upload'", { self, upload }),
    published: () => self.state.published,
  }));
  const { cluster, node } = await simulate({ entities: [Report] });
  const report = node.client(Report('q3'));

  await cluster.run(report.write('tea'));

  expect([uploads, await cluster.run(report.published())]).toEqual([['tea'], true]);
});

it('the default drops a second run', async () => {
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', ({ sleep }) => sleep('work', 1_000));
    return { start: () => work.start(), run: () => work.run() };
  });
  const { cluster, node } = await simulate({ entities: [Job] });
  const job = node.client(Job('1'));

  expect(await cluster.run(Promise.all([job.start(), job.start()]))).toEqual([true, false]);
  await expect(cluster.run(job.run())).rejects.toMatchObject({ code: 'TaskBusy' });
});

it('a queue does each job, in order', async () => {
  const mails: string[] = [];
  const mail = (text) => void mails.push(text);
  const User = entity('user', { state: {} }, (self) =>
    runFragment("self.task('send', deliver", { self, mail }),
  );
  const { cluster, node } = await simulate({ entities: [User] });

  await cluster.run(Promise.all(['a', 'b', 'c'].map((text) => node.client(User('ada')).send(text))));
  await cluster.advance(1_000);

  expect(mails).toEqual(['a', 'b', 'c']);
});

it('a replaced run debounces the edits', async () => {
  const indexed: string[] = [];
  const search = { index: (text) => void indexed.push(text) };
  const Page = entity('page', { state: {} }, (self) => runFragment("overlap: 'replace'", { self, search }));
  const { cluster, node } = await simulate({ entities: [Page] });

  for (const text of ['t', 'te', 'tea']) {
    await cluster.run(node.client(Page('menu')).edit(text));
    await cluster.advance(4_000);
  }
  expect(indexed).toEqual([]);
  await cluster.advance(2_000);

  expect(indexed).toEqual(['tea']);
});
