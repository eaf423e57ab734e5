import { expect, it } from 'vitest';
import { Ticker } from '../../../src/core/wire/control/ticker.ts';
import { at } from '../../../src/index.ts';
import { converged, SimCluster } from '../../../src/testing/index.ts';

it.each([false, true])(
  'nodes with different tick times stay connected (one keeps sending: %s)',
  async (sends) => {
    await using cluster = new SimCluster({ seed: 1 });
    const short = await cluster.start('a@a.sim', { netTickTime: 2_000 });
    const long = await cluster.start('b@b.sim', { netTickTime: 600_000 });
    await cluster.until(converged, { withinMs: 10_000 });
    const downs: string[] = [];
    short.on('nodedown', (_, reason) => downs.push(reason));
    for (let i = 0; i < 50; i++) {
      if (sends) short.send(at(long.name, 'nobody'), i);
      await cluster.advance(300);
    }
    expect(downs).toEqual([]);
  },
);

it('a ticker answers the second tick in a row, but never the answer to its own tick', () => {
  const ticker = new Ticker({ netTickTimeMs: 60_000, hidden: false });
  expect([ticker.answers(0, 0), ticker.answers(0, 50), ticker.answers(0, 2_500)]).toEqual([
    false,
    false,
    true,
  ]);
  expect(ticker.answers(4, 9_000)).toBe(false);
});

it('a ticker asks for one probe when the peer is silent for half of the tick time', () => {
  const ticker = new Ticker({ netTickTimeMs: 60_000, hidden: false });
  const probes = [1, 1, 1, 1, 2].map((read) => ticker.check(read, 0, 0) && ticker.shouldProbe);
  expect(probes).toEqual([false, false, true, false, false]);
});
