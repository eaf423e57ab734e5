/** Says what a key waits for if that is not its own code, for the error of a caller whose time is up. */

import { isBusy } from '../../../../core/process/index.ts';
import type { Phase } from '../../key/key-machine.ts';
import type { Life } from '../../key/life.ts';
import type { Leases } from '../storage/leases.ts';
import type { Operation, StorageMeter } from '../storage/storage-meter.ts';

/** A call of the storage that is younger is ordinary, and explains no timeout. */
const ORDINARY_MS = 100;
/** A call of the storage that is older explains a timeout, also if a slow method runs beside it. */
const SLOW_MS = 1_000;

const AIMS: Readonly<Record<Operation, string>> = {
  open: 'load its state',
  save: 'save its state',
  remove: 'remove its state',
  read: 'look up an idempotency key, or read rows',
  lease: 'renew the lease',
};

export interface PauseSources {
  readonly leases: Leases | undefined;
  readonly meter: StorageMeter;
  readonly place: string;
  readonly whyBarred: string | undefined;
}

export const whyNoLease = ({ leases, whyBarred }: PauseSources): string =>
  leases === undefined && whyBarred === undefined
    ? 'it waits until the coordinator confirms that its node still owns it'
    : `it has not started, because ${whyBarred ?? leases!.status.whyUnclaimed}`;

/** Any text hides the handler's own work from errors and tools, and silences `long-handlers.ts`. */
export function whyPaused({ process, clock }: Life, phase: Phase, sources: PauseSources): string | undefined {
  const { leases, meter, place } = sources;
  if (leases?.hasLease === false) return `its node runs no handler, because ${leases.problem}`;
  if (phase === 'awaiting state') return 'it is moving, and waits for its state from its previous node';
  if (phase === 'awaiting lease') return whyNoLease(sources);
  const awaited = meter.awaitedBy(process.label);
  const busyMs = isBusy(process) ? clock.nowMs() - process.busySinceMs : 0;
  if (awaited === undefined || awaited.forMs < Math.max(ORDINARY_MS, Math.min(SLOW_MS, busyMs / 2)))
    return undefined;
  const seconds = (awaited.forMs / 1_000).toFixed(1);
  return `it has waited ${seconds} s for the storage backend to ${AIMS[awaited.operation]} (${place})`;
}
