/** The two forms in which an actor knows the caller of a method, and what a stream needs to know of them. */
import { isIterated } from '../inbox.ts';
import { type CallContext, inContext } from '../platform/call-context.ts';
import { currentScope, type Scope } from '../platform/scope.ts';
import type { TraceContext } from '../platform/tracing.ts';
import { PendingCall, type Process, RESUMES } from '../process/index.ts';
import type { Deadline } from '../process/overload.ts';
import type { Pid } from '../term/identifiers.ts';

export type Asker = PendingCall | TermCaller;

/** A caller that sends a `$gen_call` tuple, not a `PendingCall`. It gets `{Tag, Reply}` as a message. */
export class TermCaller {
  readonly pid: Pid;
  readonly tag: unknown;
  readonly trace: TraceContext | undefined;
  readonly context: CallContext | undefined;
  deadline: Deadline | undefined = undefined;
  isDeferred = false;
  settled = false;

  constructor(pid: Pid, tag: unknown, trace: TraceContext | undefined, context: CallContext | undefined) {
    this.context = context;
    this.pid = pid;
    this.tag = tag;
    this.trace = trace;
  }
}

const scopes = new WeakMap<Asker, Scope>();

/** Remembers the stores with which a method begins: its context, and what `aroundCall` has set. */
export function rememberScope(caller: Asker): void {
  scopes.set(caller, currentScope());
}

/** Returns a function that runs code with the stores and the trace of a call, whoever calls it. */
export function withinCall(process: Process, caller: Asker): <T>(run: () => T) => T {
  const { trace, context } = caller;
  const scope = scopes.get(caller);
  return (run) => {
    const traced = trace === undefined ? run : () => process.system.tracing!.within(trace, run);
    return scope === undefined ? process.ownScope.run(() => inContext(context, traced)) : scope.run(traced);
  };
}

/**
 * A caller on this node that awaits an object such as a `Readable` gets the object itself, with all its
 * methods. Generators and feeds are always streams.
 */
export function staysAsItIs({ system }: Process, caller: Asker, value: object): boolean {
  if (!(caller instanceof PendingCall) || caller.options?.relays === true || isIterated(caller.promise))
    return false;
  const isGenerator = Object.prototype.toString.call(value) === '[object AsyncGenerator]';
  return system.encodeLocal === undefined && !isGenerator && !(RESUMES in value);
}
