/** Ordinary code around `scope()`. In `deep`, each body also goes through a crash at several moments. */
import { describe, expect, it } from 'vitest';
import { ReplyError } from '../../../../src/index.ts';
import { isDeep } from '../../../support/seeds.ts';
import { type Faults, HOUR, One, play, SHIELD } from './sagas.ts';
import { type Any, DAY, MINUTE, SECOND, world } from './world.ts';

const CRASHES = isDeep ? [300, 1_500, 4_000, 7_000, 60_500, 150_000] : [];
const SOON = { timeout: 5 * SECOND };
const CANCEL = { cancel: 3 * SECOND };

/** @param logs - the codes of all warnings without a crash, except those of failed attempts */
function check(
  title: string,
  story: string,
  body: (c: Any) => unknown,
  { logs = [], isCalm = false, ...faults }: Faults & { logs?: string[]; isCalm?: boolean } = {},
) {
  it(title, async () => {
    expect(await play(body, faults)).toMatchObject({ story, codes: logs });
    for (const crash of isCalm || faults.crash ? [] : CRASHES)
      expect([crash, (await play(body, { ...faults, crash })).story]).toEqual([crash, story]);
  });
}

const cleanUp = (c: Any, name: string, ms = SECOND) =>
  c.scope('clean', () => c.sleep(`before ${name}`, ms).then(() => c.work(name)), SHIELD);

describe('the end of a scope', () => {
  check('gives the result of its function, which need not be plain data', '7 done', async (c) =>
    c.say((await c.scope('s', () => () => 7))()),
  );
  check('stops the retries of a sibling', 'NO release done', async (c) => {
    await c.tell(c.scope('s', () => Promise.all([c.fail('room'), c.refuse('flight', SECOND)])));
    await cleanUp(c, 'release', MINUTE);
  });
  check('awaits a sibling that ignores its signal, and begins no further step', 'room NO done', (c) =>
    c.tell(
      c.scope('s', () =>
        Promise.all([c.work('room', 9 * SECOND).then(() => c.work('never')), c.refuse('flight', SECOND)]),
      ),
    ),
  );
  check(
    'does not await an attempt past its own timeout',
    'NO room done',
    (c) =>
      c.tell(
        c.scope('s', () =>
          Promise.all([c.work('room', 9 * SECOND, { timeout: 2 * SECOND }), c.refuse('flight', SECOND)]),
        ),
      ),
    { isCalm: true },
  );
  check('awaits the cleanup of a branch', 'delete NO done', (c) =>
    c.tell(
      c.scope('s', () =>
        Promise.all([c.sleep('use', HOUR).finally(() => cleanUp(c, 'delete')), c.refuse('f', SECOND)]),
      ),
    ),
  );
  check('cancels and awaits the child that has lost a race', 'fast undo-slow ok done', (c) =>
    c.tell(c.scope('s', () => Promise.race([c.child('slow', HOUR), c.child('fast', SECOND)]))),
  );
  check('lets a step finish that was never awaited', 'a b ok done', (c) =>
    c.tell(
      c.scope('s', () =>
        [1].forEach(async () => {
          await c.scope('i', () => c.work('a', SECOND));
          await c.work('b');
        }),
      ),
    ),
  );
  check(
    'lets the steps of a scope finish that was never awaited',
    'a b ok done',
    (c) =>
      c.tell(
        c.scope('s', () => {
          c.scope('i', () => c.work('a', 9 * SECOND).then(() => c.work('b')));
          return c.sleep('z', SECOND);
        }),
      ),
    { logs: ['STEP_NOT_AWAITED'] },
  );
  check(
    'does not hide a sleep that was never awaited',
    'done',
    (c) => c.scope('s', () => void c.sleep('z', HOUR)),
    { logs: ['STEP_NOT_AWAITED'] },
  );
  check('ends a loop in the background', 'job done', (c) =>
    c.scope('s', async () => {
      void (async () => {
        for (;;) await c.sleep('beat', SECOND).then(() => c.step('ping', () => {}));
      })();
      await c.work('job', 5_500);
    }),
  );
  check(
    'keeps a branch cancelled that it has left behind',
    'NO quote done',
    async (c) => {
      const quote = c.work('quote', 50 * SECOND);
      await c.tell(
        c.scope('s', () => Promise.all([quote.then(() => c.work('never')), c.refuse('f', SECOND)])),
      );
      await quote.then(() => c.sleep('z', SECOND));
    },
    { logs: ['WAIT_IN_CANCELLED_SCOPE'] },
  );
  check(
    'fails a run that awaits a loser afterwards',
    'failed',
    async (c) => {
      let loser: unknown;
      await c.scope('s', () => {
        loser = c.sleep('z', HOUR);
        return Promise.race([loser, c.sleep('y', SECOND)]);
      });
      await loser;
    },
    { logs: ['TASK_FAILED'] },
  );
  check(
    'cancels nothing after a bug, so that a deploy can fix it',
    'a done',
    (c) =>
      c.scope('s', () =>
        Promise.all([c.child('a', MINUTE), c.sleep('y', SECOND).then(() => c.isNew || c.typo())]),
      ),
    { deploy: 5 * SECOND, logs: ['TASK_STUCK'] },
  );
  check('is stuck after a foreign await', 'stuck', (c) => c.scope('s', () => c.pause(10)), {
    logs: ['TASK_STUCK'],
  });
});

