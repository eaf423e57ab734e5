import { describe, expect, it } from 'vitest';
import { entity, memory, ReplyError, startNode, TaskCancelledError } from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';
import { type Any, DAY, MINUTE, type Program, SECOND, world } from './world.ts';

const aborted = (signal: AbortSignal) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('a run', () => {
  it('begins once, and again with new idempotency keys after its end', async () => {
    using w = await world(({ step, effect }, what) => step('a', effect(what, 100)));
    expect((await w.look()).status).toBe('idle');
    expect([await w.call('start', 'one'), await w.call('start', 'one')]).toEqual([true, false]);
    expect((await w.look()).status).toBe('running');
    await w.advance(SECOND);
    expect((await w.look()).status).toBe('done');
    expect(await w.call('start', 'three')).toBe(true);
    await w.advance(SECOND);
    expect(w.done).toEqual(['one', 'three']);
    expect(w.keys[0]).toMatch(/^[\da-f]{32}-[\da-f]{16}$/);
  });

  it('is not started or cancelled by a handler that throws', async () => {
    using w = await world(({ sleep }) => sleep('long', DAY));
    const failing = (change: (task: Any) => void) =>
      w.run((_, task) => {
        change(task);
        throw new ReplyError(task.status);
      });
    await expect(failing((task) => task.start())).rejects.toThrow('running');
    expect((await w.look()).status).toBe('idle');
    await w.call('start');
    await expect(failing((task) => task.cancel())).rejects.toThrow();
    expect((await w.look()).status).toBe('waiting');
  });

  it('calls the function of a step only when all before it is durable', async () => {
    using w = await world(({ step, effect }) => step('a', effect('a')));
    await w.look();
    w.disk.hold();
    const started = w.send('start');
    await w.advance(SECOND);
    expect(w.done).toEqual([]);
    w.disk.release();
    await w.cluster.run(started);
    await w.advance(1);
    expect(w.done).toEqual(['a']);
  });

  it('keeps its key awake while a step runs, and needs no process while it waits', async () => {
    using w = await world(async ({ step, sleep, effect }) => {
      await step('long', effect('long', 7 * MINUTE));
      await sleep('night', 20 * MINUTE);
      await step('late', effect('late'));
    });
    await w.call('start');
    await w.advance(15 * MINUTE);
    expect(w.node.inspect().entities.hosted.job!.runningKeys).toBe(0);
    expect([w.counts.starts, w.done]).toEqual([1, ['long']]);
    await w.advance(12 * MINUTE - SECOND);
    expect(w.done).toEqual(['long']);
    await w.advance(2 * SECOND);
    expect([w.counts.starts, w.done]).toEqual([2, ['long', 'late']]);
  });

  it('goes on after a crash without a call, and a replay writes nothing', async () => {
    const program: Program = async ({ step, until, effect }) => {
      await step('a', effect('a', SECOND));
      await step('b', effect('b'));
      await until('never', () => false);
    };
    using w = await world(program);
    await w.call('start');
    await w.deploy(program);
    await w.advance(10 * SECOND);
    expect(w.done).toEqual(['a', 'b']);
    await w.deploy(program);
    const { writes } = w.disk;
    expect([(await w.look()).status, w.disk.writes]).toEqual(['waiting', writes]);
  });

  it('goes on by itself after an exit signal has ended its process', async () => {
    using w = await world(({ step, effect }) =>
      step('a', effect('a', 500)).then(() => step('b', effect('b'))),
    );
    await w.call('start');
    w.node.exit((await w.run((self) => self.pid)) as Any, 'kill');
    await w.advance(3 * SECOND);
    expect(w.done).toEqual(['a', 'b']);
  });

  it('waits for a step that the body has not awaited, and aborts the loser of a race', async () => {
    const signals: AbortSignal[] = [];
    using w = await world(async ({ step, sleep, effect }) => {
      await Promise.race([
        sleep('limit', 10),
        step('slow', ({ signal }: Any) => signals.push(signal) && aborted(signal)),
      ]);
      void step('mail', effect('mail', 100));
    });
    await w.call('start');
    await w.advance(SECOND);
    expect([(await w.look()).status, w.done, signals[0]!.aborted]).toEqual(['done', ['mail'], true]);
  });

  it.each<[string, Program]>([
    ['a catch', ({ step, effect }) => void step('mail', effect('mail')).catch(() => {})],
    ['a helper', ({ step, effect }) => void (async () => await step('mail', effect('mail')))()],
  ])('waits for a last step with %s', async (_, last) => {
    using w = await world(async (context) =>
      last(context, await context.step('first', context.effect('first'))),
    );
    await w.call('start');
    await w.advance(SECOND);
    expect([(await w.look()).status, w.done]).toEqual(['done', ['first', 'mail']]);
  });

  it.each([
    [new ReplyError('declined'), 'failed', /^declined$/],
    [new TypeError('a bug'), 'stuck', /has not awaited has thrown: a bug/],
  ])('outlasts a helper that throws %s before the body awaits it', async (error, status, text) => {
    using w = await world(async ({ step, effect }) => {
      const paid = step('charge', effect('charge')).then(() => Promise.reject(error));
      await step('pack', effect('pack', SECOND));
      await paid;
    });
    await w.call('start');
    await w.advance(MINUTE);
    expect(await w.look()).toMatchObject({ status, error: expect.stringMatching(text) });
    expect(w.counts.starts).toBe(1);
  });

  it('writes no more for its thousandth step than for its twentieth, and deletes all at its end', {
    tags: 'slow',
  }, async () => {
    const program: Program = async ({ step, until, update }) => {
      let sum = 0;
      for (let at = 0; at < 1_000; at += 1) sum += await step('one', () => at);
      await until('go', (state: Any) => state.go);
      update('sum', (state: Any) => (state.sum = sum));
    };
    using w = await world(program, { storage: memory() });
    await w.call('start');
    await w.advance(SECOND);
    const { lists } = await w.stored();
    expect(lists.tasks[0].steps.length).toBeLessThan(10);
    expect(lists.events.length + lists.tasks[0].steps.length).toBe(1_001);
    await w.deploy(program);
    await w.call('set', 'go', true);
    expect(await w.look()).toMatchObject({ status: 'done', state: { sum: 499_500 } });
    const history = [[1, 1, { stepCount: 1_002, past: { length: 50 } }, expect.any(String)]];
    expect((await w.stored()).lists).toMatchObject({ events: history, tasks: [{ steps: [], args: [] }] });
    await w.call('start');
    await w.deploy(program);
    await w.advance(5 * SECOND);
    expect((await w.look()).status).toBe('done');
  });

  it('ends with its key, also from an update', async () => {
    using w = await world(async ({ step, update, self, effect }) => {
      await step('a', effect('a'));
      update('remove', () => void self.remove());
      await step('b', effect('b'));
    });
    await w.call('start');
    await w.advance(5 * SECOND);
    expect([w.done, (await w.look()).status]).toEqual([['a'], 'idle']);
  });

  it('gives the body copies, with dates and bytes, as after a restart', async () => {
    const value = { at: new Date(5), bytes: Buffer.from('x'), map: new Map([[1, undefined]]) };
    const seen: unknown[] = [];
    const program: Program = async ({ step, sleep }) => {
      seen.push(await step('value', () => value), await step('nothing', () => {}));
      await sleep('long', DAY);
    };
    using w = await world(program);
    await w.call('start');
    await w.advance(SECOND);
    await w.deploy(program);
    await w.look();
    expect(seen).toEqual([value, undefined, value, undefined]);
    expect(seen[0]).not.toBe(value);
  });
});

