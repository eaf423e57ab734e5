import { expect, it } from 'vitest';
import { markdownPage } from '../bench/page.ts';
import { describeMachine } from '../bench/report.ts';
import { type Row, summarise } from '../bench/row.ts';

const run = (before: string, node: string, median: number): string =>
  markdownPage(before, { ...describeMachine(false), node }, 2, [
    {
      name: 'idle node with 10 peers',
      unit: '%',
      median,
      spread: 0,
      measurements: [median],
      goals: [{ goal: 'at most 0.2 %', ratio: median, met: median <= 0.2 }],
    },
    { name: 'other', skipped: 'needs --actor-ts FOLDER' },
  ]);

it('a run of the benchmark replaces only the section of its Node.js, and says why a goal is missed', () => {
  const page = run(run(run('', '24.1.0', 0.31), '20.1.0', 0.45), '20.2.0', 0.15);
  expect(page.match(/^#.*/gm)).toEqual([
    '# Results of the benchmark',
    '## Node.js 20',
    '## Node.js 24',
    '### Why goals are missed on Node.js 24',
  ]);
  expect(page.match(/\| 0\.\d+ %/g)).toEqual(['| 0.15 %', '| 0.31 %']);
  expect(page).toContain('- **idle node with 10 peers.** The node wakes up');
});

it('a row is compared with the best measured peer, and one of two alternative goals is enough', () => {
  const row: Row = {
    name: 'calls',
    unit: 'calls/s',
    needs: [],
    goals: [
      { against: ['skipped', 'slow', 'fast'], atLeast: 3 },
      { against: 'bare', atLeast: 0.8 },
    ],
    needsOneGoal: true,
    measure: async () => 0,
  };
  const verdicts = (medians: Record<string, number>) => summarise(row, [60], (name) => medians[name]).goals;
  expect(verdicts({ slow: 10, fast: 20, bare: 100 })).toEqual([
    { goal: 'at least 3 × fast', ratio: 3, met: true },
    { goal: '× bare', ratio: 0.6, met: undefined },
  ]);
  expect(verdicts({ slow: 10, fast: 30, bare: 100 }).map(({ met }) => met)).toEqual([false, false]);
  expect(verdicts({ bare: 100 })).toEqual([{ goal: 'at least 0.8 × bare', ratio: 0.6, met: false }]);
});
