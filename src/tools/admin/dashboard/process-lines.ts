import { folded } from '../../../core/plain-text.ts';
import type { ClusterProcess } from '../../inspect/cluster.ts';
import { withoutBrackets } from '../../inspect/pid-text.ts';
import { type Branch, branchesOf } from '../../inspect/tree.ts';
import { MAX_ROWS } from './lists.ts';
import type { ProcessLine } from './messages.ts';

/** If a supervisor has more children of one actor, the tree shows only those with the longest mailboxes. */
const SAME_ACTOR = 10;

/**
 * Returns the processes with a name or an actor that contains the text. The text may also be a pid, or a pid
 * and its node. Those whose name, actor, key or pid is the whole text come first.
 */
export function findProcesses(processes: readonly ClusterProcess[], text: string): readonly ClusterProcess[] {
  const wanted = folded(withoutBrackets(text));
  // `42` is a part of many pids, and mostly not meant as one.
  const isPid = /^\d+\.\d/.test(wanted);
  const whole: ClusterProcess[] = [];
  const others: ClusterProcess[] = [];
  for (const process of processes) {
    const { name = '', aliases = [], actor, pid, node } = process;
    const texts = [name, ...aliases, actor].map(folded);
    // The actor of an entity's process also has its key: `room/42`.
    if (pid === wanted || texts.includes(wanted) || folded(actor).endsWith(`/${wanted}`)) whole.push(process);
    else if (texts.some((value) => value.includes(wanted)) || (isPid && `${pid} ${node}`.includes(wanted)))
      others.push(process);
  }
  return [...whole, ...others];
}

export const linesOf = (processes: readonly ClusterProcess[], isTree: boolean): readonly ProcessLine[] =>
  isTree ? treeLines(processes) : processes.slice(0, MAX_ROWS).map((process) => ({ depth: 0, process }));

/** Returns each node's tree as lines: supervisors first, then the processes with the longest mailboxes. */
export function treeLines(processes: readonly ClusterProcess[]): readonly ProcessLine[] {
  const byNode = new Map<string, ClusterProcess[]>();
  for (const process of processes) {
    const known = byNode.get(process.node);
    if (known === undefined) byNode.set(process.node, [process]);
    else known.push(process);
  }
  const most = Math.max(50, Math.floor(MAX_ROWS / Math.max(1, byNode.size)));
  return [...byNode.values()].flatMap((rows) => {
    const lines: ProcessLine[] = [];
    addLines(lines, branchesOf(rows), 0, most);
    return lines;
  });
}

function addLines(
  lines: ProcessLine[],
  branches: readonly Branch<ClusterProcess>[],
  depth: number,
  most: number,
): void {
  const sorted = [...branches].sort(
    (a, b) => Number(b.children.length > 0) - Number(a.children.length > 0) || b.row.mailbox - a.row.mailbox,
  );
  const shown = new Map<string, number>();
  const hidden = new Map<string, { readonly node: string; count: number }>();
  for (const { row: process, children } of sorted) {
    const { node } = process;
    // The actor of an entity's process also has its key: `room/42`.
    const actor = process.actor.replace(/\/.*/, '');
    const count = shown.get(actor) ?? 0;
    if ((count >= SAME_ACTOR && children.length === 0) || lines.length >= most) {
      const others = hidden.get(actor) ?? { node, count: 0 };
      others.count += 1;
      hidden.set(actor, others);
      continue;
    }
    shown.set(actor, count + 1);
    lines.push({ depth, process });
    addLines(lines, children, depth + 1, most);
  }
  for (const [actor, { node, count }] of hidden) lines.push({ depth, node, actor, more: count });
}