describe('the timeout of a scope', () => {
  check('is a ReplyError with the name', 'true,ScopeTimeout,book done', (c) =>
    c
      .scope('book', () => c.sleep('book', HOUR), SOON)
      .catch((error) => c.say([error instanceof ReplyError, error.code, error.data.scope])),
  );
  check('ends a child before the next one begins', 'undo-a ScopeTimeout b done', async (c) => {
    await c.tell(c.scope('s', () => c.child('a', HOUR), { timeout: MINUTE }));
    await c.child('b', SECOND);
  });
  check('counts a child as cancelled that has caught its cancellation', 'undo-quiet ScopeTimeout done', (c) =>
    c.tell(c.scope('s', () => c.child('quiet', HOUR), { timeout: MINUTE })),
  );
  check('lets a child give its result that has finished undisturbed', 'pack ok done', (c) =>
    c.tell(c.scope('s', () => c.child('deaf', 9 * SECOND), SOON)),
  );
  check('lets a late success of the last step count', 'a ok done', (c) =>
    c.tell(c.scope('s', () => c.work('a', 9 * SECOND), SOON)),
  );
  check(
    'lets a late commit of a call count',
    'ok done',
    (c) => c.tell(c.scope('s', () => c.supplier().order(9 * SECOND), SOON)),
    { isCalm: true },
  );
  for (const how of ['allSettled', 'any'])
    check(`passes Promise.${how}`, 'ScopeTimeout done', (c) =>
      c.tell(c.scope('s', () => Promise[how]([c.sleep('a', HOUR), c.fail('b')]), SOON)),
    );
  check('is thrown if it cancels a step that was never awaited', 'ScopeTimeout done', (c) =>
    c.tell(c.scope('s', () => void c.fail('a'), SOON)),
  );
  check('gives way to an error of the cleanup', 'NO done', (c) =>
    c.tell(
      c.scope(
        's',
        () => c.sleep('a', HOUR).finally(() => c.scope('c', () => c.refuse('undo', 0), SHIELD)),
        SOON,
      ),
    ),
  );
  check('lets no step begin if it is 0', 'ScopeTimeout done', (c) =>
    c.tell(c.scope('s', () => c.work('never'), { timeout: 0 })),
  );
  const nested = (outer: number, inner: number) => (c: Any) =>
    c.tell(
      c.scope('o', () => c.tell(c.scope('i', () => c.sleep('a', DAY), { timeout: inner })), {
        timeout: outer,
      }),
    );
  check('is a cancellation for an inner scope', 'TaskCancelledError ScopeTimeout done', nested(SECOND, HOUR));
  check('does not touch an outer scope', 'ScopeTimeout ok done', nested(HOUR, SECOND));
  check('does not hold up other branches', 'other a ScopeTimeout done', (c) =>
    Promise.all([
      c.tell(c.scope('s', () => c.work('a', 50 * SECOND).then(() => c.work('never')), SOON)),
      c.sleep('z', 9 * SECOND).then(() => c.work('other')),
    ]),
  );
  check(
    'reaches a stuck step, even in an idle key',
    'ScopeTimeout done',
    (c) => c.tell(c.scope('s', () => c.fail('a'), { timeout: HOUR })),
    { logs: ['TASK_STUCK'] },
  );
  check(
    'reaches a stuck child',
    'undo-broken ScopeTimeout done',
    (c) => c.tell(c.scope('s', () => c.child('broken', 0), { timeout: HOUR })),
    { logs: ['TASK_STUCK'] },
  );
  check(
    'takes a step out of the queue of its limiter',
    'ScopeTimeout a b done',
    async (c) => {
      const limited = { limiter: One('k') };
      const first = c.work('a', MINUTE, limited);
      await c.tell(c.scope('s', () => c.work('never', 0, limited), SOON));
      await first.then(() => c.work('b', 0, limited));
    },
    { isCalm: true },
  );
  check(
    'skips each later wait, even in a new scope',
    'TaskCancelledError TaskCancelledError TaskCancelledError ScopeTimeout done',
    (c) =>
      c.tell(
        c.scope(
          's',
          async () => {
            await c.tell(c.sleep('a', HOUR));
            await c.tell(c.until('b', () => true));
            await c.tell(c.scope('i', () => c.child('never', 0)));
          },
          SOON,
        ),
      ),
    { logs: ['WAIT_IN_CANCELLED_SCOPE'] },
  );
  check(
    'cannot cancel a promise from outside, and says so',
    'ok done',
    (c) => {
      const early = c.sleep('z', MINUTE);
      return c.tell(c.scope('s', () => early, SOON));
    },
    { logs: ['SCOPE_AWAITS_OUTER_PROMISE'] },
  );

  it('makes a loop stuck that catches each cancellation', { tags: 'slow' }, async () => {
    const { story, lines } = await play((c) =>
      c.scope(
        's',
        async () => {
          for (;;) await c.sleep('a', HOUR).catch(String);
        },
        SOON,
      ),
    );
    expect([story, lines.at(-1)]).toEqual([
      'stuck',
      expect.stringContaining('a loop has caught its cancellation'),
    ]);
  });

  it('does not wake the key once the scope has ended', async () => {
    using w = await world(({ scope, sleep, until }) =>
      scope('s', () => sleep('a', SECOND), { timeout: HOUR }).then(() => until('b', () => false)),
    );
    await w.call('start');
    await w.advance(2 * HOUR);
    expect(w.counts.starts).toBe(1);
  });

  describe('after an outage', () => {
    const outage = { crash: 500, downMs: HOUR };
    check(
      'comes after an earlier sleep',
      'ok done',
      (c) => c.tell(c.scope('s', () => c.sleep('a', SECOND), SOON)),
      outage,
    );
    check(
      'comes before a later sleep',
      'ScopeTimeout done',
      (c) => c.tell(c.scope('s', () => c.sleep('a', MINUTE), SOON)),
      outage,
    );
    check(
      'comes after the earlier timeout of an inner scope',
      'ScopeTimeout ok done',
      nested(MINUTE, SECOND),
      outage,
    );
    check(
      'comes before any retry',
      'ScopeTimeout done',
      (c) => c.tell(c.scope('s', () => c.step('a', ({ attempt }) => attempt > 1 || c.typo()), SOON)),
      outage,
    );
    check(
      'is not needed for waits to end in the order of their times',
      'false done',
      async (c) => c.say(await Promise.race([c.sleep('late', MINUTE), c.until('early', () => false, SOON)])),
      outage,
    );
  });
});

