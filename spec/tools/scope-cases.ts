/** Runs that stand in scopes, for the tests of the command line and the dashboard. */
import {
  entity,
  memory,
  type Node,
  type NodeOptions,
  ReplyError,
  type TaskContext,
} from '../../src/index.ts';
import type { Nodes } from '../support/nodes.ts';

const HOUR = 3_600_000;
const fail = (): never => {
  throw new Error('down');
};
const refuse = (): never => {
  throw new ReplyError('full');
};

/** Its bookings hang until the test ends. */
let endBooking = (): void => {};
const Hotel = entity('hotel', { state: {} }, () => ({
  ping() {},
  book: () => new Promise<void>((resolve) => (endBooking = resolve)),
}));

const BODIES = {
  late: ({ scope, until }) =>
    scope('trip', () => scope('undo', () => until('back', () => false), { shield: true }), { timeout: 1 }),
  asking: ({ call }) =>
    call('room', Hotel('ritz'), { timeout: 300, retries: 0, onExhausted: 'throw' }).book(),
  nested: ({ scope, sleep }) =>
    scope('trip', () => scope('book', () => sleep('rest', 50 * HOUR), { timeout: 20 * HOUR }), {
      timeout: 12 * HOUR,
    }),
  shielded: ({ scope, until }) =>
    scope('trip', () => scope('undo', () => until('back', () => false), { shield: true }), {
      timeout: 12 * HOUR,
    }),
  exhausted: ({ scope, step }) =>
    scope('room', () => step('room', fail, { retries: 0 }), { timeout: 12 * HOUR }),
  buggy: ({ scope, step }) => scope('book', () => step('room', () => {}).then(fail), { timeout: 12 * HOUR }),
  closing: ({ scope, sleep, until }) =>
    Promise.race([scope('undo', () => until('back', () => false), { shield: true }), sleep('first', 1)]),
  ended: async ({ scope, step, until }) => {
    await scope('book', () => step('room', refuse)).catch(() => {});
    await scope('book', () => until('offer', () => false), { timeout: 1 }).catch(() => {});
    await until('end', () => false);
  },
} satisfies Record<string, (context: TaskContext<object>) => Promise<unknown>>;

/** The key chooses the body. */
const Trip = entity('trip', { state: {} }, (self, key) => {
  const task = self.task('plan', async (context) => void (await BODIES[key as keyof typeof BODIES](context)));
  return { start: () => task.start() };
});

/** Starts a node with one run of each body. */
export async function nodeWithTrips(nodes: Nodes, options: NodeOptions = {}): Promise<Node> {
  const node = await nodes.start({ entities: [Trip, Hotel], storage: memory(), ...options });
  nodes.atEnd(() => endBooking());
  await node.client(Hotel('ritz')).ping();
  for (const key of Object.keys(BODIES)) await node.client(Trip(key)).start();
  return node;
}
