/** Which open work keeps `states().copy()` from renaming a key. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { entity, limiter, local, memory, type Storage, states } from '../../../../../src/index.ts';
import { naming } from '../../../../support/messages.ts';
import { openNodes } from '../../../../support/nodes.ts';
import { slowExcept } from '../../../../support/slow.ts';
import { bankOf } from '../../../../tools/compose-cases.ts';
import { SOON } from '../../../../tools/task-cases.ts';
import { done } from './cases.ts';

function onDisk(): Storage {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-rename-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return local(folder);
}

/** Returns the reason for each refused key, and checks that these keys were not written. */
async function refusals(storage: Storage, name: string): Promise<Record<string, string>> {
  const target = memory();
  const { failed } = await states(storage).copy(target, { entities: [name], as: 'next' });
  for (const { key } of failed) expect(await states(target).show(key.replace(name, 'next'))).toBeUndefined();
  return Object.fromEntries(failed.map(({ key, error }) => [key, error.split(', and a rename')[0]!]));
}

slowExcept(describe, 1).each([
  ['memory()', (): Storage => memory()],
  ['local()', onDisk],
])('a rename in %s', (_, make) => {
  it('refuses parents, running children and queued children, until these have ended', async () => {
    const [storage, nodes] = [make(), await openNodes()];
    const { entities, Till, Worker } = bankOf();
    const first = await nodes.start({ entities, storage });
    for (const key of ['alone', 'queued']) await first.client(Worker(key)).start('job');
    for (const key of ['running', 'queued']) await first.client(Till(key)).close(key);
    // The children's side alone, as if the parents had another storage.
    const ofChildren = async () => {
      const apart = memory();
      await states(storage).copy(apart, { entities: ['worker'] });
      return await refusals(apart, 'worker');
    };
    await expect.poll(ofChildren, SOON).toEqual({
      'worker/queued': expect.stringMatching(naming('worker/queued', 'queued a run', 'child of till/queued')),
      'worker/running': 'worker/running runs "work" as a child of till/running',
    });
    expect(await refusals(storage, 'till')).toEqual({
      'till/queued': expect.stringContaining('worker/queued'),
      'till/running': expect.stringContaining('worker/running'),
    });
    expect(await states(storage).copy(memory(), { entities: ['till'], as: 'till' })).toEqual(done(2));
    for (const key of ['running', 'queued']) await first.client(Worker(key)).go();
    for (const name of ['till', 'worker']) await expect.poll(() => refusals(storage, name), SOON).toEqual({});
  });

  it('refuses a caller whose call may have arrived', async () => {
    const [storage, nodes] = [make(), await openNodes()];
    const { Till } = bankOf();
    await (await nodes.start({ entities: [Till], storage })).client(Till('1')).close('away');
    await expect
      .poll(() => refusals(storage, 'till'), SOON)
      .toEqual({ 'till/1': 'till/1 waits in "audit" for a call or child in worker/away' });
  });

  it('refuses the receivers of sends, and a renamed sender delivers each send once', async () => {
    const [storage, nodes] = [make(), await openNodes()];
    const { world, entities, Account, stick } = bankOf();
    await states(storage).put('account/small', {});
    const first = await nodes.start({ entities, storage });
    const senders = { small: {}, large: { padding: 5_000 }, removed: { removes: true } };
    const keys = Object.keys(senders).sort();
    for (const [key, options] of Object.entries(senders))
      await stick(first, key, [key], { ...options, count: 1 });
    await first.stop();
    expect(Object.entries(await refusals(storage, 'account'))).toEqual(
      keys.map((key) => [
        `account/${key}`,
        expect.stringMatching(naming(`till/${key}`, 'outbox', `for account/${key}`)),
      ]),
    );

    expect(await states(storage).copy(storage, { entities: ['till'], as: 'desk' })).toEqual(done(3));
    world.isOpen = true;
    const node = await nodes.start({
      entities: [Account, entity('desk', { state: {} }, () => ({}))],
      storage,
    });
    for (const key of keys)
      await node.rpc(node.name, 'beamish', 'commandTask', ['desk', key, `outbox:account/${key}`, 'retry']);
    await expect.poll(() => world.got.sort(), SOON).toEqual(keys.map((key) => `${key} note0`));
  });

  it('refuses a sender whose receiver has the same entity', async () => {
    const [storage, nodes] = [make(), await openNodes()];
    const { Account } = bankOf();
    const Payer = entity('account', { state: {} }, (self) => ({
      pay: () => self.outbox(Account('ben')).add('note', ''),
    }));
    await (await nodes.start({ entities: [Payer], storage })).client(Payer('ada')).pay();
    expect(await refusals(storage, 'account')).toEqual({
      'account/ada': expect.stringMatching(naming('account/ada', 'outbox', 'for account/ben')),
    });
  });

  it('refuses a step that waits for a permit and its limiter, but not the holder', async () => {
    const [storage, nodes] = [make(), await openNodes()];
    const Quota = limiter('quota', { concurrency: 1 });
    const running: (() => void)[] = [];
    const hold = () => new Promise<void>((resolve) => running.push(resolve));
    const Job = entity('job', { state: {} }, (self) => {
      const send = self.task('send', ({ step }) => step('send', hold, { limiter: Quota('acme') }));
      return { start: () => send.start() };
    });
    const node = await nodes.start({ entities: [Quota, Job], storage });
    await node.client(Job('holder')).start();
    await expect.poll(() => running.length, SOON).toBe(1);
    await node.client(Job('waiter')).start();
    const why = 'job/waiter waits in "send" for a permit of quota/acme';
    await expect.poll(() => refusals(storage, 'job'), SOON).toEqual({ 'job/waiter': why });
    await expect.poll(() => refusals(storage, 'quota'), SOON).toEqual({ 'quota/acme': why });
    running[0]!();
    await expect.poll(() => running.length, SOON).toBe(2);
    running[1]!();
    await expect.poll(() => refusals(storage, 'quota'), SOON).toEqual({});
  });
});
