import { afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { createMachine } from 'xstate';
import { actor, child, type Node, statechart, supervisor } from '../../../src/index.ts';
import type { MessageBatch, TracedMessage } from '../../../src/tools/admin/dashboard/messages.ts';
import { apiUrl, buildDashboard, eventsOf, httpRequest, tokenOf } from '../../support/dashboard.ts';
import { Nodes } from '../../support/nodes.ts';

export const Stock = actor('stock', (_self, apples: number = 10) => ({
  apples,
  add(count: number, { twice = false } = {}) {
    this.apples += twice ? 2 * count : count;
    return this.apples;
  },
  sell() {
    throw new Error('sold out');
  },
}));
export const Shop = supervisor('shop', { intensity: 0 }, () => [
  child(Stock, [], { name: 'stock' }),
  child(Stock, [], { id: 'once', name: 'once', restart: 'temporary' }),
]);
export const Order = statechart(
  'order',
  createMachine({
    id: 'order',
    context: { item: 'tea' },
    initial: 'open',
    on: { cancel: '.cancelled' },
    states: {
      open: { on: { pay: 'paid' }, after: { 86400000: 'cancelled' } },
      paid: { initial: 'packing', states: { packing: { on: { pack: 'sent' } }, sent: {} } },
      cancelled: { type: 'final' },
    },
  }),
);

export let nodes: Nodes;
export interface Outcome {
  readonly status: number | undefined;
  readonly answer?: string;
  readonly pid?: string;
  readonly error?: string;
}

export async function change(
  node: Node,
  action: string,
  wish: object | string,
  headers: Readonly<Record<string, string>> = {},
): Promise<Outcome> {
  const { status, text } = await httpRequest(
    new URL(`api/${action}`, node.adminUrl),
    { 'x-beamish-token': tokenOf(node), ...headers },
    typeof wish === 'string' ? wish : JSON.stringify(wish),
  );
  return { status, ...(JSON.parse(text) as object) };
}

/** The first node has the dashboard. The second one runs the supervisor `shop` with the process `stock`. */
export async function pair(): Promise<[Node, Node]> {
  const depot = await nodes.named('depot');
  await depot.client(Shop, depot.spawn(Shop)).whichChildren();
  const office = await nodes.named('office', { admin: { write: true } });
  await office.connect(depot.name);
  return [office, depot];
}

export const changesIn = (log: Nodes['log']): string[] =>
  log
    .filter(({ level, message }) => level === 'info' && message.startsWith('the dashboard'))
    .map(({ message }) => message);

export type Place = { readonly node: string; readonly pid: string };

export interface Followed {
  readonly messages: readonly TracedMessage[];
  readonly skipped: number;
  /** Why the server sends no more messages. */
  readonly end?: string;
}

/** Follows the messages of a process until `isEnough` returns true, or until the server says why there are no more. */
export async function feed(
  node: Node,
  process: Place,
  isEnough: (followed: Followed) => boolean = () => false,
): Promise<Followed> {
  let followed: Followed = { messages: [], skipped: 0 };
  for await (const event of eventsOf(apiUrl(node, 'messages', { ...process }))) {
    const [, isEnd, data = ''] = /^(event: end\n)?data: (.*)$/.exec(event) ?? [];
    if (isEnd) return { ...followed, end: JSON.parse(data) as string };
    const batch = JSON.parse(data) as MessageBatch;
    expect(batch.messages.length).toBeLessThanOrEqual(100);
    followed = {
      messages: [...followed.messages, ...batch.messages],
      skipped: followed.skipped + batch.skipped,
    };
    if (isEnough(followed)) return followed;
  }
  throw new Error('the server has closed the connection');
}

/** Registers the hooks of a spec file. */
export function setUp(): void {
  beforeAll(buildDashboard);
  beforeEach(async () => {
    nodes = await Nodes.open();
  });
  afterEach(() => nodes.close());
}
