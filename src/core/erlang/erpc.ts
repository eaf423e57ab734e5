/**
 * Runs exported functions for callers on other nodes, and converts their results to the forms of `erpc` and
 * `rpc`. `spawn-request.ts` receives the calls of `erpc`, and `rex.ts` those of `rpc`.
 */
import { ExitError } from '../errors.ts';
import { describeReason, type ProcessSystem, reasonOf, type Self, UNDEF } from '../process/index.ts';
import { type Atom, atom } from '../term/atom.ts';
import { Ref } from '../term/identifiers.ts';
import { inspectTerm } from '../term/print.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { ErlangError } from './erlang-error.ts';
import type { ExportedFunctions } from './exports.ts';

export const ERPC = atom('erpc');
export const EXECUTE_CALL = atom('execute_call');
/** The module that the command line and the dashboard ask: see `beamish.ts`. */
export const TOOLS = atom('beamish');
const EXECUTE_CAST = atom('execute_cast');
const RETURN = atom('return');
const ERROR = atom('error');
const EXIT = atom('exit');
const THROW = atom('throw');
const EXCEPTION = atom('exception');
const BADARG = atom('badarg');
const BADRPC = atom('badrpc');
const EXIT_TERM = atom('EXIT');
const NORMAL = atom('normal');

const takesCookie = (module: unknown, fn: unknown): boolean =>
  fn === atom('set_cookie') && (module === atom('erlang') || module === atom('Elixir.Node'));

/**
 * How a call ended: with a value, with one of Erlang's three classes of exceptions, or with a `signal`,
 * because its process was killed or the connection was lost.
 */
export type Outcome =
  | { readonly kind: 'return'; readonly value: unknown }
  | { readonly kind: 'throw'; readonly value: unknown }
  | { readonly kind: 'exit'; readonly reason: unknown }
  | { readonly kind: 'error'; readonly reason: unknown; readonly stack: unknown }
  | { readonly kind: 'signal'; readonly reason: unknown };

/**
 * Calls an exported function in the process of `self`. Never rejects. If the function throws, the thrown
 * value decides which class of Erlang's exceptions the caller gets:
 *
 * - an `Error`: `error`, with the reason `{js_error, Name, Message}`
 * - an `ErlangError`: `error`, with its own reason
 * - an `ExitError`, which `self.exit(reason)` throws: `exit`
 * - any other value: `throw`
 */
export async function invoke(
  exports: ExportedFunctions,
  self: Self,
  module: unknown,
  fn: unknown,
  args: unknown,
): Promise<Outcome> {
  const found = exports.find(module, fn);
  // The stack trace becomes an exit reason, which events and the dashboard show.
  const shown = takesCookie(module, fn) ? [args].flat().length : args;
  if (!Array.isArray(args)) {
    const stack = [tuple(atom('erlang'), atom('apply'), [module, fn, shown], [])];
    return { kind: 'error', reason: BADARG, stack };
  }
  if (found === undefined) return { kind: 'error', reason: UNDEF, stack: [tuple(module, fn, shown, [])] };
  try {
    return { kind: 'return', value: await found.apply(self, args) };
  } catch (thrown) {
    if (thrown instanceof ExitError) return { kind: 'exit', reason: thrown.reason };
    // In Erlang, the stack trace of a built-in function shows its arguments.
    if (thrown instanceof ErlangError)
      return { kind: 'error', reason: thrown.reason, stack: [tuple(module, fn, shown, [])] };
    // An Erlang stack trace cannot show JavaScript code, so it has the called function only.
    const stack = [tuple(module, fn, args.length, [])];
    if (!(thrown instanceof Error)) return { kind: 'throw', value: thrown };
    const reason = reasonOf(thrown);
    return { kind: 'error', reason: reason instanceof Tuple ? reason.at(0) : reason, stack };
  }
}

/**
 * To call a function with `erpc`, another node starts a process here that runs a function of the module
 * `erpc`. The exit reason of this process is the answer. `erpcFunction` returns the code of the process, or
 * undefined for any other function. `rpc:call` and `erpc:call` of OTP 23 to 29 work this way.
 *
 * @param failed - is called if a cast (a call that wants no answer) fails, because its caller gets no error
 */
