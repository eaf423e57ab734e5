/** Questions about the syntax tree that need no knowledge of variables. */
import type { CallExpression, Function as Fn, Node } from 'estree';

/** `Call` includes `new`. */
export type { CallExpression as Call, Fn, Node };

/** Nodes that pass on the value of their `expression`. */
const WRAPPER = /^(TS(As|NonNull|Satisfies|Instantiation)|Chain|Parenthesized)Expression$|^TSTypeAssertion$/;

export const isFunction = (node: Node | string | undefined): node is Fn =>
  typeof node === 'object' && /^(Arrow)?Function(Expression|Declaration)$/.test(node.type);

export const isCall = (node: Node | string | undefined): node is CallExpression =>
  typeof node === 'object' && (node.type === 'CallExpression' || node.type === 'NewExpression');

export const unwrap = (node: Node): Node =>
  WRAPPER.test(node.type) ? unwrap((node as { expression: Node }).expression) : node;

/** Returns the parent, and skips type assertions. */
export function parentOf(node: Node): Node | undefined {
  const parent = (node as { parent?: Node | null }).parent ?? undefined;
  return parent && WRAPPER.test(parent.type) ? parentOf(parent) : parent;
}

/** Returns the node and all nodes around it, the innermost first. */
export function ancestry(node: Node): Node[] {
  const nodes: Node[] = [];
  for (let next: Node | undefined = node; next; next = parentOf(next)) nodes.push(next);
  return nodes;
}

export const functionAround = (node: Node): Fn | undefined => ancestry(node).slice(1).find(isFunction);

const rangeOf = (node: Node) => node.range as [start: number, end: number];

export const contains = (outer: Node | null | undefined, node: Node): boolean =>
  !!outer && rangeOf(outer)[0] <= rangeOf(node)[0] && rangeOf(node)[1] <= rangeOf(outer)[1];

export const precedes = (first: Node, second: Node): boolean => rangeOf(first)[1] <= rangeOf(second)[0];

/** Returns `b` for `b`, `a.b`, `a['b']`, `a.b()` and the property `b: 1`. Other nodes have the name `''`. */
export function nameOf(wrapped: Node): string {
  const node = unwrap(wrapped);
  if (node.type === 'Identifier') return node.name;
  if (node.type === 'Literal') return String(node.value);
  if (isCall(node)) return nameOf(node.callee);
  if (node.type !== 'MemberExpression' && node.type !== 'Property') return '';
  const key = node.type === 'Property' ? node.key : node.property;
  return node.computed && key.type !== 'Literal' ? '' : nameOf(key);
}

/** Returns `a.b` for `a.b.c()`. */
export function receiverOf(call: CallExpression): Node | undefined {
  const callee = unwrap(call.callee);
  return callee.type === 'MemberExpression' ? unwrap(callee.object) : undefined;
}

/** Returns `a` for `a.b.c`. */
export function rootOf(wrapped: Node): Node {
  const node = unwrap(wrapped);
  return node.type === 'MemberExpression' ? rootOf(node.object) : node;
}

export const isPromiseMethod = (call: CallExpression): boolean => /^(then|catch|finally)$/.test(nameOf(call));

export const isAwaited = (node: Node): boolean => parentOf(node)?.type === 'AwaitExpression';

/** Whether nothing uses or awaits the value of an expression. */
export function isDropped(node: Node): boolean {
  const parent = parentOf(node);
  if (parent?.type === 'UnaryExpression') return parent.operator === 'void';
  if (parent?.type === 'LogicalExpression') return contains(parent.right, node) && isDropped(parent);
  if (parent?.type === 'ConditionalExpression') return !contains(parent.test, node) && isDropped(parent);
  return parent?.type === 'ExpressionStatement';
}

/** Whether a value is dropped, with or without `await`. */
export const isUnused = (node: Node): boolean => isDropped(isAwaited(node) ? (parentOf(node) as Node) : node);

export const isReturned = (node: Node): boolean =>
  /^(ReturnStatement|ArrowFunctionExpression)$/.test(parentOf(node)?.type ?? '');

export const isLoop = (node: Node): boolean => /^(For|While|DoWhile)/.test(node.type);
