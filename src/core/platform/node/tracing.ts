/**
 * Traces of OpenTelemetry. Its API package is an optional dependency: programs that record traces have
 * installed it.
 */
import type * as OpenTelemetry from '@opentelemetry/api';
import { isError, messageOf, nameOf } from '../../errors.ts';
import { isPromise } from '../listeners.ts';
import type { TraceContext, TracedHandler, TracedStep, Tracing } from '../tracing.ts';

type Context = OpenTelemetry.Context;

/** W3C Trace Context: version, trace, span and flags. */
const TRACEPARENT = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/;

/** @param load - loads the package from the program's folder, if Beamish itself is installed elsewhere */
export async function tracing(load?: () => unknown): Promise<Tracing | undefined> {
  try {
    if (load !== undefined) return new OpenTelemetryTracing(load() as typeof OpenTelemetry);
    // The import is inside of `try`, so that bundlers accept it if the package is not installed.
    return new OpenTelemetryTracing(await import('@opentelemetry/api'));
  } catch {
    return undefined;
  }
}

class OpenTelemetryTracing implements Tracing {
  readonly #api: typeof OpenTelemetry;
  readonly #tracer: OpenTelemetry.Tracer;
  // Each call and each turn of the scheduler uses these two. Reading them from the module is slower.
  readonly #context: OpenTelemetry.ContextAPI;
  readonly #root: Context;

  constructor(api: typeof OpenTelemetry) {
    this.#api = api;
    this.#context = api.context;
    this.#root = api.ROOT_CONTEXT;
    // The tracer starts no spans until the program has registered an SDK, which may happen later.
    this.#tracer = api.trace.getTracer('beamish');
  }

  active(): TraceContext | undefined {
    const context = this.#context.active();
    return context === this.#root ? undefined : this.#withSpan(context);
  }

  #withSpan(context: Context): Context | undefined {
    const span = this.#api.trace.getSpanContext(context);
    return span !== undefined && this.#api.isSpanContextValid(span) ? context : undefined;
  }

  handle(parent: TraceContext, { node, actor, key, method }: TracedHandler, run: () => unknown): unknown {
    const name = `${actor}/${method}`;
    const attributes = {
      'rpc.system.name': 'beamish',
      'rpc.method': name,
      'beamish.node': node,
      ...(key !== undefined && { 'beamish.entity': actor, 'beamish.key': key }),
    };
    return this.#inSpan(parent, name, { kind: this.#api.SpanKind.SERVER, attributes }, run);
  }

  /** A browser can make up any number of methods, so the name has none. */
  browserCall<T>({ node, actor, method }: TracedHandler, run: () => T): T {
    const attributes = { 'rpc.system.name': 'beamish', 'rpc.method': method, 'beamish.node': node };
    const options = { kind: this.#api.SpanKind.SERVER, attributes };
    return this.#inSpan(this.#root, `browser ${actor}`, options, run) as T;
  }

  step(parent: string | undefined, traced: TracedStep, run: () => Promise<unknown>): Promise<unknown> {
    const { node, entity, key, task, step, attempt } = traced;
    const attributes = {
      'beamish.node': node,
      'beamish.entity': entity,
      'beamish.key': key,
      'beamish.task': task,
      'beamish.step': step,
      'beamish.attempt': attempt,
    };
    const context = (parent === undefined ? undefined : this.fromText(parent)) ?? this.#root;
    return this.#inSpan(context, `${entity}/${task}/${step}`, { attributes }, run) as Promise<unknown>;
  }

  #inSpan(
    parent: TraceContext,
    name: string,
    options: OpenTelemetry.SpanOptions,
    run: () => unknown,
  ): unknown {
    const { context, trace, SpanStatusCode } = this.#api;
    const span = this.#tracer.startSpan(name, options, parent as Context);
    // Without an SDK, no span has an id.
    if (!this.#api.isSpanContextValid(span.spanContext())) return run();
    const end = (value: unknown): unknown => {
      span.end();
      return value;
    };
    const fail = (error: unknown): never => {
      const message = messageOf(error);
      span.recordException(error instanceof Error ? error : message);
      span.setAttribute('error.type', isError(error) ? nameOf(error) : '_OTHER');
      span.setStatus({ code: SpanStatusCode.ERROR, message });
      span.end();
      throw error;
    };
    return context.with(trace.setSpan(parent as Context, span), () => {
      let result: unknown;
      try {
        result = run();
      } catch (error) {
        return fail(error);
      }
      // Some query builders start their query when `then` is called, so this calls it once, inside the span.
      return isPromise(result) ? result.then(end, fail) : end(result);
    });
  }

  within<T>(context: TraceContext, run: () => T): T {
    return this.#context.with(context as Context, run);
  }

  detached<T>(run: () => T): T {
    return this.#context.active() === this.#root ? run() : this.#context.with(this.#root, run);
  }

  /** Returns lines as in an HTTP request's header: `traceparent`, and what the program's propagators add. */
  toText(context: TraceContext): string {
    const { propagation, trace } = this.#api;
    const { traceId, spanId, traceFlags } = trace.getSpanContext(context as Context)!;
    const flags = traceFlags.toString(16).padStart(2, '0');
    const headers: Record<string, string> = { traceparent: `00-${traceId}-${spanId}-${flags}` };
    propagation.inject(context as Context, headers);
    return Object.entries(headers)
      .map(([name, value]) => `${name}:${value}`)
      .join('\n');
  }

  fromText(text: string): TraceContext | undefined {
    const { propagation, trace, ROOT_CONTEXT } = this.#api;
    const headers = Object.fromEntries(
      text.split('\n').map((line) => {
        const colon = line.indexOf(':');
        return [line.slice(0, colon), line.slice(colon + 1)];
      }),
    );
    const [, traceId = '', spanId = '', flags = ''] = TRACEPARENT.exec(headers.traceparent ?? '') ?? [];
    const span = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
    return this.#withSpan(propagation.extract(trace.setSpanContext(ROOT_CONTEXT, span), headers));
  }
}
