/** How often the disk is synced for a new key: by the node, and by the server that it has started. */
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Row } from '../row.ts';
import { SLOW_DISK } from './durable.ts';

const KEYS = 1_000;

export const newKeyRows: readonly Row[] = (['sqlite', 'postgres', 'files'] as const).map((kind) => ({
  name: `first write of a new key, ${kind}()`,
  unit: 'syncs',
  needs: ['beamish', 'strace', ...(kind === 'files' ? [] : [kind])],
  once: true,
  // A new file needs a sync of its content, and then one of its name.
  goals: kind === 'files' ? [] : [{ atMost: 1.05 }],
  async measure(fleet) {
    const root = mkdtempSync(join(tmpdir(), 'beamish-syncs-'));
    const [folder, trace] = [join(root, 'place'), join(root, 'trace')];
    // The server runs as another user.
    chmodSync(root, 0o755);
    mkdirSync(folder);
    const tracing = SLOW_DISK.map((flag) => (flag.startsWith('--output=') ? `--output=${trace}` : flag));
    const worker = fleet.worker('new-keys', [], tracing);
    try {
      return await worker.ask<number>('syncs', { kind, folder, trace, keys: KEYS, bin: postgresFolder() });
    } finally {
      await worker.end();
      rmSync(root, { recursive: true, maxRetries: 5 });
    }
  },
}));
