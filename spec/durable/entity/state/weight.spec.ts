/** The limit of a key's weight. `heavy-keys.deep.spec.ts` tries it on a real heap. */
import { describe, expect, it } from 'vitest';
import { entity, LimitError, memory, ReplyError, type Storage, startNode } from '../../../../src/index.ts';
import { SimNetwork, simEnv } from '../../../../src/testing/index.ts';
import { naming } from '../../../support/messages.ts';
import type { Any } from './lab.ts';

const MIB = 2 ** 20;
/** A hundredth of the usual limit of these tests. */
const UNIT = 10_000;
const text = (units: number) => 'x'.repeat(units * UNIT);
const refused = (cure: string) => expect.stringMatching(`heavy/k would take .* limit for one key.*${cure}`);
const Absent = entity('absent', { state: {} }, () => ({ take: (_text: string) => {} }));

const TOO_LARGE = 'results is 2 MB';
const SHIELD = { shield: true };
const bookTooMuch = (step: Any) => step('book', () => ({ data: text(210), id: 'a' }));
/** Bodies that end by themselves after their cancellation. */
const ENDINGS: Record<string, (context: Any) => Promise<unknown>> = {
  'a dropped result': ({ scope, sleep, step }) =>
    scope('work', () => sleep('work', 2_000).then(() => bookTooMuch(step)), SHIELD),
  'too much': async ({ scope, sleep }) => {
    await scope('work', () => sleep('work', 2_000), SHIELD);
    return { data: text(220), id: 'a' };
  },
  'a function': async ({ scope, sleep }) => {
    await scope('work', () => sleep('work', 2_000), SHIELD);
    return { undo: () => {}, id: 'a' };
  },
  'too much after its cleanup': async ({ sleep }) => {
    await sleep('work', 1e6).catch(() => {});
    return { data: text(220), id: 'a' };
  },
  'after the cleanup for a dropped result': async ({ scope, sleep, step }) => {
    const read = async () => (await bookTooMuch(step)).data;
    await Promise.all([read(), sleep('other', 1e6)]).catch(() =>
      scope('undo', () => step('undo', () => {}), SHIELD),
    );
    return { id: 'a' };
  },
};
const Child = entity('child', { state: { calls: 0 } }, (self, id) => {
  const task = self.task('make', async ({ sleep }, units: number) => {
    await sleep('work', 100);
    return text(units);
  });
  const booking = self.task('book', async ({ sleep }, units: number) => {
    await sleep('work', 100);
    return { data: text(units), id };
  });
  const ending = self.task('end', (context, how: string) => ENDINGS[how]!(context));
  return {
    end: (how: string) => ending.run(how),
    run: (units: number) => task.run(units),
    book: (units: number) => booking.run(units),
    answer: (units: number) => `${++self.state.calls}${text(units)}`,
  };
});

/** One key, whose methods run code of the test. Its limit is 1 MB, until `restart` names another one. */
async function heavyKey({
  setup = (_self: Any) => {},
  body = (_context: Any): unknown => 0,
  storage = memory(),
} = {}) {
  const network = new SimNetwork({ seed: 1 });
  const { clock } = network;
  const codes: Any[] = [];
  const Heavy = entity('heavy', { state: { texts: [] as string[], status: '' } }, (self: Any) => {
    const task = self.task('main', body, { overlap: 'queue' });
    setup(self);
    return { run: (at: number) => codes[at](self, task) };
  });
  let node: Any;
  async function restart(limitMb = 1): Promise<void> {
    if (node !== undefined) await clock.run(node.stop());
    const name = 'a@a.sim';
    const env = simEnv(network, name);
    const host = { ...env.host, heap: { limitBytes: 6 * limitMb * MIB } };
    node = await clock.run(
      startNode({ name, env: { ...env, host }, entities: [Heavy, Child], storage, log: 'silent' }),
    );
  }
  await restart();
  async function connect(): Promise<Any> {
    const name = 'b@b.sim';
    const other = await clock.run(startNode({ name, env: simEnv(network, name), log: 'silent' }));
    await clock.run(other.connect('a@a.sim'));
    return other;
  }
  const call = (code: Any, from = node): Any => from.client(Heavy('k')).run(codes.push(code) - 1);
  /** Resolves with the result, or with the message of the error. */
  const run = (code: (self: Any, task: Any) => unknown): Promise<Any> =>
    clock.run(call(code).catch((error: Error) => error.message));
  const status = async () => {
    await clock.advance(1_000);
    return await run((_, task) => task.error ?? task.status);
  };
  const retry = (force = false) =>
    clock.run(
      node
        .tasks(Heavy)
        .then(([task]: Any) => task.retry({ force }))
        .catch(() => false),
    );
  return { clock, call, connect, run, restart, status, retry };
}

