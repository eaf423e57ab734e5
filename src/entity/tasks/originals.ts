/**
 * When a task's `update` puts an object into the state, the state gets a copy (`update-copies.ts`). This file
 * watches the *originals* after the task's body has ended. A variable of the entity's setup may still hold an
 * original. A method that changes it probably means the state, where the change never arrives, so that is
 * logged.
 *
 * Changes are found by comparing an object with its *shadow*, a snapshot. The watch keeps no original alive.
 * Each commit point (the end of a handler) compares only a few originals, and the end of the process compares
 * all.
 */
import { warn } from '../key/warnings.ts';
import type { KeyParts } from '../state/index.ts';
import { isSame, type Shadow } from '../state/shadow.ts';

/**
 * One object and its copy in the state, as they were at the update. Nested objects have pairs of their own.
 */
export interface Pair {
  readonly original: Shadow;
  readonly copy: Shadow;
}

/** A commit point compares about this many values, or one larger object. */
const VALUES_PER_COMMIT = 64;
/** The log names a changed object by this many of its keys. */
const LOGGED_KEYS = 8;

/** Returns the object of a shadow, and all objects in that. `inner` has the shadows of its values. */
export function objectsIn({ object, inner }: Shadow, found = new Set<object>()): Set<object> {
  found.add(object);
  for (const one of inner ?? []) if (one !== undefined) objectsIn(one, found);
  return found;
}

/** Like a `WeakRef`, but keeps its object. */
const held = (object: object): { deref(): object } => ({ deref: () => object });

/** An original that has become unreadable has changed no data. */
const SAME_IF_UNREADABLE = true;

export const isUnchanged = ({ original }: Pair): boolean => isSame(original, SAME_IF_UNREADABLE);

export class Originals {
  readonly #parts: KeyParts;
  /** By the original. Made at the first `watch`. It has a pair for each live object of `#watched`. */
  #pairs: WeakMap<object, Pair> | undefined;
  /** The same originals in a list, because a `WeakMap` cannot be iterated. */
  readonly #watched: { deref(): object | undefined }[] = [];
  /** The index in `#watched` that was compared last. It counts down, and from 0 wraps around to the end. */
  #at = 0;
  /**
   * How many values the next commit point may compare beyond `VALUES_PER_COMMIT`. Each new original adds
   * twice its size, so that collected originals leave `#watched` faster than new ones come. Unused credit
   * expires at each commit point, but a debt, which is negative, is carried over.
   */
  #credit = 0;

  constructor(parts: KeyParts) {
    this.#parts = parts;
  }

  watch(pair: Pair): void {
    const { object, values } = pair.original;
    this.#pairs ??= new WeakMap();
    // The timeline of a simulation must not depend on the garbage collector.
    const isSimulated = this.#parts.life.process.system.calls.pending.listener !== undefined;
    if (!this.#pairs.has(object)) this.#watched.push(isSimulated ? held(object) : new WeakRef(object));
    this.#pairs.set(object, pair);
    this.#credit += 2 * (values.length + 1);
  }

  checkSome(): void {
    if (this.#watched.length === 0) return;
    this.#credit = Math.min(0, this.#check(this.#credit + VALUES_PER_COMMIT));
  }

  checkAll(): void {
    // Begin at the end. From the middle, a removal could move an unvisited entry behind the position.
    this.#at = 0;
    this.#check(Infinity);
  }

  /**
   * Compares originals until the credit is spent, and drops those that are changed or gone. Returns the
   * credit that is left, which is negative after a large object.
   */
  #check(given: number): number {
    const watched = this.#watched;
    const changed: Pair[] = [];
    let credit = given;
    for (let left = watched.length; left > 0 && credit > 0; left -= 1) {
      this.#at = (this.#at === 0 ? watched.length : this.#at) - 1;
      // Both are undefined if the garbage collector has taken the original.
      const object = watched[this.#at]!.deref();
      const pair = object && this.#pairs!.get(object);
      credit -= 1 + (pair?.original.values.length ?? 0);
      if (pair !== undefined && isUnchanged(pair)) continue;
      // Remove the entry in constant time: the last one takes its place.
      watched[this.#at] = watched.at(-1)!;
      watched.pop();
      if (pair === undefined) continue;
      this.#pairs!.delete(pair.original.object);
      changed.push(pair);
    }
    if (changed.length > 0) this.#log(changed);
    return credit;
  }

  /** Logs only if the state still has the copy, and no method has stored the original itself meanwhile. */
  #log(changed: readonly Pair[]): void {
    const { life, transaction } = this.#parts;
    const stored = objectsIn(transaction.shadow);
    const lost = changed.find(
      ({ original, copy }) => stored.has(copy.object) && !stored.has(original.object),
    );
    if (lost === undefined) return;
    const { kind, keys } = lost.original;
    const which = kind === 'record' ? `{ ${keys.slice(0, LOGGED_KEYS).join(', ')} }` : `(${kind})`;
    warn(life, {
      code: 'UPDATE_ORIGINAL_CHANGED',
      what: `has changed an object ${which} of which an update of a task has stored a copy, so that change is not stored`,
      cure: 'Look the object up in self.state, and keep only its id or index in variables',
    });
  }
}
