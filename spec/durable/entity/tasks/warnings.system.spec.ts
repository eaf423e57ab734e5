/** What the log says when a task gives another result than its author expects. */
import { describe, expect, it } from 'vitest';
import { entity, memory, ReplyError } from '../../../../src/index.ts';
import { simulate } from '../../../properties/common.ts';
import { naming } from '../../../support/messages.ts';
import { SEED } from '../../../support/seeds.ts';
import { type Any, DAY, MINUTE, type Program, SECOND, warnings, world } from './world.ts';

const LOGGED = { nodeOptions: {} };
const down = () => Promise.reject(new Error('the server is down'));

it('each failed run is logged once, with its step and code, and a cancelled one is no warning', async () => {
  const program: Program = async ({ step, sleep }, fails) => {
    if (fails) await step('charge', () => Promise.reject(new ReplyError('no funds', { code: 'DECLINED' })));
    await sleep('long', DAY);
  };
  using w = await world(program, LOGGED);
  for (const fails of [true, true, false]) {
    await w.call('start', fails);
    await w.advance(SECOND);
  }
  await w.call('cancel');
  await w.deploy(program, 'stop');
  expect((await w.look()).status).toBe('failed');
  const line = expect.stringMatching(
    /"main" of job\/1 .*"charge": no funds \(code DECLINED\).*\[TASK_FAILED\]/,
  );
  expect(w.lines).toEqual([line, line]);
});

describe('a start that is skipped', () => {
  const skips = (w: Any) => w.lines.filter((line: string) => line.includes('is skipped'));

  it('is logged each night behind a stuck run', async () => {
    using w = await world(({ step }) => step('send', down), LOGGED);
    for (let night = 0; night < 3; night += 1) {
      await w.call('start');
      await w.advance(DAY);
    }
    const line = expect.stringMatching(
      /"main" of job\/1 is skipped.*stuck.*beamish tasks.*the server is down/,
    );
    expect(skips(w)).toEqual([line, line]);
  });

  it('is logged behind a cancellation of the same handler, and behind a compensation', async () => {
    const skipping = { ...LOGGED, options: { overlap: 'skip' } };
    using w = await world(({ sleep }) => sleep('long', DAY).catch(() => sleep('undo', DAY)), skipping);
    await w.call('start');
    expect(await w.run((_, task) => [task.cancel(), task.start()])).toEqual([true, false]);
    await w.advance(2 * MINUTE);
    expect(await w.call('start')).toBe(false);
    expect(skips(w)).toEqual([
      expect.stringContaining('is cancelled'),
      expect.stringContaining('is cancelled'),
    ]);
  });

  it('is logged behind a step that is retried without end, but not behind a healthy run', async () => {
    using w = await world(({ step }) => step('send', down), { ...LOGGED, options: { retries: Infinity } });
    await w.run((_, task) => [task.start(), task.start()]);
    await w.advance(10 * SECOND);
    await w.call('start');
    expect(w.lines).toEqual([expect.stringContaining('[STEP_FAILED]')]);
    await w.advance(20 * MINUTE);
    await w.call('start');
    expect(skips(w)).toEqual([expect.stringMatching(naming('"send"', 'last run', /failed \d+ times/))]);
  });
});

describe('calls with the idempotency key of a step', () => {
  async function book(work: (account: Any, context: Any) => unknown, isFar = false) {
    using cluster = simulate(SEED, { record: false });
    const { log, lines } = warnings();
    const Account = entity('account', { state: { sum: 0 } }, (self) => ({
      async book(amount: number, ms = 0) {
        if (ms > 0) await new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
        self.state.sum += amount;
      },
      sum: () => self.state.sum,
    }));
    const Invoice = entity('invoice', { state: {} }, (self) => {
      const post = self.task('post', ({ step }) =>
        step('book', (context) => {
          const account = (options = {}, key = 'ada') =>
            self.client(Account(key), { idempotencyKey: context.idempotencyKey, ...options });
          return work(account, context);
        }),
      );
      return { post: () => post.start(), status: () => post.status };
    });
    const storage = memory();
    const node = await cluster.start('a@a.sim', {
      storage,
      log,
      entities: isFar ? [Invoice] : [Invoice, Account],
    });
    if (isFar) await cluster.start('b@b.sim', { storage, entities: [Account] });
    await cluster.advance(10 * SECOND);
    await cluster.run(node.client(Invoice('1')).post());
    await cluster.advance(20 * SECOND);
    expect(await cluster.run(node.client(Invoice('1')).status())).toBe('done');
    const mistakes = lines.filter((line) => !line.includes('[STEP_FAILED]'));
    return { sum: await cluster.run(node.client(Account('ada')).sum()), lines: mistakes };
  }

  const MERGED = {
    sum: 10,
    lines: [
      expect.stringMatching(
        /"book" .*"post" of invoice\/1 .*book of account\/ada.*\[IDEMPOTENCY_KEY_REUSED\]/,
      ),
    ],
  };

  it.each([false, true])('count once if they are equal, which is logged (other node: %s)', async (isFar) => {
    const inTurn = async (account: Any) => [await account().book(10), await account().book(10)];
    expect(await book(inTurn, isFar)).toEqual(MERGED);
    expect(await book((account) => Promise.all([account().book(10), account().book(10)]), isFar)).toEqual(
      MERGED,
    );
  });

  it('are logged too if they share a suffix, and not if each has its own', async () => {
    const withSuffixes =
      (...suffixes: string[]) =>
      async (account: Any, { idempotencyKey }: Any) => {
        for (const suffix of suffixes) await account({ idempotencyKey: idempotencyKey + suffix }).book(10);
      };
    expect(await book(withSuffixes('/a', '/a'))).toEqual(MERGED);
    expect(await book(withSuffixes('/a', '/b'))).toEqual({ sum: 20, lines: [] });
  });

  it.each<[string, (account: Any, context: Any) => unknown]>([
    [
      'in another attempt',
      (account, { attempt }) =>
        account()
          .book(10)
          .then(attempt < 3 ? down : () => {}),
    ],
    [
      'after a timeout',
      (account) =>
        account({ timeout: 100 })
          .book(10, 500)
          .catch(() => account().book(10, 500)),
    ],
    ['to two keys', (account) => Promise.all([account().book(10), account({}, 'bob').book(10)])],
    [
      'beside calls with retry',
      async (account) => {
        for (const _ of [1, 2]) await account({ idempotencyKey: undefined, retry: true }).book(5);
      },
    ],
  ])('are no mistake %s', async (_, work) => {
    expect(await book(work)).toEqual({ sum: 10, lines: [] });
  });
});
