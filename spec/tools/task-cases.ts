/** Entities with tasks in each status, for the tests of the command line and the dashboard. */
import { expect } from 'vitest';
import { entity, type Node, ReplyError, singleton, TaskCancelledError } from '../../src/index.ts';

const DAY_MS = 86_400_000;
export const HOSTILE = '<img src=x onerror=alert(1)>\x1b[2J\n\u202e$(id)\'"';

/** What `place` makes of an order while the bank is down. */
const STATUSES = {
  stuck: 'stuck',
  backoff: 'waiting',
  waiting: 'waiting',
  running: 'running',
  failed: 'failed',
  done: 'done',
} as const;
export type Plan = keyof typeof STATUSES;

export function shopOf() {
  const world = {
    isBankUp: false,
    error: 'the bank is down',
    starts: [] as string[],
    refunds: [] as string[],
  };
  const Order = entity('order', { state: { isPaid: false } }, (self, key) => {
    world.starts.push(key);
    const fulfil = self.task(
      'fulfil',
      async ({ step, update, until }, plan: Plan, _card: string, steps: number) => {
        if (plan === 'done') return;
        await step('reserve', () => ({ token: 'secret-result' }));
        for (let i = 1; i <= steps; i++) update('count', () => i);
        const charge = ({ signal }: { readonly signal: AbortSignal }): unknown => {
          if (plan === 'running')
            return new Promise((resolve) => signal.addEventListener('abort', () => resolve(0)));
          if (plan === 'failed') throw new ReplyError('card declined');
          if (plan !== 'waiting' && !world.isBankUp) throw new Error(world.error);
          return 'charged';
        };
        try {
          await step(
            'charge',
            charge,
            plan === 'backoff' ? { backoff: DAY_MS, maxBackoff: DAY_MS } : { retries: 1, backoff: 1 },
          );
          await until('payment', ({ isPaid }) => isPaid, { timeout: 3 * DAY_MS });
        } catch (error) {
          if (error instanceof TaskCancelledError) await step('refund', () => void world.refunds.push(key));
          throw error;
        }
      },
    );
    const remind = self.task('remind', ({ sleep }) => sleep('a week', 7 * DAY_MS));
    return {
      place: (plan: Plan, steps: number) => fulfil.start(plan, 'secret-card', steps),
      remind: () => remind.start(),
      status: () => fulfil.status,
    };
  });
  const Report = singleton('report', { state: {} }, (self) => {
    const write = self.task('write', () => Promise.reject(new Error('no paper')));
    return { start: () => write.start(), status: () => write.status };
  });
  const Plain = entity('plain', () => ({}));

  /** Resolves when each order has got as far as its plan lets it. */
  async function place(node: Node, plans: Readonly<Record<string, Plan>>, steps = 0): Promise<void> {
    const one = async ([key, plan]: [string, Plan]): Promise<void> => {
      await node.client(Order(key)).place(plan, steps);
      const read = async () =>
        (await node.rpc<object[]>(node.name, 'beamish', 'taskTimelines', ['order', key, 0]))[0];
      const step = plan === 'waiting' ? 'payment' : plan === 'done' ? undefined : 'charge';
      await expect.poll(read, SOON).toMatchObject({ status: STATUSES[plan], step });
    };
    await Promise.all(Object.entries(plans).map(one));
  }
  return { world, Order, Report, entities: [Order, Report, Plain], place };
}

export const SOON = { interval: 10, timeout: 60_000 };
