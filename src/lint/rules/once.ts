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

function followsUnsavedChange({ source, values, flow, stateWrites }: Analysis, call: Call): boolean {
  const sitesOf = (node: Node) =>
    flow.above(node).filter((site) => (site === node || isCall(site)) && flow.isIn(site, 'handler'));
  const isBefore = (first: Node, second: Node) =>
    sitesOf(first).some((one) => sitesOf(second).some((other) => leadsTo(one, other)));
  const rowWrites = source.calls.filter(
    (one) =>
      /^(set|delete|clear)$/.test(nameOf(one)) && values.makers(receiverOf(one), `${SELF}.table`).length > 0,
  );
  const saves = source.calls.filter((one) => values.calls(one, `${SELF}.save`) && isBefore(one, call));
  return [...stateWrites, ...rowWrites].some(
    (change) => isBefore(change, call) && !saves.some((save) => isBefore(change, save)),
  );
}

function* repeatableCalls(analysis: Analysis): Findings {
  const { source, values, flow } = analysis;
  const hasKey = ({ arguments: args }: Call) =>
    args.length > 1 && values.mayHave(args.at(-1), 'idempotencyKey');
  for (const call of source.calls) {
    if (values.makers(receiverOf(call), `${SELF}.client`).every(hasKey)) continue;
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
