import type { Give } from './coordinator.ts';
import type { Group, HostAction, HostEvent } from './host-events.ts';
import type { HostedEntity } from '../hosted-entity.ts';
import type { Moves } from './moves.ts';
import type { Routes } from '../routing/routes.ts';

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

interface Taken {
  readonly shards: readonly number[];
  readonly running: readonly string[];
}

export interface TransfersOptions {
  readonly node: string;
  readonly hosted: ReadonlyMap<string, HostedEntity>;
  readonly routes: Routes;
  readonly moves: Moves;
  /** Whether this node will stop. */
  isLeaving(): boolean;
  /** Has the same meaning as `heardMs` in `Transfer`. */
  heardMs(node: string): number;
  step(event: HostEvent): readonly HostAction[];
  call(to: string, transfer: Transfer): Promise<unknown>;
  /** Finds out whether the other host can read the states that this host has saved. */
  compareStorages(entity: string, to: string): Promise<void>;
  changed(): void;
}

export class Transfers {
  readonly #options: TransfersOptions;

  constructor(options: TransfersOptions) {
    this.#options = options;
  }

  /**
   * Gives shards to other hosts. Calls to the keys of these shards wait until those hosts have answered.
   * Returns false if all shards stay here.
   */
  async give(all: readonly Give[]): Promise<boolean> {
    const orders = await this.#withoutLoss(this.#withoutStreams(all));
    const actions = this.#options.step({ type: 'move', orders });
    const moves = actions.map((action) => (action.type === 'give' ? this.#transfer(action.group) : false));
    return (await Promise.all(moves)).includes(true);
  }

  #withoutStreams(orders: readonly Give[]): readonly Give[] {
    const streaming = new Map(
      Array.from(this.#options.hosted, ([name, hosted]) => [name, hosted.streaming()]),
    );
    return orders.filter(({ entity, shard, isConflict }) => isConflict || !streaming.get(entity)?.has(shard));
  }

  /**
   * Leaves out the shards whose move would lose a state. If this node will stop and has no other shards, they
   * move too, because their other keys must not be lost.
   */
  async #withoutLoss(orders: readonly Give[]): Promise<readonly Give[]> {
    const stuck = new Set<string>();
    for (const [entity, hosted] of this.#options.hosted) {
      const shards = orders.filter((order) => order.entity === entity && !order.isConflict);
      const staying = await hosted.stuckIn(new Set(shards.map(({ shard }) => shard)));
      for (const shard of staying) stuck.add(`${entity} ${shard}`);
    }
    if (stuck.size === 0) return orders;
    const moving = orders.filter(
      ({ entity, shard, isConflict }) => isConflict || !stuck.has(`${entity} ${shard}`),
    );
    return moving.length === 0 && this.#options.isLeaving() ? orders : moving;
  }

  /** Returns whether the other host has taken any shard. */
  async #transfer(group: Group): Promise<boolean> {
    const { entity, shards, to, isConflict } = group;
    const { node, hosted: all, routes, heardMs, step, call, compareStorages, changed } = this.#options;
    const hosted = all.get(entity)!;
    await compareStorages(entity, to);
    const keys = hosted.liveIn(new Set(shards));
    // Another key cannot be sent. Its state reaches the other host only through the storage.
    const sent = keys.filter((key) => key.isWellFormed());
    const transfer = { entity, from: node, shards, keys: sent, isConflict, heardMs: heardMs(to) };
    const answer = (await call(to, transfer).catch(() => undefined)) as Taken | undefined;
    const taken = answer?.shards ?? [];
    const running = new Set(answer?.running);
    step({ type: 'moved', group, taken });
    routes.set(entity, taken, to);
    const moved = new Set(taken);
    for (const key of keys)
      if (moved.has(hosted.shardOf(key)))
        hosted.handOver(key, to, isConflict || running.has(key) ? 'conflict' : 'moved');
    changed();
    return taken.length > 0;
  }

  take({ entity, from, shards, keys, isConflict, heardMs }: Transfer): Taken {
    const { node, hosted: all, routes, moves, step, changed } = this.#options;
    const [answer] = step({ type: 'take', group: { entity, shards, isConflict }, heardMs });
    const hosted = all.get(entity);
    if (answer?.type !== 'taken' || answer.shards.length === 0 || hosted === undefined)
      return { shards: [], running: [] };
    const taken = new Set(answer.shards);
    const arriving = keys.filter((key) => taken.has(hosted.shardOf(key)));
    const running = arriving.filter((key) => hosted.live.has(key));
    moves.took(entity, from, taken.size, arriving, running.length);
    hosted.took(answer.shards);
    hosted.expect(from, arriving);
    if (isConflict) hosted.checkStates(taken);
    routes.set(entity, answer.shards, node);
    changed();
    return { shards: answer.shards, running };
  }
}
