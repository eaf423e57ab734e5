/** The rule `replay`: code that a replay or a retry would repeat, skip or change. */
import type { Analysis, Check, Findings } from '../analysis.ts';
import { isClock, isLog, isRequest, isTimer, varies } from '../known-calls.ts';
import { CONTEXT, SELF, STATE } from '../names.ts';
import {
  type Call,
  contains,
  functionAround,
  isCall,
  isDropped,
  isPromiseMethod,
  type Node,
  nameOf,
  parentOf,
  receiverOf,
  rootOf,
} from '../syntax.ts';
import { isCollection } from '../writes.ts';

/** Whether a node is in the default of a parameter for which bodies always pass an argument. */
function isUnusedDefault({ source, values, flow }: Analysis, node: Node): boolean {
  const fn = functionAround(node);
  const index =
    fn?.params.findIndex((one) => one.type === 'AssignmentPattern' && contains(one.right, node)) ?? -1;
  if (!fn || index < 0 || flow.isBody(fn)) return false;
  return source.calls
    .filter((call) => values.functions(call.callee).includes(fn) && flow.isIn(call, 'body', 'until'))
    .every((call) => call.arguments.length > index);
}

function* varyingValues(analysis: Analysis): Findings {
  const { source, values, flow } = analysis;
  for (const call of source.calls.filter((one) => varies(values, one))) {
    if (!flow.isOutside(call, (outer) => isLog(values, outer)) || isUnusedDefault(analysis, call)) continue;
    const text = source.text(call);
    if (flow.isIn(call, 'body'))
      yield [
        call,
        `${text} runs in a task's body, and differs in each replay. Write update(name, () => ${text}).`,
      ];
    else if (isClock(values, call) && flow.isIn(call, 'until'))
      yield [
        call,
        'Time alone does not make until() check its condition. Use its option timeout, or sleep().',
      ];
  }
}

function* effects(analysis: Analysis): Findings {
  const { source, values, flow } = analysis;
  for (const call of source.calls.filter((one) => flow.isIn(one, 'body'))) {
    if (isTimer(values, call))
      yield [call, 'Each replay of the body starts this timer again. Write await sleep(name, ms).'];
    else if (values.makers(receiverOf(call), `${SELF}.client`).length > 0)
      yield [
        call,
        'Each replay of the body repeats this call. Write await call(name, Entity(key)).method(…).',
      ];
    else if (
      isRequest(values, call) ||
      (isFloating(call) && !isLog(values, call) && isForeign(analysis, call))
    )
      yield [call, 'Each replay of the body repeats this request. Write await step(name, () => …).'];
  }
}

/** Whether the syntax shows a promise that nobody awaits: `void send()` or `send().catch(…)`. */
function isFloating(call: Call): boolean {
  const parent = parentOf(call);
  if (parent?.type === 'UnaryExpression') return isDropped(call) && isDropped(parent);
  const next = parent?.type === 'MemberExpression' ? parentOf(parent) : undefined;
  return isCall(next) && isPromiseMethod(next) && (isDropped(next) || isFloating(next));
}

/** Whether a call goes to code outside of the file, and that code has no way to begin a step. */
function isForeign({ source, values, flow, bodies }: Analysis, call: Call): boolean {
  const root = rootOf(call.callee);
  const declaration = source.declaration(root);
  if (isPromiseMethod(call) || nameOf(root) === 'console' || values.functions(call.callee).length > 0)
    return false;
  if (declaration && flow.isIn(declaration, 'body')) return false;
  const getsContext = source.nodes.some(
    (node) => contains(call, node) && values.names(node).some((name) => name.startsWith(CONTEXT)),
  );
  return !getsContext && bodies.waitsOf(call).length === 0;
}

function* stateOutsideUpdate({ source, values, flow, stateWrites }: Analysis): Findings {
  for (const node of stateWrites)
    if (flow.isIn(node, 'step'))
      yield [
        node,
        'A step can run twice, so it must not change the state. Return the value, and store it in update().',
      ];
  for (const node of source.all('MemberExpression'))
    if (nameOf(node) === 'state' && values.names(node.object).includes(SELF) && flow.isIn(node, 'body'))
      yield [node, 'A replay of the body would see another state. Write update(name, (state) => …).'];
}

function* skippedAssignments({ source, values, flow, bodies, writes }: Analysis): Findings {
  for (const { node, object, root } of writes) {
    if (!flow.isIn(node, 'step', 'update', 'until') || values.of(object).includes(STATE)) continue;
    // An object belongs to the function that makes it, under whatever name it is changed.
    const [made, ...others] = object ? values.nodes(root) : [];
    // `git.push()` changes no array.
    if (isCall(node) && !isDropped(node) && !(made && isCollection(values, made))) continue;
    // In an update, a `push()` on a value of unknown origin may be that of a feed from another file.
    const isUnknown = values.nodes(root).every(({ type }) => /^(Identifier|MemberExpression)$/.test(type));
    if (isCall(node) && isUnknown && nameOf(node) === 'push' && flow.isIn(node, 'update')) continue;
    const isShared = made && (isCollection(values, made) || !flow.isIn(made, 'body'));
    const home = isShared && others.length === 0 ? made : source.declaration(root);
    if (!home || !flow.isIn(home, 'body')) continue;
    const owner = functionAround(home);
    const recorded = flow
      .above(node, (outer) => outer === owner)
      .find((outer) => bodies.is(outer, 'step', 'update', 'until'));
    // The attempts of one step may share a variable that nothing else reads.
    if (!recorded || source.reads(root).every((read) => contains(recorded, read))) continue;
    yield [
      node,
      `A replay skips this function, so "${source.text(root)}" stays unchanged. Return the value, and assign it in the body.`,
    ];
  }
}

export const replay: readonly Check[] = [varyingValues, effects, stateOutsideUpdate, skippedAssignments];
