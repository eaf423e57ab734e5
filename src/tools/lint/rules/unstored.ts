/** The rule `unstored`: changes that are never stored. */
import type { Analysis, Check, Findings } from '../analysis.ts';
import { isLog } from '../known-calls.ts';
import { CONTEXT, SELF } from '../names.ts';
import {
  ancestry,
  type Call,
  contains,
  functionAround,
  isCall,
  isDropped,
  isFunction,
  isLoop,
  isPromiseMethod,
  type Node,
  nameOf,
  parentOf,
  precedes,
  receiverOf,
  rootOf,
  unwrap,
} from '../syntax.ts';
import { isCollection, type Write } from '../writes.ts';
import { lostValues } from './lost-values.ts';

/** Whether a variable of the setup is used after the setup has returned. */
function outlivesSetup({ flow }: Analysis, declaration: Node, use: Node): boolean {
  const owner = functionAround(declaration);
  if (!flow.isIn(declaration, 'setup') || flow.isIn(declaration, 'handler', 'body', 'step', 'update'))
    return false;
  return (
    functionAround(use) !== owner && flow.isIn(use, 'handler', 'body', 'step', 'update', 'until', 'commit')
  );
}

/** Whether a write changes data. A connection, a timer or a lazily made value belongs to one process. */
function changesData({ values }: Analysis, { node, object, root }: Write): boolean {
  if (object) return values.of(root).some((value) => isCollection(values, value));
  if (node.type !== 'AssignmentExpression') return true;
  if (node.operator !== '=') return node.operator !== '??=' && node.operator !== '||=';
  const held = values.nodes(root);
  const isData = (value: Node) =>
    isCollection(values, value) || (value.type === 'Literal' && value.value !== null);
  return held.some(isData) || !held.some((value) => isCall(value) || isFunction(value));
}

function* setupVariables(analysis: Analysis): Findings {
  const { source, values, writes } = analysis;
  for (const write of writes) {
    const declaration = source.declaration(write.root);
    if (declaration && outlivesSetup(analysis, declaration, write.node) && changesData(analysis, write))
      yield [
        declaration,
        `Changes to "${nameOf(declaration)}" are lost when the key stops or moves. Make the variable a field of self.state.`,
      ];
  }
  for (const name of source.all('Identifier')) {
    if (!values.isState(name) || source.declaration(name) !== name) continue;
    if (source.reads(name).some((read) => outlivesSetup(analysis, name, read)))
      yield [
        name,
        `"${name.name}" is stale after a rollback, or once its field is replaced. Read through self.state each time.`,
      ];
  }
}

function* changedCopies({ source, values, writes }: Analysis): Findings {
  const isRow = (value: Node) =>
    isCall(value) && nameOf(value) === 'get' && values.makers(receiverOf(value), `${SELF}.table`).length > 0;
  const isPassedOn = (read: Node) => parentOf(read)?.type !== 'MemberExpression';
  for (const { node, object, root } of writes) {
    if (!object || (isCall(node) && !isDropped(node))) continue;
    // The caller of a helper, or the owner of an alias, may store the change.
    const origin = source.initialValue(root) ?? root;
    if (rootOf(origin).type === 'Identifier') continue;
    const reads = source.reads(root).filter((read) => !writes.some((write) => write.root === read));
    const later = reads.filter((read) => mayFollow(node, read, origin));
    if (values.nodes(origin).some(isRow)) {
      const isStored = source.calls.some(
        (call) => !contains(call, node) && later.some((read) => contains(call, read)),
      );
      if (!isStored && !later.some(isPassedOn))
        yield [
          node,
          "A row from get() is a copy, so this change is not stored. Pass the row to the table's set() afterwards.",
        ];
    } else if (later.length === 0 && values.makers(origin, `${CONTEXT}.update`).length > 0)
      yield [
        node,
        'The result of update() is a copy, so this change is not stored. Make the change inside update().',
      ];
  }
}

/** Whether a read may see a write: later in the code, in a function, or in the next round of a loop. */
function mayFollow(write: Node, read: Node, origin: Node): boolean {
  if (precedes(write, read) || functionAround(read) !== functionAround(write)) return true;
  return ancestry(write).some((outer) => isLoop(outer) && contains(outer, read) && !contains(outer, origin));
}

/** Whether a call leaves a change for a time after its handler. */
function defers({ source, values, flow }: Analysis, call: Call, change: Node): boolean {
  const isTimer = values.calls(call, 'setTimeout', 'setInterval', 'timers.setTimeout', 'timers.setInterval');
  if (isTimer) {
    // A handler can wait for its timer with `new Promise(…)`.
    return flow.runsIn(change, call) && !ancestry(call).some((outer) => values.calls(outer, 'Promise'));
  }
  if (!isDropped(call)) return false;
  if (isPromiseMethod(call)) return flow.runsIn(change, call);
  const started = values.functions(nameOf(call) === 'forEach' ? call.arguments[0] : call.callee);
  return started.some((fn) => {
    const pause = fn.async && source.all('AwaitExpression').find((node) => functionAround(node) === fn);
    return (
      pause &&
      (contains(change, pause) ||
        flow.above(change).some((site) => contains(fn, site) && precedes(pause, site)))
    );
  });
}

function* backgroundWork(analysis: Analysis): Findings {
  const { source, values, flow, stateWrites } = analysis;
  const isStart = (call: Call) =>
    nameOf(call) === 'start' && values.makers(receiverOf(call), `${SELF}.task`).length > 0;
  const changes = [
    ...stateWrites,
    ...source.calls.filter((call) => isStart(call) || values.calls(call, `${SELF}.remove`)),
  ];
  // The setup starts its timers again in each process, so these only need a commit.
  const uncommitted = changes.filter((change) => !flow.isIn(change, 'commit'));
  for (const call of source.calls) {
    if (!flow.isIn(call, 'setup', 'handler', 'update')) continue;
    if ((flow.isIn(call, 'setup') ? uncommitted : changes).some((change) => defers(analysis, call, change)))
      yield [
        call,
        'This work changes the entity later, and is lost if the key stops or moves first. Await the work, or use self.alarm() or a task.',
      ];
  }
}

/** Without types, a function of another file may return a promise unless its name speaks against that. */
function mayReturnPromise({ values }: Analysis, call: Call): boolean {
  const helpers = values.functions(call.callee);
  if (helpers.length > 0) return helpers.some((fn) => fn.async);
  const isOfSelf = values.names(rootOf(call.callee)).includes(SELF);
  return !isOfSelf && !isLog(values, call) && !/^(push|set|add|emit|inc|increment)$|Sync$/.test(nameOf(call));
}

function* droppedWorkOfSteps(analysis: Analysis): Findings {
  const { values, bodies } = analysis;
  const steps = bodies.waits.filter((wait) => bodies.is(wait, 'step'));
  for (const { body } of steps.flatMap((step) => values.functions(step.arguments[1]))) {
    const [only, ...others] = body.type === 'BlockStatement' ? body.body : [];
    const call = only?.type === 'ExpressionStatement' ? unwrap(only.expression) : undefined;
    if (others.length === 0 && call?.type === 'CallExpression' && mayReturnPromise(analysis, call))
      yield [
        call,
        'If this call returns a promise, the step is stored as done before its work is, and a failure is not retried. Await or return the call.',
      ];
  }
}

export const unstored: readonly Check[] = [
  setupVariables,
  changedCopies,
  backgroundWork,
  droppedWorkOfSteps,
  ...lostValues,
];
