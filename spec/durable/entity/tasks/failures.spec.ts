/** What a failed attempt, a result that cannot be stored, and work that hangs leave in the log and the tools. */
import { describe, expect, it } from 'vitest';
import { outcomeText } from '../../../../src/durable/entity/operations/task-text.ts';
import { entity, memory, ReplyError, RetryAfterError, StepFailedError } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { type Any, DAY, MINUTE, type Program, SECOND, world } from './world.ts';

const LOGGED = { nodeOptions: {} };
const withCode = (lines: string[], code: string) => lines.filter((line) => line.includes(`[${code}]`));
const stepsOf = async (job: Any) =>
  (await job.cluster.run(runtimeOf(job.node).entities.tasks.timelines('job', '1', 10)))[0].steps;

class CardError extends Error {
  override name = 'CardError';
  code = 'LOCKED';
}

function chargeCard(): never {
  throw new CardError('the card is locked', { cause: new Error('status 423') });
}

describe('a failed attempt', () => {
  it('is logged at once with its stack, and then once a minute', async () => {
    using job = await world(
      ({ step }) => step('pay', chargeCard, { retries: Infinity, maxBackoff: SECOND }),
      LOGGED,
    );
    await job.call('start');
    await job.advance(100);
    expect(job.lines).toEqual([
      expect.stringMatching(
        /"pay".* attempt 1.*CardError: the card is locked \[STEP_FAILED]\n +at .*chargeCard/,
      ),
    ]);
    await job.advance(150 * SECOND);
    expect(job.lines).toHaveLength(3);
  });

  it('shows its first frames in the tools, until the step succeeds', async () => {
    using job = await world(async ({ step, sleep }) => {
      await step('pay', ({ attempt }) => attempt > 1 || chargeCard());
      await sleep('rest', DAY);
    });
    await job.call('start');
    await job.advance(100);
    expect((await stepsOf(job))[0].stack).toMatch(/^at chargeCard .*(\nat .*){1,4}$/);
    await job.advance(5 * SECOND);
    expect((await stepsOf(job))[0]).not.toHaveProperty('stack');
  });

  it('stores no frames of Node.js or of the installed package', async () => {
    const frames = [
      'at Client.call (file:///shop/node_modules/beamish/dist/shared/node.js:9:1)',
      'at process.processTicksAndRejections (node:internal/process/task_queues:95:5)',
      'at node:internal/deps/undici/undici:13:1',
      'at async Pool.query (/shop/node_modules/pg-pool/index.js:45:11)',
      'at async charge (file:///shop/beamish/pay.js:3:14)',
      'at async C:\\shop\\node_modules\\beamish\\dist\\shared\\node.js:99:46',
    ];
    const stack = ['Error: locked', ...frames].join('\n    ');
    using job = await world(({ step }) =>
      step('pay', () => Promise.reject(Object.assign(new Error('locked'), { stack }))),
    );
    await job.call('start');
    await job.advance(100);
    expect((await stepsOf(job))[0].stack.split('\n')).toEqual(frames.slice(3, 5));
  });

  it('shows the fields of a thrown object that is no error', async () => {
    using job = await world(({ step }) => step('pay', () => Promise.reject({ status: 503 }), { retries: 0 }));
    await job.call('start');
    await job.advance(100);
    expect((await stepsOf(job))[0].error).toBe('{"status":503}');
    expect((await job.look()).error).toBe('the step "pay" has failed in attempt 1: {"status":503}');
  });

  it('gives a StepFailedError its name and message, also in a replay', async () => {
    const seen: unknown[] = [];
    const program: Program = async ({ step, sleep }) => {
      const error = await step('pay', chargeCard, { retries: 0, onExhausted: 'throw' }).catch(
        (thrown) => thrown,
      );
      seen.push([
        error instanceof StepFailedError,
        error.cause.name,
        error.cause.message,
        error.cause.code,
        /chargeCard/.test(error.cause.stack),
      ]);
      await sleep('rest', DAY);
    };
    using job = await world(program, LOGGED);
    await job.call('start');
    await job.advance(SECOND);
    await job.deploy(program);
    await job.look();
    expect(seen).toEqual(Array(2).fill([true, 'CardError', 'the card is locked', 'LOCKED', true]));
    expect(withCode(job.lines, 'STEP_FAILED')).toEqual([
      expect.stringContaining('has no retries left: CardError'),
    ]);
  });

  it('has its usual backoff if RetryAfterError gets a timestamp', async () => {
    using job = await world(
      ({ step }) =>
        step('pay', () => Promise.reject(new RetryAfterError('later', job.cluster.clock.wallMs() + MINUTE))),
      LOGGED,
    );
    await job.call('start');
    await job.advance(60 * MINUTE);
    expect(withCode(job.lines, 'STEP_FAILED')[0]).toContain('RetryAfterError takes a duration');
    expect((await job.look()).status).toBe('stuck');
  });

  it('of a send is logged at once', async () => {
    const Mailer = entity('mailer', { state: {} }, () => ({ send: chargeCard }));
    using job = await world(() => {}, { ...LOGGED, more: [Mailer] });
    await job.run((self) => self.outbox(Mailer('m')).send());
    await job.advance(30 * SECOND);
    expect(withCode(job.lines, 'OUTBOX_MESSAGE_FAILED')).toEqual([
      expect.stringMatching(/attempt 1.*the card is locked/s),
    ]);
  });
});

