/** Runs the manual's fragments about jobs. */
import { expect, it } from 'vitest';
import { entity, type StepContext } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

/** Starts a node whose mails are sent by `sendMail`. */
async function start(sendMail: (to: string, context: StepContext) => unknown) {
  const { Quota } = runFragment("limiter('quota'");
  const Mail = entity('mail', { state: {} }, (self) => {
    const send = self.task('send', async ({ step }, tenant, to) => {
      await runFragment('limiter: Quota(tenant)', { step, sendMail, to, Quota, tenant });
    });
    return { add: (tenant, to) => send.start(tenant, to) };
  });
  const { cluster, node } = await simulate({ entities: [Quota, Mail] });
  const add = (tenant: string, count: number) => {
    const addresses = Array.from({ length: count }, (_, index) => `${index}@${tenant}`);
    return cluster.run(Promise.all(addresses.map((to) => node.client(Mail(to)).add(tenant, to))));
  };
  return { cluster, node, Quota, add };
}

it('each tenant runs 10 steps at a time', async () => {
  const running: string[] = [];
  const { cluster, add } = await start((to) => new Promise(() => running.push(to)));
  await add('acme', 12);
  await add('other', 1);
  await cluster.advance(2_000);
  expect(running.filter((to) => to.endsWith('@acme'))).toHaveLength(10);
  expect(running).toContain('0@other');
});

it('a tenant starts 50 steps a second', async () => {
  let sent = 0;
  const { cluster, add } = await start(() => ++sent);
  await add('acme', 52);
  await cluster.advance(800);
  expect(sent).toBe(50);
  await cluster.advance(1_000);
  expect(sent).toBe(52);
});

it('a paused limiter accepts jobs, and runs them when it resumes', async () => {
  const sent: string[] = [];
  const { cluster, node, Quota, add } = await start((to) => sent.push(to));
  const quota = node.client(Quota('acme'));
  await cluster.run(quota.pause());
  await add('acme', 1);
  await cluster.advance(10_000);
  expect(sent).toEqual([]);
  await cluster.run(quota.resume());
  await cluster.advance(1_000);
  expect(sent).toEqual(['0@acme']);

  await cluster.run(runFragment("Quota('acme')).pause()", { node, Quota }));
  expect(await cluster.run(quota.resume()), 'whether the key was still paused').toBe(false);
});
