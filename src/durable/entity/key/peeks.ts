/**
 * Lets queries read the keys of a user's own storage backend. Such a backend has only `open`, which makes the
 * token of the key's process invalid. So only the host of a key reads it. A key with a process is answered
 * from what `../state/writer.ts` has stored, and a start or a move must wait for `ended`.
 */
import type { Process } from '../../../core/process/index.ts';
import { copyOf } from '../../../core/term/copy.ts';
import { inspectionOf, isCopies } from '../../storage/contract/abilities.ts';
import { fullKey } from '../../storage/contract/shards.ts';
import { type Envelope, open } from '../../storage/formats/envelope.ts';
import type { Keys } from './keys.ts';
import type { StateOwner } from './life.ts';

export interface Peeked {
  readonly envelope: Envelope | undefined;
}

/** One entity on this host. */
export interface PeekedEntity extends Pick<StateOwner, 'definition' | 'storage'> {
  readonly keys: Keys<Process>;
  owns(key: string): boolean;
  mayOpen(key: string): boolean;
}

const all = new WeakMap<object, Peeks>();

/** Returns undefined for an entity without `state`, and for a built-in storage, which has a reader. */
export function peeksOf(owner: Pick<StateOwner, 'definition'>): Peeks | undefined {
  const { state, storage } = owner.definition.options;
  if (state === undefined || isCopies(storage!) || inspectionOf(storage!) !== undefined) return undefined;
  if (!all.has(owner)) all.set(owner, new Peeks());
  return all.get(owner);
}

export class Peeks {
  readonly #stored = new WeakMap<Process, Peeked>();
  readonly #opening = new Map<string, Promise<Peeked>>();

  /** Called when a process has read its key. `upgrade` may change that state. */
  opened(process: Process, envelope: Envelope | undefined, version: number): void {
    const isOld = envelope !== undefined && envelope.version < version;
    this.written(process, isOld ? { ...envelope, state: copyOf(envelope.state) } : envelope);
  }

  written(process: Process, envelope: Envelope | undefined): void {
    this.#stored.set(process, { envelope });
  }

  /** Returns undefined if this host cannot tell now, as during a move. */
  async read(hosted: PeekedEntity, key: string): Promise<Peeked | undefined> {
    if (!hosted.owns(key) || !hosted.mayOpen(key)) return undefined;
    const machine = hosted.keys.machines.get(key);
    if (machine !== undefined) return machine.process && this.#stored.get(machine.process);
    if (!this.#opening.has(key)) {
      const opened = hosted.storage!.open(fullKey(hosted.definition.name, key));
      const read = opened.then(({ state }) => ({ envelope: open(state) }));
      const forget = (): boolean => this.#opening.delete(key);
      this.#opening.set(key, read.finally(forget));
    }
    return await this.#opening.get(key);
  }

  /** Returns a promise if this key, or without one any key, is being read. */
  ended(key?: string): Promise<unknown> | undefined {
    if (key !== undefined) return this.#opening.get(key)?.catch(() => {});
    return this.#opening.size === 0 ? undefined : Promise.allSettled(this.#opening.values());
  }
}
