/**
 * The context of a call: values such as the user or a request id, which travel with the call and with all
 * calls that its method makes. Nothing here costs time until a program uses `withContext` or
 * middleware, or a call arrives with a context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { checkPlain, isPlain, wrongOption } from '../checks.ts';
import { shared } from '../copies.ts';
import { messageOf } from '../errors.ts';
import type { Rejections } from './index.ts';
import { currentScope, type Scope } from './scope.ts';
import type { TraceContext, Tracing } from './tracing.ts';

/**
 * The values that travel with a call. To give them types, add them here:
 * `declare module 'beamish' { interface CallContext { readonly user?: string } }`.
 */
export interface CallContext {
  readonly [name: string]: unknown;
}

export const NO_CONTEXT: CallContext = Object.freeze({});

/** The line with the context, in the header of a call. Nodes that do not know it ignore it. */
const LINE = 'beamish-context:';
const MAX_CHARACTERS = 16_384;

const state = shared<{ storage?: AsyncLocalStorage<CallContext | undefined> }>('callContext', () => ({}));

/** A call while it is in `aroundCall`. `base` is its own copy of the caller's context. */
type HookedCall = { readonly base: CallContext; hasAdded: boolean };

const hooked = shared('hookedCalls', () => ({
  /** The call of each context that middleware runs in. */
  calls: new WeakMap<CallContext, HookedCall>(),
  /** For each `next`, the function that finds the context of its call. */
  finders: new WeakMap<object, () => CallContext>(),
}));

const NEXT_IN_OTHER_CONTEXT =
  'next() was called in the async context of other code, as queues do, so it is unknown which values of withContext() belong to this call. Wrap the job in AsyncResource.bind()';

export const activeContext = (): CallContext | undefined => state.storage?.getStore();

/** Calls `run` with exactly this context, or with none. */
export function inContext<T>(context: CallContext | undefined, run: () => T): T {
  if (context === activeContext()) return run();
  state.storage ??= new AsyncLocalStorage();
  return state.storage.run(context, run);
}

/** Returns the current scope without its call context, its span of OpenTelemetry, and its process. */
export function detachedScope(tracing: Tracing | undefined, rejections: Rejections | undefined): Scope {
  const capture = (): Scope => inContext(undefined, () => rejections?.scope(undefined) ?? currentScope());
  return tracing === undefined ? capture() : tracing.detached(capture);
}

/**
 * Calls `run`, and adds values to the context of all calls and casts that it makes, also after an `await`.
 * The methods read them as `self.context`, on any Beamish node, and their own calls carry them on.
 *
 * ```ts
 * import { actor, startNode, withContext } from 'beamish';
 *
 * const Audit = actor('audit', (self) => ({
 *   record: (action: string) => console.log(`${self.context.user} ${action}`),
 * }));
 * const Orders = actor('orders', (self) => ({
 *   cancel: (id: number) => self.client(Audit, 'audit').record(`cancelled order ${id}`),
 * }));
 *
 * const node = await startNode();
 * node.spawn(Audit, [], { name: 'audit' });
 * const orders = node.client(Orders, node.spawn(Orders));
 * await withContext({ user: 'Ada' }, () => orders.cancel(42));
 * await node.stop();
 * ```
 *
 * ```text
 * Ada cancelled order 42
 * ```
 *
 * @param values - are copied as JSON, of at most 16,384 characters
 * @throws OptionsError if the values are too long, or are no JSON
 */
export function withContext<T>(values: CallContext, run: () => T): T {
  const find = hooked.finders.get(run);
  const outer = find ? find() : activeContext();
  const context = contextOf({ ...outer, ...checkPlain('context', values) });
  const call = outer && hooked.calls.get(outer);
  if (call !== undefined) {
    hooked.calls.set(context, call);
    call.hasAdded ||= find === undefined;
  }
  return inContext(context, run);
}

/**
 * Calls middleware with a `next` that never runs with the context of other code. A queue calls `next` from
 * the job before it, and so in that job's context.
 */
export function keepingContext<T>(next: () => T, middleware: (next: () => T) => T): T {
  const sent = activeContext();
  const call: HookedCall = { base: Object.freeze({ ...sent }), hasAdded: false };
  const find = (): CallContext => {
    const found = activeContext();
    const owner = found && hooked.calls.get(found);
    if (owner === call) return found!;
    // No context, or just another caller's: neither the job nor the middleware has added anything.
    if (!call.hasAdded && found === owner?.base) return call.base;
    throw new Error(NEXT_IN_OTHER_CONTEXT);
  };
  const kept = (): T => {
    const own = find();
    // A copy, because what the method adds is not the middleware's.
    return inContext(own === call.base ? sent : Object.freeze({ ...own }), next);
  };
  hooked.calls.set(call.base, call);
  hooked.finders.set(kept, find);
  return inContext(call.base, () => middleware(kept));
}

/** Returns a copy, so that methods see the same values on every node. @throws OptionsError */
export function contextOf(values: CallContext): CallContext {
  let text: string;
  try {
    text = JSON.stringify(values);
  } catch (error) {
    throw wrongOption('context', 'values that JSON can hold', messageOf(error));
  }
  if (text.length > MAX_CHARACTERS)
    throw wrongOption('context', `at most ${MAX_CHARACTERS} characters of JSON`, text.length);
  return frozen(text) as CallContext;
}

/** Many calls share one context, so none may change it. */
const frozen = (text: string): unknown => JSON.parse(text, (_name, value) => Object.freeze(value));

/** Returns the form in which a run of a task stores its context. Undefined if it has no values. */
export const contextText = (context = NO_CONTEXT): string | undefined =>
  Object.keys(context).length === 0 ? undefined : JSON.stringify(context);

export const contextFrom = (text: string | undefined): CallContext | undefined =>
  text === undefined ? undefined : (frozen(text) as CallContext);

/** Returns the lines that go to another node or a worker beside a call. Undefined if there are none. */
export function toHeader(
  tracing: Tracing | undefined,
  trace: TraceContext | undefined,
  context: CallContext | undefined,
): string | undefined {
  const lines = trace && tracing?.toText(trace);
  if (context === undefined) return lines;
  return `${lines === undefined ? '' : `${lines}\n`}${LINE}${JSON.stringify(context)}`;
}

export function contextIn(header: string): CallContext | undefined {
  const last = header.slice(header.lastIndexOf('\n') + 1);
  if (!last.startsWith(LINE)) return undefined;
  try {
    const context = frozen(last.slice(LINE.length));
    return isPlain(context) ? (context as CallContext) : undefined;
  } catch {
    return undefined;
  }
}
