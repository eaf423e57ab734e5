/** The machines of all keys of one entity on one host. A key that is absent has none. */

import { shardOf } from '../../storage/contract/shards.ts';
import type { Holdings } from '../placement/holdings.ts';
import { type KeyAction, type KeyEvent, KeyMachine, type Traits } from './key-machine.ts';

export interface Moment {
  readonly nowMs: number;
  readonly isStopping: boolean;
}

/** An action of the machine of one key. */
export interface ActionOfKey {
  readonly type: 'key';
  readonly entity: string;
  readonly key: string;
  readonly action: KeyAction;
}

export class Keys<Process = unknown> {
  readonly entity: string;
  readonly holdings: Holdings;
  readonly traits: Traits;
  readonly machines = new Map<string, KeyMachine<Process>>();
  /** The keys that await a lease or a state, so that a heartbeat need not look at all keys. */
  private readonly waiting = new Set<string>();

  constructor(entity: string, holdings: Holdings, traits: Traits) {
    this.entity = entity;
    this.holdings = holdings;
    this.traits = traits;
  }

  /** Step a machine only through this method, which keeps `machines` and `waiting` up to date. */
  step(key: string, event: KeyEvent, { nowMs, isStopping }: Moment): ActionOfKey[] {
    const { entity, traits, machines, waiting } = this;
    const machine = machines.get(key) ?? new KeyMachine<Process>();
    const actions = machine.step(event, { nowMs, isStopping, hasLease: this.mayOpen(key, nowMs), traits });
    if (machine.phase === 'absent') machines.delete(key);
    else machines.set(key, machine);
    if (machine.phase === 'awaiting lease' || machine.isExpecting) waiting.add(key);
    else waiting.delete(key);
    return actions.map((action) => ({ type: 'key', entity, key, action }));
  }

  /** A process that has opened needs only the lease: its shard is released only after its order to leave. */
  mayOpen(key: string, nowMs: number): boolean {
    const { leaseMs, claims, seat, isHeldBack } = this.holdings;
    return nowMs < leaseMs && !isHeldBack && ((claims ?? seat)?.held.has(this.shardOf(key)) ?? true);
  }

  /**
   * Returns those of the shards that another host must not get yet: a process reads the storage, or its last
   * save is awaited by nobody.
   */
  busy(shards: ReadonlySet<number>): Set<number> {
    const busy = new Set<number>();
    for (const [key, { isReading, hasProcess, newOwner }] of this.machines) {
      if (!isReading && (!hasProcess || newOwner !== undefined)) continue;
      const shard = this.shardOf(key);
      if (shards.has(shard)) busy.add(shard);
    }
    return busy;
  }

  stepAll(keys: readonly string[], event: KeyEvent, moment: Moment): ActionOfKey[] {
    return keys.flatMap((key) => this.step(key, event, moment));
  }

  shardOf(key: string): number {
    return shardOf(key, this.holdings.shards);
  }

  /** Returns the keys that have a process. */
  live(shards?: ReadonlySet<number>): string[] {
    const keys: string[] = [];
    for (const [key, { hasProcess }] of this.machines)
      if (hasProcess && (shards?.has(this.shardOf(key)) ?? true)) keys.push(key);
    return keys;
  }

  /**
   * Returns those of the keys whose processes have no state, and cannot open while that host runs the keys.
   * Only with a shared storage, which has the state if one was on its way here.
   */
  waitingFor(host: string, keys: readonly string[]): string[] {
    if (this.traits.storage !== 'shared') return [];
    const held = (this.holdings.claims ?? this.holdings.seat)?.held;
    return keys.filter((key) => {
      const machine = this.machines.get(key)!;
      return machine.hasNothingFor(host) && (machine.isExpecting || held?.has(this.shardOf(key)) === false);
    });
  }

  get waitingCount(): number {
    return this.waiting.size;
  }

  awaitingLease(): string[] {
    return [...this.waiting].filter((key) => this.machines.get(key)!.phase === 'awaiting lease');
  }

  expecting(from: string): string[] {
    return [...this.waiting].filter((key) => this.machines.get(key)!.expects(from));
  }

  /** Returns the keys whose states are late, by the host that should send them. */
  late(nowMs: number): Map<string, string[]> {
    const late = new Map<string, string[]>();
    for (const key of this.waiting)
      for (const from of this.machines.get(key)!.lateHosts(nowMs)) late.getOrInsert(from, []).push(key);
    return late;
  }
}
