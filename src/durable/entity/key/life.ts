/** What the state of a key needs from the host and from its process. `../host/` provides it. */

import type { Clock } from '../../../core/platform/clock.ts';
import type { About } from '../../../core/platform/logger.ts';
import type { WarningCode } from '../../../core/platform/warnings/index.ts';
import type { Follower, Process, ProcessSystem } from '../../../core/process/index.ts';
import type { AppendingStorage } from '../../storage/contract/appending.ts';
import type { Question } from '../../storage/formats/stored-sends.ts';
import type { AlarmStarts } from './alarm-starts.ts';
import type { DeathWatch } from './deaths/watch.ts';
import type { AnyEntity, Definition, KeyQuery, StateQuery, StateRow } from './definition.ts';
import type { Leave } from './key-machine.ts';
import type { Pacer } from './pacer.ts';
import type { StepHost, TaskSlots } from './steps.ts';

/** Without a lease from its arbiter, a host cannot know whether another process has overtaken this one. */
export interface Lease {
  readonly hasLease: boolean;
  leased(): Promise<boolean>;
}

/** The entity of a key on its host: `../host/hosted-entity.ts`. */
export interface StateOwner {
  readonly definition: Definition;
  /** The storage of this node. With the option `storage: copies()`, each node has its own. */
  readonly storage: AppendingStorage | undefined;
  /** Undefined unless the storage is an arbiter. */
  readonly leases: Lease | undefined;
  /** Whether the storage can append events and receipts. */
  readonly appends: boolean;
  /** Whether the storage sends keys and states to other nodes. */
  readonly copiesStates: boolean;
  readonly shardOf: (key: string) => number;
  /** Called for each use of `self.sendAfter()`. */
  usesTimer(): void;
  /** Knows the next alarm of each key, and starts a process at that time if none runs. */
  readonly alarms: AlarmStarts;
  readonly pacer: Pacer;
  /** Learns of the first write of each process, which is a part of its start. */
  readonly starts: { writes(entity: string, write: Promise<void>, weight: number): void };
  readonly idleStops: { readonly budget: { readonly heapBytes: number } };
  readonly deathWatch: DeathWatch;
  readonly steps: StepHost;
  /** Returns the ids of the receipts of those sends from SQL to this key that may be repeated. */
  sqlSendsAmong(key: string, sends: readonly Question[]): Promise<string[]>;
  /** Releases the held receipt of a send if its receiver runs on this node. Returns whether it did. */
  sendEnded(to: string, id: string): boolean;
  /** For a task with the option `perNode`. */
  slotsOf(task: string): TaskSlots;
  readonly search: {
    entityKeys(entity: AnyEntity, query: KeyQuery | undefined): Promise<readonly string[]>;
    entityStates(entity: AnyEntity, query: StateQuery | undefined): Promise<readonly StateRow[]>;
  };
}

export interface Wanted {
  /** Follows "waits for". */
  readonly what: string;
  readonly cure: string;
}

/** See `own-waits.ts`. */
export interface Waits {
  /** Returns what the reader of a follower gets in place of `next`. */
  guard<T>(next: Promise<T>, follower: Follower<unknown>, wanted: Wanted): Promise<T>;
  /** For a read of the status of an open run. */
  polls(wanted: Wanted): void;
}

/** The process of a key. `../host/keys/key-process.ts` implements this. */
export interface Life {
  /** The code with which this process has started. The owner may have newer code. */
  readonly definition: Definition;
  readonly key: string;
  readonly fullKey: string;
  readonly process: Process;
  /** The processes of the node. */
  readonly system: ProcessSystem;
  readonly clock: Clock;
  readonly hasBegun: boolean;
  readonly order: Leave | undefined;
  /** False if it has an order, unless it still waits for its deferred replies. */
  readonly runsTasks: boolean;
  /** Whether a caller waits for a deferred reply, or reads a stream that a move would end. */
  readonly holdsShard: boolean;
  readonly waits: Waits;
  /** Logs a warning about this key. Returns false if the rate of its code has dropped the line. */
  report(code: WarningCode, text: string, about?: Omit<About, 'key'>): boolean;
  /** Notes a call whose reply the user's code has deferred. */
  defers(call: object): void;
  /** Tells how much heap the key takes, as an estimate. */
  weighs(bytes: number): void;
  readonly weight: number;
  /** Ends the process after the running handler. */
  leave(why: Leave): void;
  /** Returns a promise if a call of the storage must wait for its turn. */
  turn(): Promise<void> | undefined;
  /** For a handler that has no message. Returns false if it must not begin, because the lease is over. */
  beginsHandler(): boolean;
}

/** Whether a process that leaves for this reason may have a rival, whose state it must be merged with. */
export const mayHaveRival = (why: Leave, { leases }: StateOwner): boolean =>
  (why === 'conflict' || why === 'merge') && leases === undefined;
