import { readFileSync } from 'node:fs';

export class HangError extends Error {}

/** @throws HangError with the lines that `describe` returns, if `work` takes longer than `limitMs` */
export async function withinLimit<T>(
  work: Promise<T>,
  limitMs: number,
  describe: () => Promise<readonly string[]>,
): Promise<T> {
  // After the limit, the caller kills the processes. `work` then rejects too, and that error must not end the
  // program.
  work.catch(() => undefined);
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<'late'>((resolve) => {
    timer = setTimeout(() => resolve('late'), limitMs);
  });
  try {
    const first = await Promise.race([work.then((value) => ({ value })), late]);
    if (first !== 'late') return first.value;
  } finally {
    clearTimeout(timer);
  }
  throw new HangError([`no result after ${limitMs / 1000} s`, ...(await describe())].join('\n  '));
}

/** Returns the state of a process: `sleeping, 12.3 s of processor time`. */
export function systemState(pid: number | undefined): string {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The second field is the name in brackets, which may contain spaces. The state is field 3, the times are
    // 14 and 15.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const seconds = (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
    const state = STATES[fields[0] ?? ''] ?? `in state ${fields[0]}`;
    return `${state}, ${seconds.toFixed(1)} s of processor time`;
  } catch {
    return 'unknown to /proc';
  }
}

/** The times in /proc are in hundredths of a second on all platforms that Node.js supports. */
const TICKS_PER_SECOND = 100;

const STATES: Readonly<Record<string, string>> = {
  R: 'running',
  S: 'sleeping',
  D: 'in the kernel',
  T: 'stopped by a signal',
  Z: 'ended',
};
