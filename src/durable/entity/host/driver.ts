/**
 * Drives the machines of a host: the one that decides on shards (`../placement/host-machine.ts`), one for
 * each storage that is an arbiter (`../placement/arbitration.ts`), and those of its keys
 * (`../key/key-machine.ts`). What one decides becomes events of the others here.
 *
 * It does no I/O either. `actions.ts` carries out the actions on a real node, and
 * `spec/durable/entity/search/world.ts` in the search through all orders of events. They must carry out all
 * actions of each step: any step may renew a lease.
 */

import { boolean, fields, number, optional, string, type TypeOf } from '../../../core/term/shape.ts';
import type { KeyEvent } from '../key/key-machine.ts';
import type { ActionOfKey, Keys, Moment } from '../key/keys.ts';
import type { Arbitration, ArbitrationAction, ArbitrationEvent } from '../placement/arbitration.ts';
import type { Around, Group, HostAction, HostEvent } from '../placement/host-events.ts';
import type { HostMachine } from '../placement/host-machine.ts';
import { shards, strings } from '../placement/reports.ts';

export type Action =
  | HostAction
  | ActionOfKey
  /** `entity` is any entity of the arbiter. */
  | (Extract<ArbitrationAction, { type: 'renew' | 'wake' }> & { readonly entity: string })
  | Extract<ArbitrationAction, { type: 'claimed' | 'run ends' }>
  | {
      readonly type: 'states lost';
      readonly entity: string;
      readonly from: string;
      readonly keys: readonly string[];
    };

/** Asks another host to take shards. */
export const transferShape = fields({
  entity: string,
  from: string,
  shards,
  /** The states of these keys are sent later. */
  keys: strings,
  /** Those of the keys whose processes have only waited for the receiver. */
  waiting: optional(strings),
  /** Whether both hosts have run the shards. */
  isConflict: boolean,
  /** When the receiver sent the last heartbeat that the sender has heard, on the clock of the receiver. */
  heardMs: number,
});
export type Transfer = TypeOf<typeof transferShape>;

/** The answer to a `Transfer`. `running` are the keys that have a process on both hosts. */
export const takenShape = fields({ shards, running: strings });
export type Taken = TypeOf<typeof takenShape>;

export const NOT_TAKEN: Taken = { shards: [], running: [] };

/** The search copies the machines and all their parts, so keep no state in `#` fields or closures. */
export class Driver {
  readonly host: HostMachine;
  readonly entities: ReadonlyMap<string, Keys>;
  readonly arbitrations: readonly Arbitration[];

  constructor(
    host: HostMachine,
    entities: ReadonlyMap<string, Keys>,
    arbitrations: readonly Arbitration[] = [],
  ) {
    this.host = host;
    this.entities = entities;
    this.arbitrations = arbitrations;
  }

  step(event: HostEvent, around: Around & Moment): Action[] {
    const decided = this.host.step(event, around);
    const actions = decided.flatMap((action) => this.forKeys(action, around));
    if (this.arbitrations.length === 0) return actions;
    if (event.type === 'probed' && event.hasEnded)
      return [...actions, ...this.toArbitrations({ ...event, type: 'port refuses' }, around)];
    // A host that has released shards asks the others to report.
    const hasChanged =
      event.type === 'report' || decided.some((one) => one.type === 'got' && one.shards.length > 0);
    return [...actions, ...this.toArbitrations({ type: hasChanged ? 'shards changed' : 'look' }, around)];
  }

  private toArbitrations(event: ArbitrationEvent, around: Around & Moment): Action[] {
    return this.arbitrations.flatMap((arbitration) => this.arbitrate(arbitration, event, around));
  }

  arbitrate(arbitration: Arbitration, event: ArbitrationEvent, around: Around & Moment): Action[] {
    const { host } = this;
    const { nowMs, wallMs } = around;
    const decided = arbitration.step(event, {
      nowMs,
      wallMs,
      reach: (node, creation) => host.contacts.reach(node, creation, nowMs),
      busy: (entity, shards) =>
        this.entities
          .get(entity)!
          .busy(shards)
          .union(new Set(around.prepareRelease?.(entity, shards))),
    });
    const actions = decided.flatMap((action): Action[] => {
      switch (action.type) {
        case 'renew':
        case 'wake':
          return [{ ...action, entity: arbitration.entities.keys().next().value! }];
        case 'claimed':
          return [action];
        case 'released':
          return [{ type: 'report now', to: host.detector.mutual() }];
        case 'run ends': {
          const keys = this.entities.get(action.entity)!;
          return [action, ...keys.stepAll(keys.live(), { type: 'order', why: 'fenced' }, around)];
        }
        case 'standing changed':
          return [];
        default:
          return this.forKeys(action, around);
      }
    });
    const mustReport = host.isOpen && decided.some(({ type }) => type === 'standing changed');
    return mustReport ? [...actions, ...this.step({ type: 'report' }, around)] : actions;
  }

