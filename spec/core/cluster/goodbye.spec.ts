import { expect, it } from 'vitest';
import { at } from '../../../src/index.ts';
import { warningsTo } from '../../support/output.ts';
import { useCluster } from '../../support/simulated.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const cluster = useCluster({ seed: 1 });

/** Returns the warnings of A after something has happened to B. */
async function warningsAfter(happen: () => unknown, hidden = false): Promise<string[]> {
  const lines: string[] = [];
  const warn = (line: string, { area }) => void (area === 'connection' && lines.push(line));
  const a = await cluster.start(A, { log: warningsTo(warn) });
  const b = await cluster.start(B, { hidden });
  await cluster.run(b.connect(a.name));
  await cluster.advance(2_000);
  await happen();
  await cluster.advance(90_000);
  return lines;
}

function disconnectBehind(messages: number, bytes: number): void {
  const b = cluster.node(B);
  for (let i = 0; i < messages; i++) b.send(at(A, 'nobody'), new Uint8Array(bytes));
  b.disconnect(A);
}

it.each([
  ['is killed', () => cluster.crash(B, { silently: false }), 'connection_closed'],
  ['is cut off', () => cluster.partition([A], [B]), 'net_tick_timeout'],
  [
    'starts again before its silence is noticed',
    async () => {
      cluster.crash(B);
      // Otherwise a heartbeat would find the old connection dead.
      cluster.partition(A, B);
      await cluster.advance(10_000);
      cluster.heal();
      const b = await cluster.restart(B);
      await cluster.run(b.connect(A));
    },
    'replaced',
  ],
])('a node that %s is one warning on the others', async (_, happen, reason) => {
  expect(await warningsAfter(happen)).toEqual([expect.stringContaining(`lost ${B} (${reason})`)]);
});

it.each([
  ['stops', () => cluster.stop(B), false],
  ['disconnects', () => cluster.node(B).disconnect(A), false],
  ['disconnects behind a few messages', () => disconnectBehind(3, 10), false],
  ['disconnects behind a backlog', () => disconnectBehind(20, 1_000_000), false],
  ['is hidden and killed', () => cluster.crash(B, { silently: false }), true],
])('a node that %s is no warning', async (_, happen, hidden) => {
  expect(await warningsAfter(happen, hidden)).toEqual([]);
});
