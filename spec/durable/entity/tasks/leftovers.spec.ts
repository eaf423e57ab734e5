/** Work that a key still has when it is stuck, removed, or run by older code. */
import { expect, it, vi } from 'vitest';
import { endings } from '../../../../src/core/platform/node/endings.ts';
import { entity, memory, ReplyError } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { naming } from '../../../support/messages.ts';
import { useCluster } from '../../../support/simulated.ts';
import { beginByOldRules } from './sagas.ts';
import { type Any, MINUTE, type Program, SECOND, world } from './world.ts';

const cluster = useCluster({ seed: 1 });

const refuse = () => {
  throw new ReplyError('no');
};

it.each(['task', 'send'])('a key with a stuck %s gets its alarm among 20,000 others', async (kind) => {
  const rung: string[] = [];
  const Bank = entity('bank', { state: {} }, () => ({ refuse }));
  const Order = entity('order', { state: {}, idleTimeout: 5_000 }, (self) => {
    const task = self.task('task', ({ step }) =>
      step('step', () => Promise.reject(new Error()), { retries: 0 }),
    );
    self.onAlarm((name) => void rung.push(name));
    return {
      place() {
        if (kind === 'task') task.start();
        else self.outbox(Bank('1')).refuse();
        return self.alarm({ in: 130_000 }, 'late');
      },
    };
  });
  const node = await cluster.start('a@a.sim', { entities: [Order, Bank], storage: memory() });
  const { times } = runtimeOf(node).entities.hosted('order')!.alarms;
  for (let at = 0; at < 20_000; at += 1) times.set(`other ${at}`, 8e12);
  await cluster.run(node.client(Order('1')).place());
  await cluster.advance(10_000);
  for (let at = 0; at < 20_000; at += 1) times.delete(`other ${at}`);
  await cluster.advance(200_000);
  expect(rung).toEqual(['late']);
});

it('code without state leaves the outbox of a removed key alone', async () => {
  const [storage, got] = [memory(), [] as string[]];
  const Bank = entity('bank', { state: {} }, () => ({ note: (text: string) => void got.push(text) }));
  const Till = entity('till', { state: {} }, (self) => ({
    close: () => {
      self.outbox(Bank('1')).note('closed');
      return self.remove();
    },
  }));
  const OldTill = entity('till', (self) => {
    self.onSave(() => 1);
    return { touch: () => self.save() };
  });
  const first = await cluster.start('a@a.sim', { entities: [Till], storage });
  await cluster.run(first.client(Till('1')).close());
  await cluster.run(first.stop());
  const old = await cluster.start('b@b.sim', { entities: [OldTill], storage });
  await expect(cluster.run(old.client(OldTill('1')).touch())).rejects.toThrow('update this node');
  await cluster.run(old.stop());
  await cluster.start('c@c.sim', { entities: [Till, Bank], storage });
  await cluster.advance(120_000);
  expect(got).toEqual(['closed']);
});

it('the log says when a removal drops queued runs', async () => {
  const Mail = entity('mail', { state: {} }, (self) => {
    const send = self.task('send', ({ until }) => until('never', () => false), { overlap: 'queue' });
    return { send: () => send.start(), remove: () => self.remove() };
  });
  const mail = (await cluster.start('a@a.sim', { entities: [Mail], storage: memory() })).client(Mail('1'));
  await cluster.run(Promise.all([mail.send(), mail.send(), mail.send()]));
  await cluster.run(mail.remove());
  expect(String(cluster.timeline)).toMatch(/"send" of mail\/1 drops 2 queued runs.*\[QUEUED_RUNS_DROPPED\]/);
});

it('a run of 0.3.0 still removes its key with the queued runs, which the log says', async () => {
  using _ = beginByOldRules();
  using w = await world(
    async ({ sleep, update, self }) => {
      await sleep('pause', MINUTE);
      update('forget', () => void self.remove());
    },
    { options: { overlap: 'queue' }, nodeOptions: {} },
  );
  await w.call('start');
  await w.call('start');
  await w.advance(2 * MINUTE);
  expect(w.lines).toEqual([expect.stringMatching(/drops 1 queued run.*QUEUED_RUNS_DROPPED/)]);
});

it.each(['queue', 'replace'])(
  "a run with overlap: '%s' cannot remove its key before the next run, which a deploy lets begin",
  async (overlap) => {
    const sends =
      (end: (self: Any) => unknown): Program =>
      async ({ step, update, effect, self }, text) => {
        await step('send', effect(text, MINUTE));
        update('forget', () => void end(self));
      };
    using w = await world(
      sends((self) => self.remove()),
      { options: { overlap } },
    );
    await w.call('start', 'welcome');
    await w.advance(SECOND);
    await w.call('start', 'invoice');
    await w.advance(3 * MINUTE);
    const error = expect.stringMatching(naming('"main"', '1 queued run', 'self.alarm('));
    expect(await w.look()).toMatchObject({ status: 'stuck', error });
    await w.deploy(sends(() => {}));
    await w.look();
    await w.advance(3 * MINUTE);
    expect(w.done).toEqual(['welcome', 'invoice']);
  },
);

it('the log names each key that drops queued runs, also those with a caller', async () => {
  const Mail = entity('mail', { state: {} }, (self) => {
    const send = self.task('send', ({ until }) => until('never', () => false), { overlap: 'queue' });
    return { start: () => send.start(), send: () => send.run(), remove: () => self.remove() };
  });
  const node = await cluster.start('a@a.sim', { entities: [Mail], storage: memory() });
  for (const key of ['1', '2']) {
    const mail = node.client(Mail(key), { timeout: 5_000 });
    await cluster.run(mail.start());
    await expect(cluster.run(mail.send())).rejects.toThrow('unless it is still queued');
    const waiting = mail.send().catch(String);
    await cluster.advance(100);
    await cluster.run(mail.remove());
    expect(await cluster.run(waiting)).toContain('was cancelled by self.remove()');
    expect(String(cluster.timeline)).toContain(`"send" of mail/${key} drops 2 queued runs`);
  }
});

it('the log says why the caller of a cancelled run does not get its result', async () => {
  const Mail = entity('mail', { state: {} }, (self) => {
    const send = self.task('send', async ({ sleep }) => {
      await sleep('pause', 60_000).catch(() => {});
      return { undo: () => {} };
    });
    return { send: () => send.run(), cancel: () => send.cancel() };
  });
  const mail = (await cluster.start('a@a.sim', { entities: [Mail], storage: memory() })).client(Mail('1'));
  const sent = mail.send().catch(String);
  await cluster.advance(100);
  await cluster.run(mail.cancel());
  expect(await cluster.run(sent)).toContain('was cancelled');
  expect(String(cluster.timeline)).toMatch(naming('mail/1 ', 'undo', '[CANCELLED_RUN_RESULT_LOST]'));
});

it('a simulated step leaves no listener on the real process, which would keep the simulation in memory', async () => {
  using listen = vi.spyOn(endings, 'listen');
  using w = await world(({ step }) => step('one', () => 1));
  expect(await w.call('result')).toBe(1);
  expect(listen).not.toHaveBeenCalled();
});
