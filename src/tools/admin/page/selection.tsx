/** Checkboxes in a list of tasks, and the changes of many runs. */
import { useState } from 'preact/hooks';
import { addressText, type BulkReport, bulkLines } from '../../../entity/operations/task-text.ts';
import type { Work } from '../dashboard/messages.ts';
import type { Change } from './changes.tsx';
import { change } from './data.ts';
import { clipped } from './text.ts';

const idOf = ({ entity, key, task, run }: Work) => ({ entity, key, task, run });
const textOf = (row: Work): string => JSON.stringify(idOf(row));

export type Selection = ReturnType<typeof useSelection>;

/**
 * Only rows that are on the page count as selected, and the next run of a selected task does not.
 * @param rows - those that can be selected
 */
export function useSelection(rows: readonly Work[]) {
  const [texts, setTexts] = useState<readonly string[]>([]);
  const selected = rows.filter((row) => texts.includes(textOf(row)));
  const box = (label: string, own: readonly Work[]) => {
    const others = selected.filter((row) => !own.includes(row));
    return (
      <input
        type="checkbox"
        aria-label={label}
        checked={others.length + own.length === selected.length}
        onChange={({ currentTarget }) =>
          setTexts([...others, ...(currentTarget.checked ? own : [])].map(textOf))
        }
      />
    );
  };
  return {
    runs: selected.map(idOf),
    all: rows.length > 0 && box('Select all on this page', rows),
    one: (row: Work) => rows.includes(row) && box(clipped(`Select ${addressText(row)}`), [row]),
  };
}

export const bulkChange = (
  command: 'rerun' | 'cancel',
  which: string,
  warning: string,
  wish: object,
  subject: object = wish,
): Change => ({
  label: `${command === 'rerun' ? 'Rerun' : 'Cancel'} ${which}`,
  warning,
  subject: JSON.stringify(subject),
  run: async () => {
    const report = await change<BulkReport>(`${command}-tasks`, wish);
    const text = bulkLines(report, command).map(clipped).join('\n');
    if (report.failed.length + report.needsForce.length > 0) throw new Error(text);
    return text;
  },
});
