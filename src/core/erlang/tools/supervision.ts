import type { Process, ProcessSystem } from '../../process/index.ts';
import type { Pid } from '../../term/identifiers.ts';

/** The children are in the order of their start. */
export function childrenByParent(processes: ProcessSystem): ReadonlyMap<Pid, readonly Process[]> {
  const children = new Map<Pid, Process[]>();
  for (const process of processes.all()) {
    const parent = processes.info(process.pid)?.parent;
    if (parent === undefined) continue;
    const siblings = children.get(parent);
    if (siblings === undefined) children.set(parent, [process]);
    else siblings.push(process);
  }
  return children;
}

/** The pid as its own node prints it. */
export function printedPid({ id, serial }: Pid): string {
  return `<0.${id}.${serial}>`;
}
