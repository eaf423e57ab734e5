/** Runs the manual's fragments about cron. */
import { expect, it, vi } from 'vitest';
import { DAY, runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('the nightly report starts by itself, runs once for all missed nights, and outlasts an outage', async () => {
  const sendReport = vi.fn();
  const { Nightly } = runFragment("singleton('nightly'", { sendReport });

  const { cluster, node, options } = await simulate({ entities: [Nightly] });
  await cluster.advance(5_000);
  await cluster.stop(node.name);
  await cluster.advance(3 * DAY);
  for (let attempt = 0; attempt < 15; attempt++) sendReport.mockRejectedValueOnce(new Error('down'));
  await cluster.start(node.name, options);
  await cluster.advance(15 * 60_000);
  expect(sendReport).toHaveBeenCalledTimes(16);
  expect(new Set(sendReport.mock.calls.flat()).size).toBe(1);
});

it('each key has its own schedule, until it unsubscribes', async () => {
  const sendDigest = vi.fn();
  const { Reader } = runFragment('sendDigest(', { sendDigest });
  const { cluster, node, options } = await simulate({ entities: [Reader] });
  const [ada, ben] = [node.client(Reader('ada')), node.client(Reader('ben'))];
  await cluster.run(Promise.all([ada.subscribe(), ben.subscribe()]));
  await cluster.run(ben.unsubscribe());
  for (let week = 0; week < 2; week++) {
    await cluster.stop(node.name);
    await cluster.advance(7 * DAY);
    await cluster.start(node.name, options);
    await cluster.advance(5_000);
  }
  expect(sendDigest.mock.calls).toEqual([['ada'], ['ada']]);
});