describe('the leftovers of a function', () => {
  const ship = (c: Any) =>
    c.scope('race', () => Promise.race([c.work('ship', 9 * SECOND), c.until('stop', () => false)]));
  check('do not turn a late success into an outer timeout', 'ship ok done', (c) =>
    c.tell(c.scope('o', () => ship(c), SOON)),
  );
  check('do not hide cancel()', 'ship TaskCancelledError done', (c) => c.tell(ship(c)), CANCEL);
  check('do not count as steps that were never awaited', 'audit done', (c) =>
    c.scope('s', async () => {
      const poll = async () => {
        for (let left = 50; left > 0; left -= 1) await c.step('poll', () => c.pause(700));
        c.say('never');
      };
      await Promise.race([c.sleep('win', SECOND), poll()]);
      c.work('audit', 2 * SECOND);
    }),
  );
  check(
    'begin no shield after the end of their scope, even after a replay',
    'refund done',
    async (c) => {
      const quote = c.sleep('quote', MINUTE);
      const pay = () => quote.then(() => cleanUp(c, 'never'));
      await c
        .scope('o', () => Promise.all([c.scope('i', pay), c.refuse('f', SECOND)]))
        .catch(() => c.work('refund'));
      await c.sleep('z', HOUR);
    },
    { crash: 9 * SECOND, logs: ['WAIT_IN_CANCELLED_SCOPE'] },
  );
  check(
    'do not turn a punctual success into an outer timeout',
    'ship undo-other ok done',
    (c) =>
      c.tell(
        c.scope(
          'o',
          () => c.scope('r', () => Promise.race([c.work('ship', 4_500), c.child('other', HOUR)])),
          SOON,
        ),
      ),
    { isCalm: true },
  );
  check('keep all steps of a shield that they begin', 'debit credit audit done', (c) =>
    c.scope('s', async () => {
      const transfer = () => c.work('debit').then(() => void c.work('credit').catch(() => c.say('cut')));
      await Promise.race([
        c.sleep('win', SECOND),
        c.sleep('lose', 2 * SECOND).then(() => c.scope('t', transfer, SHIELD)),
      ]);
      c.work('audit', 9 * SECOND);
    }),
  );
});

