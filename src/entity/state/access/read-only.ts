/**
 * What code outside of handlers gets as `self.state`: a view that reads like the state, and throws at each
 * change. It is a proxy, because freezing stops neither sloppy code nor a `Map`, a `Set` or a typed array.
 */
import { setOwn } from '../../../term/atom-map.ts';
import { isArrayBuffer } from '../../../term/built-ins.ts';
import { kindOf } from '../../../term/copy.ts';
import { canChange } from '../shadow.ts';

type Method = (...args: unknown[]) => unknown;

export const WAYS_IN =
  'Write self.commit(() => …), and use self.state inside that function. If a handler awaits this code, as it awaits the callback of a pool, wrap the callback in AsyncResource.bind() in that handler';

/** Code outside of handlers has tried a change. A step is not retried for this, as it would fail again. */
export class ReadOnlyError extends TypeError {}

const CHANGES_COLLECTION = /^(set|add|delete|clear|getOrInsert.*)$/;
const CHANGES_BYTES = /^(set.*|write.*|.*Write|swap.*|fill|sort|reverse|copyWithin)$/;

const views = new WeakMap<object, object>();
const sources = new WeakMap<object, object>();

const sourceOf = (value: unknown): unknown => sources.get(value as object) ?? value;

function refuse(): never {
  throw new ReadOnlyError(`self.state is read-only here, because only a handler may change it. ${WAYS_IN}`);
}

/** `fetch()` would send the text of bytes that it does not recognize. */
function refuseText(): never {
  throw new TypeError('bytes of self.state are a read-only view here. Pass a copy, as in Buffer.from(bytes)');
}

const PLAIN: ProxyHandler<object> = {
  get(source, key) {
    const value: unknown = Reflect.get(source, key);
    if (typeof value !== 'object') return value;
    // A proxy must not replace a field that was frozen after its object had got this view.
    const field = Reflect.getOwnPropertyDescriptor(source, key);
    return field?.writable || field?.configurable ? readOnly(value) : value;
  },
  getOwnPropertyDescriptor(source, key) {
    const field = Reflect.getOwnPropertyDescriptor(source, key);
    return field?.configurable && 'value' in field ? { ...field, value: readOnly(field.value) } : field;
  },
  set: refuse,
  defineProperty: refuse,
  deleteProperty: refuse,
  setPrototypeOf: refuse,
  preventExtensions: refuse,
};

/** The methods of built-in classes refuse a proxy as `this`, so `methodOf` gives others in their place. */
const withMethods = <T extends object>(
  methodOf: (source: T, name: string, method: Method) => Method,
): ProxyHandler<T> => ({
  ...PLAIN,
  get(source, key) {
    if (key === Symbol.toPrimitive && ArrayBuffer.isView(source)) return refuseText;
    const value: unknown = Reflect.get(source, key);
    if (typeof value !== 'function' || key === 'constructor') return readOnly(value);
    return methodOf(source, typeof key === 'string' ? key : value.name, value as Method);
  },
});

function* viewsOf(items: Iterable<unknown>, arePairs: boolean): Generator<unknown> {
  for (const item of items) yield arePairs ? (item as unknown[]).map(readOnly) : readOnly(item);
}

const COLLECTION = withMethods<Map<unknown, unknown> | Set<unknown>>((source, name, method) => {
  if (CHANGES_COLLECTION.test(name)) return refuse;
  if (name === 'get' || name === 'has') return (key) => readOnly(method.call(source, sourceOf(key)));
  if (name === 'keys' || name === 'values' || name === 'entries')
    return () => viewsOf(source[name](), name === 'entries');
  const view = readOnly(source) as Iterable<[unknown, unknown]>;
  if (name === 'forEach')
    return (visit, that) =>
      source.forEach((value, key) => void (visit as Method).call(that, readOnly(value), readOnly(key), view));
  return (...args) => method.apply(kindOf(source) === 'map' ? new Map(view) : new Set(view), args);
});

const BYTES = withMethods<ArrayBufferView>((source, name, method) => {
  if (CHANGES_BYTES.test(name)) return refuse;
  return (...args) => {
    // The first argument of `copy` is its target.
    if (name === 'copy' && sources.has(args[0] as object)) refuse();
    const result = method.apply(source, args.map(sourceOf));
    return ArrayBuffer.isView(result) && result.buffer === source.buffer ? readOnly(result) : result;
  };
});

const DATE_SETTERS = Object.fromEntries(
  Object.getOwnPropertyNames(Date.prototype)
    .filter((name) => name.startsWith('set'))
    .map((name) => [name, { value: refuse }]),
);

function viewOf(source: object): object {
  const kind = kindOf(source);
  // A real date, because `new Date(proxy)` would lose the milliseconds.
  if (kind === 'date') return Object.defineProperties(new Date(0), DATE_SETTERS);
  if (kind === 'map' || kind === 'set') return new Proxy(source as Set<unknown>, COLLECTION);
  if (kind === 'bytes') return new Proxy(source as ArrayBufferView, BYTES);
  if (kind === 'other' && !canChange(source)) return source;
  if (!Object.isFrozen(source)) return new Proxy(source, PLAIN);
  // A proxy of a frozen object would have to return the objects in it as they are.
  const thawed = Array.isArray(source) ? [] : Object.create(Object.getPrototypeOf(source));
  for (const [key, value] of Object.entries(source)) setOwn(thawed, key, value);
  return new Proxy(thawed, PLAIN);
}

/** Returns the view of a value. One object always has the same view, so `indexOf` and `===` work. */
export function readOnly<T>(value: T): T {
  if (typeof value !== 'object' || value === null || sources.has(value)) return value;
  // Only a typed array can change it, and `new Uint8Array(proxy)` would be empty.
  if (isArrayBuffer(value)) return value.slice(0) as T;
  let view = views.get(value);
  if (view === undefined) {
    view = viewOf(value);
    views.set(value, view);
    if (view !== value) sources.set(view, value);
  }
  if (view instanceof Date) Date.prototype.setTime.call(view, (value as unknown as Date).getTime());
  return view as T;
}