describe('a result that cannot be stored', () => {
  class Rows {
    get count() {
      return 7;
    }
  }
  class QueryResult {
    rows = [{ id: 7 }];
    _id = 'a';
    _password = 'hunter2';
    parse = String;
  }
  const cycle: Any = {};
  cycle.self = cycle;

  it.each([
    ['an instance', new Rows()],
    ['a list of instances', [new Rows()]],
    ['a function', () => {}],
    ['a cycle', cycle],
    ['a match with its index', /a/.exec('a')],
    ['a Response', new Response('ok')],
  ])('runs its step once if nothing uses it: %s', async (_, value) => {
    let count = 0;
    const program: Program = async ({ step, sleep }) => {
      await Promise.all([step('write', () => ++count && value)]);
      await sleep('rest', MINUTE);
    };
    using job = await world(program, LOGGED);
    await job.call('start');
    await job.advance(SECOND);
    expect((await stepsOf(job))[0]).toMatchObject({
      kind: 'step',
      status: 'done',
      result: expect.stringMatching(/^not stored/),
    });
    await job.deploy(program);
    await job.advance(2 * MINUTE);
    expect([count, (await job.look()).status]).toEqual([1, 'done']);
    expect(job.lines).toEqual([]);
  });

  it.each<[string, unknown, (got: Any) => unknown, unknown]>([
    ['an instance', new QueryResult(), ({ rows, _id }) => [rows.pop(), _id], [{ id: 7 }, 'a']],
    ['an object with a function', { id: 7, close() {} }, (got) => 'id' in got && got.id, 7],
    ['a pair of rows and columns', [[{ id: 7 }], [new Rows()]], ([rows]) => rows, [{ id: 7 }]],
    [
      'an object with a hidden field',
      Object.defineProperty({ id: 7, close() {} }, 'password', { value: 'hunter2' }),
      (got) => got.id,
      7,
    ],
    ['a match', /b/.exec('ab'), (got) => [got.index, got.map(String)], [1, ['b']]],
  ])('keeps its plain fields, also for a replay: %s', async (_, value, use, expected) => {
    let count = 0;
    const seen: unknown[] = [];
    const program: Program = async ({ step, sleep }) => {
      seen.push(use(await step('insert', () => ++count && value)));
      await sleep('rest', MINUTE);
    };
    using job = await world(program);
    await job.call('start');
    await job.advance(SECOND);
    expect(JSON.stringify(await job.stored())).not.toContain('hunter2');
    await job.deploy(program);
    await job.advance(2 * MINUTE);
    expect([count, seen, (await job.look()).status]).toEqual([1, [expected, expected], 'done']);
  });

  it.each<[string, unknown, (got: Any) => unknown]>([
    ['for its field "parse"', new QueryResult(), (got) => got.parse],
    ['for its field "_password"', new QueryResult(), (got) => got._password],
    ['for its field "1"', [1, new Rows()], (got) => [...got]],
    ['as a whole', [1, new Rows()], (got) => got.map(String)],
    ['as a whole', new QueryResult(), (got) => ({ ...got })],
  ])('makes the run stuck if the body uses it %s', async (part, value, use) => {
    using job = await world(async ({ step }) => void use(await step('read', () => value)));
    await expect(job.call('result')).rejects.toThrow(`uses the result of "read" ${part}`);
  });

  it('needs no repeat of its step once a deploy uses only its plain fields', async () => {
    let count = 0;
    const reading =
      (field: string): Program =>
      async ({ step }) =>
        void (await step('insert', () => ++count && new QueryResult()))[field];
    using job = await world(reading('parse'));
    await expect(job.call('result')).rejects.toThrow('is stuck');
    await job.deploy(reading('rows'));
    await job.look();
    await job.advance(SECOND);
    expect([count, (await job.look()).status]).toEqual([1, 'done']);
  });

  it.each<[string, (got: Any, context: Any) => unknown]>([
    ['the body', (got) => got.count],
    [
      'a catch in the body',
      (got) =>
        Promise.resolve()
          .then(() => ({ ...got }))
          .catch(() => {}),
    ],
    ['an update', (got, { update }) => update('keep', (state: Any) => void Object.assign(state, { got }))],
    ['a later step', (got, { step }) => step('use', () => JSON.stringify(got))],
    [
      'a step without retries',
      (got, { step }) => step('use', () => got.count, { retries: 0, onExhausted: 'throw' }),
    ],
    ['a condition', (got, { until }) => until('enough', () => got.count > 0)],
    ['the caller', (got) => got],
  ])('makes the run stuck if %s uses it, and only a forced retry repeats the step', async (_, use) => {
    let count = 0;
    const returning =
      (value: unknown): Program =>
      async (context) => {
        const got = await context.step('read', () => ++count && value);
        for (let n = 0; n < 12; n += 1) await context.step('other', context.effect('other'));
        return await use(got, context);
      };
    using job = await world(returning(new Rows()));
    await expect(job.call('result')).rejects.toThrow('uses the result of "read"');
    await job.deploy(returning({ count: 7 }));
    await job.advance(MINUTE);
    await job.command('retry');
    await job.advance(MINUTE);
    expect([count, (await job.look()).status]).toEqual([1, 'stuck']);
    expect((await job.look()).error).toContain('beamish tasks retry --force');
    await job.command('repeat');
    await job.advance(MINUTE);
    expect([count, job.done.length, (await job.look()).status]).toEqual([2, 12, 'done']);
  });

  it('fails a plain retry, unless the running code no longer uses it', async () => {
    let [count, field] = [0, 'parse'];
    using job = await world(async ({ step }) => {
      const got = await step('insert', () => ++count && new QueryResult());
      for (let n = 0; n < 200; n += 1) await step('other', () => {});
      void got[field];
    });
    await expect(job.call('result')).rejects.toThrow('is stuck');
    expect(outcomeText('retry', { kind: 'run', ...(await job.command('retry'))! })).toMatch(
      /^is stuck again.*--force$/,
    );
    field = 'rows';
    expect(await job.command('retry')).toMatchObject({ isApplied: true });
    expect([count, (await job.look()).status]).toEqual([1, 'done']);
  });

  it('keeps a cancelled run stuck until its code can compensate the step', async () => {
    let count = 0;
    const saga =
      (field: string): Program =>
      async ({ step, sleep, effect }) => {
        const charged = (await step('charge', () => ++count && new QueryResult()))[field];
        await sleep('rest', MINUTE).catch(() => charged && step('refund', effect('refund')));
      };
    using job = await world(saga('parse'));
    await expect(job.call('result')).rejects.toThrow('is stuck');
    await job.call('cancel');
    await job.advance(SECOND);
    expect(await job.look()).toMatchObject({
      status: 'stuck',
      error: expect.stringContaining('beamish tasks cancel --force'),
    });
    await job.deploy(saga('rows'));
    await job.look();
    await job.advance(SECOND);
    expect([count, job.done, (await job.look()).status]).toEqual([1, ['refund'], 'done']);
  });

  it.each([
    ['is refused', new ReplyError('duplicate'), 'stuck'],
    ['has no retries left', new Error('down'), 'stuck'],
    ['has no retries left, and may throw', new Error('down'), 'throw'],
  ])('is compensated after a forced repeat that %s, and one in a cancelled run', async (_, error, end) => {
    let answer: () => unknown = () => new Rows();
    using job = await world(async ({ step, sleep, effect }) => {
      const charge = ({ signal }: Any) => signal.throwIfAborted() ?? answer();
      const { count } = await step('charge', charge, { retries: 1, onExhausted: end });
      await sleep('rest', DAY).catch(() => step('refund', effect(`refund ${count}`)));
    });
    const repeat = async (next: typeof answer) => {
      answer = next;
      await job.command('repeat');
      await job.advance(MINUTE);
      return await job.look();
    };
    const stuck = { status: 'stuck', error: expect.stringContaining(`repeat has failed: ${error.message}`) };
    await expect(job.call('result')).rejects.toThrow('is stuck');
    expect(await repeat(() => Promise.reject(error))).toMatchObject(stuck);
    await job.call('cancel');
    await job.advance(SECOND);
    expect(await repeat(() => Promise.reject(error))).toMatchObject(stuck);
    await repeat(() => ({ count: 7 }));
    expect(job.done).toEqual(['refund 7']);
  });

  it('is not repeated by the retry of a run that is stuck before it for another reason', async () => {
    let count = 0;
    const program =
      (hasMistake: boolean): Program =>
      async ({ step, sleep }) => {
        if (hasMistake) await step('added', () => {});
        await step('credit', () => ++count && new Rows());
        await sleep('rest', MINUTE);
      };
    using job = await world(program(false));
    await job.call('start');
    await job.advance(SECOND);
    await job.deploy(program(true));
    await job.advance(2 * MINUTE);
    expect(await job.command('retry')).toMatchObject({ isApplied: true });
    await job.deploy(program(false));
    await job.advance(MINUTE);
    expect([count, (await job.look()).status]).toEqual([1, 'done']);
  });

  it('is not taken for a skipped step if the run is cancelled after further steps', async () => {
    using job = await world(async ({ step }) => {
      const got = await step('read', () => new Rows());
      await step('other', () => {});
      return got?.count;
    });
    await expect(job.call('result')).rejects.toThrow('is stuck');
    await job.call('cancel');
    await job.advance(SECOND);
    expect(await job.look()).toMatchObject({
      status: 'stuck',
      error: expect.stringContaining('uses the result'),
    });
  });

  it('is a failed attempt if it is a Response with a status from 400', async () => {
    const statuses = [503, 400, 302];
    using job = await world(
      ({ step }) => step('post', () => new Response('', { status: statuses.shift()! })),
      LOGGED,
    );
    await job.call('start');
    await job.advance(MINUTE);
    expect([statuses, (await job.look()).status]).toEqual([[], 'done']);
    expect(job.lines[0]).toContain('a Response with the status 503');
  });
});

