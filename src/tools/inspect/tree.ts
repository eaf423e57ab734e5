import type { ProcessRow } from './index.ts';

export interface Branch<T extends ProcessRow = ProcessRow> {
  readonly row: T;
  readonly children: readonly Branch<T>[];
}

/** Processes whose parent is not in the list are roots. All rows must come from the same node. */
export function branchesOf<T extends ProcessRow>(rows: readonly T[]): readonly Branch<T>[] {
  const branches = new Map(rows.map((row) => [row.pid, { row, children: [] as Branch<T>[] }]));
  const roots: Branch<T>[] = [];
  for (const branch of branches.values())
    (branches.get(branch.row.parent ?? '')?.children ?? roots).push(branch);
  return roots;
}