const grow = (units: number) => (self: Any) => void self.state.texts.push(text(units));
const note = (state: Any, more: string) => Object.assign(state, { status: state.status + more }).status;
const count = (self: Any) => self.state.texts.length;

describe('a commit', () => {
  it('cannot add alarms beyond the limit, but can move and remove them', async () => {
    const { run } = await heavyKey();
    const set = (from: number, to: number, at: unknown) => (self: Any) => {
      for (let name = from; name < to; name += 1) self.alarm(at, `${name}`);
      return 'set';
    };
    expect(await run(set(0, 1_100, { in: 1e6 }))).toEqual(refused('Add less'));
    expect(await run(set(0, 900, { in: 1e6 }))).toBe('set');
    expect(await run(set(900, 1_500, { in: 1e6 }))).toEqual(refused('its alarms'));
    expect(await run(set(0, 900, { in: 2e6 }))).toBe('set');
    expect(await run(set(0, 900, undefined))).toBe('set');
    expect(await run(set(900, 1_500, { in: 1e6 }))).toBe('set');
  });

  it('fails with a LimitError if the parts together exceed the limit, and is undone', async () => {
    const { clock, call, run } = await heavyKey({ body: ({ until }) => until('never', () => false) });
    const changes = [
      grow(10),
      (self: Any) => self.feed('f').push(text(22)),
      (self: Any) => self.outbox(Absent('x')).take(text(22)),
      (_: Any, task: Any) => void task.start(text(22)),
    ];
    for (const change of changes) expect(await run(change)).toBeUndefined();
    for (const change of changes) {
      const failure = call((self: Any, task: Any) => {
        self.state.status = 'changed';
        change(self, task);
      });
      await expect(clock.run(failure)).rejects.toMatchObject({
        message: refused('--max-old-space-size'),
        cause: { code: 'LimitError' },
      });
    }
    const seen = await run((self) => [count(self), self.state.status, self.feed('f').state().events.length]);
    expect(seen).toEqual([1, '', 1]);
  });

  it('gives a caller on another node the LimitError as a cause', async () => {
    const { clock, call, connect } = await heavyKey();
    const client = await connect();
    const causeOf = (code: Any) => clock.run(call(code, client).catch((error: Error) => error.cause));
    const cause = await causeOf(grow(200));
    expect(cause).toBeInstanceOf(LimitError);
    expect(cause).toMatchObject({ message: refused('Add less'), limit: 'max-old-space-size' });
  });

  it('is refused before a handler has made far too much', async () => {
    const { run } = await heavyKey();
    let pushed = 0;
    const flood = (self: Any) => {
      for (; pushed < 1_000; pushed += 1) self.outbox(Absent('x')).take(text(10));
    };
    expect([await run(flood), pushed]).toEqual([refused('Add less'), 10]);
    // The function would be refused too, but only while the shadow is made.
    const objects = (self: Any) =>
      void self.state.texts.push(() => {}, ...Array.from({ length: 6_000 }, () => ({})));
    expect(await run(objects)).toEqual(refused('Add less'));
  });

  it('does not count what an update has taken back, or the event that a push drops', async () => {
    const body = async ({ update, step }: Any) => {
      for (const name of ['a', 'b', 'c'])
        try {
          update(name, () => {
            selves[0].feed('f').push(text(60));
            throw new ReplyError('no');
          });
        } catch {}
      await step('last', () => {});
    };
    const selves: Any[] = [];
    const { run, status } = await heavyKey({ body, setup: (self) => void selves.push(self) });
    await run((_, task) => task.start());
    expect(await status()).toBe('done');
    for (let at = 0; at < 5; at += 1)
      expect(await run((self) => self.feed('f', { keep: 2 }).push(text(45)))).toBeUndefined();
  });

  it('counts rows only if the storage keeps them in memory', async () => {
    const inner = memory();
    const whole: Storage = { ...inner, open: (key) => inner.open(key) };
    for (const [storage, answer] of [
      [memory(), undefined],
      [whole, refused('rows')],
    ] as const) {
      const { run } = await heavyKey({ storage });
      const set = (key: number) => run((self) => void self.table('t').set(key, text(40)));
      expect([await set(1), await set(2), await set(2), await set(3)]).toEqual([
        undefined,
        undefined,
        undefined,
        answer,
      ]);
    }
  });
});

