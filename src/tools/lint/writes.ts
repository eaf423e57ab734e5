/** Finds the assignments of a file, and its calls that change an array, a map or a set. */
import { SELF } from './names.ts';
import type { Source } from './source.ts';
import { type Call, isCall, isDropped, type Node, nameOf, receiverOf, rootOf, unwrap } from './syntax.ts';
import type { Value, Values } from './values.ts';

export interface Write {
  readonly node: Node;
  /** `a.b` in `a.b.c = 1` and in `a.b.push(1)`. An assignment to a variable has no object. */
  readonly object: Node | undefined;
  /** `a` in those examples, and in `a = 1`. */
  readonly root: Node;
}

/** Whether a value is plain data that the file makes, and not a client, a table or a feed. */
export const isCollection = (values: Values, value: Value): boolean =>
  typeof value !== 'string' &&
  (/^(Array|Object)Expression$/.test(value.type) || values.calls(value, 'Map', 'Set', 'Array'));

export function findWrites(source: Source, values: Values): Write[] {
  return source.nodes.flatMap((node): Write[] => {
    if (isCall(node)) {
      const object = changedBy(values, node);
      return object ? [{ node, object, root: rootOf(object) }] : [];
    }
    return targetsOf(node).map((target) => ({
      node,
      object: target.type === 'MemberExpression' ? target.object : undefined,
      root: rootOf(target),
    }));
  });
}

function changedBy(values: Values, call: Call): Node | undefined {
  if (values.calls(call, 'Object.assign')) return call.arguments[0];
  if (values.functions(call.callee).length > 0) return undefined;
  const name = nameOf(call);
  const receiver = receiverOf(call);
  if (values.makers(receiver, `${SELF}.feed`).length > 0) return undefined;
  if (/^(push|pop|shift|unshift|splice)$/.test(name)) return receiver;
  if (/^(sort|reverse|fill)$/.test(name) && isDropped(call)) return receiver;
  // Clients of databases have methods with these names too.
  const isData = values.isState(receiver) || values.of(receiver).some((value) => isCollection(values, value));
  return isData && /^(set|add|delete|clear)$/.test(name) ? receiver : undefined;
}

function targetsOf(node: Node): Node[] {
  if (node.type === 'AssignmentExpression') return leavesOf(node.left);
  const isChange =
    node.type === 'UpdateExpression' || (node.type === 'UnaryExpression' && node.operator === 'delete');
  return isChange ? leavesOf(node.argument) : [];
}

function leavesOf(pattern: Node | null): Node[] {
  if (!pattern) return [];
  if (pattern.type === 'ArrayPattern') return pattern.elements.flatMap(leavesOf);
  if (pattern.type === 'ObjectPattern') return pattern.properties.flatMap(leavesOf);
  if (pattern.type === 'Property') return leavesOf(pattern.value);
  if (pattern.type === 'AssignmentPattern') return leavesOf(pattern.left);
  return [unwrap(pattern.type === 'RestElement' ? pattern.argument : pattern)];
}
