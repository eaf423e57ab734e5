/** The rule `errors`: error handling that a cancellation or a stored error defeats. */
import type { Analysis, Check, Findings } from '../analysis.ts';
import type { Recovery } from '../bodies.ts';
import { Caught, mentionsCancellation } from '../caught.ts';
import {
  ancestry,
  type Call,
  contains,
  functionAround,
  isCall,
  isDropped,
  isLoop,
  type Node,
  nameOf,
  precedes,
  receiverOf,
  rootOf,
} from '../syntax.ts';

/** The classes of Beamish and of JavaScript that a body can catch. */
const KNOWN_CLASS =
  /^(Beamish|Reply|TaskCancelled|StepFailed|Aggregate|Syntax|Type|Range|URI)?Error$|^Object$/;

/** Returns the calls in a recovery that wait outside of shields, themselves or in a helper. */
function unshieldedCalls({ flow, bodies }: Analysis, { code }: Recovery): Call[] {
  const isInside = (node: Node) => isCall(node) && contains(code, node);
  return bodies
    .waitsIn(code, bodies.isShield)
    .flatMap((wait) => flow.above(wait, isInside).filter(isInside).filter(isCall))
    .filter((call) => flow.isOutside(call, bodies.isShield));
}

/** A `catch` that lets cancellations pass, and goes on after other errors, is a fallback and not cleanup. */
function isCleanup(analysis: Analysis, { kind, code }: Recovery, call: Call): boolean {
  const { source, bodies } = analysis;
  const isLast = !source.calls.some((later) => contains(code, later) && precedes(call, later));
  if (isLast && bodies.isPause(call)) return false;
  if (kind === 'finally') return true;
  if (new Caught(analysis, code, 'other').endings(code).every((end) => end === 'throw')) return true;
  const cancellation = new Caught(analysis, code, 'cancellation');
  return cancellation.reaches(call) && !cancellation.hasOpaqueTest();
}

/**
 * Outside of scopes and parallel branches, `cancel()` throws only once. So cleanup there needs no shield if
 * it runs only after a cancellation, or if a cancellation makes it run again.
 */
function outlastsCancellation(analysis: Analysis, recovery: Recovery, call: Call): boolean {
  const { values, flow, bodies } = analysis;
  const isBranch = (node: Node) =>
    isCall(node) && (nameOf(node) === 'map' || values.names(receiverOf(node)).includes('Promise'));
  if (flow.above(recovery.node).some((outer) => bodies.isScope(outer) || isBranch(outer))) return false;
  const follows = ({ kind, code }: Recovery, wait: Call) =>
    kind === 'catch' && contains(code, wait) && !new Caught(analysis, code, 'other').reaches(wait);
  const repeats = (inner: Recovery) =>
    contains(inner.guarded, call) && unshieldedCalls(analysis, inner).some((wait) => follows(inner, wait));
  return bodies.recoveries.some(
    (other) => follows(other, call) || (contains(recovery.code, other.node) && repeats(other)),
  );
}

function* unshieldedCleanup(analysis: Analysis): Findings {
  for (const recovery of analysis.bodies.recoveries) {
    const first = unshieldedCalls(analysis, recovery).find(
      (call) => isCleanup(analysis, recovery, call) && !outlastsCancellation(analysis, recovery, call),
    );
    if (first)
      yield [
        first,
        'A cancellation can cut this cleanup short. Put all of the cleanup into scope(name, () => …, { shield: true }).',
      ];
  }
}

function swallowsCancellation(analysis: Analysis, { node, code }: Recovery): boolean {
  const { source, values, flow, bodies } = analysis;
  const caught = new Caught(analysis, code, 'cancellation');
  if (mentionsCancellation(analysis, code)) return false;
  const endings = caught.endings(code);
  if (endings.includes('throw') && caught.hasOpaqueTest()) return false;
  const isThrownLater = source
    .all('ThrowStatement')
    .some((later) => precedes(code, later) && values.of(later.argument).includes(code));
  if (isThrownLater) return false;
  const goesOn = endings.filter((end) => end !== 'throw');
  if (goesOn.length === 0) return false;
  const body = functionAround(code);
  if (!flow.isBody(body)) return true;

  // A body may end in its `catch`: with `return`, or after a compensation that nothing follows.
  const isLastCompensation =
    bodies.waitsIn(code).some(bodies.isShield) &&
    !ancestry(node).some((outer) => isLoop(outer) && contains(body, outer)) &&
    !source.calls.some((call) => contains(body, call) && precedes(node, call));
  return !isLastCompensation && goesOn.some((end) => end !== 'return');
}

function* swallowedCancellations(analysis: Analysis): Findings {
  const { source, values, flow, bodies } = analysis;
  // A scope throws its cancellation, whatever its function catches.
  const isExposed = (node: Node) =>
    flow.isOutside(node, bodies.isScope) && bodies.waitsOf(node, bodies.isShield).length > 0;
  for (const recovery of bodies.recoveries) {
    const { kind, node, guarded, code } = recovery;
    if (
      kind === 'catch' &&
      !isDropped(node) &&
      isExposed(guarded) &&
      swallowsCancellation(analysis, recovery)
    )
      yield [
        code,
        "This catch swallows a cancellation, so the run goes on. After its cleanup, if it has any, write: if (error.code === 'TaskCancelledError') throw error.",
      ];
  }
  for (const call of source.calls) {
    if (!values.calls(call, 'Promise.allSettled') || !flow.isIn(call, 'body') || !isExposed(call)) continue;
    const fn = functionAround(call) as Node;
    const rethrows = source
      .all('ThrowStatement')
      .some((node) => contains(fn, node) && nameOf(node.argument) === 'reason');
    if (!rethrows && !mentionsCancellation(analysis, fn))
      yield [
        call.callee,
        'Promise.allSettled() swallows a cancellation, so the run goes on. Write scope(name, () => Promise.allSettled(…)).',
      ];
  }
}

/** Whether the body's own code may throw a class. Such an error is not stored, and so keeps its class. */
function bodyMayThrow({ source, values, flow, bodies }: Analysis, guarded: Node, type: Node): boolean {
  const isImported = values.nodes(type).length === 0;
  return source.calls.some((call) => {
    if (!flow.isIn(call, 'body') || !flow.runsIn(call, guarded, bodies.hasEffect)) return false;
    if (call.type === 'NewExpression') return nameOf(call) === nameOf(type);
    const declaration = source.declaration(rootOf(call.callee));
    return (
      isImported &&
      !!declaration &&
      !functionAround(declaration) &&
      values.functions(call.callee).length === 0
    );
  });
}

function* ownClasses(analysis: Analysis): Findings {
  const { source, values, bodies } = analysis;
  for (const test of source.all('BinaryExpression')) {
    if (test.operator !== 'instanceof' || KNOWN_CLASS.test(nameOf(test.right))) continue;
    if (values.names(test.right).some((name) => name.startsWith('beamish.'))) continue;
    const errors = values.of(rootOf(test.left));
    if (
      bodies.recoveries.some(
        ({ code, guarded }) => errors.includes(code) && !bodyMayThrow(analysis, guarded, test.right),
      )
    )
      yield [
        test,
        `The error of a step or a call is never an instance of ${source.text(test.right)}. Throw a ReplyError with a code, and compare error.code.`,
      ];
  }
}

export const errors: readonly Check[] = [unshieldedCleanup, swallowedCancellations, ownClasses];
