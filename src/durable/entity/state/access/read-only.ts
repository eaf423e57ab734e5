/**
 * What `index.ts` gives code outside of handlers as `self.state`: a *view* that reads like its *source*, an
 * object of the state, and throws at each change. These are not the live views of `self.latest()`.
 *
 * Records and arrays are proxies, although `structuredClone()` refuses those. No other object can refuse a
 * `delete` in sloppy mode, in which libraries such as lodash run. The views of maps, sets, dates and bytes
 * (`built-in-views.ts`) hold copies. `of` renews that of a date at each read, and compares few bytes at each
 * read. It looks at each other source once per `#version`, which rises whenever a handler may have run:
 *
 * - in `outdate`, when a handler gets the state and when it ends;
 * - after each run of synchronous code that has read while a handler was awaiting (`#awaitEnd`).
 *
 * A source in `#copies` never changes, so its view is filled only once.
 */
import { queueMicrotask } from '../../../../core/platform/microtasks.ts';
import { setOwn } from '../../../../core/term/atom-map.ts';
import { type Bytes, type Kind, kindOf } from '../../../../core/term/copy.ts';
import { canChange } from '../../../storage/formats/storable.ts';
import { copyFrom, type Shadow } from '../shadow.ts';
import {
  BytesView,
  collectionView,
  dateView,
  refill,
  shown,
  sourceOf,
  type Viewer,
} from './built-in-views.ts';
import { withLookups } from './lookups.ts';

/** Code outside of handlers has tried a change. A step is not retried for this, as it would fail again. */
export class ReadOnlyError extends TypeError {}

interface ViewsOwner {
  /** Whether a running handler may change the state at any time. */
  mayChange(): boolean;
  /** The advice for the running code. */
  waysIn(): string;
  bytesWritten(): void;
}

/** Up to this size, a comparison of bytes is cheap enough for each read. */
const FEW_BYTES = 4_096;

const refuseOrder = (name: string) => (): never => {
  throw new ReadOnlyError(
    `self.state is read-only here, and ${name}() changes its array. Use a copy, as in [...list].${name}(), or store the new order in self.commit(() => …)`,
  );
};
const REORDERS = new Map<unknown, unknown>([
  [Array.prototype.sort, refuseOrder('sort')],
  [Array.prototype.reverse, refuseOrder('reverse')],
]);

interface Entry {
  readonly kind: Kind;
  readonly view: object;
  readonly bytes?: BytesView;
  /** The `#version` at which a built-in view was last compared with its source, or -1 if it never was. */
  version: number;
}

/** The views of one key. */
export class ReadOnlyViews implements Viewer {
  readonly #owner: ViewsOwner;
  /** By source. */
  readonly #entries = new WeakMap<object, Entry>();
  /** Copies of committed states, which steps and streams read while a handler runs. */
  readonly #copies = new WeakMap<Shadow, object>();
  /** The objects of the state, by their counterparts in `#copies`. */
  readonly #originals = new WeakMap<object, object>();
  /** The objects of the state that have a view, or whose copy has one. */
  readonly #viewed = new WeakSet<object>();
  /** The bytes that the current run of synchronous code has read, by source. */
  readonly #lent = new Map<object, BytesView>();
  /** The bytes that earlier code has read. That code may still write to them, so `outdate` looks again. */
  readonly #held = new Map<object, BytesView>();
  /** Keeps a loop of reads from comparing a map each time. */
  #version = 0;
  #isEndAwaited = false;

  readonly refuse = (): never => {
    throw new ReadOnlyError(
      `self.state is read-only here, because only a handler may change it. ${this.#owner.waysIn()}`,
    );
  };