describe('a key that is over the limit', () => {
  it('opens, takes each commit that adds nothing, and can be removed', async () => {
    const { run, restart } = await heavyKey({ setup: (self) => void note(self.state, '!') });
    await restart(10);
    for (let at = 0; at < 3; at += 1) await run(grow(40));
    await restart();
    expect(await run(grow(1))).toEqual(refused('its state'));
    expect(await run((self) => void self.state.texts.reverse().pop())).toBeUndefined();
    expect(await run((self) => self.feed('f').push(self.state.texts.pop()))).toBeUndefined();
    const leave = (self: Any) => {
      self.outbox(Absent('x')).take('bye');
      return self.remove();
    };
    expect([await run(count), await run(leave), await run(count)]).toEqual([1, undefined, 0]);
  });

  it.each([
    ['state', grow(50)],
    ['outbox', (self: Any) => self.outbox(Absent('x')).take(text(50))],
  ])('fails its calls if its %s does not fit, and keeps its data', async (_, change) => {
    const { run, restart } = await heavyKey();
    await restart(20);
    for (let at = 0; at < 9; at += 1) await run(change);
    await restart();
    expect(await run(count)).toMatch(naming('heavy/k', 'not fit', '6 MB'));
    await restart(20);
    expect(await run(count)).toBe(_ === 'state' ? 9 : 0);
  });
});

it('a key opens whose buffers alone are larger than the heap', async () => {
  const { run, restart } = await heavyKey();
  await restart(20);
  await run((self) => self.feed('f').push(new Uint8Array(900_000)));
  for (let at = 0; at < 5; at += 1) await run((self) => self.outbox(Absent('x')).take(new Uint8Array(MIB)));
  await restart();
  expect(await run(count)).toBe(0);
});

