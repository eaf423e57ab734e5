/**
 * Finds entities that call each other in a circle, so that each waits for the next. For each call that waits
 * long, it follows the calls of the process that should answer, from node to node. If it comes back to where
 * it began, one call of the circle fails.
 *
 * A call counts only while it holds a mailbox: it has the origin (`../../key/origins.ts`) of a handler that
 * still runs. The key of a step, a generator or a timer answers other calls meanwhile.
 */
import {
  addressOf,
  type Caller,
  canSendKey,
  type PendingCall,
  Process,
  type ProcessSystem,
} from '../../../../core/process/index.ts';
import { deadlockReason } from '../../../../core/process/reasons.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { Origin } from '../../key/origins.ts';
import type { HostCore } from '../core.ts';
import { KeyProcess } from '../keys/key-process.ts';

/** In a longer circle of entities that wait for each other, the calls end with their timeouts. */
const MAX_PATH = 16;

export class Deadlocks {
  readonly #core: HostCore;
  /** The calls that waited at the last search, by the full key of the entity whose handler has made them. */
  #waiting: ReadonlyMap<string, readonly PendingCall[]> = new Map();

  constructor(core: HostCore) {
    this.#core = core;
  }

  /** Called once a second. Only a call that has waited at two searches counts. */
  search(): void {
    // An entity may call itself with `node`, and not wait for the answer.
    for (const from of this.#waiting.keys())
      for (const to of this.#targetsOf(from)) if (to !== from) this.#follow([from], to);
    this.#waiting = this.#findCalls();
  }

  /** While this is true, a simulation skips no tick. */
  get isAnyWaiting(): boolean {
    return this.#findCalls().size > 0;
  }

  #findCalls(): ReadonlyMap<string, readonly PendingCall[]> {
    const found = new Map<string, PendingCall[]>();
    const add = ({ pendingCalls }: Caller): void => {
      for (let call = pendingCalls; call !== undefined; call = call.nextOfCaller) {
        const from = this.#keyHeldBy(call);
        const to = targetOf(call);
        if (from === undefined || to === undefined || !canSendKey(this.#core.system, `${from} ${to}`))
          continue;
        found.getOrInsert(from, []).push(call);
      }
    };
    const { hosted, system } = this.#core;
    for (const entity of hosted.values()) for (const { process } of entity.keyProcesses()) add(process);
    // The code of an entity may also use `node` for its calls.
    add(system.outside);
    return found;
  }

  /** Returns the key of this node whose running handler waits for the call. */
  #keyHeldBy({ origin, settled }: PendingCall): string | undefined {
    return settled ? undefined : keyHeldBy(this.#core.system, origin);
  }

  /** Returns the calls for which a key has waited since the last search. */
  #callsOf(key: string): readonly PendingCall[] {
    return this.#waiting.get(key)?.filter((call) => this.#keyHeldBy(call) === key) ?? [];
  }

  #targetsOf(key: string): readonly string[] {
    return this.#callsOf(key).flatMap((call) => targetOf(call) ?? []);
  }

  /** @param path - each key waits for the next key, and the last key waits for `to` */
  #follow(path: readonly string[], to: string): void {
    this.#tellOwner(to, 'waits', [path, to]);
    this.follow(path, to);
  }

  /** Other nodes call this and `found` (`../service.ts`), so the keys may have left or ceased to wait. */
  follow(path: readonly string[], to: string): void {
    const circle = [...path, to];
    for (const next of this.#targetsOf(to)) {
      if (next !== path[0]) {
        if (!circle.includes(next) && circle.length < MAX_PATH) this.#follow(circle, next);
        // The search finds the circle once for each of its keys. Only the call of the alphabetically first
        // key ends with an error. Then the other calls continue.
      } else if (circle.every((key) => key >= next)) this.#tellFirst(circle);
    }
  }

  #tellFirst(circle: readonly string[]): void {
    this.#tellOwner(circle[0]!, 'deadlock', [circle]);
    this.found(circle);
  }

  /** Does nothing if the key runs here. */
  #tellOwner(fullKey: string, method: 'waits' | 'deadlock', args: readonly unknown[]): void {
    const { system, hosted, routes, peers } = this.#core;
    const { entity, key } = addressOf(fullKey);
    if (hosted.get(entity)?.processOf(key) !== undefined) return;
    const owner = routes.ownerOf(entity, key);
    if (owner !== undefined && owner !== system.node) peers.cast(owner, method, args);
  }

  /** Ends the call from the first key of a circle to the second with an error. */
  found(circle: readonly string[]): void {
    const [first, second] = circle;
    const call = this.#callsOf(first!).find((one) => targetOf(one) === second);
    if (call === undefined) return;
    // It is not cancelled. If it waits in a mailbox, it runs when the others have gone on.
    call.mayHaveRun = true;
    this.#core.system.calls.fail(call, 'refused', deadlockReason(circle));
  }
}

/** Returns the key of this node whose running handler has this origin. */
export function keyHeldBy(system: ProcessSystem, origin: unknown): string | undefined {
  if (!(origin instanceof Origin)) return undefined;
  const process = system.messages.resolve(origin.pid);
  const behaviour = process instanceof Process ? process.behaviour : undefined;
  return behaviour instanceof KeyProcess && behaviour.origin === origin ? behaviour.fullKey : undefined;
}

/** Returns undefined if the call waits for a process that is no entity. */
function targetOf({ routed, target }: PendingCall): string | undefined {
  if (routed !== undefined) return fullKey(routed.entity, routed.key);
  const behaviour = target instanceof Process ? target.behaviour : undefined;
  return behaviour instanceof KeyProcess ? behaviour.fullKey : undefined;
}
