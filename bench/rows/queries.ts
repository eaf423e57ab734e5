/** A page of keys or states among a million keys, against one among 10,000. The node has a heap of 128 MB. */
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Fleet } from '../fleet.ts';
import type { Row } from '../row.ts';

const [FEW, MANY] = [10_000, 1_000_000];
const KINDS = ['sqlite', 'postgres'] as const;
type Kind = (typeof KINDS)[number];

interface Measured {
  /** The median milliseconds of a page, among few and among many. */
  readonly keys: readonly [number, number];
  readonly states: readonly [number, number];
  readonly indexedPerSecond: number;
}

/** The rows of a storage share one run. */
const runs = new WeakMap<Fleet, Partial<Record<Kind, Promise<Measured>>>>();

function measured(fleet: Fleet, kind: Kind): Promise<Measured> {
  const all = runs.get(fleet) ?? {};
  runs.set(fleet, all);
  all[kind] ??= run(fleet, kind);
  return all[kind];
}

async function run(fleet: Fleet, kind: Kind): Promise<Measured> {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-queries-'));
  // The server runs as another user.
  chmodSync(folder, 0o755);
  // With its default young generation, Node.js 24 would collect the whole of such a small heap all the time.
  const worker = fleet.worker('queries', ['--max-old-space-size=128', '--max-semi-space-size=16']);
  try {
    return await worker.ask<Measured>('pages', { kind, folder, counts: [FEW, MANY], bin: postgresFolder() });
  } finally {
    await worker.end();
    rmSync(folder, { recursive: true, maxRetries: 5 });
  }
}

export const queryRows: readonly Row[] = KINDS.flatMap((kind): Row[] => {
  const shared = { needs: ['beamish', kind], once: true, limitMs: 3_600_000 } as const;
  const pages = (['keys', 'states'] as const).flatMap((what) => {
    const nameOf = (count: number): string =>
      `a page of 50 ${what} among ${count.toLocaleString('en')}, ${kind}()`;
    return [FEW, MANY].map((count, at) => ({
      ...shared,
      name: nameOf(count),
      unit: 'ms',
      goals: count === FEW ? [] : [{ against: nameOf(FEW), atMost: 3 }],
      measure: async (fleet: Fleet) => (await measured(fleet, kind))[what][at]!,
    }));
  });
  return [
    ...pages,
    {
      ...shared,
      name: `older keys indexed among 1,000,000, ${kind}()`,
      unit: 'keys/s',
      measure: async (fleet) => (await measured(fleet, kind)).indexedPerSecond,
    },
  ];
});
