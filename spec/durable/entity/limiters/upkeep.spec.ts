/** What a limiter does about wrong clocks, unused keys, and steps that keep losing their permits. */
import { expect, it } from 'vitest';
import { limiter } from '../../../../src/index.ts';
import { DAY, MINUTE, SECOND, world } from '../tasks/world.ts';

const Rate = limiter('rate', { rate: { count: 1, per: 10 * SECOND } });
const Daily = limiter('daily', { rate: { count: 1, per: DAY } });
const One = limiter('one', { concurrency: 1 });

it('a limiter serves its waiters after a clock that was ahead has been corrected', async () => {
  using job = await world(
    ({ step, effect }) =>
      Promise.all(['a', 'b', 'c'].map((name) => step(name, effect(name), { limiter: Rate('k') }))),
    { more: [Rate] },
  );
  job.cluster.clockSkew('a@a.sim', 60 * MINUTE);
  await job.advance(2 * SECOND);
  await job.call('start');
  await job.advance(2 * SECOND);
  job.cluster.clockSkew('a@a.sim', 0);
  await job.advance(5 * SECOND);
  expect(job.done).toEqual(['a']);
  await job.advance(20 * SECOND);
  expect(job.done).toEqual(['a', 'b', 'c']);
});

it('a start from a clock that was ahead counts only once, although the limiter restarts', async () => {
  const Hourly = limiter('hourly', { rate: { count: 1, per: 60 * MINUTE } });
  using job = await world(({ step, effect }) => step('a', effect('a'), { limiter: Hourly('k') }), {
    more: [Hourly],
  });
  job.cluster.clockSkew('a@a.sim', DAY);
  await job.advance(2 * SECOND);
  await job.call('start');
  await job.advance(2 * SECOND);
  job.cluster.clockSkew('a@a.sim', 0);
  await job.advance(90 * MINUTE);
  await job.call('start');
  await job.advance(5 * SECOND);
  expect(job.done).toEqual(['a', 'a']);
});

it('the key of a limiter is removed when it has nothing to remember, and not before', {
  tags: 'slow',
}, async () => {
  using job = await world(
    async ({ step, effect }) => {
      await step('one', effect('one'), { limiter: One('k') });
      await step('daily', effect('daily'), { limiter: Daily('k') });
    },
    { more: [One, Daily] },
  );
  const stored = () =>
    job.cluster.run(Promise.all(['one', 'daily'].map((name) => job.disk.storage.keys(name))));
  await job.call('start');
  await job.advance(10 * MINUTE);
  expect(await stored()).toEqual([[], ['k']]);
  await job.call('start');
  await job.advance(DAY / 2);
  expect(job.done).toEqual(['one', 'daily', 'one']);
  await job.advance(2 * DAY);
  expect([job.done.length, await stored()]).toEqual([4, [[], []]]);
});

it('a step that loses its permit again and again fails, but not at the first loss', async () => {
  let attempts = 0;
  using job = await world(
    ({ step, pause }) =>
      step('convert', () => ++attempts && pause(25 * SECOND), { limiter: One('k'), retries: 0 }),
    { more: [One], nodeOptions: {} },
  );
  await job.call('start');
  for (const attempt of [1, 2]) {
    await job.cluster.until(() => attempts === attempt, { withinMs: 2 * MINUTE });
    job.cluster.pause('a@a.sim');
    await job.advance(21 * SECOND);
    job.cluster.resume('a@a.sim');
  }
  await job.advance(5 * MINUTE);
  expect([attempts, await job.look()]).toMatchObject([
    2,
    { status: 'stuck', error: expect.stringContaining('lost its permit') },
  ]);
  expect(job.lines.join('\n')).toMatch(/"convert" .*job\/1.*\[PERMIT_LOST\]/);
});
