/** `node.tasks()`, the task option `keepInput`, and reruns. */
import { describe, expect, it } from 'vitest';
import { activeContext } from '../../../../src/core/platform/call-context.ts';
import { ClusterTasks } from '../../../../src/durable/entity/operations/cluster-tasks.ts';
import { repeatedBy } from '../../../../src/durable/entity/tasks/recovery/repeats.ts';
import { entity, entityAt, hosts, limiter, memory, ReplyError, withContext } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import type { Any } from '../state/lab.ts';
import { DAY, SECOND, warnings } from './world.ts';

const [HOST, WEB] = ['host@a.sim', 'web@b.sim'];
const Bank = limiter('bank', { concurrency: 1 });

function declineCard(): never {
  throw new ReplyError('the card was declined', { code: 'Declined' });
}

/** A node without entities asks. Each key has the tasks `pay` and `ship`, with the same body. */
async function world(body: Any, options: Any = { keepInput: true }) {
  const [cluster, storage, { log }] = [new SimCluster({ record: false }), memory(), warnings()];
  const Order = entity('order', { state: {} }, (self: Any) => {
    const main = (context: Any, ...args: unknown[]) => body({ ...context, self, tasks }, ...args);
    const tasks: Any = { pay: self.task('pay', main, options), ship: self.task('ship', main, options) };
    return {
      start: (name: string, ...args: unknown[]) => tasks[name].start(...args),
      charge: () => tasks.ship.run('child'),
      runs: () => tasks.pay.runs(),
      remove: () => self.remove(),
    };
  });
  await cluster.start(HOST, { entities: [Order, Bank], storage, log, discovery: hosts([HOST]) });
  const web = await cluster.start(WEB, { log, discovery: hosts([HOST]) });
  await cluster.advance(3 * SECOND);
  const run = async <T>(work: Promise<T>): Promise<T> => {
    const result = await cluster.run(work);
    await cluster.advance(100);
    return result;
  };
  const list = (query?: Any) => run(web.tasks(Order, query));
  return {
    ...{ cluster, storage, run, list, web, Order },
    start: (key: string, ...args: unknown[]) => run(web.client(Order(key)).start('pay', ...args)),
    failed: async () => (await list({ status: 'failed' }))[0]!,
    statuses: async () => (await run<Any[]>(web.client(Order('1')).runs())).map(({ status }) => status),
    timeline: async () => {
      const tasks = await run(ClusterTasks.at({ node: web, timeoutMs: 5_000 }, WEB));
      return (await run(tasks.timelines('order/1', 'pay', 10)))[0]!;
    },
    [Symbol.asyncDispose]: () => cluster.dispose(),
  };
}

describe('node.tasks()', () => {
  const byArgument = ({ step, sleep }: Any, how: string) =>
    how === 'waits'
      ? sleep('rest', DAY)
      : step('charge', how === 'fails' ? declineCard : () => JSON.parse(how));

  it('lists stuck tasks first, and failed ones only on request', async () => {
    await using w = await world(byArgument, { retries: 0 });
    for (const [key, how] of Object.entries({ a: 'waits', b: 'fails', c: 'broken', d: '1' }))
      await w.start(key, how);
    expect(await w.list()).toMatchObject([
      { key: 'c', task: 'pay', status: 'stuck', step: 'charge', attempts: 1 },
      { key: 'a', status: 'waiting', step: 'rest' },
    ]);
    expect(await w.list({ status: ['failed'] })).toMatchObject([{ key: 'b', code: 'Declined' }]);
  });

  it.each([1, 2, 3])('gives each task once in pages of %i, although keys have two tasks', async (limit) => {
    await using w = await world(byArgument, { retries: 0 });
    const all = ['a#b', 'c/d', 'e'].flatMap((key) => ['pay', 'ship'].map((task) => [key, task] as const));
    for (const [key, task] of all)
      await w.run(w.web.client(w.Order(key)).start(task, key === 'a#b' ? 'broken' : 'waits'));
    const seen: unknown[] = [];
    for (let page = await w.list({ limit }); page.length > 0;) {
      expect(page.length).toBe(Math.min(limit, all.length - seen.length));
      seen.push(...page.map(({ key, task }) => [key, task]));
      page = await w.list({ limit, after: page.at(-1)!.cursor });
    }
    expect(seen).toEqual(all);
  });

  it('gives rows that retry and cancel only the run that they show', async () => {
    let isDown = true;
    const body = async ({ step, sleep }: Any) => {
      await step('charge', () => (isDown ? JSON.parse('down') : 1));
      await sleep('rest', DAY);
    };
    await using w = await world(body, { retries: 0 });
    await w.start('1');
    const [row] = await w.list();
    isDown = false;
    expect([await w.run(row!.retry()), await w.run(row!.retry())]).toEqual([true, false]);
    expect(await w.run(row!.cancel())).toBe(true);
    await w.start('1');
    expect(await w.run(row!.cancel({ force: true }))).toBe(false);
    expect(await w.list()).toMatchObject([{ status: 'waiting' }]);
  });

  it('refuses wrong arguments', async () => {
    await using w = await world(byArgument);
    await expect(w.list({ status: 'done' })).rejects.toThrow(/status.*"done"/);
    await expect(w.list({ limit: 0 })).rejects.toThrow(/limit/);
    await expect(w.list({ after: 'order/1' })).rejects.toThrow(/after/);
    await expect(w.web.tasks('order' as Any)).rejects.toThrow(/entity\(\)/);
    await expect(w.run(w.web.tasks(entity('other', () => ({}))))).rejects.toThrow(
      /no connected node has other/,
    );
  });
});

