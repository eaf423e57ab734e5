import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { connectAll } from './scale.ts';
import { HEAD, LOSSES, PAGE, plot, RULES, SIZES, table } from './scale-report.ts';

it.each([0, 0.1])(
  'sixty nodes connect when this share of datagrams is lost: %s',
  { tags: 'slow' },
  async (loss) => {
    const result = await connectAll({ nodes: 60, loss, rule: 'beamish', seed: 3 });
    // Heartbeats come at least every 5 s. So a lost heartbeat costs up to 5 s. A lost TCP packet costs 0.2 or 1 s, and more if it is
    // lost again.
    expect(result.convergedMs).toBeLessThan(loss === 0 ? 1_000 : 30_000);
    const pairs = (60 * 59) / 2;
    expect(result.attempts).toBeGreaterThanOrEqual(pairs);
    // At most, each of the two nodes of a pair tries to connect once.
    expect(result.attempts).toBeLessThan(2 * pairs);
    expect(await connectAll({ nodes: 60, loss, rule: 'beamish', seed: 3 })).toEqual(result);
  },
);

it('SCALE.md has a row for every number of nodes, share of lost datagrams, and rule for heartbeats', () => {
  const page = readFileSync(PAGE, 'utf8');
  expect(page).toContain(HEAD);
  const rows = page.split('\n').filter((line) => /^\| [\d,]+ \|/.test(line));
  const shown = rows.map((row) => row.split(' | ').slice(0, 3).join(' | ').slice(2));
  const wanted = SIZES.flatMap((nodes) =>
    LOSSES.flatMap((loss) => RULES.map((rule) => `${nodes.toLocaleString('en')} | ${loss * 100}% | ${rule}`)),
  );
  expect(shown).toEqual(wanted);
});

it('the table and the plot show the results', () => {
  const one = { nodes: 10, loss: 0.1, rule: 'beamish', realMs: 12_300, crossed: 1 } as const;
  const measured = [{ ...one, convergedMs: 1_234, sent: 1_000, received: 9_000, attempts: 90 }];
  expect(table(measured)).toContain(
    '| 10 | 10% | beamish | 1.23 s | 1,000 | 100.0 | 9,000 | 90 | 2.00 | 12.3 s |',
  );
  expect(plot(measured)).toContain('beamish, 10%');
});