describe('a run', () => {
  function collector(steps: number) {
    const ran: string[] = [];
    const body = async ({ step, update }: Any) => {
      try {
        for (let at = 0; at < steps; at += 1) await step('fetch', () => ran.push(`${at}`) && text(60));
        update('end', (state: Any) => note(state, 'collected'));
      } catch (error) {
        await step('undo', () => ran.push('undo'));
        update('end', (state: Any) => note(state, ' and undone'));
        throw error;
      }
    };
    return { ran, body };
  }

  it('keeps the result that exceeds the limit, gets stuck before its next step, and goes on in a larger heap', async () => {
    const { ran, body } = collector(3);
    const { run, restart, status } = await heavyKey({ body });
    await run((_, task) => task.start());
    expect([await status(), ran]).toEqual([refused('cancel the run'), ['0', '1']]);
    await restart(10);
    expect([await status(), ran]).toEqual(['done', ['0', '1', '2']]);
  });

  it('ends if its last result exceeds the limit', async () => {
    const { run, status } = await heavyKey(collector(2));
    await run((_, task) => task.start());
    expect([await status(), await run((self) => self.state.status)]).toEqual(['done', 'collected']);
  });

  it('can be cancelled over the limit, with a note and a compensation, which frees its weight', async () => {
    const { ran, body } = collector(3);
    const { run, status } = await heavyKey({ body });
    await run((_, task) => task.start());
    await status();
    expect(await run((self, task) => note(self.state, 'cancelled') && task.cancel())).toBe(true);
    expect([await status(), ran.at(-1)]).toEqual([expect.stringContaining('was cancelled'), 'undo']);
    expect([await run((self) => self.state.status), await run(grow(30))]).toEqual([
      'cancelled and undone',
      undefined,
    ]);
  });

  it('has a cleanup that adds to a full key, up to half of the heap', { tags: 'slow' }, async () => {
    let notes = 0;
    const body = async ({ until, step, update }: Any, most: number) => {
      try {
        await until('never', () => false);
      } finally {
        for (notes = 0; notes < most; notes += 1) {
          update('note', (state: Any) => void state.texts.push(text(5)));
          await step('undo', () => {});
        }
        update('end', (state: Any) => void state.texts.push(text(5)));
      }
    };
    for (const [most, end] of [
      [2, expect.stringContaining('was cancelled')],
      [Infinity, refused('its state')],
    ]) {
      const { run, status } = await heavyKey({ body });
      await run((_, task) => task.start(most));
      while ((await run(grow(3))) === undefined);
      await run((_, task) => task.cancel());
      expect([await status(), notes]).toEqual([end, Math.min(most, 14)]);
    }
  });

  it.each([
    ['is', () => text(210)],
    ['has fields that are', () => Object.assign(new (class Rows {})(), { a: text(110), b: text(110) })],
  ])('records a step whose result %s too large, and repeats it only by force', async (_, make) => {
    let runs = 0;
    const body = async ({ step }: Any) => (await step('fetch', () => (++runs === 1 ? make() : 'id'))).length;
    const { run, restart, status, retry } = await heavyKey({ body });
    await run((_, task) => task.start());
    const stuck = expect.stringMatching(`too large to store.*retry --force.*${TOO_LARGE}`);
    expect(await status()).toEqual(stuck);
    await retry();
    await restart();
    expect([await status(), runs]).toEqual([stuck, 1]);
    await retry(true);
    expect([await status(), runs]).toEqual(['done', 2]);
  });

  it('does not copy or weigh a result that contains itself again and again', async () => {
    let reads = 0;
    const fetch = () => {
      const page: Any = { rows: [Object.defineProperty({}, 'id', { enumerable: true, get: () => ++reads })] };
      return Object.assign(page, { page });
    };
    const { run, status } = await heavyKey({
      body: async ({ step }: Any) => (await step('fetch', fetch)).rows,
    });
    await run((_, task) => task.start());
    expect(await status()).toBe('done');
    expect(reads).toBeLessThan(20);
  });

  const fanOut = {
    steps: ({ step }: Any) => step('fetch', () => text(30)),
    answers: ({ call }: Any, at: number) => call('fetch', Child(`${at}`)).answer(30),
    children: ({ call }: Any, at: number) => call('fetch', Child(`${at}`)).run(30),
  };
  async function stuckFanOut(kind: keyof typeof fanOut) {
    const got: string[] = [];
    const body = async (context: Any) => {
      const results = await Promise.all(Array.from({ length: 20 }, (_, at) => fanOut[kind](context, at)));
      await context.step('sum', () => void got.push(...results.map((one) => one.slice(0, 1))));
    };
    const lab = await heavyKey({ body });
    await lab.run((_, task) => task.start());
    expect(await lab.status()).toMatch(/limit for one key/);
    await lab.restart();
    await lab.clock.advance(60_000);
    expect(await lab.status()).toMatch(/limit for one key/);
    return { ...lab, got };
  }

  it.each([
    ['answers', '1'],
    ['children', 'x'],
  ] as const)(
    'leaves the %s that do not fit at their keys, until the heap is larger',
    { tags: 'slow' },
    async (kind, first) => {
      const { clock, restart, status, got } = await stuckFanOut(kind);
      await restart(10);
      await clock.advance(60_000);
      expect([await status(), got]).toEqual(['done', Array(20).fill(first)]);
    },
  );

  it.each(['steps', 'answers', 'children'] as const)(
    'can be cancelled if its %s do not fit',
    { tags: 'slow' },
    async (kind) => {
      const { run, status } = await stuckFanOut(kind);
      await run((_, task) => task.cancel());
      expect([await status(), await run(grow(30))]).toEqual([
        expect.stringContaining('was cancelled'),
        undefined,
      ]);
    },
  );

  describe('whose results were dropped', () => {
    const IDS = ['a', 'b', 'c'];
    const CANCELLED = expect.stringMatching(naming('cancelled', 'cannot use', 'its effect'));
    const makers = {
      children: ({ call }: Any, id: string) => call('book', Child(id)).book(110),
      steps: ({ step }: Any, id: string) => step('book', () => ({ data: text(210), id })),
    };
    type Code = (context: Any, book: (id: string) => Promise<Any>) => Promise<unknown>;
    /** Cancels a saga that is stuck. Its cleanup has no shield, and is replayed before its last steps. */
    async function cancelSaga(kind: keyof typeof makers, work: Code, undo = (booking: Any) => booking.id) {
      const undone: string[] = [];
      const body = async (context: Any) => {
        const booked: Any[] = [];
        const book = async (id: string) => booked[booked.push(await makers[kind](context, id)) - 1];
        try {
          await work(context, book);
        } catch (error) {
          await context.sleep('pause', 5_000);
          for (const id of booked.map(undo)) await context.step('undo', () => undone.push(id));
          throw error;
        }
      };
      const { clock, run, restart, status } = await heavyKey({ body });
      await run((_, task) => task.start());
      expect(await status()).toMatch(/limit for one key/);
      await run((_, task) => task.cancel());
      await status();
      await restart();
      await clock.advance(10_000);
      return [await status(), undone.sort(), await run((self) => self.state.status)];
    }
    const sizeOf = (bookings: Any[]) => bookings.reduce((sum, { data }) => sum + data.length, 0);
    const all: Code = ({ scope }, book) => scope('all', () => Promise.all(IDS.map(book)));
    const afterScope: Code = async (context, book) => sizeOf((await all(context, book)) as Any);
    const uses: Record<string, Code> = {
      'after a scope': afterScope,
      'in each branch of a scope': (context, book) => all(context, async (id) => sizeOf([await book(id)])),
      'in a scope that swallows the errors': ({ scope }, book) =>
        scope('all', () => Promise.allSettled(IDS.map(async (id) => sizeOf([await book(id)])))),
      'in an update': async ({ update }, book) => {
        const bookings = await Promise.all(IDS.map(book));
        update('sum', (state: Any) => note(state, 'half') + sizeOf(bookings));
      },
    };

    describe.each(['children', 'steps'] as const)('from %s', { tags: 'slow' }, (kind) => {
      it.each(Object.keys(uses))('gets its cancellation at their use %s, and undoes each', async (where) => {
        expect(await cancelSaga(kind, uses[where]!)).toEqual([CANCELLED, IDS, '']);
      });

      it('gets stuck if its cleanup needs them', async () => {
        const stuck = expect.stringMatching(/uses the result.*too large to store.*cancel --force/);
        expect(await cancelSaga(kind, afterScope, (one) => one.data[0])).toEqual([stuck, [], '']);
      });
    });

    it('gets its cancellation from a step that uses one', async () => {
      const work: Code = async ({ step }, book) => {
        const booking = await book('a');
        await step('sum', () => sizeOf([booking]));
      };
      expect(await cancelSaga('steps', work)).toEqual([expect.stringContaining('was cancelled'), ['a'], '']);
    });

    const inBranches: Code = (_, book) => Promise.all(IDS.map(async (id) => sizeOf([await book(id)])));

    it('lets a shield wait for the other branches, if they have no scope', { tags: 'slow' }, async () => {
      const work: Code = (context, book) =>
        inBranches(context, book).catch(async (error) => {
          await context.scope('undo', () => context.step('first', () => {}), { shield: true });
          throw error;
        });
      expect(await cancelSaga('children', work)).toEqual([CANCELLED, IDS, '']);
    });

    it('gets stuck, and skips no cleanup, without a scope and a shield', { tags: 'slow' }, async () => {
      const stuck = expect.stringContaining('has the cleanup in a shield');
      expect(await cancelSaga('children', inBranches)).toEqual([stuck, [], '']);
    });

    it('gets stuck if a shield needs one', async () => {
      const work: Code = ({ scope }, book) =>
        scope('must', async () => sizeOf([await book('a')]), { shield: true });
      expect(await cancelSaga('steps', work)).toEqual([expect.stringContaining('cancel --force'), [], '']);
    });
  });

  it.each([
    ['a dropped result', ['a']],
    ['too much', ['a']],
    ['a function', ['a']],
    ['too much after its cleanup', []],
    ['after the cleanup for a dropped result', []],
  ])('undoes what is left of a cancelled child that returns %s', async (how, left) => {
    const undone: string[] = [];
    const body = async ({ call, sleep, step }: Any) => {
      const booking = await call('book', Child('a')).end(how);
      await sleep('next', 1e6).finally(() => step('undo', () => undone.push(booking.id)));
    };
    const { clock, run, status } = await heavyKey({ body });
    await run((_, task) => task.start());
    await status();
    await run((_, task) => task.cancel());
    await clock.advance(2_000);
    expect([await status(), undone]).toEqual([expect.stringContaining('was cancelled'), left]);
  });

  it('gets stuck if what it returns to its caller is too large', async () => {
    const { run } = await heavyKey({ body: () => text(220) });
    expect(await run((_, task) => task.run())).toMatch(new RegExp(`stuck.*${TOO_LARGE}`));
  });

  it('gets stuck far over the limit if its steps have all begun', async () => {
    let ended = 0;
    const fetch = async (at: number) => {
      await new Promise<void>((resolve) => lab.clock.setTimeout(resolve, 200 * at));
      ended += 1;
      return text(60);
    };
    const lab = await heavyKey({
      body: ({ step }) => Promise.all(Array.from({ length: 20 }, (_, at) => step('fetch', () => fetch(at)))),
    });
    await lab.run((_, task) => task.start());
    expect(await lab.status()).toEqual(refused('results of its runs'));
    expect(ended).toBeLessThan(10);
  });
});

