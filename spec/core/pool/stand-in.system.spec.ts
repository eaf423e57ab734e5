import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { openGates } from './open-gates.ts';
import { errorOf, node, nodes, setUp } from './open-pool.ts';

setUp();

it("calls and casts to a worker's pid keep their order with async middleware", async () => {
  const hooked = await nodes.start({
    aroundCall: async ({ args }, next) => {
      if (args[0] !== 'quick') await setImmediate();
      if (args[0] === 'refused') throw new Error('refused');
      return next();
    },
  });
  await using pool = await openGates(hooked);
  const pid = pool.pids()[0]!;
  const client = hooked.client(pid);
  await Promise.allSettled([client.note('call'), client.note('refused'), client.note('quick')]);
  for (const value of ['cast', 'refused', 'quick']) hooked.cast(pid, 'note', value);
  expect(await client.seen()).toEqual(['call', 'quick', 'cast', 'quick']);
  // The next call does not wait for the answer to this one.
  expect(await Promise.all([client.defer(), client.release()])).toEqual(['released', undefined]);
});

it('middleware that holds a call lets the next one pass when the caller gives up', async () => {
  let next: (() => Promise<unknown>) | undefined;
  const hooked = await nodes.start({
    aroundCall: ({ args }, run) => {
      if (args[0] !== 'held') return run();
      next = run;
      return new Promise(() => {});
    },
  });
  await using pool = await openGates(hooked);
  const [pid, controller] = [pool.pids()[0]!, new AbortController()];
  const given = hooked.client(pid, { signal: controller.signal }).note('held');
  await expect.poll(() => next).toBeDefined();
  controller.abort();
  await expect(given).rejects.toThrow();
  await hooked.client(pid).note('later');
  await expect(next!()).rejects.toThrow('no longer waits');
  expect(await hooked.client(pid).seen()).toEqual(['later']);
});

it('a cast or a message that cannot be sent to a worker is dropped and logged', async () => {
  await using pool = await openGates(node);
  const pid = pool.pids()[0]!;
  const other = pool.client().pause();
  node.cast(pid, 'note', { run() {} });
  node.send(pid, { run() {} });
  node.send(pid, 'go');
  await other;
  await nodes.logged(/gates has dropped the message .*note.*a function cannot be sent/);
  expect(await errorOf(node.client(pid).note(() => {}))).toMatchObject({ code: 'EncodeError' });
  expect(pool.pids()).toEqual([pid]);
});
