/**
 * The read-only views of maps, sets, dates and bytes. They are real objects of their classes, because native
 * code and libraries take a proxy for an empty object. Hidden methods of their own refuse each change.
 */
import { type Bytes, bytesIn, bytesLike } from '../../../../core/term/copy.ts';

type Collection = Map<unknown, unknown> | Set<unknown>;
type Visit = (value: unknown, key: unknown, collection: object) => void;

export interface Viewer {
  of<T>(value: T): T;
  refuse(): never;
}

/** What each view shows, and who has made it. */
export const shown = new WeakMap<object, { readonly source: object; readonly viewer: Viewer }>();

export const sourceOf = (value: unknown): unknown => shown.get(value as object)?.source ?? value;

function refuse(this: object): never {
  return shown.get(this)!.viewer.refuse();
}

const hidden = (methods: object): PropertyDescriptorMap =>
  Object.fromEntries(Reflect.ownKeys(methods).map((key) => [key, { value: methods[key as keyof object] }]));

/** Returns a refusal for each method whose name matches. */
function refusals(prototype: object | null, changes: RegExp): PropertyDescriptorMap {
  if (prototype === null) return {};
  const names = Object.getOwnPropertyNames(prototype).filter((name) => changes.test(name));
  const own = Object.fromEntries(names.map((name) => [name, { value: refuse }]));
  return { ...own, ...refusals(Object.getPrototypeOf(prototype), changes) };
}

// ---- Maps and sets ----

const collectionOf = (view: object) => shown.get(view) as { source: Map<unknown, unknown>; viewer: Viewer };

const iterator = (name: 'keys' | 'values' | 'entries') =>
  function* (this: object): Generator<unknown> {
    const { source, viewer } = collectionOf(this);
    for (const item of source[name]())
      yield name === 'entries' ? (item as unknown[]).map((one) => viewer.of(one)) : viewer.of(item);
  };

/** These read the source, so they are never behind it. The view's own entries are for native code. */
const READS: PropertyDescriptorMap = {
  size: {
    get(this: object) {
      return collectionOf(this).source.size;
    },
  },
  ...hidden({
    keys: iterator('keys'),
    values: iterator('values'),
    entries: iterator('entries'),
    has(key: unknown) {
      return collectionOf(this).source.has(sourceOf(key));
    },
    forEach(visit: Visit, that: unknown) {
      const { source, viewer } = collectionOf(this);
      source.forEach((value, key) => void visit.call(that, viewer.of(value), viewer.of(key), this));
    },
  }),
};
const CHANGES_COLLECTION = /^(set|add|delete|clear|getOrInsert.*)$/;
const SET = { ...READS, ...refusals(Set.prototype, CHANGES_COLLECTION), [Symbol.iterator]: READS.values! };
const MAP = {
  ...READS,
  ...refusals(Map.prototype, CHANGES_COLLECTION),
  [Symbol.iterator]: READS.entries!,
  ...hidden({
    get(key: unknown) {
      const { source, viewer } = collectionOf(this);
      return viewer.of(source.get(sourceOf(key)));
    },
  }),
};

export const collectionView = (isMap: boolean): object =>
  isMap ? Object.defineProperties(new Map(), MAP) : Object.defineProperties(new Set(), SET);

/** Gives the view the entries of its source, unless it has them. */
export function refill(view: Collection): void {
  const { source, viewer } = collectionOf(view);
  const methods = (view instanceof Map ? Map : Set).prototype as Map<unknown, unknown>;
  const keys = methods.keys.call(view);
  const values = methods.values.call(view);
  let isSame = Reflect.get(methods, 'size', view) === source.size;
  source.forEach((value, key) => {
    isSame &&=
      Object.is(keys.next().value, viewer.of(key)) && Object.is(values.next().value, viewer.of(value));
  });
  if (isSame) return;
  const put = view instanceof Map ? Map.prototype.set : Set.prototype.add;
  methods.clear.call(view);
  source.forEach((value, key) => void Reflect.apply(put, view, [viewer.of(key), viewer.of(value)]));
}

// ---- Dates ----

const DATE = refusals(Date.prototype, /^set/);

export const dateView = (): Date => Object.defineProperties(new Date(0), DATE);

// ---- Bytes ----

const CHANGES_BYTES = /^(set.*|write.*|.*Write|swap.*|fill|sort|reverse|copyWithin)$/;
/** By prototype. */
const methodsOfBytes = new WeakMap<object, PropertyDescriptorMap>();

/** A part that shares the memory of a view is read-only too. */
const partOf = (method: (...range: unknown[]) => ArrayBufferView) =>
  function (this: ArrayBufferView, ...range: unknown[]): Bytes {
    const part = method.apply(this, range);
    if (part.buffer !== this.buffer) return part;
    shown.set(part, { source: part, viewer: shown.get(this)!.viewer });
    return guarded(part);
  };

function guarded(bytes: Bytes): Bytes {
  const prototype = Object.getPrototypeOf(bytes);
  if (!methodsOfBytes.has(prototype)) {
    const { subarray, slice } = prototype;
    const parts = subarray && hidden({ subarray: partOf(subarray), slice: partOf(slice) });
    methodsOfBytes.set(prototype, { ...refusals(prototype, CHANGES_BYTES), ...parts });
  }
  return Object.defineProperties(bytes, methodsOfBytes.get(prototype)!);
}

/** Nothing can refuse `bytes[0] = 1`. So the view is a copy, and a second copy shows such a write. */
export class BytesView {
  readonly view: Bytes;
  readonly #content: Buffer;

  constructor(source: Bytes) {
    this.#content = Buffer.from(bytesIn(source));
    this.view = guarded(bytesLike(source, bytesIn(source)));
  }

  equals(bytes: Bytes): boolean {
    // Bytes that were transferred to a worker are empty, and cannot be read.
    if (bytes.byteLength === 0) return this.#content.length === 0;
    return this.#content.equals(bytesIn(bytes));
  }
}
