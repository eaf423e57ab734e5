/**
 * Finds out whether two hosts keep the states of an entity in different places, such as `files('stock')` in
 * two working folders. The host that is about to give keys to another host writes a mark into its storage,
 * and the other host looks for it.
 */

import { delay } from '../../platform/wait.ts';
import { placeMarkOf } from '../../storage/shards.ts';
import type { HostCore } from './core.ts';

interface Found {
  readonly isFound: boolean;
  readonly place: string;
}

/** Other hosts may write their marks at the same time. */
const TRIES = 3;
const WAIT_MS = 2_000;

export class StorageCheck {
  readonly #core: HostCore;
  readonly #compared = new Map<
    string,
    { readonly creation: number | undefined; readonly done: Promise<void> }
  >();
  #marks = 0;

  constructor(core: HostCore) {
    this.#core = core;
  }

  /** Compares the storages once for each run of the other node. Resolves after `WAIT_MS` at the latest. */
  async compareOnce(entity: string, node: string): Promise<void> {
    const { system, hosted, machine } = this.#core;
    const creation = machine.detector.lastBeat(node)?.creation;
    if (hosted.get(entity)?.hasPlace !== true) return;
    const id = `${entity} ${node}`;
    let known = this.#compared.get(id);
    if (known?.creation !== creation || known === undefined) {
      hosted.get(entity)!.hostsWithOtherStorage.delete(node);
      // Fails if a storage does not answer. Then the keys move as if the storages were the same.
      known = { creation, done: this.#compare(entity, node).catch(() => {}) };
      this.#compared.set(id, known);
    }
    const timeout = new AbortController();
    const late = delay(system.clock, WAIT_MS, timeout.signal).catch(() => {});
    await Promise.race([known.done, late]);
    timeout.abort();
  }

  /**
   * Adds the node to `hostsWithOtherStorage` of the entity if its storage is another one, and warns on both
   * nodes.
   */
  async #compare(entity: string, node: string): Promise<void> {
    const { system, hosted: all, peers } = this.#core;
    const hosted = all.get(entity)!;
    const { storage } = hosted;
    if (storage === undefined) return;
    const key = placeMarkOf(entity);
    for (let i = 0; i < TRIES; i += 1) {
      this.#marks += 1;
      const mark = `${system.node} ${system.creation} ${system.clock.wallMs()} ${this.#marks}`;
      const { token } = await storage.open(key);
      await storage.save(key, mark, token, { shard: 0, alarm: undefined });
      const { isFound, place } = (await peers.call(node, 'findMark', [entity, mark])) as Found;
      if (isFound) return;
      // If another host has replaced the mark meanwhile, the answer says nothing.
      if ((await storage.open(key)).state !== mark) continue;
      hosted.hostsWithOtherStorage.add(node);
      // Sorted, because the other node may compare too, and each text is logged only once.
      const [one, other] = [`${hosted.place} on ${system.node}`, `${place} on ${node}`].sort();
      const text = `${entity} has different storage backends: ${one}, and ${other}. Give all nodes the same one, or saved states are missing after a move`;
      this.report(text);
      peers.cast(node, 'storagesDiffer', [text]);
      return;
    }
  }

  async find(entity: string, mark: string): Promise<Found> {
    const hosted = this.#core.hosted.get(entity);
    if (hosted?.storage === undefined || !hosted.hasPlace)
      return { isFound: false, place: hosted?.place ?? 'none' };
    const { state } = await hosted.storage.open(placeMarkOf(entity));
    return { isFound: state === mark, place: hosted.place };
  }

  report(text: string): void {
    // The other node sends only the text, which varies only by the entity, the two nodes and their storages.
    this.#core.system.logger.report('STORAGE_MISMATCH', text, { per: text });
  }
}