  private toExpecting(event: KeyEvent & { readonly from: string }, moment: Moment): Action[] {
    return [...this.entities.values()].flatMap((keys) =>
      keys.stepAll(keys.expecting(event.from), event, moment),
    );
  }

  private forKeys(action: HostAction, moment: Around & Moment): Action[] {
    switch (action.type) {
      case 'lease': {
        const keys = this.entities.get(action.entity)!;
        const { holdings } = keys;
        const doubted = action.wasOver ? doubt(keys, holdings.owned, moment) : [];
        // An arbiter or a quorum would never let a key start whose shard this host has lost meanwhile.
        const eventOf = (key: string): KeyEvent =>
          (holdings.claims ?? holdings.seat) && !holdings.has(keys.shardOf(key))
            ? { type: 'order', why: 'partition' }
            : { type: 'lease' };
        return [...doubted, ...keys.awaitingLease().flatMap((key) => keys.step(key, eventOf(key), moment))];
      }
      case 'check states':
        return [...this.entities.values()].flatMap((keys) => doubt(keys, keys.holdings.owned, moment));
      case 'stop processes': {
        const keys = this.entities.get(action.entity)!;
        keys.holdings.owned.clear();
        return [action, ...keys.stepAll(keys.live(), { type: 'order', why: 'partition' }, moment)];
      }
      case 'evicted': {
        const arbitration = this.arbitrations.find(({ entities }) => entities.has(action.entity));
        const hasShards = this.entities.get(action.entity)!.holdings.owned.size > 0;
        return arbitration && hasShards ? this.arbitrate(arbitration, { type: 'evicted' }, moment) : [];
      }
      case 'drop owner': {
        // The program of that host has ended.
        const from = action.node;
        const lost = Array.from(
          this.entities,
          ([entity, keys]): Action => ({ type: 'states lost', entity, from, keys: keys.expecting(from) }),
        );
        return [action, ...lost, ...this.toExpecting({ type: 'arrived', from, state: undefined }, moment)];
      }
      default:
        return [action];
    }
  }

  /** Another host gives shards to this one. `arriving` are the keys whose states it will send. */
  take(
    { entity, from, shards, keys: offered, waiting, isConflict, heardMs }: Transfer,
    around: Around & Moment,
  ): { readonly taken: Taken; readonly arriving: readonly string[]; readonly actions: readonly Action[] } {
    const [answer] = this.host.step({ type: 'take', group: { entity, shards, isConflict }, heardMs }, around);
    const keys = this.entities.get(entity);
    if (answer?.type !== 'taken' || answer.shards.length === 0 || keys === undefined)
      return { taken: NOT_TAKEN, arriving: [], actions: [] };
    const taken = new Set(answer.shards);
    // A host that has accepted a move too late gives the shard back. That must not abort our steps.
    const goingOn = new Set(waiting?.filter((key) => keys.machines.get(key)?.phase === 'running'));
    const arriving = offered.filter((key) => taken.has(keys.shardOf(key)) && !goingOn.has(key));
    const running = arriving.filter((key) => {
      const machine = keys.machines.get(key);
      // With an arbiter, one of the two processes has only waited.
      return machine?.hasProcess && machine.phase !== 'awaiting state' && keys.holdings.claims === undefined;
    });
    const actions = [
      ...keys.stepAll(arriving, { type: 'expected', from }, around),
      ...(isConflict ? doubt(keys, taken, around) : []),
      ...this.toArbitrations({ type: 'shards changed' }, around),
    ];
    return { taken: { shards: answer.shards, running }, arriving, actions };
  }

  /**
   * The other host has answered a `Transfer`, or has not. `offered` are the keys that had a process then.
   * `moved` are those of them that leave without a conflict.
   */
  gave(
    group: Group,
    offered: readonly string[],
    { shards, running }: Taken,
    around: Around & Moment,
  ): { readonly moved: number; readonly actions: readonly Action[] } {
    this.host.step({ type: 'moved', group, taken: shards }, around);
    const keys = this.entities.get(group.entity)!;
    const taken = new Set(shards);
    const twice = new Set(running);
    const orders = offered
      .filter((key) => taken.has(keys.shardOf(key)))
      .map((key) => ({ key, why: group.isConflict || twice.has(key) ? 'conflict' : 'moved' }) as const);
    return {
      moved: orders.filter(({ why }) => why === 'moved').length,
      actions: [
        ...orders.flatMap(({ key, why }) =>
          keys.step(key, { type: 'order', why, newOwner: group.to }, around),
        ),
        ...this.toArbitrations({ type: 'shards changed' }, around),
      ],
    };
  }
}

/** With an arbiter, no other host can have run a key. */
function doubt(keys: Keys, shards: ReadonlySet<number>, moment: Moment): ActionOfKey[] {
  if (keys.traits.storage === 'none' || keys.holdings.claims !== undefined) return [];
  return keys.stepAll(keys.live(shards), { type: 'doubted' }, moment);
}
