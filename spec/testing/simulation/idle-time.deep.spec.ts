/** Runs random programs with and without skips, and compares what they see. */
import { expect, it } from 'vitest';
import { copies, entity, memory } from '../../../src/index.ts';
import { SeededRandom, SimCluster } from '../../../src/testing/index.ts';
import { warningsTo } from '../../support/output.ts';
import { startEach } from '../../support/simulated.ts';

const NODES = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
const MINUTE = 60_000;

async function run(seed: number, skipIdle: boolean) {
  const random = new SeededRandom(seed);
  // With a fixed latency, times do not depend on how many heartbeats have used random numbers.
  const cluster = new SimCluster({ seed, skipIdle, latencyMs: 2, record: false });
  const seen: string[] = [];
  const note = (what: string) => void seen.push(`${Date.now()} ${what}`);
  const idleTimeout = [5_000, 100_000, Number.POSITIVE_INFINITY][seed % 3]!;
  const Timer = entity('timer', { state: { count: 0 }, idleTimeout }, (self, key) => {
    self.onAlarm((name) => note(`${key} rings ${name} ${++self.state.count}`));
    return { set: (name: string, atMs: number) => self.alarm(atMs, name) };
  });
  // A connection's tick or the next connection reveals a crash, whichever is first. Skips shift the ticks, so the cause may differ.
  const warn = (text: string, ...rest: unknown[]) =>
    void seen.push(
      /^lost \S+(?= \((replaced|connection_closed)\))/.exec(text)?.[0] ?? JSON.stringify([text, ...rest]),
    );
  const log = warningsTo(warn);
  const storage = seed % 2 === 0 ? memory() : copies();
  await startEach(cluster, NODES, { entities: [Timer], storage, log });
  // Each round begins at a fixed time, and no alarm is due while a node restarts.
  for (let round = 1; round <= 5; round++) {
    await cluster.advance(round * 8 * MINUTE - cluster.nowMs);
    const name = NODES[random.between(0, 2)]!;
    for (let left = 3; left > 0; left--) {
      const atMs = (round + random.between(0, 2)) * 8 * MINUTE + random.between(MINUTE, 7 * MINUTE);
      const wallMs = cluster.clock.wallMs() - cluster.nowMs + atMs;
      await cluster.run(cluster.node(name).call(Timer(`${random.between(1, 5)}`), 'set', `${left}`, wallMs));
    }
    if (!random.chance(0.5)) continue;
    if (random.chance(0.5)) await cluster.stop(name);
    await cluster.restart(name);
  }
  await cluster.advance(25 * MINUTE);
  cluster.dispose();
  return { seen, skipped: cluster.clock.skippedMs / cluster.nowMs };
}

it.each([1, 2, 3])('skips change no alarm and add no warning, seed %i', async (seed) => {
  const [skipping, plain] = [await run(seed, true), await run(seed, false)];
  expect(skipping.seen).toEqual(plain.seen);
  expect(plain.seen.length).toBeGreaterThan(5);
  expect(skipping.skipped).toBeGreaterThan(0.5);
});
