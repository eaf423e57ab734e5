/** Checkboxes in a list of tasks. */
import { useState } from 'preact/hooks';
import { addressText } from '../../../durable/entity/operations/task-text.ts';
import type { Work } from '../dashboard/messages.ts';
import type { BulkChange } from './bulk.tsx';
import { nameText } from './text.ts';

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
    selected,
    all: rows.length > 0 && box('Select all on this page', rows),
    one: (row: Work) => rows.includes(row) && box(`Select ${nameText(addressText(row))}`, [row]),
  };
}

/** Returns no change for no rows. */
export function changeSelected(
  verb: 'Retry' | 'Rerun' | 'Cancel',
  rows: readonly Work[],
  warning: string,
): BulkChange[] {
  if (rows.length === 0) return [];
  const wish = { runs: rows.map(idOf) };
  const action = `${verb.toLowerCase()}-tasks`;
  return [{ label: `${verb} ${rows.length} selected`, warning, subject: JSON.stringify(wish), action, wish }];
}
