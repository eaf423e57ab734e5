/**
 * When a handler or a task's `update` puts an object into the state, the state gets a copy. A variable may
 * still hold the *original*, and a later handler that changes it probably means the state. Only a strict node
 * looks for that, because each handler then compares all originals twice.
 */
import { isSame, objectsIn, type Shadow } from './shadow.ts';

/** An object as it was when it was copied. Its shadow has no `inner`: nested objects have their own pairs. */
export interface Pair {
  readonly original: Shadow;
  readonly copy: object;
}

/** An error names a changed object by this many of its keys. */
const NAMED_KEYS = 8;
/** An original that has become unreadable has changed no data. */
const SAME_IF_UNREADABLE = true;

export const isUnchanged = ({ original }: Pair): boolean => isSame(original, SAME_IF_UNREADABLE);

export class Originals {
  #pairs: Pair[] = [];

  watch(pair: Pair): void {
    this.#pairs.push(pair);
  }

  /** Call this before a handler, which is not to blame for earlier changes. */
  forgetChanged(state: Shadow): void {
    if (this.#pairs.length === 0) return;
    const stored = objectsIn(state);
    this.#pairs = this.#pairs.filter((pair) => stored.has(pair.copy) && isUnchanged(pair));
  }

  /** Throws if an original has changed, unless the state has lost its copy, or has got it again. */
  check(fullKey: string, stateOf: () => Shadow): void {
    const changed = this.#pairs.filter((pair) => !isUnchanged(pair));
    if (changed.length === 0) return;
    const stored = objectsIn(stateOf());
    const lost = changed.find(({ original, copy }) => stored.has(copy) && !stored.has(original.object));
    if (lost === undefined) return;
    const { kind, keys } = lost.original;
    const which = kind === 'record' ? `{ ${keys.slice(0, NAMED_KEYS).join(', ')} }` : `(${kind})`;
    throw new TypeError(
      `strict: ${fullKey} has changed an object ${which} of which its state has a copy, so that change would not be stored. Look the object up in self.state, and keep only its id or index in variables`,
    );
  }
}
