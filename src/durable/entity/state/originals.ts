/**
 * When a handler or a task's `update` puts an object into the state, the state gets a copy. A variable may
 * still hold the *original*, and a later handler that changes it probably means the state. Only a strict node
 * looks for that, because each handler then compares all originals twice.
 *
 * It also looks for a handler that stores and changes an original of another key, as `cart ??= EMPTY` and a
 * `push` do. A handler that counts in a shared object, and stores a snapshot of it, looks the same.
 */
import type { Life } from '../key/life.ts';
import { shown } from './access/built-in-views.ts';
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

interface Recent extends Pair {
  readonly fullKey: string;
  /** Once it is refused, it stays so: it still holds the data of both keys. */
  isRefused: boolean;
}

/** Each handler of a node compares this many originals of other keys. */
const MAX_RECENT = 256;
/** The latest originals of each node. */
const recentOf = new WeakMap<object, Map<object, Recent>>();

const nameOf = ({ original: { kind, keys } }: Pair): string =>
  kind === 'record' ? `{ ${keys.slice(0, NAMED_KEYS).join(', ')} }` : `(${kind})`;

/** `detached` calls `watch` for each copy, and `Access` calls the rest around each handler. */
export class Originals {
  readonly #life: Life;
  readonly #recent: Map<object, Recent>;
  #pairs: Pair[] = [];

  constructor(life: Life) {
    this.#life = life;
    this.#recent = recentOf.get(life.system) ?? new Map();
    recentOf.set(life.system, this.#recent);
  }

  watch(pair: Pair): void {
    // A read-only view changes with the state that it shows.
    if (shown.has(pair.original.object)) return;
    this.#pairs.push(pair);
    const recent = this.#recent;
    recent.delete(pair.original.object);
    recent.set(pair.original.object, { ...pair, fullKey: this.#life.fullKey, isRefused: false });
    if (recent.size > MAX_RECENT) recent.delete(recent.keys().next().value!);
  }

  /** Call this before a handler, which is not to blame for earlier changes. */
  forgetChanged(state: Shadow): void {
    for (const [object, one] of this.#recent)
      if (!one.isRefused && !isUnchanged(one)) this.#recent.delete(object);
    if (this.#pairs.length === 0) return;
    const stored = objectsIn(state);
    this.#pairs = this.#pairs.filter((pair) => stored.has(pair.copy) && isUnchanged(pair));
  }

  /** Call this when a handler has returned. */
  check(stateOf: () => Shadow): void {
    this.#checkOwn(stateOf);
    this.#checkShared(stateOf);
  }

  /** Throws if the state has an original of another key that has changed while the handler ran. */
  #checkShared(stateOf: () => Shadow): void {
    const { fullKey } = this.#life;
    const changed = [...this.#recent.values()].filter((one) => one.fullKey !== fullKey && !isUnchanged(one));
    if (changed.length === 0) return;
    const stored = objectsIn(stateOf());
    const shared = changed.find(({ original }) => stored.has(original.object));
    if (shared === undefined) return;
    shared.isRefused = true;
    throw new TypeError(
      `strict: ${fullKey} stores an object ${nameOf(shared)} that has changed since ${shared.fullKey} stored it, so one key may get the data of the other. Store a copy, as in self.state.cart = structuredClone(EMPTY)`,
    );
  }

  /** Throws if an original has changed, unless the state has lost its copy, or has got it again. */
  #checkOwn(stateOf: () => Shadow): void {
    const changed = this.#pairs.filter((pair) => !isUnchanged(pair));
    if (changed.length === 0) return;
    const stored = objectsIn(stateOf());
    const lost = changed.find(({ original, copy }) => stored.has(copy) && !stored.has(original.object));
    if (lost === undefined) return;
    throw new TypeError(
      `strict: ${this.#life.fullKey} has changed an object ${nameOf(lost)} of which its state has a copy, so that change would not be stored. Look the object up in self.state, and keep only its id or index in variables`,
    );
  }
}