describe('the end of the body', () => {
  const rent = (c: Any) =>
    c.scope('rent', () => c.sleep('use', DAY).finally(() => cleanUp(c, 'delete', MINUTE)));
  check(
    'lets the open scopes clean up after an error, and begins no other step',
    'delete failed',
    (c) =>
      Promise.all([
        rent(c),
        c.refuse('f', SECOND),
        c.sleep('z', 30 * SECOND).then(() => c.scope('late', () => c.work('never'))),
      ]),
    { logs: ['TASK_FAILED'] },
  );
  check('lets a scope clean up that has lost a race', 'delete done', (c) =>
    Promise.race([rent(c), c.sleep('win', SECOND)]),
  );
  check(
    'lets such a scope clean up after cancel() too',
    'delete failed',
    (c) => c.sleep('z', HOUR).finally(() => Promise.race([rent(c), c.sleep('win', SECOND)])),
    CANCEL,
  );
  check(
    'runs no fallback of a scope that has lost',
    'win done',
    (c) =>
      Promise.race([
        c.scope('a', () => c.sleep('x', HOUR)).catch(() => c.work('never')),
        c.work('win', SECOND),
      ]),
    { logs: ['WAIT_IN_CANCELLED_SCOPE'] },
  );
  check(
    'stops a scope whose wait has also ended in an outage',
    'done',
    (c) =>
      Promise.race([
        c.sleep('deadline', 5 * SECOND),
        c.scope('s', () => c.sleep('cool', 9 * SECOND).then(() => c.work('never'))),
      ]),
    { crash: SECOND, downMs: MINUTE },
  );

  it('gives its result if the last update of a scope has removed the key', async () => {
    using w = await world(({ scope, sleep, update, self }) =>
      scope('s', () => sleep('z', SECOND).then(() => update('remove', () => self.remove() && 7))),
    );
    expect(await w.call('result')).toBe(7);
  });
});

describe('a step that a deploy adds for old runs', () => {
  const RUN = { oldRuns: 'run' };
  const added = (code: (c: Any) => unknown) => async (c: Any) => {
    if (c.isNew) await code(c);
    await c.sleep('z', HOUR);
  };
  check(
    'obeys the timeout of its new scope',
    'ScopeTimeout done',
    added((c) =>
      c
        .scope('n', () => c.step('fraud', () => c.typo(), RUN), SOON)
        .catch(({ code }) => c.work(code, 0, RUN)),
    ),
    { deploy: SECOND },
  );
  check(
    'ends before its new scope does',
    'room release done',
    added((c) => {
      const flight = () => c.step('flight', () => Promise.reject(new ReplyError('no')), RUN);
      return c
        .scope('n', () => Promise.all([flight(), c.work('room', 9 * SECOND, RUN)]))
        .catch(() => c.work('release', 0, RUN));
    }),
    { deploy: SECOND },
  );
  check(
    'is skipped in a scope that has thrown',
    'undo done',
    async (c) => {
      await c
        .scope(
          's',
          async () => {
            if (c.isNew) await c.work('never', 0, RUN);
            await c.sleep('a', HOUR);
          },
          SOON,
        )
        .catch(() => c.work('undo'));
      await c.sleep('z', HOUR);
    },
    { deploy: MINUTE },
  );
});

