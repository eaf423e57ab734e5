/** Recognizes entities and tasks by their shape, and helpers for other files by their parameters' types. */
import { CONTEXT, PROJECT, SELF, STATE, UNKNOWN } from './names.ts';
import type { Source } from './source.ts';
import {
  type Call,
  contains,
  type Fn,
  isFunction,
  type Node,
  nameOf,
  parentOf,
  receiverOf,
} from './syntax.ts';
import type { Values } from './values.ts';

/** A file without any of these words has no root. */
export const ROOT_WORDS = /\b(entity|singleton|task|TaskContext|StateSelf)\b/;
export const PRIMITIVES = ['step', 'call', 'update', 'sleep', 'until', 'scope'] as const;

const DEFINERS = ['entity', 'singleton', 'beamish.entity', 'beamish.singleton'];
const MEMBERS_OF_SELF = ['state', 'task', 'table', 'feed', 'outbox'];

/** Whether a function takes one of these members from its first parameter. */
function takesMember(source: Source, { params: [first] }: Fn, names: readonly string[]): boolean {
  if (!first) return false;
  const uses = first.type === 'ObjectPattern' ? first.properties : source.reads(first).map(parentOf);
  return uses.some((use) => use && names.includes(nameOf(use)));
}

function isSelfTask(call: Call): boolean {
  const receiver = receiverOf(call);
  return nameOf(call) === 'task' && !!receiver && nameOf(receiver) === 'self';
}

/** Unlike `ROOT_WORDS`, this ignores comments, strings, local variables and the tasks of other libraries. */
export function mayHaveRoots(source: Source): boolean {
  const isLocal = (node: Node) => /^(Variable|Parameter)$/.test(source.variable(node)?.defs[0]?.type ?? '');
  const namesExport = (node: Node) =>
    nameOf(node) !== 'task' && ROOT_WORDS.test(nameOf(node)) && !isLocal(node);
  return (
    source.calls.some(isSelfTask) ||
    source.all('Identifier', 'MemberExpression', 'Property').some(namesExport)
  );
}

/** Whether a call defines an entity with `state`. Its third argument is then the setup. */
export function definesEntity(source: Source, values: Values, call: Call): boolean {
  const [setup] = values.functions(call.arguments[2]);
  // A file of the project may export Beamish's function again, or an unrelated one of the same name.
  const isDefiner = values.calls(call, `${PROJECT}.entity`, `${PROJECT}.singleton`)
    ? !!setup && takesMember(source, setup, MEMBERS_OF_SELF)
    : values.calls(call, ...DEFINERS);
  if (!isDefiner || !values.mayHave(call.arguments[1], 'state')) return false;
  // The options may come from another file, but only an entity without `state` saves itself.
  return !source.calls.some((one) => contains(setup, one) && nameOf(one) === 'onSave');
}

interface Annotated {
  readonly typeAnnotation?: { readonly typeAnnotation: { readonly typeName?: Node } };
}

/** Whether a parameter is declared with a type that Beamish exports. */
export function hasType(values: Values, parameter: Node, type: 'TaskContext' | 'StateSelf'): boolean {
  const names = values.names((parameter as Annotated).typeAnnotation?.typeAnnotation.typeName);
  return names.includes(type) || names.includes(`beamish.${type}`);
}

/** Whether a call is `self.task(name, body)`, with a body that takes a primitive from its parameter. */
const looksLikeTask = (source: Source, values: Values, call: Call): boolean =>
  isSelfTask(call) &&
  values.functions(call.arguments[1]).some((body) => takesMember(source, body, PRIMITIVES));

/** Whether a call defines a task. Its second argument is then the body. */
export const definesTask = (source: Source, values: Values, call: Call): boolean =>
  values.calls(call, `${SELF}.task`) || looksLikeTask(source, values, call);

/** Binds the parameters that receive `self`, the state or the context of a task. */
export function bindRoots(source: Source, values: Values): void {
  for (const call of source.calls) {
    if (definesEntity(source, values, call))
      for (const setup of values.functions(call.arguments[2])) values.bind(setup.params[0], [SELF]);
    if (values.calls(call, `${CONTEXT}.update`))
      for (const change of values.functions(call.arguments[1])) values.bind(change.params[0], [STATE]);
    if (!definesTask(source, values, call)) continue;
    values.bind(receiverOf(call), [SELF]);
    for (const body of values.functions(call.arguments[1]))
      for (const [index, parameter] of body.params.entries())
        values.bind(parameter, [index === 0 ? CONTEXT : UNKNOWN]);
  }
  for (const parameter of source.nodes.filter(isFunction).flatMap((fn) => fn.params)) {
    if (hasType(values, parameter, 'TaskContext')) values.bind(parameter, [CONTEXT]);
    if (hasType(values, parameter, 'StateSelf')) values.bind(parameter, [SELF]);
  }
}