describe('a heavy feed', () => {
  const push =
    (number: number, options = {}) =>
    (self: Any) =>
      self.feed('f', options).push([number, text(30)]);
  const numbers =
    (options = {}) =>
    async (self: Any) =>
      (await self.feed('f', options).read()).map(({ event }: Any) => event[0]);
  const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, at) => from + at);

  it('of a larger heap keeps all events, and leaves the memory at its next push', async () => {
    const { clock, call, run, restart } = await heavyKey();
    await restart(100);
    for (const number of range(1, 20)) await run(push(number));
    await restart(2);
    expect(await run((self) => self.feed('f').state().events.length)).toBe(20);
    for (const number of range(21, 30)) expect(await run(push(number))).toBeUndefined();
    await restart(2);
    const got: number[] = [];
    const read = async () => {
      for await (const [number] of call((self: Any) => self.feed('f').since()))
        if (got.push(number) === 30) break;
    };
    await clock.run(read());
    expect(got).toEqual(range(1, 30));
    expect(await run(numbers())).toMatch(naming('heap', 'at most 8'));
    expect(await run((self) => self.feed('f').state())).toMatch(/paged because of its size/);
  });

  it('still drops by its keep, also by the default one and after that has risen', async () => {
    const { run, restart } = await heavyKey();
    await restart(2);
    for (const number of range(1, 10)) await run(push(number, { keep: 6 }));
    expect(await run(numbers())).toEqual(range(5, 10));
    await restart(2);
    await run((self) => void range(11, 1_020).map((number) => self.feed('f').push([number])));
    expect(await run(numbers())).toEqual(range(21, 1_020));
    expect(await run(numbers({ keep: 2_000 }))).toEqual(range(21, 1_020));
  });
});