describe('a shield', () => {
  check(
    'delays cancel() until the next wait outside',
    'a failed',
    (c) => c.scope('s', () => c.child('a', HOUR), SHIELD).then(() => c.work('never')),
    CANCEL,
  );
  check(
    'delays the cancellation of the waits beside it',
    'a TaskCancelledError done',
    (c) => Promise.all([cleanUp(c, 'a', MINUTE), c.tell(c.sleep('z', HOUR))]),
    CANCEL,
  );
  check('delays an outer timeout', 'a ScopeTimeout done', (c) =>
    c.tell(c.scope('o', () => cleanUp(c, 'a', MINUTE).then(() => c.work('never')), SOON)),
  );
  check(
    'delays the end of a body that has failed',
    'a failed',
    (c) => Promise.all([cleanUp(c, 'a', MINUTE), c.refuse('f', SECOND)]),
    { logs: ['TASK_FAILED'] },
  );
  check(
    'protects the scopes and timeouts inside',
    'false failed',
    (c) =>
      c.scope('o', () =>
        c
          .sleep('a', HOUR)
          .finally(() =>
            c.scope(
              's',
              async () => c.say(await c.scope('i', () => c.until('b', () => false, SOON))),
              SHIELD,
            ),
          ),
      ),
    CANCEL,
  );
  check(
    'obeys its own timeout',
    'ScopeTimeout done',
    (c) => c.tell(c.scope('s', () => c.sleep('a', HOUR), { ...SHIELD, ...SOON })),
    CANCEL,
  );
  check(
    'may take long without a warning',
    'a b failed',
    (c) => c.sleep('z', HOUR).finally(() => cleanUp(c, 'a', HOUR).then(() => c.work('b', MINUTE))),
    CANCEL,
  );
  check(
    'may end a cancelled run without a warning',
    'a done',
    (c) => c.sleep('z', HOUR).catch(() => cleanUp(c, 'a')),
    CANCEL,
  );
  check(
    'does not hide that the run goes on after its cancellation',
    'a b done',
    (c) =>
      c
        .sleep('z', HOUR)
        .catch(() => cleanUp(c, 'a'))
        .then(() => c.work('b')),
    { ...CANCEL, logs: ['CANCELLATION_SWALLOWED'] },
  );

  it('keeps an exhausted step stuck through cancel() and an outer timeout, until a retry', async () => {
    let attempts = 0;
    const body = (c: Any) =>
      c.scope(
        'o',
        () =>
          c
            .scope('s', () => c.step('a', () => ++attempts > 1 || c.typo(), { retries: 0 }), SHIELD)
            .then(() => c.work('never')),
        SOON,
      );
    expect([(await play(body, CANCEL)).story, attempts]).toEqual(['stuck', 1]);
    attempts = 0;
    expect([(await play(body, { ...CANCEL, retry: MINUTE })).story, attempts]).toEqual(['failed', 2]);
  });
});

describe('cancel() of a run with scopes', () => {
  check(
    'lets each branch clean up',
    'x y failed',
    (c) =>
      c.scope('s', () =>
        Promise.all(
          Object.entries({ x: SECOND, y: 9 * MINUTE }).map(([name, ms]) =>
            c.sleep(name, HOUR).finally(() => cleanUp(c, name, ms)),
          ),
        ),
      ),
    CANCEL,
  );
  check(
    'passes a function that swallows it, and throws only once outside',
    'TaskCancelledError bye done',
    async (c) => {
      await c.tell(c.scope('s', () => Promise.allSettled([c.sleep('a', HOUR)])));
      await c.scope('later', () => c.work('bye'));
    },
    CANCEL,
  );
  check(
    'is not lost in the loser of a race',
    'a TaskCancelledError done',
    (c) =>
      c.tell(
        c.scope('s', () =>
          Promise.race([c.sleep('win', SECOND), c.work('a', 50 * SECOND).then(() => c.work('never'))]),
        ),
      ),
    CANCEL,
  );
  check(
    'is not lost in the cleanup of a timeout',
    'undo ScopeTimeout failed',
    async (c) => {
      await c.tell(c.scope('s', () => c.sleep('a', HOUR).finally(() => cleanUp(c, 'undo', MINUTE)), SOON));
      await c.work('never');
    },
    { cancel: 30 * SECOND },
  );
  check('reaches a stuck step', 'TaskCancelledError done', (c) => c.tell(c.scope('s', () => c.fail('a'))), {
    cancel: MINUTE,
    logs: ['TASK_STUCK'],
  });
});

