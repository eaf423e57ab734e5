/** Any bytes are a sign of life, also while the heartbeats wait behind them. All times are virtual. */
import { expect, it } from 'vitest';
import { all, converged, namesAgree, SimCluster } from '../../../../src/testing/index.ts';
import { sendImport } from '../../../support/slow-link.ts';

it.each([
  ['a', 'b'],
  ['b', 'a'],
])('nobody loses a name or a lock behind an import from %s to %s', async (from, to) => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const nodes = [await cluster.start('a'), await cluster.start('b')];
  await cluster.until(all(converged, namesAgree), { withinMs: 10_000 });
  await cluster.advance(3_000);
  const owners = nodes.map((node) => node.spawn((self) => self.receive()));
  const end = new AbortController();
  const ended = new Promise((resolve) => end.signal.addEventListener('abort', resolve));
  const losses: string[] = [];
  for (const [at, node] of nodes.entries()) {
    await cluster.run(node.global.register(node.name, owners[at]!));
    node.global.on('unregistered', () => losses.push(`${node.name} drops a name`));
  }
  const holders = nodes.map((node) =>
    node.global.trans(node.name, (signal) => {
      signal.addEventListener(
        'abort',
        () => end.signal.aborted || losses.push(`${node.name} loses its lock`),
      );
      return ended.then(() => 'held');
    }),
  );
  await cluster.advance(1_000);

  const isOver = await sendImport(cluster, from, to, 30);
  await cluster.advance(25_000);
  expect(isOver()).toBe(false);
  for (const node of nodes) expect(nodes.map(({ name }) => node.global.whereis(name))).toEqual(owners);
  await cluster.until(isOver, { withinMs: 30_000 });
  await cluster.advance(5_000);
  expect(losses).toEqual([]);
  end.abort();
  expect(await cluster.run(Promise.all(holders))).toEqual(['held', 'held']);
});

it('a lock stays held while each renewal waits for 25 seconds behind an import', {
  tags: 'slow',
}, async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  // Of two nodes, only the one with the larger name needs the other one's answers.
  await cluster.start('a');
  const holder = await cluster.start('b');
  await cluster.until(all(converged, namesAgree), { withinMs: 10_000 });
  await cluster.advance(3_000);
  const entered = Promise.withResolvers<AbortSignal>();
  const end = Promise.withResolvers<string>();
  const result = holder.global.trans('import', (signal) => {
    entered.resolve(signal);
    return end.promise;
  });
  const signal = await cluster.run(entered.promise);
  await sendImport(cluster, 'b', 'a', 25);
  const isOver = await sendImport(cluster, 'b', 'a', 50, 50);
  await cluster.until(isOver, { withinMs: 60_000 });
  expect(signal.aborted).toBe(false);
  end.resolve('held');
  expect(await cluster.run(result)).toBe('held');
});
