/** Mistakes that would lose work in silence, each beside the correct code that looks like it. */
import { describe, expect, it } from 'vitest';
import { entity, ReplyError } from '../../../../src/index.ts';
import { explore } from '../../../../src/testing/index.ts';
import { type Any, DAY, MINUTE, type Program, SECOND, world } from './world.ts';

const LOGGED = { nodeOptions: {} };
const line = (pattern: RegExp) => expect.stringMatching(pattern);
const refuse = () => Promise.reject(new ReplyError('no funds'));

/** Returns the status after a minute, and the log. */
async function outcomeOf(program: Program, options = {}) {
  using w = await world(program, { ...LOGGED, ...options });
  await w.call('start');
  await w.advance(MINUTE);
  return [(await w.look()).status, ...w.lines];
}

describe('a wait without await', () => {
  it.each<[string, Program]>([
    ['until', ({ until }) => until('grace', () => false)],
    ['sleep', ({ sleep }) => sleep('grace', DAY)],
    ['sleep', ({ sleep }) => sleep('grace', 1)],
  ])('is logged: %s %#', async (kind, wait) => {
    const program: Program = async (context) => {
      await context.step('charge', refuse).catch(() => {});
      wait(context);
      await context.sleep('other', SECOND);
    };
    expect(await outcomeOf(program)).toEqual(['done', line(RegExp(`for "grace". Write await ${kind}`))]);
  });

  it('is no mistake if it is awaited later, loses a race, or an error comes between', async () => {
    const program: Program = async ({ sleep, step, until }) => {
      try {
        const skipped = sleep('skipped', DAY);
        await step('charge', refuse);
        await skipped;
      } catch {}
      const early = sleep('early', 1);
      await Promise.race([sleep('winner', SECOND), until('loser', () => false)]);
      return early;
    };
    expect(await outcomeOf(program)).toEqual(['done']);
  });
});

describe('a timestamp as a duration', () => {
  const timeOf = ({ update, self }: Any) => update('due', () => self.state.now + DAY);

  it.each<[string, Program]>([
    ['sleep', (context) => context.sleep('wait', timeOf(context))],
    ['until', (context) => context.until('wait', () => false, { timeout: timeOf(context) })],
    ['scope', (context) => context.scope('wait', async () => {}, { timeout: timeOf(context) })],
  ])('makes the run stuck until a deploy corrects it: %s', async (kind, program) => {
    using w = await world(program, LOGGED);
    await w.call('set', 'now', w.cluster.clock.wallMs());
    await w.call('start');
    await w.advance(SECOND);
    expect((await w.look()).status).toBe('stuck');
    expect(w.lines).toEqual([line(RegExp(`${kind}\\(\\) takes a duration, and "wait".*Subtract`))]);
    await w.deploy(({ sleep }) => sleep('wait', SECOND));
    await w.look();
    await w.advance(MINUTE);
    expect((await w.look()).status).toBe('done');
  });

  it('differs from a long wait', async () => {
    const program: Program = ({ sleep }) =>
      Promise.all([0, 10, 30, 100, Infinity].map((years) => sleep('long', years * 365 * DAY)));
    expect(await outcomeOf(program)).toEqual(['waiting']);
  });
});

describe('a skipped start beside a healthy run', () => {
  it('is logged if it comes from the run itself', async () => {
    let main: Any;
    using w = await world(
      ({ update, sleep }) => update('again', () => main.start()) || sleep('rest', 0),
      LOGGED,
    );
    await w.run((_, task) => {
      main = task;
      task.start();
    });
    await w.advance(SECOND);
    expect(w.lines).toEqual([line(/is skipped.*overlap: 'queue'.*\[TASK_START_BLOCKED\]/)]);
  });
});

describe('a child that the end of its parent cancels', () => {
  const Refund = entity('refund', { state: {} }, (self, id) => {
    const refund = self.task('refund', async ({ sleep }) => {
      await sleep('settle', { bad: SECOND, quick: 5 * SECOND }[id] ?? DAY);
      if (id === 'bad') throw new ReplyError('refused');
    });
    return { refund: () => refund.run() };
  });
  const child = ({ call }: Any, id: string) => call(id, Refund(id)).refund();
  const logOf = async (program: Program) =>
    (await outcomeOf(program, { more: [Refund] })).filter((text) => !text.includes('of refund/'));

  it('is logged if its sibling has failed', async () => {
    const program: Program = (context) =>
      Promise.all([child(context, 'bad'), child(context, 'good')]).catch(() => 'one refused');
    expect(await logOf(program)).toEqual([
      'done',
      line(/"bad".*"good" in refund\/good.*Promise\.allSettled.*\[CHILD_CANCELLED_BY_ERROR\]/),
    ]);
  });

  it('is no mistake if it has lost a race', async () => {
    const program: Program = async (context) => {
      await child(context, 'bad').catch(() => {});
      await Promise.race([child(context, 'good'), context.sleep('limit', SECOND)]);
    };
    expect(await logOf(program)).toEqual(['done']);
  });

  it('is no mistake after Promise.any', async () => {
    const program: Program = async (context) => {
      await Promise.any(['bad', 'quick', 'good'].map((id) => child(context, id)));
    };
    expect(await logOf(program)).toEqual(['done']);
  });
});

it('explore finds an update that writes a variable of the body', { tags: 'slow' }, async () => {
  const exploring = explore(() => {
    const charges = new Set<number>();
    const Invoice = entity('invoice', { state: { price: 500 } }, (self) => {
      const bill = self.task('bill', async ({ update, step }) => {
        let total = 0;
        update('price', (state) => (total = state.price));
        await step('charge', () => void charges.add(total));
      });
      return { bill: () => bill.status === 'idle' && bill.start() };
    });
    return {
      entities: [Invoice],
      client: (node) => node.client(Invoice('1'), { retry: true, timeout: MINUTE }).bill(),
      check: () => void expect([...charges], 'the charges').toEqual([500]),
    };
  });
  await expect(exploring).rejects.toThrow('the charges');
});