describe('a deploy', () => {
  const wrap = (c: Any, run: () => unknown, options = {}) => (c.isNew ? c.scope('a', run, options) : run());
  for (const [when, deploy] of Object.entries({ before: 500, in: 3 * SECOND, after: 30 * SECOND }))
    check(
      `can add a scope while the run is ${when} it`,
      'a b c done',
      async (c) => {
        await c.sleep('x', SECOND);
        await wrap(
          c,
          () =>
            c
              .work('a')
              .then(() => c.sleep('y', 9 * SECOND))
              .then(() => c.work('b')),
          { timeout: MINUTE },
        );
        await c.sleep('z', HOUR).then(() => c.work('c'));
      },
      { deploy },
    );
  check(
    'can give an open child a timeout',
    'undo-a ScopeTimeout done',
    (c) => c.tell(wrap(c, () => c.scope('old', () => c.child('a', HOUR)), SOON)),
    { deploy: 3 * SECOND },
  );
  check(
    'cancels no loser of a race that the run has passed',
    'a c done',
    async (c) => {
      await wrap(c, () =>
        Promise.race([c.sleep('x', SECOND), c.sleep('y', 200 * SECOND).then(() => c.work('a'))]),
      );
      await c.sleep('z', HOUR).then(() => c.work('c'));
    },
    { deploy: 100 * SECOND },
  );
  check(
    'can add a scope to each branch',
    'n1 n2 done',
    (c) =>
      Promise.all(
        [2, 1].map(async (n) => {
          await wrap(c, () => c.sleep('x', n * n * 50 * SECOND));
          await c.sleep('y', 100 * SECOND).then(() => c.work(`n${n}`));
        }),
      ),
    { deploy: 100 * SECOND },
  );
  check(
    'can add a step to a scope that has ended',
    'a new b done',
    async (c) => {
      await c.scope('s', () => c.work('a').then(() => c.isNew && c.work('new', SECOND, { oldRuns: 'run' })));
      await c.sleep('z', HOUR).then(() => c.work('b'));
    },
    { deploy: MINUTE },
  );
  for (const [which, deploy] of Object.entries({ open: 3 * SECOND, ended: 2 * MINUTE }))
    check(
      `that removes an ${which} scope makes the run stuck`,
      'stuck',
      async (c) => {
        await wrap({ ...c, isNew: !c.isNew }, () => c.sleep('x', MINUTE));
        await c.sleep('y', HOUR).then(() => c.work('never'));
      },
      { deploy, logs: ['TASK_STUCK'] },
    );
  for (const [when, faults] of Object.entries({
    'in a scope that has ended': {},
    'of a cancelled run': { cancel: 30 * SECOND },
  }))
    check(
      `and a forced retry repeat a step with an unstored result ${when}`,
      '7 done',
      async (c) => {
        const result = await c.scope('s', () => c.step('read', () => (c.isNew ? { id: 7 } : new WeakMap())));
        await c.sleep('z', SECOND).then(() => c.say(result.id));
      },
      { ...faults, deploy: MINUTE, repeat: 2 * MINUTE, logs: ['TASK_STUCK'] },
    );
});

it.each([
  [[() => {}], 'name'],
  [['s', Promise.resolve()], 'run'],
  [['s', () => {}, { timeout: '1h' }], 'timeout'],
  [['s', () => {}, { shield: 'yes' }], 'shield'],
  [['s', () => {}, { retries: 1 }], 'unknown option retries'],
])('scope() with the arguments %j makes the run stuck, and names "%s"', async (args, name) => {
  using w = await world(({ scope }) => scope(...args));
  await w.call('start');
  expect(await w.look()).toMatchObject({
    status: 'stuck',
    error: expect.stringContaining(`thrown: ${name}`),
  });
});
