import { messageOf } from '../../core/errors.ts';
import type { Inspector, ProcessRow, Summary } from './index.ts';

export interface ClusterProcess extends ProcessRow {
  readonly node: string;
}

export interface ClusterNode {
  readonly name: string;
  readonly summary: Summary | undefined;
  readonly error: string | undefined;
}

/** The columns by which processes can be sorted, the largest number first. */
export const SORTS = ['mailbox', 'memory', 'restarts'] as const;
export type Sort = (typeof SORTS)[number];

export interface Query {
  /** Whether to include processes that belong to the nodes themselves. */
  readonly all: boolean;
  /** Undefined: the oldest process of each node is the first. */
  readonly sort: Sort | undefined;
  /** Without `sort`, this is the limit of each node. */
  readonly limit: number;
  /** Beamish nodes return only processes whose name, actor or pid contains this text. */
  readonly search?: string;
}

export interface ClusterProcesses {
  readonly total: number;
  readonly rows: readonly ClusterProcess[];
  readonly failed: readonly { readonly node: string; readonly error: string }[];
}

/** Returns `peer` and the nodes that it is connected to. @throws Error if `peer` does not answer */
export async function clusterOf(inspector: Inspector, peer: string): Promise<readonly ClusterNode[]> {
  const first = await inspector.summary(peer);
  const others = first.nodes.filter((name) => name !== inspector.node.name).sort();
  const asked = others.map(async (name): Promise<ClusterNode> => {
    try {
      return { name, summary: await inspector.summary(name), error: undefined };
    } catch (error) {
      return { name, summary: undefined, error: messageOf(error) };
    }
  });
  return [{ name: peer, summary: first, error: undefined }, ...(await Promise.all(asked))];
}

export async function processesOf(
  inspector: Inspector,
  nodes: readonly string[],
  { all, sort, limit, search }: Query,
): Promise<ClusterProcesses> {
  const answers = await Promise.allSettled(
    nodes.map((node) => inspector.processes(node, all, sort ?? '', limit, search)),
  );
  const rows: ClusterProcess[] = [];
  const failed: { node: string; error: string }[] = [];
  let total = 0;
  for (const [index, answer] of answers.entries()) {
    const node = nodes[index]!;
    if (answer.status === 'rejected') failed.push({ node, error: messageOf(answer.reason) });
    else {
      total += answer.value.total;
      // We change the received rows, because copying 10,000 rows would block the event loop for 20 ms.
      for (const row of answer.value.rows) rows.push(Object.assign(row, { node }));
    }
  }
  if (sort === undefined) return { total, rows, failed };
  rows.sort((a, b) => (b[sort] ?? -1) - (a[sort] ?? -1));
  return { total, rows: rows.slice(0, limit), failed };
}
