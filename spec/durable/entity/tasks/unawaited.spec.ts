/** A step that fails while nothing awaits it. */
import { describe, expect, it } from 'vitest';
import { naming } from '../../../support/messages.ts';
import { slowExcept } from '../../../support/slow.ts';
import { beginByOldRules, HOUR, play } from './sagas.ts';
import { type Any, MINUTE, SECOND } from './world.ts';

const forgets = (c: Any) => void c.refuse('pay', SECOND);

it.each<[string, (c: Any) => unknown]>([
  ['a step', forgets],
  ['a step in a scope', (c) => c.scope('s', () => forgets(c))],
  ['a scope', (c) => c.scope('pay', () => c.refuse('card', SECOND)) && c.sleep('rest', MINUTE)],
  ['a step after an error that it has caught', (c) => c.refuse('coupon', 0).catch(() => forgets(c))],
  ['a step beside one that has a catch()', (c) => void [c.work('mail').catch(() => {}), forgets(c)]],
])('a run is stuck if its body has missed the error of %s', async (_, body) => {
  const { story, lines } = await play(body);
  expect([story, ...lines]).toEqual([
    expect.stringMatching(/stuck$/),
    expect.stringMatching(naming('"pay"', 'never awaited', /catch\(\).*no/)),
  ]);
});

it('a deploy that handles the error lets that run end', async () => {
  const body = (c: Any) => (c.isNew ? c.tell(c.refuse('pay', SECOND)) : forgets(c));
  expect(await play(body, { deploy: MINUTE })).toMatchObject({ story: 'NO done', codes: ['TASK_STUCK'] });
});

it('a cancellation ends that run', async () => {
  expect((await play(forgets, { cancel: MINUTE })).story).toBe('failed');
});

it('a cancelled run ends although it has missed the error of its cleanup', async () => {
  const body = (c: Any) => c.sleep('use', HOUR).catch(({ code }: Any) => code && forgets(c));
  expect(await play(body, { cancel: MINUTE })).toMatchObject({ codes: ['STEP_NOT_AWAITED'] });
});

it.each([
  [SECOND, 2 * SECOND],
  [2 * SECOND, SECOND],
])(
  'a body that has caught an error after %i ms need not await the step beside it',
  async (oneMs, otherMs) => {
    const body = (c: Any) => {
      const [one, other] = [c.refuse('one', oneMs), c.refuse('other', otherMs)];
      return c.tell(one.then(() => other));
    };
    expect((await play(body)).story).toBe('NO done');
  },
);

it('a body may await a failed step later', async () => {
  const body = async (c: Any) => {
    const paid = c.refuse('pay', SECOND);
    await c.sleep('rest', MINUTE);
    await c.tell(paid);
  };
  expect(await play(body)).toMatchObject({ story: 'NO done', codes: [] });
});

/** Begins a step that fails, and goes on when it has. */
const late = (next: (c: Any, failed: Promise<unknown>) => unknown) => (c: Any) => {
  const failed = c.refuse('coupon', SECOND);
  return c.sleep('rest', MINUTE).then(() => next(c, failed));
};

slowExcept(describe, 0, 1).each([{}, { crash: MINUTE + 500 }, { crash: 90 * SECOND }])(
  'a late await, with %o,',
  (faults) => {
    const storyOf = async (body: (c: Any) => Promise<unknown>) =>
      (await play((c) => body(c).then(() => c.sleep('end', MINUTE)), faults)).story;

    it('excuses no later step', async () => {
      expect(await storyOf(late((c, failed) => failed.catch(() => forgets(c))))).toBe('stuck');
    });

    it('does not excuse the scope that throws its error', async () => {
      expect(
        await storyOf((c) => c.scope('s', () => late((_, failed) => failed)(c)) && c.work('a', 2 * MINUTE)),
      ).toBe('a stuck');
    });

    it('excuses a step that has begun before the body gets the error', async () => {
      const body = late(async (c, failed) => {
        const isRefused = failed.catch(() => true);
        const paid = c.refuse('pay', SECOND);
        if (!(await isRefused)) await paid;
      });
      expect(await storyOf(body)).toBe('done');
    });
  },
);

it('a run of 0.3.0 ends, and the log has the error', async () => {
  using _ = beginByOldRules();
  expect(await play(forgets)).toMatchObject({ story: 'done', codes: ['STEP_NOT_AWAITED'] });
});
