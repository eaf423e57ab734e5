import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { type EntitySelf, entity, memory } from '../../../src/index.ts';
import { SimCluster, SimStorage } from '../../../src/testing/index.ts';
import { compiled } from '../../support/compiled.ts';

/** Runs a program until it ends, and returns what it wrote to stderr. */
async function run(code: string): Promise<string> {
  const imports = `import { actor } from '${compiled('src/index')}';
    import { checkConvergence, randomPlan, SeededRandom, SimCluster } from '${compiled('src/testing/index')}';
    const Silent = actor('silent', () => ({ get: () => 1 }));`;
  const args = ['--input-type=module', '--eval', `${imports}\n${code}`];
  const ended = promisify(execFile)(process.execPath, args).catch((error: { stderr: string }) => error);
  return (await ended).stderr;
}

const HINT = 'Write: await cluster.run(promise)';

it('a test that waits while virtual time stands still ends with the reason', async () => {
  const text = await run(`const cluster = new SimCluster({ seed: 7 });
    const node = await cluster.start('a@a.sim');
    const other = await cluster.start('b@b.sim');
    await other.call(node.spawn(Silent), 'get');`);
  expect(text).toMatch(/seed 7 .*SIM_STILL_OPEN/);
  expect(text).toContain(HINT);
});

it('checkConvergence fails if its function waits while virtual time stands still', {
  tags: 'slow',
}, async () => {
  const text = await run(`await checkConvergence(randomPlan(new SeededRandom(1), { nodes: 2, steps: 1 }), {
      finally: async (cluster) => {
        const [one, other] = cluster.nodes();
        await other.call(one.spawn(Silent), 'get');
      },
    });`);
  expect(text).toContain(HINT);
  expect(text).toContain('the plan:');
});

it('a test can ask a simulated storage, also for an entity that the node runs with another storage', async () => {
  const storage = new SimStorage();
  const Room = entity(
    'room',
    (self: EntitySelf<number>) => {
      self.onSave(() => 1);
      return { open: () => self.save() };
    },
    { storage: memory() },
  );
  await using cluster = new SimCluster({ seed: 1 });
  cluster.always(storage.savesSurvive);
  const node = await cluster.start('a@a.sim', { entities: [Room.with({ storage })] });
  await cluster.run(node.call(Room('42'), 'open'));
  expect(await node.entityKeys(Room)).toEqual(['42']);
  expect((await storage.open('room/42')).token).toBeDefined();
});