describe('a step that fails', () => {
  it('is one whose result the storage refuses again and again', async () => {
    const real = memory();
    const save: typeof real.save = (...args) =>
      JSON.stringify(args[1]).includes('huge') ? Promise.reject(new Error('too large')) : real.save(...args);
    let runs = 0;
    const program: Program = async ({ step, sleep }) => {
      await step('ask', () => `huge ${runs++}`, { retries: 2 });
      await sleep('review', DAY);
    };
    using w = await world(program, { storage: { ...real, save } });
    await w.call('start');
    await w.advance(10 * MINUTE);
    expect(runs).toBe(4);
    expect(await w.look()).toMatchObject({
      status: 'stuck',
      error: expect.stringMatching(naming('result', 'not be stored', 'too large')),
    });
  });

  it('is not stuck after an outage of the storage, also without retries', async () => {
    using w = await world(({ step, effect }) => step('a', effect('a', SECOND), { retries: 0 }));
    await w.call('start');
    w.disk.fail(...Array<'before'>(30).fill('before'));
    await w.advance(10 * MINUTE);
    expect([(await w.look()).status, w.done]).toEqual(['done', ['a']]);
  });

  it('is retried with backoff and the same key, is stuck at last, and gets new attempts by a command', async () => {
    const tries: Any[] = [];
    let caught = 0;
    using w = await world(({ step }) =>
      step(
        'charge',
        ({ attempt, idempotencyKey }: Any) => {
          tries.push({ attempt, idempotencyKey, atMs: w.cluster.nowMs });
          if (attempt < 6) throw new Error('fetch failed', { cause: new Error('refused') });
        },
        { retries: 3, backoff: 100, maxBackoff: 300 },
      ).catch(() => caught++),
    );
    await w.call('start');
    await w.advance(20 * MINUTE);
    expect(tries.map(({ atMs }) => Math.round((atMs - tries[0].atMs) / 100))).toEqual([0, 1, 3, 6]);
    expect(w.counts.starts).toBe(1);
    expect(await w.look()).toMatchObject({
      status: 'stuck',
      error: 'the step "charge" has failed in attempt 4: fetch failed: refused',
    });
    expect([await w.call('start'), tries.length]).toEqual([false, 4]);
    expect(await w.command('retry')).toMatchObject({ isApplied: true });
    await w.advance(SECOND);
    expect([(await w.look()).status, caught]).toEqual(['done', 0]);
    expect(tries.map(({ attempt }) => attempt)).toEqual([1, 2, 3, 4, 5, 6]);
    expect(new Set(tries.map(({ idempotencyKey }) => idempotencyKey)).size).toBe(1);
    expect(await w.command('retry')).toEqual({ isApplied: false, status: 'done' });
    expect(await w.command('retry', 'unknown')).toEqual({ isApplied: false, status: 'idle' });
  });

  it('with a ReplyError is final, and fails the run unless the body catches it', async () => {
    let attempts = 0;
    using w = await world(({ step }) =>
      step('charge', () => {
        attempts += 1;
        throw new ReplyError('declined', { data: { code: 402 } });
      }).catch((error: Any) => Promise.reject(new ReplyError(`${error.message} ${error.data.code}`))),
    );
    await w.call('start');
    await w.advance(5 * SECOND);
    expect([await w.look(), attempts]).toMatchObject([{ status: 'failed', error: 'declined 402' }, 1]);
  });

  it('by its timeout can neither commit nor answer later', async () => {
    const late: unknown[] = [];
    using w = await world(
      async ({ step, update, self, pause }) => {
        const winner = await step('slow', async ({ attempt, signal }: Any) => {
          await pause(attempt === 1 ? 150 : 80);
          await self.commit(() => self.state.log.push(attempt)).catch(() => late.push(signal.reason.message));
          return attempt;
        });
        update('winner', (state: Any) => state.log.push(`won ${winner}`));
      },
      { state: { log: [] }, options: { timeout: 100, backoff: 0 } },
    );
    await w.call('start');
    await w.advance(SECOND);
    expect((await w.look()).state.log).toEqual([2, 'won 2']);
    expect(late).toEqual([expect.stringMatching(naming('"slow"', 'timeout', '100 ms'))]);
  });

  it('while the body awaits another one is no unhandled rejection', async () => {
    using w = await world(async ({ step, effect }) => {
      const early = step('early', () => Promise.reject(new ReplyError('no')));
      await step('slow', effect('slow', 50));
      await early;
    });
    await w.call('start');
    await w.advance(SECOND);
    expect(await w.look()).toMatchObject({ status: 'failed', error: 'no' });
  });
});