describe('a rerun', () => {
  it('has the input and context of the failed run and new idempotency keys, and happens once', async () => {
    const seen: Any[] = [];
    const charge = (order: Any) => (context: Any) => {
      if (seen.push([order, activeContext(), context.idempotencyKey]) === 1) declineCard();
    };
    const body = ({ step }: Any, order: Any) => step('charge', charge(order));
    await using w = await world(body, { keepInput: true, context: true });
    await withContext({ user: 'grace' }, () => w.start('1', { cents: 5n }));
    w.cluster.crash(HOST);
    await w.cluster.restart(HOST);
    await w.cluster.advance(5 * SECOND);
    const row = await w.failed();
    expect((await w.run(Promise.all([row.rerun(), row.rerun()]))).sort()).toEqual([false, true]);
    expect(await w.run(row.rerun({ force: true }))).toBe(false);
    expect(seen[1]).toEqual([{ cents: 5n }, { user: 'grace' }, expect.not.stringMatching(seen[0][2])]);
    expect(await w.statuses()).toEqual(['failed', 'done']);
    const timeline = await w.timeline();
    expect(timeline.endedRuns![1]).toMatchObject({
      ...{ code: 'Declined', args: '[{ cents: 5n }]', rerunAs: timeline.run },
      stack: expect.stringMatching(/^at declineCard/),
    });
    expect(timeline.endedRuns![0]).not.toHaveProperty('args');
    expect(JSON.stringify(timeline)).not.toContain('grace');
  });

  it('names what has succeeded, even long before the end, and then needs force', async () => {
    let charges = 0;
    const body = async ({ step, sleep, update }: Any) => {
      await step('charge', () => (charges += 1));
      update('note', () => {});
      for (let times = 0; times < 55; times += 1) await sleep('rest', 0);
      await step('ship', declineCard);
    };
    await using w = await world(body);
    await w.start('1');
    await w.cluster.advance(SECOND);
    const row = await w.failed();
    const refusal = {
      code: 'RerunNeedsForce',
      data: { steps: ['charge', 'note'] },
      message: /"charge", "note"/,
    };
    await expect(w.run(row.rerun())).rejects.toMatchObject(refusal);
    expect([charges, await w.run(row.rerun({ force: true })), charges]).toEqual([1, true, 2]);
  });

  it.each([
    ['skip', false, ['failed']],
    ['queue', true, ['failed']],
    ['replace', true, ['failed', 'failed', 'failed']],
  ])("obeys overlap: '%s'", async (overlap, isStarted, statuses) => {
    const body = ({ step, sleep }: Any, waits: boolean) =>
      waits ? sleep('rest', DAY) : step('pay', declineCard);
    await using w = await world(body, { keepInput: true, overlap });
    await w.start('1', false);
    const row = await w.failed();
    await w.start('1', true);
    expect([await w.run(row.rerun()), await w.statuses()]).toEqual([isStarted, statuses]);
    await w.cluster.advance(DAY);
    expect(await w.run(row.rerun())).toBe(!isStarted);
  });

  it.each([
    ['skip', 'RerunNeedsForce'],
    ['queue', true],
  ])('with overlap %s, a declined second try of a charged order gives %s', async (overlap, outcome) => {
    const body = async ({ step }: Any, isDeclined: boolean) => {
      await step('charge', isDeclined ? declineCard : () => 1);
      await step('ship', declineCard);
    };
    await using w = await world(body, { keepInput: true, overlap });
    for (const isDeclined of [false, true]) await w.start('1', isDeclined);
    expect(await w.run((await w.failed()).rerun()).catch(({ code }) => code)).toBe(outcome);
  });

  it.each([
    ['skip', 'RerunNeedsForce'],
    ['queue', true],
  ])('with overlap %s, a declined order that a second try has paid gives %s', async (overlap, outcome) => {
    const body = ({ step }: Any, isDeclined: boolean) => step('charge', isDeclined ? declineCard : () => 1);
    await using w = await world(body, { keepInput: true, overlap });
    await w.start('1', true);
    const row = await w.failed();
    await w.start('1', false);
    expect(await w.run(row.rerun()).catch(({ code }) => code)).toBe(outcome);
  });

  it('needs force again after a forced rerun has failed before it repeated the charge of a later run', async () => {
    const body = ({ step }: Any, isDeclined: boolean) => step('charge', isDeclined ? declineCard : () => 1);
    await using w = await world(body, { keepInput: true });
    await w.start('1', true);
    const first = await w.failed();
    await w.start('1', false);
    await expect(w.run(first.rerun())).rejects.toMatchObject({ data: { steps: ['charge'] } });
    expect(await w.run(first.rerun({ force: true }))).toBe(true);
    await expect(w.run((await w.failed()).rerun())).rejects.toMatchObject({ data: { steps: ['charge'] } });
  });

  it('needs force if a later run has charged on a node without keepInput', () => {
    const failed = { error: 'declined', input: { args: [] }, past: [] };
    const paid = { past: [['charge', 'step', 0, 0, 1, 'value']] };
    expect(repeatedBy(failed as Any, [failed, paid] as Any, [], false)).toEqual({
      steps: ['charge'],
      count: 1,
    });
  });

  it.each(['is still open', 'has caught the error of its child'])(
    'needs force if a second try has charged, and %s',
    async (how) => {
      const body = async ({ step, sleep, call }: Any, role: string) => {
        if (role === 'first') await step('charge', declineCard);
        if (role === 'has caught the error of its child')
          return await call('pay', entityAt('order', 'child'))
            .charge()
            .catch(() => {});
        await step('charge', () => 1);
        await (role === 'child' ? step('ship', declineCard) : sleep('rest', DAY));
      };
      await using w = await world(body, { keepInput: true, overlap: 'replace' });
      await w.start('1', 'first');
      const row = await w.failed();
      await w.start('1', how);
      await w.cluster.advance(SECOND);
      await expect(w.run(row.rerun())).rejects.toMatchObject({ code: 'RerunNeedsForce' });
    },
  );

  it('needs force after a child has failed, and after a forced rerun has failed early', async () => {
    let isDown = false;
    const body = async ({ step, call }: Any, role: string) => {
      if (isDown) await step('log', () => 1).then(declineCard);
      if (role !== 'child') return await call('pay', entityAt('order', 'child')).charge();
      await step('charge', () => 1);
      declineCard();
    };
    await using w = await world(body);
    await w.start('1');
    const refusal = { code: 'RerunNeedsForce', data: { steps: ['pay'] } };
    await expect(w.run((await w.failed()).rerun())).rejects.toMatchObject(refusal);
    isDown = true;
    await w.run((await w.failed()).rerun({ force: true }));
    await expect(w.run((await w.failed()).rerun())).rejects.toMatchObject({
      data: { steps: ['pay', 'log'] },
    });
  });

  it('with force is refused once if a run has charged since the row was listed', async () => {
    let charges = 0;
    const body = async ({ step }: Any) => {
      await step('charge', () => (charges += 1));
      await step('ship', declineCard);
    };
    await using w = await world(body);
    await w.start('1');
    const row = await w.failed();
    await w.start('1');
    const refusal = {
      code: 'RerunNeedsForce',
      message: expect.stringMatching(/runs have changed.*"charge"/),
    };
    await expect(w.run(row.rerun({ force: true }))).rejects.toMatchObject(refusal);
    expect([charges, await w.run(row.rerun({ force: true })), charges]).toEqual([2, true, 3]);
  });

  it('with force is refused if a step of the open run has charged since the refusal', async () => {
    let charges = 0;
    const body = async ({ step }: Any, isDeclined: boolean) => {
      await step('reserve', () => 1);
      if (isDeclined) declineCard();
      await step('charge', () => new Promise(() => void charges++), { limiter: Bank('1') });
    };
    await using w = await world(body, { keepInput: true, overlap: 'replace' });
    await w.run(w.web.client(Bank('1')).pause());
    await w.start('1', true);
    const row = await w.failed();
    await w.start('1', false);
    await expect(w.run(row.rerun())).rejects.toMatchObject({ data: { steps: ['reserve'] } });
    await w.run(w.web.client(Bank('1')).resume());
    const refusal = { data: { steps: ['reserve', 'charge'] } };
    await expect(w.run(row.rerun({ force: true }))).rejects.toMatchObject(refusal);
    expect(charges).toBe(1);
  });

  it('names a charge between two long loops', async () => {
    await using w = await world(async ({ step }: Any) => {
      for (let at = 0; at < 120; at += 1) await step(at === 60 ? 'charge' : `reserve ${at}`, () => 1);
      declineCard();
    });
    await w.start('1');
    await w.cluster.advance(SECOND);
    const { data } = await w.run((await w.failed()).rerun()).catch((error) => error);
    expect([data.steps.length, data.steps.includes('charge')]).toEqual([100, true]);
  });

  it.each([
    ['rethrows', (error: Error) => error],
    ['wraps', () => new ReplyError('not shipped', { code: 'NotShipped' })],
  ])('needs force if the body %s its cancellation', async (_, errorFor) => {
    await using w = await world(async ({ sleep }: Any) => {
      try {
        await sleep('rest', DAY);
      } catch (error) {
        throw errorFor(error as Error);
      }
    });
    await w.start('1');
    const [open] = await w.list();
    await expect(w.run(open!.rerun())).rejects.toMatchObject({ code: 'RerunImpossible' });
    await w.run(open!.cancel());
    const row = await w.failed();
    expect(row.code).toBe('TaskCancelledError');
    await expect(w.run(row.rerun())).rejects.toMatchObject({ code: 'RerunNeedsForce', data: { steps: [] } });
    expect(await w.run(row.rerun({ force: true }))).toBe(true);
  });

  it('needs keepInput, without which the arguments are not stored', async () => {
    await using w = await world(({ step }: Any) => step('charge', declineCard), {});
    await w.start('1', 'a secret');
    await expect(w.run((await w.failed()).rerun())).rejects.toThrow(/keepInput: true/);
    expect(JSON.stringify((await w.storage.open('order/1')).state)).not.toContain('a secret');
  });

  it('is impossible after remove(), which erases the input', async () => {
    await using w = await world(({ step }: Any) => step('charge', declineCard));
    await w.start('1', 'a secret');
    const row = await w.failed();
    await w.run(w.web.client(w.Order('1')).remove());
    await expect(w.run(row.rerun())).rejects.toMatchObject({ code: 'RerunImpossible' });
    expect((await w.storage.open('order/1')).state).toBeUndefined();
  });

  it('cannot be combined with keep: 0', async () => {
    await using w = await world(() => {}, { keepInput: true, keep: 0 });
    await expect(w.start('1')).rejects.toThrow(/keep.*at least 1, because keepInput/);
  });
});