export function erpcFunction(
  exports: ExportedFunctions,
  module: Atom,
  fn: Atom,
  args: readonly unknown[],
  failed: (what: Tuple, reason: unknown) => void,
): ((self: Self) => Promise<unknown>) | undefined {
  if (module !== ERPC) return undefined;
  if (fn === EXECUTE_CALL && args.length === 4) {
    const [ref, m, f, a] = args;
    return async (self) => erpcReason(ref, await invoke(exports, self, m, f, a));
  }
  if (fn === EXECUTE_CAST && args.length === 3) {
    const [m, f, a] = args;
    return async (self) => {
      const outcome = await invoke(exports, self, m, f, a);
      const reason = castReason(outcome);
      if (reason !== NORMAL) failed(tuple(m, f, a), reason);
      return reason;
    };
  }
  return undefined;
}

/**
 * Returns the code for a process that another node starts with any other function, as Elixir's `Node.spawn/4`
 * does. The caller does not get the function's result.
 */
export function spawnedFunction(
  exports: ExportedFunctions,
  mfa: readonly [module: Atom, fn: Atom, args: readonly unknown[]],
  failed: (what: Tuple, reason: unknown) => void,
): (self: Self) => Promise<unknown> {
  return async (self) => {
    const outcome = await invoke(exports, self, ...mfa);
    if (outcome.kind === 'return') return NORMAL;
    const reason = exitReason(outcome);
    if (outcome.kind === 'exit') return reason;
    failed(tuple(...mfa), reason);
    return outcome.kind === 'throw' ? tuple(reason, []) : reason;
  };
}

/** Counts and logs a failed cast, because its caller gets no error. */
export function reportFailedCast(processes: ProcessSystem, [module, fn, args]: Tuple, reason: unknown): void {
  processes.telemetry.count('rpc.failed_cast');
  const arity = Array.isArray(args) ? args.length : '?';
  const called = `${inspectTerm(module)}:${inspectTerm(fn)}`;
  const why = takesCookie(module, fn) ? 'it takes one atom' : describeReason(reason);
  processes.logger.report('RPC_CAST_FAILED', `cast of ${called}/${arity} from another node failed: ${why}`);
}

/** Returns the exit reason of `erpc:execute_call/4`. */
function erpcReason(ref: unknown, outcome: Outcome): unknown {
  switch (outcome.kind) {
    case 'return':
      return tuple(ref, RETURN, outcome.value);
    case 'throw':
      return tuple(ref, THROW, outcome.value);
    case 'exit':
      return tuple(ref, EXIT, outcome.reason);
    case 'error':
      return tuple(ref, ERROR, outcome.reason, outcome.stack);
    case 'signal':
      return outcome.reason;
  }
}

/** Returns the exit reason of `erpc:execute_cast/3`. */
function castReason(outcome: Outcome): unknown {
  switch (outcome.kind) {
    case 'return':
      return NORMAL;
    case 'throw':
      return tuple(tuple(atom('nocatch'), outcome.value), []);
    case 'exit':
    case 'signal':
      return outcome.reason;
    case 'error':
      return tuple(tuple(EXCEPTION, tuple(outcome.reason, outcome.stack)), outcome.stack);
  }
}

/** Reads the exit reason of `erpc:execute_call/4`. Any other reason means a kill or a lost connection. */
export function readErpcReason(ref: Ref, reason: unknown): Outcome {
  if (reason instanceof Tuple && reason.elements[0] instanceof Ref && reason.elements[0].key === ref.key) {
    const [, kind, what, stack] = reason.elements;
    if (kind === RETURN && reason.length === 3) return { kind: 'return', value: what };
    if (kind === THROW && reason.length === 3) return { kind: 'throw', value: what };
    if (kind === EXIT && reason.length === 3) return { kind: 'exit', reason: what };
    if (kind === ERROR && reason.length === 4) return { kind: 'error', reason: what, stack };
    // `{erpc, system_limit}`: the node could not run the function.
    if (kind === ERROR && reason.length === 3) return { kind: 'signal', reason: what };
  }
  return { kind: 'signal', reason };
}

/**
 * Returns the answer of the process `rex` (see `rex.ts`): the returned or thrown value, or
 * `{badrpc, {'EXIT', Reason}}`.
 */
export function rexResult(outcome: Outcome): unknown {
  if (outcome.kind === 'return' || outcome.kind === 'throw') return outcome.value;
  return tuple(BADRPC, tuple(EXIT_TERM, exitReason(outcome)));
}

/** As in Erlang: `{Reason, Stack}` for an error, `{nocatch, Value}` for a throw. */
export function exitReason(outcome: Exclude<Outcome, { kind: 'return' }>): unknown {
  switch (outcome.kind) {
    case 'throw':
      return tuple(atom('nocatch'), outcome.value);
    case 'error':
      return tuple(outcome.reason, outcome.stack);
    case 'exit':
    case 'signal':
      return outcome.reason;
  }
}