describe('until', () => {
  it('sees a condition that holds at only one commit point, and the body sees that state', async () => {
    const program: Program = async ({ until, update }) => {
      await until('ring', (state: Any) => state.bell);
      update('heard', (state: Any) => (state.heard = state.bell));
    };
    using w = await world(program);
    await w.call('start');
    await w.deploy(program);
    await w.cluster.run(Promise.all([w.send('set', 'bell', true), w.send('set', 'bell', false)]));
    expect(await w.look()).toMatchObject({ status: 'done', state: { heard: true } });
  });

  it('keeps its deadline through a restart, and a change after it comes too late', async () => {
    const program: Program = async ({ until, update }) => {
      const isPaid = await until('pay', (state: Any) => state.paid, { timeout: 2 * SECOND });
      update('result', (state: Any) => (state.result = isPaid));
    };
    using w = await world(program);
    await w.call('start');
    await w.advance(100);
    await w.deploy(program, 'crash', 3 * SECOND);
    await w.call('set', 'paid', true);
    expect((await w.look()).state.result).toBe(false);
  });

  it('in an endless loop leaves the key its calls', async () => {
    const Busy = entity('busy', { state: { isOver: false } }, (self) => {
      const task = self.task('spin', async ({ until, update }) => {
        while (!update('look', (state) => state.isOver)) await until('at once', () => true);
      });
      return { start: () => task.start(), end: () => (self.state.isOver = true), status: () => task.status };
    });
    await using node = await startNode({ entities: [Busy], storage: memory() });
    const busy = node.client(Busy('1'));
    await busy.start();
    await busy.end();
    await expect.poll(() => busy.status()).toBe('done');
  });
});

