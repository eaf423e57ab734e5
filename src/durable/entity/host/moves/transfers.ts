/** Moves shards between this host and others: it asks the other host, and tells the driver the answer. */

import { ExitError } from '../../../../core/errors.ts';
import { delay } from '../../../../core/platform/wait.ts';
import { canSendKey, NOCONNECTION } from '../../../../core/process/index.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import type { Scan } from '../../operations/search/scan.ts';
import type { Group } from '../../placement/host-events.ts';
import type { Give } from '../../placement/reports.ts';
import type { HostCore } from '../core.ts';
import { NOT_TAKEN, type Taken, type Transfer } from '../driver.ts';
import type { Router } from '../routing/router.ts';

/** Short, because the keys of the shards wait meanwhile, also if the other host was killed. */
const OFFER_MS = 1_000;
const OFFER_PAUSE_MS = 100;

export class Transfers {
  readonly #core: HostCore;
  readonly #router: Router;
  readonly #scan: Scan;

  constructor(core: HostCore, router: Router, scan: Scan) {
    this.#core = core;
    this.#router = router;
    this.#scan = scan;
  }

  /** Returns false if all shards stay. Must not reject, because the machine awaits `moves over`. */
  async give(all: readonly Give[]): Promise<boolean> {
    const unheld = this.#withoutHeld(all);
    // A step may have begun during the wait. Nothing may wait between this check and the event `move`.
    const orders = this.#withoutHeld(await this.#withoutLoss(unheld));
    const actions = this.#core.decide((driver, around) => driver.step({ type: 'move', orders }, around));
    this.#core.perform(actions);
    const moves = actions.map((action) => (action.type === 'give' ? this.#transfer(action.group) : false));
    return (await Promise.all(moves)).includes(true);
  }

  #withoutHeld(orders: readonly Give[]): readonly Give[] {
    const held = new Map<string, ReadonlySet<number>>();
    for (const [name, { holds }] of this.#core.hosted) {
      const shards = orders.flatMap(({ entity, shard }) => (entity === name ? [shard] : []));
      held.set(name, holds.refuse(new Set(shards), this.#core.system.clock.nowMs()));
    }
    return orders.filter(({ entity, shard, isConflict }) => isConflict || !held.get(entity)?.has(shard));
  }

  /**
   * Leaves out the shards whose move would lose a state. If this node will stop and has no other shards, they
   * move too, because their other keys must not be lost.
   */
  async #withoutLoss(orders: readonly Give[]): Promise<readonly Give[]> {
    const stuck = new Set<string>();
    for (const [entity, hosted] of this.#core.hosted) {
      const shards = orders.filter((order) => order.entity === entity && !order.isConflict);
      const staying = await hosted.stuckIn(new Set(shards.map(({ shard }) => shard)));
      for (const shard of staying) stuck.add(`${entity} ${shard}`);
    }
    if (stuck.size === 0) return orders;
    const moving = orders.filter(
      ({ entity, shard, isConflict }) => isConflict || !stuck.has(`${entity} ${shard}`),
    );
    return moving.length === 0 && this.#core.driver.host.isLeaving ? orders : moving;
  }

  /** Returns whether the other host has taken any shard. */
  async #transfer(group: Group): Promise<boolean> {
    const { entity, shards, to, isConflict } = group;
    const { system, driver, hosted, routes } = this.#core;
    const offered = hosted.get(entity)!.keys.live(new Set(shards));
    // The state of a key that cannot be sent reaches the other host only through the storage.
    const keys = offered.filter((key) => canSendKey(system, key));
    const waiting = hosted.get(entity)!.keys.waitingFor(to, keys);
    const heardMs = driver.host.detector.lastBeat(to)?.sentMs ?? 0;
    const transfer = { entity, from: system.node, shards, keys, waiting, isConflict, heardMs };
    const taken = await this.#offer(to, transfer);
    const { moved, actions } = this.#core.decide((_, around) => driver.gave(group, offered, taken, around));
    routes.set(entity, taken.shards, to);
    if (moved > 0) system.telemetry.count(`entity.moved.${entity}`, moved);
    this.#core.perform(actions);
    this.#router.ownersChanged();
    return taken.shards.length > 0;
  }

  /**
   * If the connection is lost, the other host may have taken the shards. So this asks again for a moment.
   * Otherwise both hosts would start keys until the coordinator notices it.
   */
  async #offer(to: string, transfer: Transfer): Promise<Taken> {
    const { system, peers } = this.#core;
    const call = (): Promise<unknown> => peers.call(to, 'take', [transfer]);
    const endMs = system.clock.nowMs() + OFFER_MS;
    for (let isFirst = true; ; isFirst = false)
      try {
        // A search may be opening a key. That must not come after the `open` of the key's next host.
        return (await (this.#scan.ended()?.then(call) ?? call())) as Taken;
      } catch (error) {
        const isLost = error instanceof ExitError && error.reason === NOCONNECTION;
        if (!isLost || (isFirst && !error.mayHaveRun) || system.clock.nowMs() >= endMs) return NOT_TAKEN;
        await delay(system.clock, OFFER_PAUSE_MS);
      }
  }

  /** The same transfer may come twice (`#offer`). The sender's keys wait, so answer at once. */
  take(transfer: Transfer): Taken {
    const { entity, from } = transfer;
    const { system, hosted, routes, moves, storageCheck } = this.#core;
    if (storageCheck.doubts(from)) return NOT_TAKEN;
    const { taken, arriving, actions } = this.#core.decide((driver, around) => driver.take(transfer, around));
    if (taken.shards.length === 0) return taken;
    moves.took(entity, { from }, taken.shards, arriving, taken.running.length);
    this.#reportConflicts(transfer, taken);
    this.#core.perform(actions);
    hosted.get(entity)!.took(taken.shards);
    routes.set(entity, taken.shards, system.node);
    this.#router.ownersChanged();
    // Its keys wait until the coordinator has confirmed the move.
    if (hosted.get(entity)!.holdings.seat !== undefined) this.#core.step({ type: 'report' });
    return taken;
  }

  #reportConflicts({ entity, from }: Transfer, { running }: Taken): void {
    if (running.length === 0) return;
    const { logger, telemetry } = this.#core.system;
    telemetry.count(`entity.conflicts.${entity}`, running.length);
    const more = running.length === 1 ? '' : ` and ${running.length - 1} more`;
    const names = `${fullKey(entity, running[0]!)}${more}`;
    logger.info('process', `${names} ran here and on ${from} while the nodes were not connected`);
  }
}
