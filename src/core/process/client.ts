import { isPlain } from '../checks.ts';
import { iterable } from '../inbox.ts';
import { type Destination, describeDestination, isDestination } from './destination.ts';
import { type ClientOptions, checkClientOptions } from './options.ts';

type CallMethod = (
  to: Destination,
  method: string,
  args: readonly unknown[],
  options: ClientOptions | undefined,
) => Promise<unknown>;

/**
 * `JSON.stringify`, loggers and database drivers call these methods of any object, and the methods of
 * `Object.prototype`. They do not await the result.
 */
const CALLED_BY_LIBRARIES: ReadonlySet<string> = new Set(['toJSON', 'toBSON', 'toPostgres']);

/** `console.log` reads this method from the target of the proxy, and calls it with the client. */
const TARGET: object = Object.create(null, {
  [Symbol.for('nodejs.util.inspect.custom')]: {
    value(this: { readonly [Symbol.toPrimitive]?: unknown }) {
      // With the option `showProxy`, `this` is the target.
      return this[Symbol.toPrimitive] === undefined ? 'client' : String(this);
    },
  },
});

/** In `client(Room)` and `client(Counter, options)`, the first argument is `to`: the error must name it. */
const beginsWithActor = ([first, ...rest]: readonly unknown[]): boolean =>
  !isDestination(first) &&
  (isDestination(rest[0]) || (typeof first !== 'function' && rest.length > 0 && !isPlain(rest[0])));

/**
 * Makes an object whose methods call the methods of a process.
 * @param args - `(to, options)` or `(actor, to, options)`
 */
export function makeClient(args: readonly unknown[], call: CallMethod): object {
  const hasActor = beginsWithActor(args);
  const [to, given] = (hasActor ? args.slice(1) : args) as [Destination, ClientOptions | undefined];
  if (given !== undefined) checkClientOptions(to, given);
  const actor = hasActor ? (args[0] as { name?: unknown } | undefined)?.name : undefined;
  const options = typeof actor === 'string' ? { ...given, actor } : given;
  const methods = new Map<string, (...callArgs: unknown[]) => PromiseLike<unknown>>();
  // A pool has no address.
  const describe = (): string => `client of ${to === '' ? 'a pool' : describeDestination(to)}`;
  return new Proxy(Object.create(TARGET), {
    get(_target, key) {
      if (key === Symbol.toPrimitive) return describe;
      // A client has no `then`. So `await` does not take it for a promise, and an async function can return
      // it. Jest compares any object with an `asymmetricMatch` by calling that.
      if (typeof key !== 'string' || key === 'then' || key === 'asymmetricMatch') return undefined;
      let method = methods.get(key);
      if (method === undefined) {
        method =
          key in Object.prototype || CALLED_BY_LIBRARIES.has(key)
            ? (...callArgs) => new CallOnAwait(describe(), () => call(to, key, callArgs, options))
            : (...callArgs) => iterable(call(to, key, callArgs, options));
        methods.set(key, method);
      }
      return method;
    },
  });
}

/** A call that begins when it is awaited. Otherwise the object only describes the client, also as JSON. */
class CallOnAwait implements Promise<unknown> {
  readonly beamish: string;
  readonly #begin: () => Promise<unknown>;
  #result: Promise<unknown> | undefined = undefined;

  constructor(client: string, begin: () => Promise<unknown>) {
    this.beamish = client;
    this.#begin = begin;
  }

  get [Symbol.toStringTag](): string {
    return 'Promise';
  }

  toString(): string {
    return this.beamish;
  }

  // biome-ignore lint/suspicious/noThenProperty: `await` calls it
  then: Promise<unknown>['then'] = (fulfilled, rejected) => this.#started().then(fulfilled, rejected);

  catch: Promise<unknown>['catch'] = (rejected) => this.#started().catch(rejected);

  finally: Promise<unknown>['finally'] = (settled) => this.#started().finally(settled);

  #started(): Promise<unknown> {
    this.#result ??= this.#begin();
    return this.#result;
  }
}
