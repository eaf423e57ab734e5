/** Cleanup comes last, and gets its time. */
import { describe, expect, it } from 'vitest';
import { ReplyError } from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';
import { beginByOldRules, type Faults, HOUR, One, play, SHIELD } from './sagas.ts';
import { type Any, MINUTE, SECOND } from './world.ts';

function check(title: string, story: string, body: (c: Any) => unknown, faults: Faults = {}) {
  it(title, async () => expect((await play(body, faults)).story).toBe(story));
}

const shieldFor = (timeout: number) => ({ shield: true, timeout });

describe('a shield that begins at an error', () => {
  const release = (c: Any) => c.scope('undo', () => c.work('release'), SHIELD);
  const saga =
    (book: (c: Any) => unknown, fail = (c: Any) => c.refuse('flight', SECOND), undo = release) =>
    (c: Any) =>
      Promise.all([book(c), fail(c)]).catch(() => undo(c));
  const room = (c: Any) => c.work('room', 9 * SECOND);
  const chain = (c: Any) => c.work('quote', 2 * SECOND).then(() => room(c));

  check('waits for a step beside the failed one', 'room release done', saga(room));
  check('waits for the later steps of a branch', 'quote room release done', saga(chain));
  check('still waits after a crash', 'quote room release done', saga(chain), { crash: 5 * SECOND });
  const logged = (c: Any) => c.work('log', SECOND).then(() => release(c));
  check('waits after a step of its branch', 'log room release done', saga(room, undefined, logged));
  check('waits after such a step and a crash', 'log room release done', saga(room, undefined, logged), {
    crash: 5 * SECOND,
  });
  check(
    'waits after a scope of its branch',
    'log room release done',
    saga(room, undefined, (c) => c.scope('report', () => c.work('log')).then(() => release(c))),
  );
  check(
    'waits inside of another one, also after a crash',
    'quote room release done',
    saga(
      (c) => c.work('quote', 2 * SECOND),
      undefined,
      (c) => c.scope('outer', () => saga(room)(c), SHIELD),
    ),
    { crash: 5 * SECOND },
  );
  check(
    'begins inside of another one',
    'room release done',
    saga(room, undefined, (c) => c.scope('outer', () => release(c), SHIELD)),
  );
  check(
    'waits for a call',
    'ok release done',
    saga((c) => c.tell(c.supplier().order(3 * SECOND))),
  );
  check(
    'waits for a step between its attempts',
    'room release done',
    saga((c) =>
      c
        .step('try', ({ attempt }: Any) => attempt > 3 || Promise.reject(new Error('503')))
        .then(() => room(c)),
    ),
  );
  check(
    'waits for another shield',
    'quote room release done',
    saga((c) => c.scope('both', () => chain(c), SHIELD)),
  );
  check(
    'waits after the error of a scope',
    'room release done',
    saga(room, (c) => c.scope('fly', () => c.sleep('never', HOUR), { timeout: SECOND })),
  );
  check(
    'waits after the error of an update',
    'room release done',
    saga(room, async (c) =>
      c.update('check', () => {
        throw new ReplyError('no');
      }),
    ),
  );
  class TooDear extends ReplyError {}
  const checkQuote = async (c: Any) => {
    await c.work('quote', SECOND);
    throw new TooDear('the flight is too dear');
  };
  check("waits after the body's own ReplyError", 'quote room release done', saga(room, checkQuote));
  check('waits after such an error and a crash', 'quote room release done', saga(room, checkQuote), {
    crash: 5 * SECOND,
  });
  it.each<Faults>([{}, { crash: 5 * SECOND }])(
    'waits after an error that the body awaits late, with the faults %j',
    async (faults) => {
      const body = async (c: Any) => {
        const [flight, booked] = [c.refuse('flight', SECOND), room(c)];
        await c.work('quote', 2 * SECOND);
        await Promise.all([flight, booked]).catch(() => release(c));
      };
      expect((await play(body, faults)).story).toBe('quote room release done');
    },
  );
  check(
    'does not wait for a sleep or a child',
    'release undo-slow done',
    saga((c) => Promise.all([c.sleep('long', HOUR), c.child('slow', HOUR)])),
  );
  check(
    'waits for the running step of a cancelled run, and for no later one',
    'quote release done',
    saga(chain),
    {
      cancel: 1_500,
    },
  );
  check('does not wait for another such shield', 'room a b done', (c) =>
    Promise.all([
      room(c),
      ...['a', 'b'].map((name) =>
        c.refuse(`try ${name}`, SECOND).catch(() => c.scope(name, () => c.work(name), SHIELD)),
      ),
    ]),
  );
  check(
    'keeps its time, and that of the scopes inside, while it waits',
    'room a b done',
    saga(room, undefined, (c) => {
      const undo = () => c.work('a', 2_500).then(() => c.work('b'));
      return c.scope('undo', () => c.scope('inner', undo, { timeout: 3_100 }), shieldFor(3_200));
    }),
  );
  it.each<[string, (c: Any) => Promise<unknown>]>([
    ['beside another step', (c) => c.work('quote', 2 * SECOND).then(() => c.work('seat', 3 * SECOND))],
    ['beside no other step', (c) => c.sleep('pause', 2 * SECOND)],
  ])(
    'waits after the error of an async function that has failed %s, and is awaited late',
    async (_, wait) => {
      const body = async (c: Any) => {
        const flight = (async () => await c.refuse('flight', SECOND))();
        flight.catch(() => {});
        await wait(c);
        await Promise.all([flight, room(c)]).catch(() => release(c));
      };
      for (const faults of [{}, { crash: 1_500 }, { crash: 7 * SECOND }])
        expect((await play(body, faults)).story).toMatch(/room release done$/);
    },
  );
  check(
    'waits after a sleep of its branch',
    'room release done',
    saga(room, undefined, (c) => c.sleep('pause', SECOND).then(() => release(c))),
  );
  check(
    'waits after a step of its branch, during which the other branch has begun its next step',
    'quote log room release done',
    saga(chain, undefined, (c) => c.work('log', 3 * SECOND).then(() => release(c))),
  );
  check('waits for a step that has begun after the error', 'log room release done', (c) =>
    Promise.all([Promise.reject(new ReplyError('no')), room(c)]).catch(() => logged(c)),
  );
  const rooms = (count: number) => async (c: Any) => {
    for (let n = 0; n < count; n += 1) await c.work('room', 2 * SECOND);
  };
  it.each<Faults>([{}, { crash: 4 * MINUTE }])(
    'waits for all steps of a long branch, with the faults %j',
    async (faults) => {
      const body = saga(rooms(150), undefined, (c) => release(c).then(() => c.work('mail', 9 * SECOND)));
      expect((await play(body, faults)).story).toBe(`${'room '.repeat(150)}release mail done`);
    },
  );
  check(
    'waits for any number of short branches',
    `${'quote '.repeat(120)}${'room '.repeat(120)}release done`,
    saga((c) => Promise.all(Array.from({ length: 120 }, () => chain(c)))),
  );
  const pollUntilReleased = (poll: (c: Any) => Promise<unknown>) => (c: Any) => {
    let isReleased = false;
    const loop = async () => {
      while (!isReleased) await poll(c);
    };
    return Promise.all([loop(), saga(room)(c).then(() => (isReleased = true))]);
  };
  const look = (c: Any) => c.step('look', () => new Promise((resolve) => setTimeout(resolve, 10)));
  check(
    'begins beside a branch that polls for its end, and sleeps',
    'room release done',
    pollUntilReleased((c) => look(c).then(() => c.sleep('pause', SECOND))),
  );
  it('makes the run stuck if that branch never sleeps, and runs at a cancellation', {
    tags: 'slow',
  }, async () => {
    const { story, lines } = await play(pollUntilReleased(look), { cancel: HOUR });
    expect(lines.join()).toMatch(naming('shield "undo"', 'an error', '10000 steps'));
    expect(story).toBe('room release failed');
  });
  check('may poll for the end of a long branch', `${'room '.repeat(103)}release done`, (c) => {
    let isOver = false;
    const undo = async () => {
      while (!isOver) await look(c);
      await c.work('release');
    };
    const book = () => rooms(103)(c).then(() => (isOver = true));
    return saga(book, undefined, () => c.scope('undo', undo, SHIELD))(c);
  });
  it('does not wait in a run of 0.3.0, in which a branch may poll without a sleep', async () => {
    using _ = beginByOldRules();
    const body = pollUntilReleased((c) => c.work('poll', 4 * SECOND));
    expect((await play(body, { crash: 500 })).story).toBe('release poll room done');
  });
  const sayRelease = (c: Any) =>
    c.scope('undo', () => c.say('release') ?? c.work('mail', 9 * SECOND), SHIELD);
  it.each<Faults>([{}, { crash: 5 * SECOND }, { crash: 15 * SECOND }])(
    'lets its updates wait too, with the faults %j',
    async (faults) =>
      expect((await play(saga(chain, undefined, sayRelease), faults)).story).toBe(
        'quote room release mail done',
      ),
  );
  const notYet = (c: Any, backoff: number) =>
    c.step('poll', () => new Promise((_, reject) => setTimeout(reject, 300, new Error('not yet'))), {
      retries: Infinity,
      backoff,
    });
  it.each<[string, (c: Any) => unknown]>([
    ['step', (c) => notYet(c, SECOND)],
    ['step without a backoff', (c) => notYet(c, 0)],
    ['call', (c) => c.supplier({ retries: Infinity }).crash()],
  ])('does not wait for a %s that is retried without end', async (_, poll) => {
    const body = (c: Any) => saga(poll)(c).then(() => Promise.reject(new ReplyError('no')));
    expect((await play(body)).story).toBe('release failed');
  });
});

