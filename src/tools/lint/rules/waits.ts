/** The rule `waits`: waits that do not wait, and work that is dropped or left running. */
import type { Analysis, Check, Findings } from '../analysis.ts';
import { CONTEXT, SELF } from '../names.ts';
import {
  ancestry,
  type Call,
  contains,
  functionAround,
  isCall,
  isDropped,
  isPromiseMethod,
  isUnused,
  type Node,
  nameOf,
  parentOf,
  precedes,
  receiverOf,
} from '../syntax.ts';

const TASK = `${SELF}.task`;

function* awaitedRuns({ source, values }: Analysis): Findings {
  const isRun = (node: Node | string) =>
    isCall(node) && nameOf(node) === 'run' && values.makers(receiverOf(node), TASK).length > 0;
  const message =
    'The result of run() is not a promise, so this code does not wait for the run. Return that result from the method, and move the later code into the task.';
  for (const node of source.all('AwaitExpression')) if (values.of(node).some(isRun)) yield [node, message];
  for (const call of source.calls) {
    if (isPromiseMethod(call) && values.of(receiverOf(call)).some(isRun)) yield [call, message];
    if (values.calls(call, 'Promise.all') && values.items(call.arguments[0]).some(isRun))
      yield [call, message];
  }
}

function isCondition(node: Node): boolean {
  const parent = parentOf(node);
  if (parent?.type === 'UnaryExpression') return parent.operator === '!';
  return !!parent && 'test' in parent && contains(parent.test, node);
}

/** Whether the promise of a call is only dropped or tested, as in `if (until(…))`. */
function isNeverAwaited({ source }: Analysis, call: Call): boolean {
  const parent = parentOf(call);
  const uses = parent?.type === 'VariableDeclarator' ? source.reads(parent.id) : [call];
  return uses.every((use) => isDropped(use) || isCondition(use));
}

/** Whether a call returns the promise of a step, a `call()`, or a scope or helper that pauses. */
function beginsWait({ values, bodies }: Analysis, call: Call): boolean {
  if (bodies.is(call, 'step') || values.calls(receiverOf(call), `${CONTEXT}.call`)) return true;
  if (values.nodes(call).some(bodies.isPause)) return true;
  const isAsync = bodies.isScope(call) || values.functions(call.callee).some((fn) => fn.async);
  return isAsync && bodies.waitsIn(call).some(bodies.isPause);
}

function* unawaitedWaits(analysis: Analysis): Findings {
  const { source, flow, bodies } = analysis;
  for (const call of source.calls.filter((one) => flow.isIn(one, 'body'))) {
    // `void remind()` begins a branch on purpose, whereas `void sleep(…)` does nothing.
    const isForgotten = bodies.isPause(call)
      ? isNeverAwaited(analysis, call)
      : parentOf(call)?.type === 'ExpressionStatement' && beginsWait(analysis, call);
    if (isForgotten)
      yield [
        call,
        'The body goes on without waiting. Write await before this call, or void if that is meant.',
      ];
  }
}

function* unawaitedLoops({ source, values, flow, bodies }: Analysis): Findings {
  for (const call of source.calls) {
    const name = nameOf(call);
    if (name !== 'forEach' && !(name === 'map' && isUnused(call))) continue;
    const isLost = values
      .functions(call.arguments[0])
      .some((fn) =>
        fn.async
          ? flow.isIn(call, 'body', 'step')
          : bodies.waits.some((wait) => values.results(fn).includes(wait)),
      );
    if (isLost)
      yield [
        call.callee,
        `${name}() does not wait for its callbacks. Use for…of, or await Promise.all(items.map(…)).`,
      ];
  }
}

/** Whether earlier code reads the task's status, or tests a state field that the same function sets. */
function isChecked({ source, values, flow, stateWrites }: Analysis, start: Call, task: Call): boolean {
  const fn = functionAround(start);
  const fields = stateWrites.flatMap((write) =>
    'left' in write && contains(fn, write) ? [nameOf(write.left)] : [],
  );
  const checks = source.all('MemberExpression').filter((read) => {
    if (nameOf(read) === 'status' && values.of(read.object).includes(task)) return true;
    return (
      values.isState(read) &&
      nameOf(read) !== '' &&
      fields.includes(nameOf(read)) &&
      ancestry(read).some(isCondition)
    );
  });
  return checks.some((check) =>
    flow.above(check).some((site) => contains(fn, site) && precedes(site, start)),
  );
}

function* droppedStarts(analysis: Analysis): Findings {
  const { source, values, flow } = analysis;
  for (const call of source.calls) {
    if (
      nameOf(call) !== 'start' ||
      call.arguments.length === 0 ||
      !isUnused(call) ||
      flow.isIn(call, 'setup')
    )
      continue;
    for (const task of values.makers(receiverOf(call), TASK))
      if (!values.mayHave(task.arguments[2], 'overlap') && !isChecked(analysis, call, task))
        yield [
          call,
          "During another run, start() drops these arguments. Check its result, or give the task { overlap: 'queue' }, or 'skip' if you mean that.",
        ];
  }
}

function* unscopedBranches({ source, values, flow, bodies }: Analysis): Findings {
  const sends = source.calls.filter((call) => values.calls(call, `${SELF}.outbox`));
  // The steps and calls in a shield wait for the other branches, but an update runs at once.
  const compensations = bodies.recoveries.filter(
    ({ code }) =>
      bodies.waitsIn(code, bodies.isShield).some(bodies.hasEffect) ||
      sends.some((send) => flow.runsIn(send, code)),
  );
  for (const call of source.calls) {
    if (!values.calls(call, 'Promise.race', 'Promise.any', 'Promise.all') || !flow.isIn(call, 'body'))
      continue;
    if (!bodies.waitsOf(call).some(bodies.hasEffect)) continue;
    if (values.calls(call, 'Promise.all')) {
      if (compensations.some(({ guarded }) => flow.runsIn(call, guarded, bodies.isScope)))
        yield [
          call.callee,
          'If one branch fails, the others go on during the compensation. Write scope(name, () => Promise.all(…)) inside the try.',
        ];
    } else if (flow.isOutside(call, bodies.isScope))
      yield [
        call.callee,
        'A step or child that loses this race goes on. Begin the race inside scope(name, () => …), or use a scope with a timeout.',
      ];
  }
}

export const waits: readonly Check[] = [
  awaitedRuns,
  unawaitedWaits,
  unawaitedLoops,
  droppedStarts,
  unscopedBranches,
];