describe('update', () => {
  it('that throws a ReplyError is undone alone, and throws the same in a replay', async () => {
    const program: Program = async ({ update, until, self }) => {
      update('first', (state: Any) => state.log.push('first'));
      try {
        update('second', (state: Any) => {
          state.log.push('second');
          self.feed('news').push('second');
          self.alarm({ in: 0 });
          throw new ReplyError('no');
        });
      } catch (error) {
        await until('go', (state: Any) => state.go);
        update('third', (state: Any) => state.log.push((error as Error).message));
      }
    };
    using w = await world(program, { state: { log: [] } });
    await w.call('start');
    expect(await w.stored()).toMatchObject({ alarms: {}, lists: { events: [] } });
    await w.deploy(program);
    await w.call('set', 'go', true);
    expect((await w.look()).state.log).toEqual(['first', 'no']);
  });

  it('is undone with its turn if the body throws before its next wait, and the result before it stays', async () => {
    const transfer =
      (between: () => void): Program =>
      async ({ step, update }) => {
        const amount = await step('ask', () => ++asked);
        update('debit', (state: Any) => (state.from -= amount));
        between();
        update('credit', (state: Any) => (state.to += amount));
      };
    let asked = 0;
    using w = await world(
      transfer(() => JSON.parse('{')),
      { state: { from: 0, to: 0 } },
    );
    await w.call('start');
    await w.advance(SECOND);
    expect(await w.look()).toMatchObject({ status: 'stuck', state: { from: 0, to: 0 } });
    await w.deploy(transfer(() => {}));
    expect(await w.look()).toMatchObject({ status: 'done', state: { from: -1, to: 1 } });
  });
});

describe('cancel()', () => {
  it('is not used up by the loser of a race, while results are on their way to the body', async () => {
    let both: Promise<void> | undefined;
    using w = await world(async ({ step, sleep, update, effect, pause }) => {
      await Promise.race([sleep('soon', 1), sleep('late', DAY)]);
      const together = () => {
        both ??= pause(SECOND);
        return both;
      };
      await Promise.all(['a', 'b'].map((name) => step(name, together).then(() => update('note', () => {}))));
      await sleep('cool off', MINUTE);
      await step('charge', effect('charge'));
    });
    await w.call('start');
    await w.advance(SECOND / 2);
    await w.call('cancel');
    await w.advance(DAY);
    expect([(await w.look()).status, w.done]).toEqual(['failed', []]);
  });

  it('lets each parallel branch compensate', async () => {
    using w = await world(({ step, sleep, effect }) =>
      Promise.all(
        [undefined, 10, SECOND].map(async (ms) => {
          try {
            await sleep('stay', DAY);
          } finally {
            if (ms !== undefined) await step('give back', effect('begun', ms));
            if (ms !== undefined) await step('confirm', effect(`confirmed ${ms}`));
          }
        }),
      ),
    );
    await w.call('start');
    await w.advance(SECOND);
    await w.call('cancel');
    await w.advance(MINUTE);
    expect(w.done).toEqual(['begun', 'begun', 'confirmed 10', 'confirmed 1000']);
    expect((await w.look()).status).toBe('failed');
  });

  it('aborts the running steps, lets them end, throws once, and lets the body compensate', async () => {
    const log: string[] = [];
    using w = await world(async ({ step, sleep, pause }) => {
      const slow = async ({ signal }: Any) => {
        await aborted(signal).catch(() => pause(100));
        log.push('ended');
        throw signal.reason;
      };
      const results = await Promise.allSettled([step('slow', slow), sleep('a', DAY), sleep('b', DAY)]);
      log.push(...results.map(({ reason }: Any) => String(reason instanceof TaskCancelledError)));
      await sleep('pause', 100);
      await step('undo', ({ signal }: Any) => log.push(`undo ${signal.aborted}`));
      throw (results[0] as Any).reason;
    });
    expect(await w.call('cancel')).toBe(false);
    await w.call('start');
    await w.advance(10);
    expect([await w.call('cancel'), await w.call('cancel')]).toEqual([true, false]);
    await w.advance(SECOND);
    expect(log).toEqual(['ended', 'true', 'true', 'true', 'undo false']);
    expect(await w.look()).toMatchObject({ status: 'failed', error: 'the task "main" was cancelled' });
  });

  it('in the handler that starts the task runs no step', async () => {
    using w = await world(({ step, effect }) => step('a', effect('a')));
    await w.run((_, task) => task.start() && task.cancel());
    expect([(await w.look()).status, w.done]).toEqual(['failed', []]);
  });

  it.each([0, 5])(
    'ends a step that has failed, with retries: %i, without another attempt',
    async (retries) => {
      let attempts = 0;
      using w = await world(({ step, effect }) =>
        step('a', () => Promise.reject(new Error(`${++attempts}`)), { retries }).finally(() =>
          step('b', effect('b')),
        ),
      );
      await w.call('start');
      await w.advance(100);
      await w.command('cancel');
      await w.advance(5 * SECOND);
      expect([(await w.look()).status, w.done, attempts]).toEqual(['failed', ['b'], 1]);
    },
  );

  it('with force ends a task whose step ignores its signal', async () => {
    using w = await world(({ step }) => step('deaf', () => new Promise(() => {})));
    await w.call('start');
    await w.advance(100);
    await w.command('cancel');
    expect(await w.command('end')).toEqual({ isApplied: true, status: 'failed' });
  });
});