describe('a step whose outcome is unknown', () => {
  const OPTIONS = { keepInput: true, retries: 0, onExhausted: 'throw' };
  const hang = () => new Promise(() => {});
  const loseAnswer = (): never => {
    throw new Error('504');
  };

  /** The body gets `charge(answer)`, a step whose service has charged before it answers. */
  async function shop(body: Any) {
    const keys: string[] = [];
    const charge = (step: Any) => (answer: Any) =>
      step('charge', ({ idempotencyKey }: Any) => {
        keys.push(idempotencyKey);
        return answer();
      });
    const w = await world(
      (context: Any, ...args: Any[]) => body({ ...context, charge: charge(context.step) }, ...args),
      OPTIONS,
    );
    const rerun = async (force = false) => {
      await w.cluster.advance(2 * SECOND);
      return await w.run((await w.failed()).rerun({ force })).catch(({ data }) => data.steps);
    };
    return { ...w, rerun, charges: () => [keys.length, new Set(keys).size] };
  }

  it.each<[string, Any]>([
    ['has no retries left', ({ charge }: Any) => charge(loseAnswer)],
    ['still runs', ({ charge, step }: Any) => Promise.all([charge(hang), step('ship', declineCard)])],
    ['follows a sleep', ({ charge, sleep }: Any) => sleep('rest', 1).then(() => charge(loseAnswer))],
    [
      'is cancelled by a timeout',
      ({ charge, scope }: Any) =>
        scope('pay', () => charge(() => new Promise((_, fail) => setTimeout(fail, SECOND))), {
          timeout: 500,
        }),
    ],
  ])('keeps its key in each rerun, also after a restart, if it %s', async (_, body) => {
    await using w = await shop(body);
    await w.start('1');
    expect(await w.rerun()).toBe(true);
    await w.cluster.advance(2 * SECOND);
    w.cluster.crash(HOST);
    await w.cluster.restart(HOST);
    await w.cluster.advance(5 * SECOND);
    expect([await w.rerun(), w.charges()]).toEqual([true, [3, 1]]);
  });

  it('keeps its key with force, and through a rerun that fails before it', async () => {
    let quotes = 0;
    await using w = await shop(async ({ charge, step }: Any) => {
      await step('quote', () => (++quotes === 2 ? loseAnswer() : 5));
      await charge(loseAnswer);
    });
    await w.start('1');
    expect([await w.rerun(), await w.rerun(true), await w.rerun(true)]).toEqual([['quote'], true, true]);
    expect(w.charges()).toEqual([2, 1]);
  });

  it('needs force if a later attempt was refused, which may not know of the first', async () => {
    const answers = [loseAnswer, declineCard, () => 1];
    await using w = await world(
      ({ step }: Any) => step('charge', () => answers.shift()!(), { retries: 1, backoff: 10 }),
      OPTIONS,
    );
    await w.start('1');
    await w.cluster.advance(2 * SECOND);
    const row = await w.failed();
    await expect(w.run(row.rerun())).rejects.toMatchObject({ data: { steps: ['charge'] } });
    expect(await w.run(row.rerun({ force: true }))).toBe(true);
  });

  it('needs force and gets a new key once the service has refused the kept one', async () => {
    const answers = [loseAnswer, declineCard, () => 1];
    await using w = await shop(({ charge }: Any) => charge(answers.shift()));
    await w.start('1');
    expect([await w.rerun(), await w.rerun(), w.charges()]).toEqual([true, ['charge'], [2, 1]]);
    expect([await w.rerun(true), w.charges()]).toEqual([true, [3, 2]]);
  });

  it('needs force if the service has refused the attempt that followed a crash', async () => {
    const answers = [hang, declineCard, () => 1];
    await using w = await shop(({ charge }: Any) => charge(() => answers.shift()!()));
    await w.start('1');
    w.cluster.crash(HOST);
    await w.cluster.restart(HOST);
    await w.cluster.advance(60 * SECOND);
    expect([await w.rerun(), w.charges()]).toEqual([['charge'], [2, 1]]);
    expect([await w.rerun(true), w.charges()]).toEqual([true, [3, 2]]);
  });

  it('needs force if the service has refused the retry of a step that was stuck in a crash loop', async () => {
    let answer: () => unknown = hang;
    await using w = await shop(({ charge }: Any) => charge(() => answer()));
    await w.start('1');
    for (let crashes = 0; crashes < 20 && (await w.list())[0]!.status !== 'stuck'; crashes += 1) {
      w.cluster.crash(HOST);
      await w.cluster.restart(HOST);
      await w.cluster.advance(30 * SECOND);
    }
    const [stuck] = await w.list({ status: 'stuck' });
    answer = declineCard;
    await w.run(stuck!.retry());
    expect(await w.rerun()).toEqual(['charge']);
  });

  it('needs force if a deploy has given the interrupted step a limiter before its refusal', async () => {
    let answer: () => unknown = hang;
    let options = {};
    await using w = await shop(({ step }: Any) => step('charge', () => answer(), options));
    await w.start('1');
    w.cluster.crash(HOST);
    answer = declineCard;
    options = { limiter: Bank('1') };
    await w.cluster.restart(HOST);
    await w.cluster.advance(60 * SECOND);
    expect(await w.rerun()).toEqual(['charge']);
  });

  it('needs no force if the service has refused the first attempt of a step with a limiter', async () => {
    await using w = await shop(({ step }: Any) => step('charge', declineCard, { limiter: Bank('1') }));
    await w.start('1');
    expect(await w.rerun()).toBe(true);
  });

  it('needs no force if the crash came before the refused step began', async () => {
    const answers = [declineCard, () => 1];
    await using w = await shop(async ({ charge, sleep }: Any) => {
      await sleep('rest', 30 * SECOND);
      await charge(() => answers.shift()!());
    });
    await w.start('1');
    w.cluster.crash(HOST);
    await w.cluster.restart(HOST);
    await w.cluster.advance(60 * SECOND);
    expect(await w.rerun()).toBe(true);
  });

  it.each<[string, Any]>([
    ['its error', ({ charge }: Any) => charge(loseAnswer).catch(() => {})],
    ['a race', ({ charge, sleep }: Any) => Promise.race([charge(hang), sleep('patience', 10)])],
  ])('needs force and gets a new key if a refund may have followed %s', async (_, pay) => {
    await using w = await shop(async (context: Any) => {
      await pay(context);
      await context.step('refund', loseAnswer);
    });
    await w.start('1');
    expect([await w.rerun(), await w.rerun(true), w.charges()]).toEqual([['charge'], true, [2, 2]]);
  });

  it('gives its key to no other item of a loop', async () => {
    const [unpaid, items] = [new Set('abcde'), new Map<string, string>()];
    await using w = await shop(async ({ step }: Any) => {
      for (const item of await step('list', () => [...unpaid]))
        await step('charge', ({ idempotencyKey }: Any) => {
          if (items.has(idempotencyKey)) return;
          items.set(idempotencyKey, item);
          unpaid.delete(item);
          if (item === 'b') loseAnswer();
        });
    });
    await w.start('1');
    expect([await w.rerun(), await w.rerun(true)]).toEqual([['list', 'charge', 'charge#2'], true]);
    expect([...items.values()].join('')).toBe('abcde');
  });

  it('keeps its key in a loop only until an earlier item has succeeded, also in a rerun', async () => {
    let runs = 0;
    await using w = await shop(async ({ charge, step }: Any) => {
      if (++runs < 3) await Promise.all([charge(loseAnswer), charge(hang)]);
      await charge(() => 1);
      await step('ship', loseAnswer);
    });
    await w.start('1');
    expect([await w.rerun(), await w.rerun(), w.charges()]).toEqual([true, true, [5, 2]]);
    expect(await w.rerun()).toEqual(['charge', 'charge#2']);
  });

  it.each<[string, (self: Any, ship: Any) => unknown, number]>([
    ['uses the outbox', (self) => self.outbox(entityAt('order', '2')).runs(), 2],
    ['casts', (self) => self.cast(entityAt('order', '2'), 'runs'), 2],
    ['starts a run', (_, ship) => ship.start('refund'), 2],
    ['sets an alarm', (self) => self.alarm({ in: DAY }), 2],
    ['only changes the state', (self) => Object.assign(self.state, { isFailed: true }), 1],
  ])('may be undone by an update, which %s', async (_, change, keys) => {
    await using w = await shop(async ({ charge, update, self, tasks }: Any, role: string) => {
      if (role === 'refund') return;
      try {
        await charge(loseAnswer);
      } finally {
        update('refund', () => void change(self, tasks.ship));
      }
    });
    await w.start('1');
    if (keys === 2) expect(await w.rerun()).toEqual(['charge', 'refund']);
    expect([await w.rerun(true), w.charges()]).toEqual([true, [2, keys]]);
  });

  it('makes the reruns of other runs need force, because they have other keys', async () => {
    await using w = await shop(({ charge }: Any, isLost: boolean) =>
      charge(isLost ? loseAnswer : declineCard),
    );
    await w.start('1', false);
    const first = await w.failed();
    await w.start('1', true);
    await expect(w.run(first.rerun())).rejects.toMatchObject({ data: { steps: ['charge'] } });
    await w.start('1', false);
    expect(await w.rerun()).toEqual(['charge']);
  });

  it('needs force in a run that 0.3.0 has ended', () => {
    const failed = { error: '504', input: { args: [] }, past: [['charge', 'step', 0, 0, 1, 'exhausted']] };
    expect(repeatedBy(failed as Any, [failed] as Any, [], true)?.steps).toEqual(['charge']);
  });
});
