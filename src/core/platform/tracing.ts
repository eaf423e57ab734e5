/**
 * A trace shows the steps (spans) of one request, also on several nodes. A context is the current span, with
 * the data that the program has attached to it. Only `Tracing` can read it.
 */
export type TraceContext = object;

export interface TracedHandler {
  readonly node: string;
  readonly actor: string;
  /** Of an entity. */
  readonly key?: string | undefined;
  readonly method: string;
}

export interface TracedStep {
  readonly node: string;
  readonly entity: string;
  readonly key: string;
  readonly task: string;
  readonly step: string;
  readonly attempt: number;
}

/** Continues the caller's trace in the handler of a call. `node/tracing.ts` uses OpenTelemetry. */
export interface Tracing {
  /** Returns the context of the calling code, or undefined if no span is active. */
  active(): TraceContext | undefined;
  /** Calls `run` in a new span below `parent`, and returns its result. The span ends when that is settled. */
  handle(parent: TraceContext, handler: TracedHandler, run: () => unknown): unknown;
  /** Calls `run` in a span that begins a trace. */
  browserCall<T>(call: TracedHandler, run: () => T): T;
  /** Calls `run` in a new span. @param parent - from `toText`. Without it, the span begins a trace */
  step(parent: string | undefined, step: TracedStep, run: () => Promise<unknown>): Promise<unknown>;
  /** Calls `run` in the span of a context. */
  within<T>(context: TraceContext, run: () => T): T;
  /** Calls `run` outside of all spans. */
  detached<T>(run: () => T): T;
  toText(context: TraceContext): string;
  /** Returns undefined if the text has no span. */
  fromText(text: string): TraceContext | undefined;
}
