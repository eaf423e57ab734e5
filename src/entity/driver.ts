/**
 * Drives both machines of a host: the one that decides on shards (`placement/host-machine.ts`), and those of
 * its keys (`key/key-machine.ts`). What the first decides becomes events of the others here.
 *
 * It does no I/O either. `host.ts` carries out the actions on a real node, and `spec/entity/search/world.ts`
 * in the search through all orders of events.
 */
import type { KeyEvent } from './key/key-machine.ts';
import type { ActionOfKey, Keys, Moment } from './key/keys.ts';
import type { Around, Group, HostAction, HostEvent } from './placement/host-events.ts';
import type { HostMachine } from './placement/host-machine.ts';

export type Action =
  | HostAction
  | ActionOfKey
  | {
      readonly type: 'states lost';
      readonly entity: string;
      readonly from: string;
      readonly keys: readonly string[];
    };

/** Asks another host to take shards. */
export interface Transfer {
  readonly entity: string;
  readonly from: string;
  readonly shards: readonly number[];
  /** The states of these keys are sent later. */
  readonly keys: readonly string[];
  /** Whether both hosts have run the shards. */
  readonly isConflict: boolean;
  /** When the receiver sent the last heartbeat that the sender has heard, on the clock of the receiver. */
  readonly heardMs: number;
}

/** The answer to a `Transfer`. */
export interface Taken {
  readonly shards: readonly number[];
  /** The keys that have a process on both hosts. */
  readonly running: readonly string[];
}

export const NOT_TAKEN: Taken = { shards: [], running: [] };

export class Driver {
  readonly host: HostMachine;
  readonly entities: ReadonlyMap<string, Keys>;

  constructor(host: HostMachine, entities: ReadonlyMap<string, Keys>) {
    this.host = host;
    this.entities = entities;
  }

  step(event: HostEvent, around: Around & Moment): Action[] {
    const lost =
      event.type === 'nodedown' ? this.toExpecting({ type: 'disconnected', from: event.node }, around) : [];
    return [...lost, ...this.host.step(event, around).flatMap((action) => this.forKeys(action, around))];
  }

  private toExpecting(event: KeyEvent & { readonly from: string }, moment: Moment): Action[] {
    return [...this.entities.values()].flatMap((keys) =>
      keys.stepAll(keys.expecting(event.from), event, moment),
    );
  }

  private forKeys(action: HostAction, moment: Moment): Action[] {
    switch (action.type) {
      case 'lease': {
        const keys = this.entities.get(action.entity)!;
        const doubted = action.wasOver ? doubt(keys, keys.holdings.owned, moment) : [];
        return [...doubted, ...keys.stepAll(keys.awaitingLease(), { type: 'lease' }, moment)];
      }
      case 'check states':
        return [...this.entities.values()].flatMap((keys) => doubt(keys, keys.holdings.owned, moment));
      case 'stop processes': {
        const keys = this.entities.get(action.entity)!;
        keys.holdings.owned.clear();
        return [action, ...keys.stepAll(keys.live(), { type: 'order', why: 'partition' }, moment)];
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
    { entity, from, shards, keys: offered, isConflict, heardMs }: Transfer,
    around: Around & Moment,
  ): { readonly taken: Taken; readonly arriving: readonly string[]; readonly actions: readonly Action[] } {
    const [answer] = this.host.step({ type: 'take', group: { entity, shards, isConflict }, heardMs }, around);
    const keys = this.entities.get(entity);
    if (answer?.type !== 'taken' || answer.shards.length === 0 || keys === undefined)
      return { taken: NOT_TAKEN, arriving: [], actions: [] };
    const taken = new Set(answer.shards);
    const arriving = offered.filter((key) => taken.has(keys.shardOf(key)));
    const running = arriving.filter((key) => {
      const machine = keys.machines.get(key);
      return machine?.hasProcess && machine.phase !== 'awaiting state';
    });
    const actions = [
      ...keys.stepAll(arriving, { type: 'expected', from }, around),
      ...(isConflict ? doubt(keys, taken, around) : []),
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
    const [taken, twice] = [new Set(shards), new Set(running)];
    const orders = offered
      .filter((key) => taken.has(keys.shardOf(key)))
      .map((key) => ({ key, why: group.isConflict || twice.has(key) ? 'conflict' : 'moved' }) as const);
    return {
      moved: orders.filter(({ why }) => why === 'moved').length,
      actions: orders.flatMap(({ key, why }) =>
        keys.step(key, { type: 'order', why, heir: group.to }, around),
      ),
    };
  }
}

function doubt(keys: Keys, shards: ReadonlySet<number>, moment: Moment): ActionOfKey[] {
  return keys.traits.storage === 'none' ? [] : keys.stepAll(keys.live(shards), { type: 'doubted' }, moment);
}
