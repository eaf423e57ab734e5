/** More checks of the rule `unstored`: values that the state gets wrongly, or loses again. */
import type { Analysis, Check, Findings } from '../analysis.ts';
import { varies } from '../known-calls.ts';
import { SELF } from '../names.ts';
import { definesEntity } from '../roots.ts';
import { contains, functionAround, type Node, nameOf, parentOf, precedes, unwrap } from '../syntax.ts';

/** Returns the block in which an expression is a statement of its own. */
function blockOf(node: Node): Extract<Node, { type: 'BlockStatement' }> | undefined {
  const statement = parentOf(node);
  const block = statement?.type === 'ExpressionStatement' ? parentOf(statement) : undefined;
  return block?.type === 'BlockStatement' ? block : undefined;
}

function* varyingDefaults({ source, values, flow }: Analysis): Findings {
  const defaults = source.calls
    .filter((call) => definesEntity(source, values, call))
    .flatMap((call) => values.property(call.arguments[1], 'state'));
  for (const call of source.calls)
    if (varies(values, call) && flow.above(call).some((outer) => defaults.includes(outer)))
      yield [
        call,
        'All keys share this default, which is computed once when the program starts. Make the default null, and set the field in a method.',
      ];
}

function isConstant(node: Node): boolean {
  if (node.type === 'ArrayExpression') return node.elements.length === 0;
  if (node.type === 'ObjectExpression') return node.properties.length === 0;
  if (node.type === 'NewExpression') return /^(Map|Set)$/.test(nameOf(node)) && node.arguments.length === 0;
  return node.type === 'Literal';
}

function* resetsInSetup({ source, values, flow, stateWrites }: Analysis): Findings {
  for (const node of stateWrites) {
    if (node.type !== 'AssignmentExpression' || node.operator !== '=' || !isConstant(unwrap(node.right)))
      continue;
    const setup = functionAround(node);
    if (!flow.isSetup(setup) || blockOf(node) !== setup?.body) continue;
    // The setup may have used the old value, or returned early because of it.
    const hasLooked = source.nodes.some(
      (use) =>
        precedes(use, node) &&
        functionAround(use) === setup &&
        values.isState(use) &&
        !stateWrites.some((write) => contains(write, use)),
    );
    if (!hasLooked)
      yield [
        node,
        'The setup runs at each start of the key, so this erases the stored value. Put the default into the option state.',
      ];
  }
}

/** A counter that reaches no stored value may be a metric. */
function* countersOfModule({ source, flow, writes, storedWrites }: Analysis): Findings {
  const isStored = (use: Node): boolean => storedWrites.some((write) => contains(write, use));
  const isStoredByAlias = (use: Node): boolean =>
    source
      .all('VariableDeclarator')
      .some(({ id, init }) => contains(init, use) && source.reads(id).some(isStored));
  for (const { node, object, root } of writes) {
    const counts = node.type === 'UpdateExpression' || ('operator' in node && node.operator === '+=');
    const declaration = counts && !object && flow.isIn(node, 'handler', 'update') && source.declaration(root);
    if (!declaration || functionAround(declaration)) continue;
    if (source.reads(root).some((read) => isStored(read) || isStoredByAlias(read)))
      yield [
        declaration,
        `"${nameOf(root)}" begins again at each restart, and each node has its own. Count in self.state, for example of a singleton.`,
      ];
  }
}

function* changesBeforeThrow({ source, values, flow, storedWrites }: Analysis): Findings {
  const mayCommit = (node: Node): boolean =>
    node.type === 'AwaitExpression' || values.calls(node, `${SELF}.save`);
  const isCaught = (node: Node): boolean =>
    flow
      .above(node)
      .some((outer) => outer.type === 'TryStatement' && !!outer.handler && !contains(outer.handler, node));
  for (const node of storedWrites) {
    const last = blockOf(node)?.body.at(-1);
    if (last?.type !== 'ThrowStatement' || !flow.isIn(node, 'handler') || isCaught(last)) continue;
    const between = source.nodes.filter((one) => precedes(node, one) && precedes(one, last));
    if (!between.some((one) => mayCommit(one) || one.type === 'ReturnStatement'))
      yield [
        node,
        'The throw below undoes this change. Return a result instead of throwing, or write await self.save() before the throw.',
      ];
  }
}

export const lostValues: readonly Check[] = [
  varyingDefaults,
  resetsInSetup,
  countersOfModule,
  changesBeforeThrow,
];
