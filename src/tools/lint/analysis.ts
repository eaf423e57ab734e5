import { Bodies } from './bodies.ts';
import { Flow } from './flow.ts';
import { SELF } from './names.ts';
import { bindRoots, mayHaveRoots, ROOT_WORDS } from './roots.ts';
import { Source, type SourceCode } from './source.ts';
import { type Node, nameOf, receiverOf } from './syntax.ts';
import { Values } from './values.ts';
import { findWrites, type Write } from './writes.ts';

/** All that the rules know about a file. */
export interface Analysis {
  readonly source: Source;
  readonly values: Values;
  readonly flow: Flow;
  readonly bodies: Bodies;
  readonly writes: readonly Write[];
  readonly stateWrites: readonly Node[];
  /** The writes to the state and to tables. */
  readonly storedWrites: readonly Node[];
}

export type Findings = Iterable<[node: Node, message: string]>;

/** Finds one kind of mistake. A rule is a list of checks. */
export type Check = (analysis: Analysis) => Findings;

/** Skips files without roots, because the analysis of a large bundle takes many seconds. */
export function analyse(code: SourceCode): Analysis | undefined {
  if (!ROOT_WORDS.test(code.text)) return undefined;
  const source = new Source(code);
  if (!mayHaveRoots(source)) return undefined;
  const values = new Values(source, (known) => bindRoots(source, known));
  const flow = new Flow(source, values);
  const writes = findWrites(source, values);
  const stateWrites = writes
    .filter(
      ({ node, object }) =>
        object && (values.isState(object) || ('left' in node && values.isState(node.left))),
    )
    .map(({ node }) => node);
  const rowWrites = source.calls.filter(
    (one) =>
      /^(set|delete|clear)$/.test(nameOf(one)) && values.makers(receiverOf(one), `${SELF}.table`).length > 0,
  );
  const bodies = new Bodies(source, values, flow);
  return { source, values, flow, bodies, writes, stateWrites, storedWrites: [...stateWrites, ...rowWrites] };
}
