import { expect, it } from 'vitest';
import { markdownPage } from '../bench/page.ts';
import { describeMachine } from '../bench/report.ts';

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
