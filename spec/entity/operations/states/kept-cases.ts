/** What `states()` does with the outbox and the queued runs of a key. */
import { expect, it, onTestFinished } from 'vitest';
import { memory, type Storage, states } from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import { bankOf } from '../../../tools/compose-cases.ts';
import { SOON } from '../../../tools/task-cases.ts';
import { done } from './cases.ts';

/** The sends of a small key are in its head, and those of a large one are copied in pages. */
const SIZES = { small: { count: 2 }, mixed: { count: 6 }, large: { count: 3, padding: 300_000 } };

/** @param make - returns a new, empty storage */
export function keptCases(make: () => Storage): void {
  it('copy and put keep queued runs and sends, also those of a removed key', async () => {
    const nodes = await Nodes.open();
    onTestFinished(() => nodes.close());
    const { world, entities, Till, Worker, stick } = bankOf();
    const [source, storage, back] = [memory(), make(), memory()];
    const first = await nodes.start({ entities, storage: source });
    const wanted = new Map<string, string[]>();
    for (const fate of ['kept', 'removed', 'revived'])
      for (const [size, options] of Object.entries(SIZES)) {
        const key = `${fate}-${size}`;
        await stick(first, key, [key], { ...options, removes: fate !== 'kept' });
        wanted.set(
          key,
          Array.from({ length: options.count }, (_, at) => `${key} note${at}`),
        );
      }
    const jobs = [...'abcdefgh'];
    for (const job of jobs) await first.client(Worker('1')).start(job);
    await first.stop();

    const some = { entities: ['till', 'worker'] };
    expect(await states(source).copy(storage, some)).toEqual(done(10));
    expect(await states(storage).copy(back, some)).toEqual(done(10));
    expect(await states(source).copy(back, some)).toEqual(done(0, 10));
    const changed = [...wanted.keys()].filter((key) => !key.startsWith('removed'));
    for (const key of changed) await states(storage).put(`till/${key}`, { count: 7 });
    await states(storage).put('worker/1', { mayEnd: true });
    const shown = await states(storage).show('till/kept-large');
    expect(shown!.tasks).toMatchObject([{ name: 'outbox:account/kept-large', status: 'stuck' }]);
    expect(JSON.stringify(shown)).not.toMatch(/secret|beamish\.kept/);

    world.isOpen = true;
    const node = await nodes.start({ entities, storage });
    const rpc = (name: string, ...args: unknown[]) => node.rpc(node.name, 'beamish', name, args);
    await expect.poll(() => rpc('taskCounts'), SOON).toContainEqual(expect.objectContaining({ stuck: 9 }));
    for (const key of wanted.keys()) await rpc('commandTask', 'till', key, `outbox:account/${key}`, 'retry');
    await node.client(Worker('1')).go();
    await expect.poll(() => world.got.length + world.ran.length, SOON).toBe(33 + jobs.length);
    for (const [key, notes] of wanted) expect(world.got.filter((one) => one.startsWith(key))).toEqual(notes);
    expect(world.ran).toEqual(jobs);
    for (const key of changed) expect(await node.client(Till(key)).count()).toBe(7);
  });
}
