import { expect, it } from 'vitest';
import { openGates } from './open-gates.ts';
import { errorOf, node, nodes, setUp } from './open-pool.ts';

setUp();

it('the error of a refused task says that it has not run', async () => {
  const pool = await openGates(node, { queue: { max: 1, timeout: 20 } });
  const client = pool.client();
  const direct = node.client(pool.pids()[0]!);
  const errors: Record<string, unknown> = {
    missing: await errorOf(client['missing' as 'seen']()),
    missingAtPid: await errorOf(direct['missing' as 'seen']()),
    badName: await errorOf(client['m'.repeat(256) as 'seen']()),
    badNameInMap: await errorOf((async () => pool.map([1], undefined as unknown as 'note'))()),
    unsendable: await errorOf(client.note(() => {})),
    unsendableToPid: await errorOf(direct.note(() => {})),
  };
  const running = errorOf(client.pause());
  [errors.late, errors.full] = await Promise.all([errorOf(client.seen()), errorOf(client.seen())]);
  const waiting = errorOf(client.seen());
  const stopped = pool.stop();
  [errors.waiting, errors.stopped] = await Promise.all([waiting, errorOf(client.seen())]);
  const wrong = Object.keys(errors).filter((key) => (errors[key] as { mayHaveRun: boolean }).mayHaveRun);
  expect(wrong).toEqual([]);
  expect((await running).mayHaveRun).toBe(true);
  await stopped;
});

it('a task may have run if its own call was refused', async () => {
  await using pool = await openGates(node);
  expect((await errorOf(pool.client().callNobody())).mayHaveRun).toBe(true);
  await pool.client().seen();
  expect((await errorOf(node.client(pool.pids()[0]!).callNobody())).mayHaveRun).toBe(true);
});

it('a task may have run if middleware repeats it, and the pool refuses that', async () => {
  const hooked = await nodes.start({
    aroundCall: async (_call, next) => {
      await next();
      void pool.stop();
      return next();
    },
  });
  const pool = await openGates(hooked);
  expect(await errorOf(pool.client().seen())).toMatchObject({ code: 'ExitError', mayHaveRun: true });
});