describe('old work', () => {
  const counts = (job: Any) => runtimeOf(job.node).entities.oldWork.counts();

  it.each([
    [{}, 2],
    [{ timeout: DAY }, 0],
  ])('is an attempt that has run for an hour, unless it has a timeout: %o', async (options, lines) => {
    using job = await world(({ step }) => step('ask', () => new Promise(() => {}), options), LOGGED);
    await job.call('start');
    await job.advance(59 * MINUTE);
    expect(job.lines).toEqual([]);
    await job.advance(70 * MINUTE);
    expect(job.lines).toEqual(
      Array(lines).fill(expect.stringMatching(/"ask" of the task "main" of job\/1.*STEP_HANGS/)),
    );
    expect(counts(job)).toEqual([{ entity: 'job', kind: 'hung', count: Math.sign(lines) }]);
  });

  it('is the overdue work of a dropped entity, but not its stuck runs or expired receipts', async () => {
    const Refund = entity('refund', { state: {} }, (self, key) => {
      const pay = self.task('pay', ({ sleep }) =>
        key === 'stuck' ? chargeCard() : sleep('wait', key === 'due' ? MINUTE : 9 * DAY),
      );
      return { go: () => (key === 'removed' ? self.remove() : pay.start()) };
    });
    const more = [Refund];
    using job = await world(() => {}, { ...LOGGED, more, storage: memory() });
    for (const key of ['due', 'later', 'stuck', 'removed'])
      await job.cluster.run(job.node.client(Refund(key), { idempotencyKey: 'once' }).go());
    more.pop();
    await job.deploy(() => {}, 'stop');
    await job.advance(2 * DAY);
    expect(withCode(job.lines, 'WORK_WITHOUT_HOST')[0]).toMatch(/^refund\/due has an overdue run/);
    expect(counts(job)).toContainEqual({ entity: 'refund', kind: 'unhosted', count: 1 });
  });
});

