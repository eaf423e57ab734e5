/** What the process of a key and its entity on this host need of each other. */
import type { ProcessSystem } from '../../../../core/process/index.ts';
import type { Envelope } from '../../../storage/formats/envelope.ts';
import type { KeyEvent, KeyMachine, Leave } from '../../key/key-machine.ts';
import type { StateOwner } from '../../key/life.ts';
import type { NewerKeys } from '../../key/newer-keys.ts';
import type { WaitingKey } from '../../key/own-waits.ts';
import type { Lane } from '../../key/pacer.ts';
import type { KeyBudget, Resident } from './key-budget.ts';
import type { LongHandlers } from './long-handlers.ts';
import type { PauseSources } from './pauses.ts';
import type { StartQueue } from './start-queue.ts';

export interface KeyHost extends StateOwner, PauseSources {
  readonly system: ProcessSystem;
  readonly leases: PauseSources['leases'];
  /** When the lease ends, on the clock of this node. No handler may start later. */
  readonly leaseMs: number;
  /** Set when a drain has reached its limit: streams and deferred replies no longer keep their keys here. */
  readonly isOutOfTime: boolean;
  readonly longHandlers: LongHandlers;
  readonly newerKeys: NewerKeys;
  readonly starts: StartQueue;
  readonly idleStops: {
    readonly budget: KeyBudget;
    evict(keyProcess: HostedKey): void;
  };
  mayOpen(key: string): boolean;
  /** Called when the database has failed to open a key. */
  notLoaded(): void;
  step(key: string, event: KeyEvent): void;
  /** Returns a promise if the storage is busy. A message to the key resolves it early. */
  turn(key: string, lane: Lane): Promise<void> | undefined;
  /** `rest` contains the messages that the next process must handle. */
  crashed(key: string, rest: readonly unknown[]): void;
  /**
   * Called when the process has handled its last message and saved its state. The host must then call `end`.
   * `rest` contains the messages that the process has not handled.
   */
  left(keyProcess: HostedKey, why: Leave, envelope: Envelope | undefined, rest: readonly unknown[]): void;
}

/** Only a `paced` stop waits for its turn at the storage. An `evicted` key stops before its time. */
export type IdleStop = 'paced' | 'urgent' | 'evicted';

/** The process of a key (`key-process.ts`), as `opening.ts` and `leaving.ts` see it. */
export interface HostedKey extends WaitingKey, Resident {
  weight: number;
  readonly host: KeyHost;
  readonly machine: KeyMachine;
  /** The states of earlier processes, from the action `open` until the process has used them. */
  states: readonly Envelope[] | undefined;
  /** Set by `leaving.ts`. `replying`: the process has an order, and first gives its deferred replies. */
  ending: 'replying' | 'leaving' | undefined;
  /** Why the process waits for the storage: it has moved here, or has the order `idle`. */
  cause: 'moved in' | IdleStop | undefined;
  readonly owesReply: boolean;
  step(event: KeyEvent): void;
  awaitLease(): Promise<void>;
}
