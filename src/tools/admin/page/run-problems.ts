/** Says in words what was wrong at a moment of a recorded simulation. */
import type { ClusterProcess } from '../../inspect/cluster.ts';
import type { Problem } from '../dashboard/messages.ts';
import type { LinkFault, NodeCondition, NodeFacts } from '../dashboard/recorded-run.ts';
import { countText, LONG_MAILBOX, partsOf } from './text.ts';

const CONDITIONS: Readonly<Partial<Record<NodeCondition, readonly [title: string, text: string]>>> = {
  crashed: [
    'has crashed',
    'The other nodes notice it when its machine closes the connections, or after netTickTime.',
  ],
  paused: ['is paused', 'None of its code runs. Its sockets stay open.'],
  down: ['does not run', 'It was stopped, or could not start.'],
};

const KINDS: Readonly<Record<LinkFault['kind'], readonly [title: string, text: string]>> = {
  cut: ['The network is cut', 'Datagrams are lost. Connections break after netTickTime.'],
  held: ['The network holds everything back', 'What was sent arrives later, in the same order.'],
  changed: ['The network has other settings', ''],
};

interface NamedNode extends NodeFacts {
  readonly name: string;
}

export function problemsOfRun(
  nodes: readonly NamedNode[],
  faults: readonly LinkFault[],
  mailboxes: readonly ClusterProcess[],
): readonly Problem[] {
  return [
    ...nodes.flatMap(({ name, condition }) => {
      const [title, text] = CONDITIONS[condition] ?? [];
      return title === undefined ? [] : [{ title: `${name} ${title}`, text: text! }];
    }),
    ...(['cut', 'held', 'changed'] as const).flatMap((kind) =>
      faultProblems(faults.filter((fault) => fault.kind === kind)),
    ),
    ...missing(nodes, faults),
    ...unknown(nodes),
    ...mailboxes
      .filter(({ mailbox }) => mailbox >= LONG_MAILBOX)
      .map(({ node, pid, name, actor, mailbox }) => ({
        title: `The mailbox of ${name ?? actor} is long`,
        text: `${countText(mailbox)} messages wait on ${node}.`,
        process: { node, pid },
      })),
  ];
}

/**
 * Puts nodes with the same faults together, so that a partition of many links is one problem:
 * `… is cut between c and a, b`.
 */
function faultProblems(faults: readonly LinkFault[]): readonly Problem[] {
  const targets = new Map<string, string[]>();
  for (const { from, to, settings = '' } of faults) {
    const key = `${from}\n${settings}`;
    targets.set(key, [...(targets.get(key) ?? []), partsOf(to)[0]]);
  }
  const groups = new Map<string, string[]>();
  for (const [key, to] of targets) {
    const [from = '', settings] = key.split('\n');
    const group = `${to.sort().join(', ')}\n${settings}`;
    groups.set(group, [...(groups.get(group) ?? []), partsOf(from)[0]]);
  }
  const sides = [...groups].map(([group, from]) => {
    const [to = '', settings = ''] = group.split('\n');
    return { from: from.sort().join(', '), to, settings };
  });
  const [title, text] = KINDS[faults[0]?.kind ?? 'cut'];
  return sides.flatMap(({ from, to, settings }, index) => {
    const back = sides.findIndex(
      (side) => side.from === to && side.to === from && side.settings === settings,
    );
    if (back >= 0 && back < index) return [];
    const [one, other] = [from, to].sort((a, b) => a.length - b.length || (a < b ? -1 : 1));
    const where = back < 0 ? `from ${from} to ${to}` : `between ${one} and ${other}`;
    return [{ title: `${title} ${where}`, text: settings === '' ? text : `${settings}.` }];
  });
}

/** Nodes that could be connected, and are not. */
function missing(nodes: readonly NamedNode[], faults: readonly LinkFault[]): readonly Problem[] {
  const running = nodes.filter(({ condition, isProgram }) => condition === 'up' && !isProgram);
  const isOpen = (a: string, b: string): boolean =>
    !faults.some(
      ({ from, to, kind }) => kind !== 'changed' && ((from === a && to === b) || (from === b && to === a)),
    );
  return running.flatMap((a, index) =>
    running.slice(index + 1).flatMap((b) => {
      const aSees = a.peers.includes(b.name);
      const bSees = b.peers.includes(a.name);
      if ((aSees && bSees) || !isOpen(a.name, b.name)) return [];
      const title = `${a.name} and ${b.name} are not connected`;
      if (!aSees && !bSees) return [{ title, text: 'The network between them is open.' }];
      const [seer, other] = aSees ? [a, b] : [b, a];
      return [{ title, text: `${seer.name} still has a connection that ${other.name} does not know.` }];
    }),
  );
}

/** A node must know the names and the group members of the nodes that it is connected to. */
function unknown(nodes: readonly NamedNode[]): readonly Problem[] {
  const running = nodes.filter(({ condition }) => condition === 'up');
  const missing = new Map<string, string[]>();
  for (const home of running)
    for (const node of running) {
      if (!home.peers.includes(node.name) || !node.peers.includes(home.name)) continue;
      const known = new Set(registeredAt(home.name, node));
      for (const text of registeredAt(home.name, home))
        if (!known.has(text)) missing.set(text, [...(missing.get(text) ?? []), node.name]);
    }
  return [...missing].map(([text, names]) => ({
    title: `${names.join(' and ')} ${names.length === 1 ? 'does' : 'do'} not know ${text}`,
    text: 'The node that it belongs to is connected, and should have told it.',
  }));
}

/** What a node knows about the processes of the node `home`. */
const registeredAt = (home: string, { names, groups }: NamedNode): readonly string[] => [
  ...names
    .filter(({ node }) => node === home)
    .map(({ name, pid }) => `the global name ${name} of ${pid} on ${home}`),
  ...groups.flatMap(({ group, members }) =>
    members
      .filter(({ node }) => node === home)
      .map(({ pid }) => `that ${pid} on ${home} is in the group ${group}`),
  ),
];