it('a child that has given up names its key, and is not taken for a call that has not committed', async () => {
  const Account = entity('account', { state: {} }, (self) => {
    const mail = () => Promise.reject(new Error('down'));
    const notify = self.task('notify', ({ step }) =>
      step('mail', mail, { retries: 0, onExhausted: 'throw' }),
    );
    return { deposit: () => notify.run() };
  });
  using job = await world(
    ({ call }) =>
      call('deposit', Account('ada'), { onExhausted: 'throw' })
        .deposit()
        .catch((error: Any) => [error instanceof StepFailedError, error.code, error.message]),
    { more: [Account] },
  );
  expect(await job.call('result')).toEqual([
    false,
    'StepFailedError',
    expect.stringContaining('account/ada'),
  ]);
});

it('a replayed call to another receiver is stuck, whether or not it has its result', async () => {
  const Topic = entity('topic', { state: {} }, (self, key) => {
    const study = self.task('study', ({ sleep }) => sleep('work', key === 'tea' ? 0 : DAY));
    return { study: () => study.run() };
  });
  const calling =
    (...topics: string[]): Program =>
    ({ call }) =>
      Promise.all(topics.map((topic) => call('study', Topic(topic)).study()));
  using job = await world(calling('tea', 'milk'), { more: [Topic] });
  await job.call('start');
  await job.advance(SECOND);
  for (const [topics, error] of [
    [['milk', 'tea'], '"study" may have called topic/tea, and the code now calls topic/milk'],
    [['tea', 'rum'], '"study#2" may have called topic/milk, and the code now calls topic/rum'],
  ] as const) {
    await job.deploy(calling(...topics));
    await job.advance(MINUTE);
    expect(await job.look()).toMatchObject({ status: 'stuck', error: expect.stringContaining(error) });
  }
  await job.deploy(calling('tea', 'milk'));
  await job.advance(2 * DAY);
  expect((await job.look()).status).toBe('done');
});