  readonly #traps: ProxyHandler<object> = {
    get: (source, key) => {
      const value: unknown = Reflect.get(source, key);
      if (typeof value === 'function') return REORDERS.get(value) ?? value;
      if (typeof value !== 'object') return value;
      // A proxy must not replace a field that was frozen after its object had got this view.
      const field = Reflect.getOwnPropertyDescriptor(source, key);
      return field?.writable || field?.configurable ? this.of(value) : value;
    },
    getOwnPropertyDescriptor: (source, key) => {
      const field = Reflect.getOwnPropertyDescriptor(source, key);
      return field?.configurable && 'value' in field ? { ...field, value: this.of(field.value) } : field;
    },
    set: this.refuse,
    defineProperty: this.refuse,
    deleteProperty: this.refuse,
    setPrototypeOf: this.refuse,
    preventExtensions: this.refuse,
  };

  constructor(owner: ViewsOwner) {
    this.#owner = owner;
  }

  /** Call this when a handler gets the state, and when it ends. */
  outdate(): void {
    this.#version += 1;
    if (this.#held.size > 0) this.#reportWrites(this.#held);
  }

  /** Returns the view of a value. One object always has the same view, so `indexOf` and `===` work. */
  of<T>(value: T): T {
    if (typeof value !== 'object' || value === null || shown.has(value)) return value;
    let entry = this.#entries.get(value) ?? this.#add(value);
    const { kind, view, bytes } = entry;
    if (kind === 'date') Date.prototype.setTime.call(view, (value as unknown as Date).getTime());
    else if (kind === 'map' || kind === 'set') {
      if (this.#mustCompare(entry, value)) refill(view as Set<unknown>);
    } else if (bytes !== undefined) {
      const mayDiffer = this.#mustCompare(entry, value) || bytes.view.byteLength <= FEW_BYTES;
      if (mayDiffer && !bytes.equals(value as unknown as Bytes)) entry = this.#add(value);
      this.#lent.set(value, entry.bytes!);
      this.#awaitEnd();
    }
    return entry.view as T;
  }

  ofCommitted(shadow: Shadow): object {
    if (!this.#copies.has(shadow)) this.#copies.set(shadow, this.#copy(shadow));
    return this.of(this.#copies.get(shadow)!);
  }

  /** Runs the function of a `self.commit()`, which may look for objects that its caller has read. */
  inCommit<T>(state: Shadow, change: () => T): T {
    const originalOf = (value: unknown): unknown => {
      const source = sourceOf(value);
      return this.#originals.get(source as object) ?? source;
    };
    return withLookups(state, this.#viewed, originalOf, change);
  }

  #copy(shadow: Shadow): object {
    const { inner } = shadow;
    const values = inner && shadow.values.map((one, at) => (inner[at] ? this.#copy(inner[at]) : one));
    const copy = copyFrom(values ? { ...shadow, values, inner: undefined } : shadow) as object;
    this.#originals.set(copy, shadow.object);
    return copy;
  }

  #add(source: object): Entry {
    const kind = kindOf(source);
    const bytes = kind === 'bytes' ? new BytesView(source as Bytes) : undefined;
    const view = bytes?.view ?? this.#viewOf(source, kind);
    const entry = { kind, view, version: -1, ...(bytes && { bytes }) };
    this.#entries.set(source, entry);
    if (view === source) return entry;
    shown.set(view, { source, viewer: this });
    this.#viewed.add(this.#originals.get(source) ?? source);
    return entry;
  }

  #viewOf(source: object, kind: Kind): object {
    if (kind === 'date') return dateView();
    if (kind === 'map' || kind === 'set') return collectionView(kind === 'map');
    if (kind === 'other' && !canChange(source)) return source;
    if (!Object.isFrozen(source)) return new Proxy(source, this.#traps);
    // A proxy of a frozen object would have to return the objects in it as they are.
    const thawed = Array.isArray(source) ? [] : Object.create(Object.getPrototypeOf(source));
    for (const [key, value] of Object.entries(source)) setOwn(thawed, key, value);
    return new Proxy(thawed, this.#traps);
  }

  /** Whether the source may have changed since the last call. If so, renew the view at once. */
  #mustCompare(entry: Entry, source: object): boolean {
    if (entry.version === this.#version || (entry.version >= 0 && this.#originals.has(source))) return false;
    entry.version = this.#version;
    if (this.#owner.mayChange()) this.#awaitEnd();
    return true;
  }

  /** After the running synchronous code, an awaiting handler may go on, and written bytes are reported. */
  #awaitEnd(): void {
    if (this.#isEndAwaited) return;
    this.#isEndAwaited = true;
    queueMicrotask(() => {
      this.#isEndAwaited = false;
      if (this.#owner.mayChange()) this.#version += 1;
      for (const [source, bytes] of this.#lent) this.#held.set(source, bytes);
      this.#reportWrites(this.#lent);
    });
  }

  /** Empties the map. The next read of written or transferred bytes gets a new copy. */
  #reportWrites(copies: Map<object, BytesView>): void {
    const changed = [...copies].filter(([, bytes]) => !bytes.equals(bytes.view));
    copies.clear();
    for (const [source] of changed) {
      this.#entries.delete(source);
      this.#held.delete(source);
    }
    if (changed.some(([, { view }]) => view.byteLength > 0)) this.#owner.bytesWritten();
  }
}
