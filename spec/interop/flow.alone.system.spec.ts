/** Counts the turns of the event loop and the memory of the whole OS process, so it needs one of its own. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { at, atom, type Node, tuple } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { inProcess, Lab } from './lab.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Unsent messages are in array buffers. */
const bufferBytes = (): number => process.memoryUsage().arrayBuffers;

describeBeam('a peer that stops reading', () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node] = await Promise.all([lab.beam('beam'), lab.node('ours')]);
    await node.connect(beam.name);
  });

  afterAll(() => lab?.close());

  it.each([
    ['messages in one frame', 10 * KIB],
    ['messages in fragments', 600 * KIB],
  ])(
    'gets all messages later, and the queue stays small if the sender waits for `drained` (%s)',
    async (_, bytes) => {
      const data = new Uint8Array(bytes).fill(255);
      // Counts the messages that arrive in order, and answers {Pid, how_many} with the count.
      await beam.eval(`catch unregister(count),
      Count = fun F(N) -> receive {From, how_many} -> From ! N, F(N); {N, _} -> F(N + 1) end end,
      register(count, spawn(fun() -> Count(0) end))`);
      beam.signal('SIGSTOP');
      let sent = 0;
      let mostBytes = 0;
      const counted = inProcess(node, async (self) => {
        // While the peer does not read, the buffers of the operating system fill up. Then `drained` does not resolve, and we stop sending.
        const full = new AbortController();
        for (;;) {
          if (self.send(at(beam.name, 'count'), tuple(sent++, data))) continue;
          mostBytes = Math.max(mostBytes, node.inspect().connections[0]!.unsentBytes);
          // If this timer fires before the buffers are full, the test still works, but sends less.
          const timer = setTimeout(() => full.abort(), 1_000);
          try {
            await self.drained(beam.name, { signal: full.signal });
          } catch {
            break;
          } finally {
            clearTimeout(timer);
          }
        }
        // While the node waits for the peer, its event loop must sleep most of the time.
        const before = performance.nodeTiming.uvMetricsInfo.loopCount;
        await new Promise((resolve) => setTimeout(resolve, 300));
        const turns = performance.nodeTiming.uvMetricsInfo.loopCount - before;
        beam.signal('SIGCONT');
        await self.drained(beam.name);
        for (;;) {
          self.send(at(beam.name, 'count'), tuple(self.pid, atom('how_many')));
          if ((await self.receive<number>({ timeout: 20_000 })) === sent) return turns;
        }
      });
      const turns = await counted;
      expect(sent).toBeGreaterThan(3);
      expect(mostBytes).toBeGreaterThan(MIB);
      expect(mostBytes).toBeLessThan(2 * MIB + bytes);
      // A loop that never sleeps makes tens of thousands of turns.
      expect(turns).toBeLessThan(3_000);
      expect(node.nodes('connected')).toContain(beam.name);
    },
    60_000,
  );

  it('stays connected if the sender does not wait, and long messages fail before the memory is full', async () => {
    const limitBytes = 8 * MIB;
    const hasty = await lab.node('hasty', { limits: { unsentBytes: limitBytes } });
    await hasty.connect(beam.name);
    const before = bufferBytes();
    let mostBytes = 0;
    beam.signal('SIGSTOP');
    try {
      // Large messages are sent in fragments, and small messages between these fragments.
      const data = new Uint8Array(300 * KIB).fill(255);
      const flood = async (): Promise<void> => {
        for (let i = 0; ; i++) {
          hasty.send(at(beam.name, 'count'), 'small');
          hasty.send(at(beam.name, 'count'), data);
          if (i % 8 === 7) await nextTurn();
          mostBytes = Math.max(mostBytes, bufferBytes() - before);
        }
      };
      await expect(flood()).rejects.toThrow(/reads too slowly.*limits\.unsentBytes/);
    } finally {
      beam.signal('SIGCONT');
    }
    expect(mostBytes).toBeLessThan(6 * limitBytes);
    expect(await hasty.ping(beam.name)).toBe('pong');
    expect(hasty.inspect().counters['connection.closed.unsent']).toBeUndefined();
  });
});
