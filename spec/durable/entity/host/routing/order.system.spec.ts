import { describe, expect, it } from 'vitest';
import { entity, hosts, memory } from '../../../../../src/index.ts';
import { SimCluster } from '../../../../../src/testing/index.ts';
import { naming } from '../../../../support/messages.ts';
import { startAll } from '../../../../support/simulated.ts';
import { slowExcept } from '../../../../support/slow.ts';

const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
const Log = entity('log', { state: { lines: [] as string[] } }, (self) => ({
  add: (line: string) => void self.state.lines.push(line),
  lines: () => self.state.lines,
  where: () => self.node,
}));

/** Sends the call `first` to a key on `b`, which is frozen, and waits until `a` owns the key. */
async function afterFailover(cluster: SimCluster, from: string, retry: boolean) {
  const options = { storage: memory(), discovery: hosts([A, B]) };
  await startAll(cluster, [A, B], { ...options, entities: [Log] });
  await cluster.start(C, options);
  await cluster.advance(15_000);
  const clients = [...'abcdefgh'].map((key) =>
    cluster.node(from).client(Log(key), { timeout: 60_000, retry }),
  );
  const owners = await cluster.run(Promise.all(clients.map((one) => one.where())));
  const log = clients[owners.indexOf(B)]!;
  cluster.pause(B);
  const first = log.add('first').then(
    () => 'answered',
    (error) => error,
  );
  await cluster.advance(15_000);
  return { log, first };
}

slowExcept(describe, 0).each([
  ['a host', A],
  ['a node without entities', C],
])('a call from %s to a frozen owner', (_, from) => {
  it('fails when a later call goes to the new owner, and does not run after it', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { log, first } = await afterFailover(cluster, from, false);
    await cluster.run(log.add('second'), { withinMs: 3_000 });
    cluster.resume(B);
    await cluster.advance(10_000);
    expect(await cluster.run(log.lines())).toEqual(['second']);
    expect(await first).toMatchObject({
      mayHaveRun: true,
      message: expect.stringMatching(naming(`${B} has stopped`, `${A} has taken`)),
    });
  });

  it('is answered after the pause if no later call has overtaken it', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { first } = await afterFailover(cluster, from, false);
    cluster.resume(B);
    expect(await cluster.run(first)).toBe('answered');
  });

  it('with retry runs once, before the later call', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { log, first } = await afterFailover(cluster, from, true);
    await cluster.run(log.add('second'), { withinMs: 3_000 });
    cluster.resume(B);
    await cluster.advance(10_000);
    expect([await first, await cluster.run(log.lines())]).toEqual(['answered', ['first', 'second']]);
  });
});
