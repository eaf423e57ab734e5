/**
 * The readers on this node whose streams come from keys on other nodes. The connection to a frozen host
 * closes only after `netTickTime`, long after its keys have new owners. So a reader leaves a silent host as
 * soon as the table names another owner. A host that keeps its keys keeps its readers, however long it
 * pauses.
 */
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import type { EntityAddress } from '../../../../core/process/index.ts';
import { BEAT_MS } from '../../placement/failure-detector.ts';
import type { HostCore } from '../core.ts';

export class Followers {
  readonly #core: HostCore;
  readonly #needsRoutes: () => void;
  /** For each node: the listeners, and their keys. */
  readonly #byNode = new Map<string, Map<() => void, EntityAddress>>();
  #timer: TimerHandle | undefined;

  constructor(core: HostCore, needsRoutes: () => void) {
    this.#core = core;
    this.#needsRoutes = needsRoutes;
  }

  /** Calls `replaced`, perhaps often, until the result is called. Each reader needs its own `replaced`. */
  add(to: EntityAddress, node: string, replaced: () => void): () => void {
    const followers = this.#byNode.get(node) ?? new Map<() => void, EntityAddress>();
    this.#byNode.set(node, followers.set(replaced, to));
    if (this.#timer === undefined) this.#watch();
    return () => {
      if (followers.delete(replaced) && followers.size === 0) this.#byNode.delete(node);
      if (this.#byNode.size > 0) return;
      this.#core.upkeep.clearTimeout(this.#timer);
      this.#timer = undefined;
    };
  }

  ownersChanged(): void {
    for (const [node, followers] of this.#byNode) {
      if (!this.#core.isSilent(node)) continue;
      for (const [replaced, { entity, key }] of followers)
        if ((this.#core.routes.ownerOf(entity, key) ?? node) !== node) replaced();
    }
  }

  /** A node without entities gets a new table only if it asks. */
  #watch(): void {
    this.#timer = this.#core.upkeep.setTimeout(() => {
      this.#watch();
      if (this.#byNode.keys().some((node) => this.#core.isSilent(node))) this.#needsRoutes();
    }, BEAT_MS);
  }
}
