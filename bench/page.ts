/** Writes the text of `RESULTS.md`. It has one section for each major version of Node.js. */
import { reasonFor } from './reasons.ts';
import { type Machine, machineLines, number, spread, verdicts } from './report.ts';
import type { Result, Skipped } from './row.ts';

const INTRODUCTION = `# Results of the benchmark

These tables compare the speed and the memory of Beamish with Erlang and with other libraries. \`npm run bench\` writes the section for the
version of Node.js that runs it. BEAM is the virtual machine of Erlang and Elixir. The spread is half the distance between the lowest and the
highest measurement. Compare only rows of one table. The file \`bench/NOTES.md\` in the repository says how to measure, and what takes the time.
`;

const HEADING = '## Node.js ';
const majorOf = (section: string): number => Number.parseInt(section.slice(HEADING.length), 10);

/** @param before - the page so far. Its sections for other versions stay */
export function markdownPage(
  before: string,
  machine: Machine,
  rounds: number,
  results: readonly (Result | Skipped)[],
): string {
  const section = sectionOf(machine, rounds, results);
  const others = before
    .split(/^(?=## )/m)
    .filter((other) => other.startsWith(HEADING) && majorOf(other) !== majorOf(section));
  const sections = [...others, section].sort((a, b) => majorOf(a) - majorOf(b));
  return `${[INTRODUCTION, ...sections].map((text) => text.trim()).join('\n\n')}\n`;
}

function sectionOf(machine: Machine, rounds: number, results: readonly (Result | Skipped)[]): string {
  const major = Number.parseInt(machine.node, 10);
  const missed = missedGoals(results);
  return [
    `${HEADING}${major}`,
    '',
    `${machineLines(machine).replaceAll('\n', '. ')}. Medians of ${rounds} rounds.`,
    '',
    '| row | median | spread | goals and comparisons |',
    '|---|---|---|---|',
    ...results.map((result) =>
      'skipped' in result
        ? `| ${result.name} | skipped: ${result.skipped} | | |`
        : `| ${result.name} | ${number(result.median)} ${result.unit} | ${spread(result)} | ${verdicts(result).join('<br>')} |`,
    ),
    ...(missed.length === 0 ? [] : ['', `### Why goals are missed on Node.js ${major}`, '', ...missed]),
  ].join('\n');
}

/** Rows with the same reason share a line. */
function missedGoals(results: readonly (Result | Skipped)[]): string[] {
  const rows = new Map<string, Set<string>>();
  for (const result of results)
    for (const { goal, met } of 'skipped' in result ? [] : result.goals) {
      if (met !== false) continue;
      const reason = reasonFor(result.name, goal);
      rows.set(reason, (rows.get(reason) ?? new Set<string>()).add(result.name));
    }
  return [...rows].map(([reason, names]) => `- **${[...names].join('; ')}.** ${reason}`);
}