describe('a shield that follows no error', () => {
  const beside = (c: Any) =>
    Promise.all([
      c.work('room', 9 * SECOND),
      c.work('quote', SECOND).then(() => c.scope('s', () => c.work('transfer'), SHIELD)),
    ]);

  check('runs beside other steps', 'quote transfer room done', beside);
  check('begins beside a step that runs until it is aborted', 'quote transfer done', (c) => {
    const transfer = c.work('quote', SECOND).then(() => c.scope('s', () => c.work('transfer'), SHIELD));
    return Promise.race([c.step('watch', () => new Promise(() => {})), transfer]);
  });
  check(
    'does so after an error that the body has caught with no other wait',
    'log quote transfer room done',
    (c) =>
      c
        .refuse('first', SECOND)
        .catch(() => c.work('log'))
        .then(() => beside(c)),
  );
});

describe('the timeout of a shield', () => {
  const OUTAGE = { crash: 2 * SECOND, downMs: MINUTE };
  const transfer =
    (first: (c: Any) => Promise<unknown>, options: object = shieldFor(10 * SECOND)) =>
    (c: Any) =>
      c.tell(c.scope('both', () => first(c).then(() => c.work('credit')), options));
  const debit = (c: Any) => c.work('debit', 3 * SECOND);

  check('begins anew after a crash during a step', 'debit credit ok done', transfer(debit), OUTAGE);
  check(
    'begins anew after an outage during a sleep',
    'credit ok done',
    transfer((c) => c.sleep('pause', 3 * SECOND)),
    OUTAGE,
  );
  check(
    'begins anew after an outage between two attempts',
    'credit ok done',
    transfer((c) => c.step('debit', ({ attempt }: Any) => attempt > 3 || Promise.reject(new Error('503')))),
    OUTAGE,
  );
  check('begins anew when a step leaves the queue of its limiter', 'other debit credit ok done', (c) =>
    Promise.all([
      c.work('other', 29 * SECOND, { limiter: One('1') }),
      transfer(() => c.work('debit', 3 * SECOND, { limiter: One('1') }))(c),
    ]),
  );
  check(
    'keeps its length when it begins anew, whatever the new code says',
    'debit ScopeTimeout done',
    (c) => transfer(() => c.work('debit', 11 * SECOND), shieldFor(c.isNew ? HOUR : 10 * SECOND))(c),
    { deploy: 2 * SECOND, crash: 9 * SECOND },
  );
  check(
    'comes if an outage has delayed nothing',
    'ScopeTimeout done',
    transfer((c) => c.sleep('long', 20 * SECOND)),
    OUTAGE,
  );
  check(
    'comes for a step with a limiter that keeps failing',
    'ScopeTimeout done',
    transfer(
      (c) =>
        c.step('debit', ({ attempt }: Any) => attempt > 5 || Promise.reject(new Error('503')), {
          limiter: One('1'),
        }),
      shieldFor(17 * SECOND),
    ),
  );
  check(
    'ends a shield that is stuck at a step without attempts',
    'ScopeTimeout done',
    transfer((c) => c.fail('debit'), shieldFor(MINUTE)),
  );
  const hang = (c: Any, options = {}) =>
    c.step(
      'hang',
      ({ signal }: Any) => new Promise((_, reject) => signal.addEventListener('abort', reject)),
      options,
    );
  check(
    'aborts a step that hangs with the permit for which another one waits',
    'ScopeTimeout done',
    transfer((c) => Promise.all([hang(c, { limiter: One('1') }), c.work('debit', 0, { limiter: One('1') })])),
  );
  check(
    'cancels a step for which a compensation inside waits',
    'release ScopeTimeout done',
    transfer((c) =>
      Promise.all([c.step('room', () => Promise.reject(new Error('503'))), c.refuse('flight', SECOND)]).catch(
        () => c.scope('undo', () => c.work('release'), SHIELD),
      ),
    ),
  );
  check(
    'is the only one that begins anew',
    'debit ScopeTimeout done',
    transfer(debit, { timeout: 10 * SECOND }),
    OUTAGE,
  );
});

describe('a step with only a catch()', () => {
  const work = (c: Any) => {
    c.fail('mail').catch(() => {});
    return c.work('save');
  };

  check('keeps its retries after the body has returned', 'save stuck', work);
  check('keeps its retries after its scope has returned', 'save stuck', (c) => c.scope('s', () => work(c)));
  check('still loses a race', 'save done', (c) =>
    c.scope('s', () =>
      Promise.race([
        c
          .fail('mail')
          .catch(() => {})
          .catch(() => {}),
        c.work('save'),
      ]),
    ),
  );

  it('has handled its error, and needs no line in the log', async () => {
    const body = (c: Any) => {
      c.refuse('mail', SECOND).catch(() => c.say('caught'));
      return c.work('save');
    };
    expect(await play(body)).toMatchObject({ story: 'save caught done', codes: [] });
  });

  it('is still cancelled by its scope in a run of 0.3.0, whose replay depends on that', async () => {
    using _ = beginByOldRules();
    const body = (c: Any) => c.scope('s', () => work(c)).then(() => c.work('later', MINUTE));
    expect((await play(body, { crash: 9 * SECOND })).story).toBe('save later done');
  });
});
