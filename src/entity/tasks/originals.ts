/**
 * The objects of which updates have stored copies, after the end of their bodies. A variable of the setup may
 * still have one, and a method may change it and mean the state. That is logged.
 *
 * It keeps none of them alive. A commit point compares only a few, and the end of the process all.
 */
import { warn } from '../key/warnings.ts';
import type { KeyParts } from './owner.ts';
import { isSame, type Shadow } from '../state/shadow.ts';

/** Each shadow is without the shadows of the objects in it. */
export interface Pair {
  readonly original: Shadow;
  readonly copy: Shadow;
}

/** A commit point compares about this many values, or one larger object. */
const VALUES_PER_COMMIT = 64;

export function objectsIn({ object, inner }: Shadow, found = new Set<object>()): Set<object> {
  found.add(object);
  for (const one of inner ?? []) if (one !== undefined) objectsIn(one, found);
  return found;
}

const held = (object: object): { deref(): object } => ({ deref: () => object });

/** An original that has become unreadable has changed no data. */
export const isUnchanged = ({ original }: Pair): boolean => isSame(original, true);

export class Originals {
  readonly #state: KeyParts;
  /** By the original. */
  #pairs: WeakMap<object, Pair> | undefined;
  readonly #watched: { deref(): object | undefined }[] = [];
  /** They take turns, from the last one to the first. */
  #at = 0;
  /** How many values the next commit point may compare. New objects pay for the search for dead ones. */
  #credit = 0;

  constructor(state: KeyParts) {
    this.#state = state;
  }

  watch(pair: Pair): void {
    const { object, values } = pair.original;
    this.#pairs ??= new WeakMap();
    // The timeline of a simulation must not depend on the garbage collector.
    const isSimulated = this.#state.life.process.system.calls.pending.listener !== undefined;
    if (!this.#pairs.has(object)) this.#watched.push(isSimulated ? held(object) : new WeakRef(object));
    this.#pairs.set(object, pair);
    this.#credit += 2 * (values.length + 1);
  }

  checkSome(): void {
    if (this.#watched.length === 0) return;
    this.#credit = Math.min(0, this.#check(this.#credit + VALUES_PER_COMMIT));
  }

  checkAll(): void {
    this.#check(Infinity);
  }

  /** Returns the credit that is left. */
  #check(given: number): number {
    const watched = this.#watched;
    const changed: Pair[] = [];
    let credit = given;
    for (let left = watched.length; left > 0 && credit > 0; left -= 1) {
      this.#at = (this.#at || watched.length) - 1;
      const object = watched[this.#at]!.deref();
      const pair = object && this.#pairs!.get(object);
      credit -= 1 + (pair?.original.values.length ?? 0);
      if (pair !== undefined && isUnchanged(pair)) continue;
      watched[this.#at] = watched.at(-1)!;
      watched.pop();
      if (pair === undefined) continue;
      this.#pairs!.delete(pair.original.object);
      changed.push(pair);
    }
    if (changed.length > 0) this.#log(changed);
    return credit;
  }

  /** A method may have removed the copy from the state, or have stored the original itself. */
  #log(changed: readonly Pair[]): void {
    const { life, transaction } = this.#state;
    const stored = objectsIn(transaction.shadow);
    const lost = changed.find(
      ({ original, copy }) => stored.has(copy.object) && !stored.has(original.object),
    );
    if (lost === undefined) return;
    const { kind, keys } = lost.original;
    const which = kind === 'record' ? `{ ${keys.slice(0, 8).join(', ')} }` : `(${kind})`;
    warn(life, {
      what: `has changed an object ${which} of which an update of a task has stored a copy, so that change is not stored`,
      cure: 'Look the object up in self.state, and keep only its id or index in variables',
    });
  }
}
