/** The rule `once`: calls to other keys that a crash can repeat, or leave half done. */
import type { Analysis, Check, Findings } from '../analysis.ts';
import { SELF } from '../names.ts';
import {
  ancestry,
  type Call,
  contains,
  functionAround,
  isCall,
  type Node,
  nameOf,
  precedes,
  receiverOf,
} from '../syntax.ts';

/** Whether one call of a function can run `first`, and then `second`. */
function leadsTo(first: Node, second: Node): boolean {
  if (!precedes(first, second) || functionAround(first) !== functionAround(second)) return false;
  return !ancestry(first).some((outer) => {
    if (outer.type === 'IfStatement')
      return contains(outer.consequent, first) && contains(outer.alternate, second);
    if (contains(outer, second)) return false;
    if (outer.type === 'SwitchCase') return true;
    const last = outer.type === 'BlockStatement' ? outer.body.at(-1) : outer;
    return last?.type === 'ReturnStatement' || last?.type === 'ThrowStatement';
  });
}

function followsUnsavedChange({ source, values, flow, storedWrites }: Analysis, call: Call): boolean {
  const sitesOf = (node: Node) =>
    flow.above(node).filter((site) => (site === node || isCall(site)) && flow.isIn(site, 'handler'));
  const isBefore = (first: Node, second: Node) =>
    sitesOf(first).some((one) => sitesOf(second).some((other) => leadsTo(one, other)));
  const saves = source.calls.filter((one) => values.calls(one, `${SELF}.save`) && isBefore(one, call));
  return storedWrites.some(
    (change) => isBefore(change, call) && !saves.some((save) => isBefore(change, save)),
  );
}

/** A node can come from anywhere, so this goes by the form `node.client(Account(key))`. */
const isClientOfNode = ({ arguments: [address], callee }: Call): boolean =>
  nameOf(callee) === 'client' &&
  isCall(address) &&
  address.type === 'CallExpression' &&
  /^[A-Z]/.test(nameOf(address));

function* repeatableCalls(analysis: Analysis): Findings {
  const { source, values, flow } = analysis;
  const hasKey = ({ arguments: args }: Call) =>
    args.length > 1 && values.mayHave(args.at(-1), 'idempotencyKey');
  for (const call of source.calls) {
    const makers = values.nodes(receiverOf(call)).filter(isCall);
    if (makers.filter((one) => values.calls(one, `${SELF}.client`) || isClientOfNode(one)).every(hasKey))
      continue;
    if (flow.isIn(call, 'step'))
      yield [
        call,
        'A step can run twice, and then repeats this call. Replace the step with call(name, Entity(key)).method(…).',
      ];
    else if (followsUnsavedChange(analysis, call))
      yield [
        call,
        "The other key commits this call even if the handler's earlier change is lost. Use self.outbox(), or a task with call().",
      ];
  }
}

export const once: readonly Check[] = [repeatableCalls];
