import type { LinkState } from '../dashboard/messages.ts';
import type { LinkFault, NodeFacts } from '../dashboard/recorded-run.ts';
import { shortName } from './text.ts';

const TEXTS = { cut: 'cut', held: 'messages wait' } as const;

type Condition = NonNullable<LinkState['condition']>;

interface NamedNode extends Pick<NodeFacts, 'peers'> {
  readonly name: string;
}

/** Returns the links that at least one of their nodes sees as connected, and those that are cut or held. */
export function linksOfRun(nodes: readonly NamedNode[], faults: readonly LinkFault[]): readonly LinkState[] {
  return nodes.flatMap((a, index) =>
    nodes.slice(index + 1).flatMap((b): LinkState[] => {
      const seers = [a, b].filter(({ peers }) => peers.includes(a.name) || peers.includes(b.name));
      const between = faults.filter(
        ({ from, to }) => (from === a.name && to === b.name) || (from === b.name && to === a.name),
      );
      const isConnected = seers.length > 0;
      const condition = { ...conditionOf(seers, between), isConnected };
      if (!isConnected && !['cut', 'held'].includes(condition.kind)) return [];
      return [{ from: a.name, to: b.name, bytesPerSecond: 0, unsentBytes: 0, condition }];
    }),
  );
}

function conditionOf(
  seers: readonly NamedNode[],
  faults: readonly LinkFault[],
): Omit<Condition, 'isConnected'> {
  for (const kind of ['cut', 'held'] as const) {
    const found = faults.filter((fault) => fault.kind === kind);
    if (found.length > 0)
      return {
        kind,
        text: found.length === 1 ? `${TEXTS[kind]} to ${shortName(found[0]!.to)}` : TEXTS[kind],
      };
  }
  if (seers.length === 1) return { kind: 'half', text: `only ${shortName(seers[0]!.name)} is connected` };
  const settings = [...new Set(faults.map((fault) => fault.settings ?? ''))].join(', ');
  return settings === '' ? { kind: 'fine', text: '' } : { kind: 'changed', text: settings };
}
