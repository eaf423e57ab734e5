/** Whose code is it? What timers, listeners, callbacks and steps do to a key, and what the log says. */
import { AsyncResource } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { type Any, pool, refuse, type Self, sleep, start } from './lab.ts';

const naming = (text: string) => expect.stringMatching(new RegExp(`${text}.*, at .+:\\d+:\\d+`));
const BOTH_CURES = /self\.commit\(.*AsyncResource\.bind\(/;

/** Debits, waits for a second, and throws. */
const failSlowly = async (self: Self) => {
  self.state.balance -= 30;
  await sleep(1_000);
  refuse();
};
const inTimer =
  (code: (self: Self) => unknown, ms = 500) =>
  (self: Self) =>
    void setTimeout(() => code(self), ms);

describe('a timer, while a method awaits and then throws,', () => {
  it('commits after it, however long that takes, and is warned of once', async () => {
    using lab = await start(inTimer((self) => self.commit(() => (self.state.visits = 1))));
    await lab.run((self) => sleep(20_000).then(() => failSlowly(self)));
    expect(await lab.stored()).toEqual({ balance: 100, visits: 1 });
    expect(lab.log).toEqual([naming('has waited 5 s for a running handler')]);
  });

  it('reads the live state, and nothing is logged', async () => {
    const seen: number[] = [];
    using lab = await start(inTimer((self) => seen.push(self.state.balance)));
    await lab.run(failSlowly);
    expect([seen, lab.log]).toEqual([[70], []]);
  });

  it('keeps its message and its alarm, which do not wait, and each line is logged', async () => {
    const events: string[] = [];
    using lab = await start(
      inTimer(async (self) => {
        lab.mail(self, 'beat');
        await self.alarm({ in: 60_000 }, 'timer');
        events.push('alarm is stored');
      }),
    );
    await lab.run((self) => failSlowly(self).finally(() => events.push(`method ends after ${lab.mails}`)));
    expect(events).toEqual(['alarm is stored', 'method ends after beat']);
    expect(lab.log).toEqual([naming('sent a message.*stays'), naming('set an alarm.*stays')]);
    expect(lab.log[0]).toMatch(BOTH_CURES);
    await lab.cluster.advance(61_000);
    expect([lab.rung, (await lab.stored()).balance]).toEqual([['timer'], 100]);
  });

  it.each<[string, (self: Self) => unknown]>([
    ['changed self.state', (self) => self.state.balance++],
    ['replaced self.state', (self) => (self.state = { balance: 1 })],
    ['pushed to its feed', (self) => self.feed('events').push(1)],
  ])('shares its fate once it has %s, and that is logged', async (what, use) => {
    using lab = await start(
      inTimer((self) => {
        use(self);
        lab.mail(self, 'after');
        void self.alarm({ in: 1 });
      }),
    );
    await lab.run(failSlowly);
    await lab.cluster.advance(1_000);
    expect(await lab.run((self) => [self.state, self.feed('events').state().events])).toEqual([
      { balance: 100 },
      [],
    ]);
    expect([lab.mails, lab.rung]).toEqual([[], []]);
    expect(lab.log).toContainEqual(naming(`${what}.*undone with it`));
    expect(lab.log).toContainEqual(naming('sent a message.*undone with it'));
  });

  it('is logged if its call takes a message of the method along', async () => {
    using lab = await start(
      inTimer((self) => self.state && self.call(lab.Account('bob'), 'none').catch(() => {})),
    );
    await lab.run((self) => lab.mail(self, 'paid') && failSlowly(self));
    expect([lab.mails, lab.log]).toEqual([['paid'], [naming('took waiting messages along')]]);
  });

  it('is logged although another one has sent many messages', async () => {
    using lab = await start((self) => void setInterval(() => lab.mail(self, 'beat'), 1));
    await lab.run(inTimer((self) => self.state.balance++));
    await lab.run(failSlowly);
    expect(lab.log).toContainEqual(naming('has changed self.state'));
  });

  it('is logged once an hour for each line', async () => {
    using lab = await start((self) => void setInterval(() => lab.mail(self, 'beat'), 400));
    for (const key of ['ada', 'ada', 'bob']) await lab.run(failSlowly, key);
    expect(lab.log).toHaveLength(1);
  });

  it('does not remove the key, and that is logged', async () => {
    using lab = await start(inTimer((self) => self.remove()));
    await lab.run((self) => (self.state.balance = 1));
    await lab.run(failSlowly);
    expect([await lab.keys(), lab.log]).toEqual([['ada'], [naming('has removed the key.*undone')]]);
  });
});

describe('a timer, while a method awaits and then returns,', () => {
  it('logs nothing, whatever it does', async () => {
    using lab = await start(
      inTimer((self) => {
        lab.mail(self, 'before');
        void self.alarm({ in: 1 });
        lab.mail(self, self.state.balance--);
        void self.save();
      }),
    );
    await lab.run((self) => sleep(1_000).then(() => self.state.balance--));
    await lab.cluster.advance(10);
    expect([lab.mails, lab.rung, lab.log]).toEqual([['before', 100], ['alarm'], []]);
  });

  it('removes the key, although the method then sets an alarm', async () => {
    using lab = await start(inTimer((self) => self.remove()));
    await lab.run((self) => sleep(1_000).then(() => self.alarm({ in: 60_000 })));
    expect([await lab.keys(), lab.log]).toEqual([[], [naming('has removed the key')]]);
  });

  it('sets an alarm that an earlier change of the method does not replace', async () => {
    using lab = await start(inTimer((self) => self.alarm({ in: 60_000 })));
    await lab.run((self) => self.alarm({ in: 2_000 }).then(() => sleep(1_000)));
    await lab.cluster.advance(10_000);
    expect(lab.rung).toEqual([]);
  });

  it('is warned if its message waits long, or overtakes one to the same receiver', async () => {
    using lab = await start(
      inTimer((self) => {
        lab.mail(self, 'second');
        self.send(self.pid, self.state.balance);
      }),
    );
    await lab.run((self) => lab.mail(self, 'first') && sleep(6_000));
    await lab.cluster.advance(10);
    expect([lab.mails, lab.log]).toEqual([
      ['second', 'first'],
      [naming('has overtaken'), naming('has waited 5 s')],
    ]);
  });
});

describe.each(['the module', 'a call', 'a failed call', 'an ended step', "another key's step"])(
  'the callback of a pool that %s has opened',
  (opener) => {
    async function opened() {
      const query = pool();
      const tasks = new Map<string, { start(): unknown }>();
      const open = (self: Self) => query(() => {}).then(() => self.key === 'bob' && sleep(60_000));
      const lab = await start((self) =>
        tasks.set(
          self.key,
          self.task('t', ({ step }) => step('s', () => open(self))),
        ),
      );
      if (opener === 'the module') await lab.outside(() => query(() => {}));
      else if (opener.endsWith('call'))
        await lab.run((self) => open(self).then(() => opener === 'a call' || refuse()));
      else
        await lab.run((self) => tasks.get(self.key)!.start(), opener.startsWith('another') ? 'bob' : 'ada');
      await lab.cluster.advance(100);
      return Object.assign(lab, { query });
    }

    it("sees the method's changes, and can await an alarm and a save", async () => {
      using lab = await opened();
      const paid = lab.run((self) => {
        self.state.balance -= 30;
        return lab.query(async () => {
          await self.alarm({ in: 10 });
          await self.save();
          lab.mail(self, self.state.balance);
          return self.state.balance;
        });
      });
      expect(await paid).toBe(70);
      await lab.cluster.advance(100);
      expect([lab.mails, lab.rung, lab.log]).toEqual([[70], ['alarm'], []]);
    });

    it('is undone with the method, and is logged unless it is bound', async () => {
      using lab = await opened();
      const pay = (bind: (job: () => unknown) => () => unknown) =>
        lab.run((self) => lab.query(bind(() => lab.mail(self, self.state.balance--))).then(refuse));
      await pay((job) => AsyncResource.bind(job));
      expect(lab.log).toEqual([]);
      await pay((job) => job);
      expect([(await lab.stored()).balance, lab.mails]).toEqual([100, []]);
      expect(lab.log[0]).toMatch(BOTH_CURES);
    });

    it("gives the method's deferred reply only with the method's changes", async () => {
      using lab = await opened();
      const answer = await lab.run(async (self) => {
        const { reply } = self.deferReply();
        self.state.balance -= 30;
        await lab.query(() => reply('paid'));
        await failSlowly(self);
      });
      expect(answer).toBe('no');
    });

    it('can await a removal, and take it back', async () => {
      using lab = await opened();
      await lab.run((self) => {
        self.state.balance = 0;
        return lab.query(() => self.remove().then(() => self.save()));
      });
      expect([await lab.keys(), lab.log]).toEqual([expect.arrayContaining(['ada']), []]);
      await lab.run((self) => lab.query(() => self.remove()));
      expect(await lab.keys()).not.toContain('ada');
    });
  },
);

describe('a commit point in a method that then throws', () => {
  it.each<[string, (self: Self) => unknown]>([
    ['self.commit() of the method', (self) => self.commit(() => {})],
    ['self.save() of a timer', () => sleep(600)],
  ])('is logged if earlier changes stay: %s', async (what, commit) => {
    using lab = await start(inTimer((self) => what.endsWith('timer') && self.save()));
    await lab.run(async (self) => {
      self.state.balance -= 30;
      await commit(self);
      refuse();
    });
    expect([(await lab.run((self) => self.state)).balance, lab.log]).toEqual([
      70,
      [naming('are not undone')],
    ]);
  });

  it('is not logged if the method has saved, or had changed nothing', async () => {
    using lab = await start();
    await lab.run((self) => self.commit(() => self.state.balance--).then(() => failSlowly(self)));
    await lab.run((self) => self.state.balance-- && self.save().then(() => failSlowly(self)));
    expect([(await lab.stored()).balance, lab.log]).toEqual([98, []]);
  });

  it('leaves the changes of the method alone if its listener is bound in the setup', async () => {
    let listener: () => unknown;
    using lab = await start(
      (self) => (listener = AsyncResource.bind(() => self.commit(() => (self.state.seen = 1)))),
    );
    await lab.run((self) => self.state.balance-- && listener() && failSlowly(self));
    expect([await lab.stored(), lab.log]).toEqual([{ balance: 100, seen: 1 }, []]);
  });
});

describe('a change between handlers', () => {
  it('is logged, and is durable before its message leaves', async () => {
    using lab = await start();
    await lab.run(inTimer((self) => lab.mail(self, --self.state.balance)));
    await lab.cluster.until(() => lab.mails.length > 0, { withinMs: 1_000 });
    lab.cluster.crash('a@a.sim');
    await lab.cluster.restart('a@a.sim');
    expect([await lab.run((self) => self.state.balance), lab.log]).toEqual([
      99,
      [naming('outside of a handler')],
    ]);
  });

  it.each<[string, (self: Self) => unknown]>([
    ['the state', (self) => self.state.balance--],
    ['a feed', (self) => self.feed('events').push(1)],
  ])('of %s is undone if a failed handler has started that work', async (_, change) => {
    using lab = await start();
    await lab.run((self) => Promise.all([sleep(200).then(() => change(self)), sleep(1).then(refuse)]));
    await lab.cluster.advance(1_000);
    expect([await lab.keys(), lab.log]).toEqual([
      [],
      [naming('a failed handler had started, so that is undone, like all later changes of that work')],
    ]);
  });

  it('takes its message with it when it is undone', async () => {
    using lab = await start();
    await lab.run((self) => inTimer(() => lab.mail(self, self.state.balance--))(self) ?? refuse());
    await lab.cluster.advance(1_000);
    expect(lab.mails).toEqual([]);
  });

  it('stays if the work of a failed handler commits it', async () => {
    using lab = await start();
    await lab.run((self) => inTimer(() => self.commit(() => self.state.balance--))(self) ?? refuse());
    await lab.cluster.advance(1_000);
    expect([(await lab.stored()).balance, lab.log]).toEqual([99, []]);
  });

  it('is logged if work of a failed handler makes it while the next one runs', async () => {
    using lab = await start();
    await lab.run((self) => inTimer(() => self.state.balance--)(self) ?? refuse());
    await lab.run(() => sleep(1_000));
    expect(lab.log).toEqual([naming('the running handler takes that over')]);
  });

  it('through a reference from the setup is not undone by the next call', async () => {
    let items: number[] = [];
    using lab = await start((self) => (items = self.state.items), { state: { items: [] } });
    await lab.run(refuse);
    items.push(1);
    await lab.run(refuse);
    expect(lab.log).toEqual([expect.stringContaining('self.state.items through a kept reference')]);
    expect((await lab.stored()).items).toEqual([1]);
  });

  it.each([false, true])('by `-= await` of a failed handler is undone (a timer reads: %s)', async (reads) => {
    using lab = await start(inTimer((self) => reads && self.state.balance));
    const charge = async (self: Self) => {
      self.state.balance -= await sleep(200).then(() => 30);
    };
    await lab.run((self) => Promise.all([charge(self), sleep(1).then(refuse)]));
    await lab.cluster.advance(1_000);
    expect(await lab.run((self) => self.state.balance)).toBe(100);
    expect(lab.log).toEqual([expect.stringMatching(/self.state.balance through a kept.*that is undone/)]);
  });

  it('by `-= await` of a failed handler is logged if another call has come between', async () => {
    using lab = await start();
    const charge = async (self: Self) => {
      self.state.balance -= await sleep(200).then(() => 30);
    };
    await lab.run((self) => Promise.all([charge(self), sleep(1).then(refuse)]));
    await lab.run(() => {});
    await lab.cluster.advance(1_000);
    await lab.run(() => {});
    expect(lab.log).toEqual([expect.stringMatching(/self.state.balance through a kept.*allSettled/)]);
  });

  it('is undone also if middleware has caught the error', async () => {
    const aroundCall = async (_: unknown, next: () => Promise<unknown>) =>
      await next()?.catch?.(() => 'fallback');
    using lab = await start(undefined, { aroundCall });
    await lab.run((self) =>
      Promise.all([sleep(200).then(() => self.state.balance--), sleep(1).then(refuse)]),
    );
    await lab.cluster.advance(1_000);
    expect(await lab.keys()).toEqual([]);
  });

  it('fails the deferred reply that follows it, if it is undone', async () => {
    using lab = await start();
    const answer = await lab.run((self) => {
      const { reply } = self.deferReply();
      setTimeout(() => reply(Object.assign(self.state, { balance: () => {} }) && 'stored'), 10);
    });
    expect(answer).toContain('was undone');
  });

  it('stays if the work of a failed handler saves it', async () => {
    using lab = await start();
    await lab.run((self) => inTimer(() => self.state.balance-- && self.save())(self) ?? refuse());
    await lab.cluster.advance(1_000);
    expect([(await lab.stored()).balance, lab.log]).toEqual([99, [naming('outside of a handler')]]);
  });

  it('is looked for once in a loop that reads, awaits and sends', async () => {
    using lab = await start();
    let reads = 0;
    await lab.run(
      (self) =>
        void Object.defineProperty(self.state, 'probe', { get: () => void reads++, enumerable: true }),
    );
    await lab.run(
      inTimer(async (self) => {
        reads = 0;
        for (let round = 0; round < 100; round += 1) await self.state.balance;
        for (let round = 0; round < 100; round += 1) lab.mail(self, self.state.balance);
      }),
    );
    await lab.cluster.advance(1_000);
    expect([reads, lab.mails.length]).toEqual([1, 100]);
  });

  it('that cannot be stored is undone, and fails no call', async () => {
    using lab = await start();
    await lab.run(inTimer((self) => (self.state.balance = () => {})));
    await lab.cluster.advance(1_000);
    expect(await lab.run((self) => self.state.balance)).toBe(100);
    expect(lab.log[1]).toContain('a function cannot be stored');
  });

  it.each([false, true])('fails a simulation (after a failure: %s)', async (fails) => {
    using lab = await start(undefined, { keepsFaults: true });
    await lab.run((self) => inTimer(() => self.state.balance--)(self) ?? (fails && refuse()));
    await expect(lab.cluster.advance(1_000)).rejects.toThrow('has changed self.state');
  });

  it('costs an ordinary call no second comparison', async () => {
    using lab = await start();
    let reads = 0;
    await lab.run(
      (self) =>
        Object.defineProperty(self.state, 'probe', { get: () => void reads++, enumerable: true }) && 0,
    );
    await lab.cluster.advance(100);
    reads = 0;
    for (let calls = 0; calls < 5; calls += 1)
      await lab.run((self) => sleep(1).then(() => self.state.balance));
    expect(reads).toBe(5);
  });
});

describe('a step', () => {
  async function beside(code: (self: Self) => unknown, method: (self: Self) => unknown) {
    let task: { start(): unknown; status: string };
    const lab = await start(
      (self) =>
        (task = self.task('t', ({ step }) => step('s', () => sleep(500).then(() => void code(self))))),
      { state: { tags: new Set() } },
    );
    await lab.run(() => task.start());
    await lab.run(method);
    await lab.cluster.advance(10_000);
    expect(await lab.run(() => task.status)).toBe('done');
    return lab;
  }

  it('that returns a query builder runs it once', async () => {
    let [task, runs]: [{ start(): unknown } | undefined, number] = [undefined, 0];
    // biome-ignore lint/suspicious/noThenProperty: as a query of Knex
    const query = { then: (resolve: (count: number) => void) => resolve(++runs) };
    using lab = await start((self) => (task = self.task('t', ({ step }) => step('s', () => query))));
    await lab.run(() => task!.start());
    await lab.cluster.advance(100);
    expect(runs).toBe(1);
  });

  it('sees the committed state', async () => {
    const seen: number[] = [];
    using lab = await beside((self) => seen.push(self.state.balance), failSlowly);
    expect([seen, lab.log]).toEqual([[100], []]);
  });

  it.each<[string, (self: Self) => unknown, object]>([
    ['a Set', (self) => self.state.tags.add(1), { tags: new Set([1]) }],
    ['a field, in sloppy mode', new Function('self', 'self.state.url = 1') as never, { url: 1 }],
  ])('that changes %s while a method has changes is logged, and repeated', async (_, change, stored) => {
    using lab = await beside(change, failSlowly);
    expect(lab.log[0]).toEqual(naming('has changed a copy of self.state'));
    expect(await lab.stored()).toMatchObject({ balance: 100, ...stored });
  });

  it('that changes a copy and goes on is logged before its end', async () => {
    let task: { start(): unknown };
    using lab = await start((self) => {
      const work = () => sleep(500).then(() => self.state.balance-- && sleep(9e6));
      task = self.task('t', ({ step }) => step('s', work));
    });
    await lab.run(() => task.start());
    await lab.run(failSlowly);
    expect(lab.log).toEqual([naming('has changed a copy of self.state')]);
  });

  it('that reads a copy between awaits compares it far less often than it reads', async () => {
    let task: { start(): unknown };
    let comparisons = 0;
    using lab = await start((self) => {
      const work = async () => {
        await sleep(500);
        Object.defineProperty(self.state, 'balance', { get: () => ++comparisons && 100 });
        for (let read = 0; read < 1_000; read += 1) await self.state;
      };
      task = self.task('t', ({ step }) => step('s', work));
    });
    await lab.run(() => task.start());
    await lab.run(failSlowly);
    expect(comparisons).toBeGreaterThan(0);
    expect(comparisons).toBeLessThan(20);
    expect(lab.log).toEqual([]);
  });

  it('that changes the state while a method has none is logged', async () => {
    using lab = await beside(
      (self) => self.state.balance--,
      () => sleep(1_000).then(refuse),
    );
    expect(lab.log).toEqual([naming('has changed self.state outside of a handler')]);
  });
});

describe('bytes of the state that are transferred, as to a worker, stay stored', () => {
  const OPTIONS = { state: { bytes: Uint8Array.of(1, 2) } };
  const transfer = ({ state: { bytes } }: Self) => void structuredClone(bytes, { transfer: [bytes.buffer] });

  it('and a method that does so fails', async () => {
    using lab = await start(undefined, OPTIONS);
    expect(await lab.run(transfer)).toMatch(/has undone its changes.*detached/);
    expect(await lab.run((self) => self.state)).toMatchObject(OPTIONS.state);
  });

  it('and a timer that does so is logged', async () => {
    using lab = await start(inTimer(transfer), OPTIONS);
    await lab.run(() => {});
    await lab.cluster.advance(1_000);
    expect(await lab.run((self) => self.state)).toMatchObject(OPTIONS.state);
    expect(lab.log.at(-1)).toMatch(/has lost that change.*detached/);
  });
});

it('a generator cannot commit a change of the copy that it got while a method had changes', async () => {
  using lab = await start(undefined, { state: { job: { done: 0 } } });
  const stream = await lab.run(async function* (self) {
    await sleep(500);
    const { job } = self.state;
    yield await self.commit(() => job.done++).catch((error) => error.message);
  });
  const item = stream.next();
  await lab.run(failSlowly);
  expect((await lab.cluster.run(item)).value).toContain('has changed a copy of self.state');
});

it('a method that middleware has abandoned does not undo the next one', async () => {
  const aroundCall = (_: unknown, next: () => unknown) => Promise.race([next(), sleep(1_000)]);
  using lab = await start(undefined, { aroundCall });
  await lab.run((self) => sleep(1_200).then(() => self.state && refuse()));
  await lab.run((self) => self.state.balance-- && sleep(500));
  expect((await lab.stored()).balance).toBe(99);
});

it('a method that middleware runs from a queue is still the handler', async () => {
  const queue = pool();
  using lab = await start(undefined, { aroundCall: (_: unknown, next: () => unknown) => queue(next) });
  await lab.run(() => {});
  expect(await lab.run((self) => self.commit(() => --self.state.balance))).toBe(99);
  await lab.run((self) => self.alarm({ in: 1 }).then(() => failSlowly(self)));
  await lab.cluster.advance(100);
  expect([lab.rung, lab.log]).toEqual([[], []]);
});

describe('while a method removes its key,', () => {
  it.each<[string, (self: Self) => unknown]>([
    ['has saved', (self) => self.save()],
    ['has set an alarm', (self) => self.alarm({ in: 60_000 })],
  ])('a timer that only %s has no effect, whatever came before the removal', async (what, use) => {
    using lab = await start((self) => {
      for (const ms of [100, 400]) inTimer(() => self.state.balance, ms)(self);
      inTimer(use)(self);
    });
    await lab.run((self) => self.state.balance++);
    await lab.run(async (self) => {
      self.state.balance = 0;
      await sleep(300);
      await self.remove();
      await sleep(1_000);
    });
    expect(await lab.keys()).toEqual([]);
    expect(lab.log).toEqual([naming(`${what} while a running handler removes the key.*no effect`)]);
  });

  const saving = (change: (self: Self) => unknown) => (self: Self) => {
    change(self);
    return self.save();
  };
  let job: { start(): unknown; status: string };
  it.each<[string, (self: Self) => unknown, (self: Self) => unknown, unknown]>([
    ['saves a state', saving((self) => (self.state.balance = 7)), (self) => self.state.balance, 7],
    [
      'saves a state that it has awaited',
      async (self) => {
        self.state.balance = await sleep(10).then(() => 7);
        await self.save();
      },
      (self) => self.state.balance,
      7,
    ],
    [
      'saves an event',
      saving((self) => self.feed('f').push(7)),
      (self) => self.feed('f').state().events,
      [7],
    ],
    ['saves a row', saving((self) => self.table('t').set('a', 7)), (self) => self.table('t').get('a'), 7],
    ['starts a task', () => job.start(), () => job.status, 'waiting'],
  ])('its callback in a pool that %s keeps the key, and is logged', async (_, use, read, expected) => {
    using lab = await start((self) => {
      job = self.task('job', ({ sleep }) => sleep('long', 60_000));
    });
    const query = pool();
    await lab.outside(() => query(() => {}));
    await lab.run((self) => self.state.balance++);
    await lab.run((self) => self.remove().then(() => query(() => use(self))));
    await lab.stored();
    expect(await lab.run(read)).toEqual(expected);
    expect(lab.log).toContainEqual(naming('while a running handler removes the key, so the key stays'));
  });
});

describe.each<[string, (self: Self, job: Any) => unknown, (self: Self, job: Any) => unknown]>([
  ['the status of a task', (_, job) => job.status, (_, job) => job.start()],
  ['the position of a feed', (self) => self.feed('f').position, (self) => self.feed('f').push(1)],
])('a timer that sends %s, while a method awaits and then throws,', (_, read, change) => {
  it.each([false, true])('shares its fate only if the method has changed that: %s', async (changes) => {
    let job: unknown;
    using lab = await start((self) => {
      job = self.task('job', () => {});
      inTimer(() => lab.mail(self, read(self, job)))(self);
    });
    await lab.run((self) => {
      if (changes) change(self, job);
      return failSlowly(self);
    });
    await lab.cluster.advance(100);
    expect(lab.mails).toHaveLength(changes ? 0 : 1);
    expect(lab.log).toEqual([naming(changes ? 'is undone with it' : 'stays in effect')]);
  });
});

it('a timer that a failed method has started needs self.commit() for good, and the log says so', async () => {
  using lab = await start();
  await lab.run((self) => {
    setInterval(() => self.feed('f').push('plain'), 1_000);
    setInterval(() => self.commit(() => self.feed('f').push('committed')), 1_000);
    refuse();
  });
  await lab.run((self) => self.state.balance++);
  await lab.cluster.advance(2_500);
  expect(await lab.run((self) => self.feed('f').state().events)).toEqual(['committed', 'committed']);
  expect(lab.log).toEqual([expect.stringMatching(/like all later changes of that work.*self\.commit\(/)]);
});

it("a commit that cannot store its method's changes yet leaves them to the method", async () => {
  using lab = await start(undefined, { state: { todo: [{ id: 1 }], done: [] } });
  const outcome = await lab.run(async (self) => {
    self.state.balance -= 10;
    self.state.done.push(self.state.todo[0]);
    const name = await self.commit(() => {}).catch((error) => error.name);
    self.state.todo.shift();
    return name;
  });
  expect([outcome, await lab.stored()]).toEqual([
    'EncodeError',
    { balance: 90, todo: [], done: [{ id: 1 }] },
  ]);
});

it('a change after a removal in self.commit() is logged', async () => {
  using lab = await start();
  await lab.run((self) => self.commit(() => void self.remove()).then(() => self.state.balance++));
  expect(lab.log).toEqual([expect.stringContaining('later changes of that handler are not stored')]);
});

it('the error of a change between handlers is logged', async () => {
  const fill = (self: Self) => self.table('one too many').set('a', 1);
  using lab = await start(inTimer(fill));
  await lab.run((self) => {
    for (let at = 0; at < 1_000; at += 1) self.table(`table ${at}`).set('a', 1);
  });
  await lab.cluster.advance(1_000);
  expect(lab.log).toContainEqual(expect.stringContaining('has lost that change'));
});
