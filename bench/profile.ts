/**
 * `npm run bench -- --profile`: shows for each of our processes which functions take the most time, and how
 * much memory the process allocates. Each row runs in new processes with the profilers of V8, after a warm-up
 * unless the row has `once`.
 */
import { etfWork } from './etf.ts';
import { Fleet } from './fleet.ts';
import type { Row } from './row.ts';
import { withinLimit } from './watchdog.ts';
import { startProfile, stopProfile } from './workers/profiler.mjs';

export interface Profile {
  readonly worker: string;
  readonly busyMs: number;
  /** `share` is the part of the busy time that the function took. */
  readonly top: readonly (readonly [name: string, share: number])[];
  /** Bytes allocated on the heap, estimated from samples. Contents of buffers are not part of it. */
  readonly bytes: number;
}

const BUSY_AT_LEAST_MS = 20;

export async function profileRow(row: Row, limitMs: number): Promise<string> {
  const fleet = new Fleet({ profiled: true });
  try {
    const guarded = (work: Promise<unknown>) => withinLimit(work, limitMs, () => fleet.describe());
    // Each worker is profiled from its start. `startProfiles` discards the profile of the warm-up.
    if (row.once !== true) {
      await guarded(row.measure(fleet));
      await fleet.startProfiles();
    }
    await guarded(row.measure(fleet));
    const busy = (await fleet.stopProfiles()).filter(({ busyMs }) => busyMs >= BUSY_AT_LEAST_MS);
    const lines = busy.map((profile) => line(row.messages, profile));
    return [`### ${row.name}`, '', ...(lines.length > 0 ? lines : ['- no JavaScript process was busy'])].join(
      '\n',
    );
  } finally {
    await fleet.end();
  }
}

/** Encoding and decoding run in this process. */
export async function profileEtf(): Promise<string> {
  const lines: string[] = [];
  for (const { name, count, run } of etfWork()) {
    await startProfile();
    run();
    lines.push(line(count, { worker: name, ...(await stopProfile()) }));
  }
  return ['### codec', '', ...lines].join('\n');
}

function line(messages: number | undefined, { worker, busyMs, top, bytes }: Profile): string {
  const each =
    messages === undefined
      ? `${(bytes / 2 ** 20).toFixed(1)} MiB`
      : `${Math.round(bytes / messages)} bytes for each of ${messages.toLocaleString('en-GB')} operations`;
  const functions = top.map(([name, share]) => `${name} ${(share * 100).toFixed(0)}%`).join(', ');
  return `- ${worker}: ${Math.round(busyMs)} ms busy, allocated ${each}; ${functions}`;
}