describe('a mistake makes the task stuck at once, and the key goes on', () => {
  const MISTAKES: Record<string, [Program, RegExp]> = {
    'a push in the body': [({ self }) => self.feed('news').push(1), /push to its feed.*update\(/],
    'a call in the body': [({ self }) => self.call('other', 'x'), /makes a call.*step\(/],
    'a cast in the body': [({ self }) => self.cast('other', 'x'), /sends a message/],
    'an alarm in the body': [({ self }) => self.alarm({ in: 1 }), /sets an alarm/],
    'a commit in the body': [({ self }) => self.commit(() => {}), /self\.commit/],
    'a caught use of the state': [
      async ({ self, update }) => {
        self.state.n = 1;
        await Promise.try?.(() => update('n', (state: Any) => (state.n = 2))).catch(() => {});
      },
      /uses self\.state/,
    ],
    'a timer beside a sleep': [
      ({ sleep, pause }) => Promise.race([sleep('a', DAY), pause(5)]),
      /awaits something/,
    ],
    'a step in a step': [
      ({ step }) => step('outer', () => step('inner', () => {})),
      /"inner".*inside of a step/,
    ],
    'a step in an update': [
      ({ step, update }) => update('u', () => void step('s', () => {})),
      /inside of an update/,
    ],
    'an async update': [({ update }) => update('u', async (state: Any) => (state.n = 1)), /synchronous/],
    'a call in an update': [
      ({ update, self }) => update('u', () => void self.call('other', 'x')),
      /makes a call/,
    ],
    'a save in an update': [
      ({ update, self }) => update('u', (state: Any) => ++state.n && self.save()),
      /self\.save/,
    ],
    'a state that cannot be stored': [
      ({ update }) => update('u', (state: Any) => void Object.assign(state, { n: () => {} })),
      /self\.state\.n/,
    ],
    'the use of a result that cannot be stored': [
      async ({ step }) => (await step('s', () => new Response())).ok,
      /"s".*Response/,
    ],
    'an async condition': [({ until }) => until('c', async () => true), /condition of "c".*synchronous/],
    'a condition that throws': [({ until }) => until('c', (state: Any) => state.a.b), /condition of "c"/],
    'a wrong option': [({ step }) => step('s', () => {}, { retry: 1 }), /retry/],
    'a sleep without a name': [({ sleep }) => sleep(5), /ms/],
    'a sleep of NaN': [({ sleep }) => sleep('s', Number.NaN), /NaN/],
  };
  it.each(Object.entries(MISTAKES))('%s', async (_, [program, message]) => {
    using w = await world(program, { state: { n: 0 } });
    await w.call('start');
    await w.advance(100);
    expect(await w.look()).toEqual({
      status: 'stuck',
      error: expect.stringMatching(message),
      state: { n: 0 },
    });
  });

  it('a timer of no delay on a real node', async () => {
    const Job = entity('job', { state: {} }, (self) => {
      const task = self.task('main', () => new Promise((resolve) => setImmediate(resolve)));
      return { start: () => task.start(), status: () => task.status };
    });
    await using node = await startNode({ entities: [Job], storage: memory(), log: 'silent' });
    await node.call(Job('1'), 'start');
    expect(await node.call(Job('1'), 'status')).toBe('stuck');
  });

  it('but a task that a method defines is an error of that call', async () => {
    using w = await world(() => {});
    await expect(w.run((self) => self.task('late', () => {}))).rejects.toThrow(/in the setup/);
  });
});
