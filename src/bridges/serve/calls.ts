import { AsyncLocalStorage } from 'node:async_hooks';
import { isPromise } from '../../core/platform/listeners.ts';
import { tracing } from '../../core/platform/node/tracing.ts';
import type { Pid } from '../../core/term/identifiers.ts';
import { fromTerm, toTerm } from '../../core/term/json.ts';
import type { Tuple } from '../../core/term/tuple.ts';
import { Call } from './call.ts';
import { describeError } from './errors.ts';
import type { Modules, UserFunction } from './modules.ts';
import type { Pipe } from './pipe.ts';
import { Flag, To } from './protocol.ts';
import { partsOf } from './stream.ts';

/** `{Function, Flags, Caller, Trace}`, as `protocol.ts` explains. */
export type CallTerm = Tuple<readonly [name: string, flags: number, caller: Pid, trace?: string]>;

const ABORT_GRACE_MS = 1_000;
/** A call that takes longer is reported to Elixir. If the caller has ended, Elixir then cancels the call. */
const LONG_MS = 1_000;

/** Runs the calls that Elixir sends. A result that is no promise is written at once, without a `Call`. */
export class Calls {
  readonly #pipe: Pipe;
  readonly #modules: Modules;
  readonly #running = new Map<string, Call>();
  /**
   * Knows to which call a piece of code belongs. Undefined until the user's code asks for this, because it
   * makes all promises slower.
   */
  #context: AsyncLocalStorage<Call> | undefined;

  #tracing: ReturnType<typeof tracing> | undefined;
  readonly #log: (error: unknown) => void;

  /** @param log - gets the errors of calls whose callers do not wait for the result */
  constructor(pipe: Pipe, modules: Modules, log: (error: unknown) => void) {
    this.#pipe = pipe;
    this.#modules = modules;
    this.#log = log;
  }

  /** @param readArgs - must be called before this method returns */
  call(ref: Buffer, { elements: [name, flags, caller, trace] }: CallTerm, readArgs: () => unknown[]): void {
    const fn = this.#modules.known(name);
    if (fn === undefined || flags > Flag.TERMS || trace !== undefined || this.#context !== undefined) {
      void this.#run(new Call(Uint8Array.from(ref), name, caller), fn, readArgs, flags, trace);
      return;
    }
    const isJson = (flags & Flag.TERMS) === 0;
    try {
      const args = readArgs();
      const result = fn(...(isJson ? (fromTerm(args) as unknown[]) : args));
      if (isPromise(result))
        void this.#finish(new Call(Uint8Array.from(ref), name, caller), result, isJson ? toTerm : same);
      else this.#pipe.send(To.RESULT, ref, isJson ? toTerm(result) : result);
    } catch (error) {
      this.#pipe.send(To.ERROR, ref, describeError(error));
    }
  }

  cancel(ref: Buffer): void {
    const key = keyOf(ref);
    const call = this.#running.get(key);
    if (call === undefined) return;
    call.abort();
    setTimeout(() => {
      if (this.#running.get(key) === call && this.#running.delete(key))
        this.#pipe.send(To.ABANDONED, call.ref);
    }, ABORT_GRACE_MS).unref();
  }

  reportLong(): void {
    const before = performance.now() - LONG_MS;
    for (const call of this.#running.values()) {
      if (call.isReported || call.sinceMs > before) continue;
      call.isReported = true;
      this.#pipe.send(To.LONG, call.ref);
    }
  }

  more(ref: Buffer, chunks: number): void {
    this.#running.get(keyOf(ref))?.more(chunks);
  }

  /** Returns the call to which the running code belongs. */
  current(): Call | undefined {
    this.#context ??= new AsyncLocalStorage();
    return this.#context.getStore();
  }

  /** Runs calls that load a module, send a stream, have no answer, continue a trace, or need a context. */
  async #run(
    call: Call,
    known: UserFunction | undefined,
    readArgs: () => unknown[],
    flags: number,
    trace: string | undefined,
  ): Promise<void> {
    const convert = (flags & Flag.TERMS) === 0 ? toTerm : same;
    const begin = async (): Promise<unknown> => {
      const args = readArgs();
      const given = convert === toTerm ? (fromTerm(args) as unknown[]) : args;
      const fn = known ?? (await this.#modules.find(call.name));
      // A Node.js stream emits its error in the next tick. If the function runs in a microtask, `#stream`
      // reads the stream before that.
      if ((flags & Flag.STREAM) !== 0) await undefined;
      if (call.isAborted) throw new Error('the caller is no longer waiting');
      const run =
        trace === undefined ? () => fn(...given) : await this.#traced(call.name, trace, () => fn(...given));
      return this.#context === undefined ? run() : this.#context.run(call, run);
    };
    await this.#finish(call, begin(), convert, flags);
  }

  /** Runs a function in an OpenTelemetry span below the caller's, if the user's program has OpenTelemetry. */
  async #traced(name: string, trace: string, run: () => unknown): Promise<() => unknown> {
    this.#tracing ??= tracing(() => this.#modules.require('@opentelemetry/api'));
    const traces = await this.#tracing;
    const parent = traces?.fromText(trace);
    if (traces === undefined || parent === undefined) return run;
    const [actor = '', method = ''] = name.split('\0');
    return () =>
      traces.handle(parent, { node: `process ${process.pid}`, actor, method: method || 'default' }, run);
  }

  async #finish(
    call: Call,
    pending: unknown,
    convert: (value: unknown) => unknown,
    flags = 0,
  ): Promise<void> {
    const key = keyOf(call.ref);
    this.#running.set(key, call);
    let kind: number = To.RESULT;
    let value: unknown = null;
    try {
      const result = await pending;
      if ((flags & Flag.STREAM) !== 0) await this.#stream(call, result, convert);
      else if ((flags & Flag.CAST) === 0) value = convert(result);
    } catch (error) {
      if ((flags & Flag.CAST) !== 0) this.#log(error);
      kind = To.ERROR;
      value = describeError(error);
    }
    // If the call is not in the map any more, it was abandoned, and Elixir expects no answer.
    if (!this.#running.delete(key)) return;
    try {
      this.#pipe.send(kind, call.ref, value);
    } catch (error) {
      this.#pipe.send(To.ERROR, call.ref, describeError(error));
    }
  }

  async #stream(call: Call, result: unknown, convert: (value: unknown) => unknown): Promise<void> {
    const parts = partsOf(result);
    const close = (): void =>
      void parts.close(call.signal.reason).catch((error) => {
        if (error !== call.signal.reason) this.#log(error);
      });
    if (call.isAborted) return close();
    call.signal.addEventListener('abort', close);
    for (;;) {
      // Read before the wait for credit: only then does a Node.js stream have a listener for its errors.
      const next = await parts.next();
      if (next.done === true) return;
      await call.accepted();
      if (call.isAborted) return;
      try {
        this.#pipe.send(To.CHUNK, call.ref, convert(next.value));
      } catch (error) {
        call.abort();
        throw error;
      }
    }
  }
}

const same = (value: unknown): unknown => value;

const keyOf = (ref: Uint8Array): string => Buffer.from(ref).toString('latin1');
