/** What `states()` does with the outbox, the queued runs and the many alarms of a key. */
import { expect, it } from 'vitest';
import { entity, memory, type Storage, states } from '../../../../../src/index.ts';
import { openNodes } from '../../../../support/nodes.ts';
import { bankOf } from '../../../../tools/compose-cases.ts';
import { SOON } from '../../../../tools/task-cases.ts';
import { done } from './cases.ts';

/** The sends of a small key are in its head, and those of a large one are copied in pages. */
const SIZES = { small: { count: 2 }, mixed: { count: 6 }, large: { count: 3, padding: 300_000 } };

/** @param make - returns a new, empty storage */
export function keptCases(make: () => Storage): void {
  it('copy, rename and put keep many alarms, and a key goes on with them in each storage', async () => {
    const nodes = await openNodes();
    const names = Array.from({ length: 100 }, (_, at) => `a${at}`);
    const rung: string[] = [];
    async function set(name: string, storage: Storage, some: string[], ms: number): Promise<void> {
      const Clock = entity(name, { state: {} }, (self) => {
        self.onAlarm((alarm) => void rung.push(alarm));
        return { set: () => void some.map((alarm) => self.alarm({ in: ms }, alarm)) };
      });
      const node = await nodes.start({ entities: [Clock], storage });
      await node.client(Clock('1')).set();
      if (ms === 0) await expect.poll(() => rung.at(-1), SOON).toBe(some.at(-1));
      await node.stop();
    }
    const [source, storage, back] = [memory(), make(), memory()];
    await set('clock', source, names, 3_600_000);
    expect(await states(source).copy(storage, { entities: ['clock'], as: 'watch' })).toEqual(done(1));
    await states(storage).put('watch/1', { isNew: true });
    await set('watch', storage, names.slice(0, 10), 0);
    expect(await states(storage).copy(back, { entities: ['watch'] })).toEqual(done(1));
    await set('watch', back, names.slice(10, 20), 0);
    const { alarms } = (await states(back).show('watch/1'))!;
    expect([rung, alarms.map(({ name }) => name).sort()]).toEqual([
      names.slice(0, 20),
      names.slice(20).sort(),
    ]);
  });

  it('copy and put keep queued runs and sends, also those of a removed key', async () => {
    const nodes = await openNodes();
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
