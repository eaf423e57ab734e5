/** A handler that waits for what only a later handler could bring, and others that block their key. */
import { describe, expect, it } from 'vitest';
import { entity, memory, type Storage } from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';
import { warningsTo } from '../../../support/output.ts';
import { onFirst, openCluster, startConnected } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';
import { type Any, sleep } from '../state/lab.ts';

type Code = (room: Any) => unknown;
const KINDS = ['state', 'onSave'] as const;
const FEED = naming('room/tea', 'its own feed', 'feed.since()');
const VIEW = naming('room/tea', 'its own self.latest()', 'self.deferReply()');

async function collect(items: AsyncIterable<unknown>, into: unknown[] = []) {
  for await (const item of items) into.push(item);
}

/** The caller is on another node. Each write takes 50 ms. */
async function roomWithCaller(kind: (typeof KINDS)[number], define: (room: Any) => Any, options: Any = {}) {
  const cluster = openCluster({ record: false });
  const log: string[] = [];
  const kept = memory();
  const storage: Storage = {
    ...kept,
    save: async (...args) => {
      await sleep(50);
      await kept.save(...args);
    },
  };
  const room: Any = {};
  const prepare = (self: Any, saved: Any) => {
    room.self = self;
    room.feed = self.feed(kind === 'state' ? 'messages' : saved);
    if (kind === 'onSave') self.onSave(() => room.feed.state());
    room.say = async (text: string) => {
      room.feed.push(text);
      await self.save();
    };
  };
  const setup =
    options.setup?.(prepare, room) ??
    ((self: Any, _: string, saved: Any) => {
      prepare(self, saved);
      return { say: room.say, ...define(room) };
    });
  const Room: Any = kind === 'state' ? entity('room', { state: { count: 0 } }, setup) : entity('room', setup);
  const write = (line: unknown) => void (/room\//.test(String(line)) && log.push(String(line)));
  const onHost = { entities: [Room], storage, log: warningsTo(write), ...options.node };
  const [host, caller] = await startConnected(cluster, ['a@a.sim', 'b@b.sim'], onFirst(onHost));
  await cluster.advance(3_000);
  const call = (method: string, args: unknown[] = [], timeout = 5_000): Promise<Any> =>
    cluster.run(
      (caller.client(Room('tea'), { timeout }) as Any)[method](...args).catch((error: Error) => error),
    );
  return { cluster, host, caller, Room, log, call };
}

describe('with state, a method fails after its timeout, which names the cause,', () => {
  const readers: [string, Code, RegExp][] = [
    ['its feed', ({ feed }) => feed.since(), FEED],
    ['its filtered feed', ({ feed }) => feed.since().filter(async () => false), FEED],
    ['its view', ({ self }) => self.latest(({ count }: Any) => count), VIEW],
  ];
  it.each(readers)('if it loops over %s, and the key goes on', async (_, read, text) => {
    let queue: Promise<unknown> = Promise.resolve();
    const aroundCall = (_call: unknown, next: () => unknown) => {
      const result = queue.then(next);
      queue = result.catch(() => {});
      return result;
    };
    for (const node of [{}, { aroundCall }]) {
      const define = (room: Any) => ({
        async page() {
          void room.self.callSignal;
          await room.say('a');
          for await (const _ of read(room) as AsyncIterable<unknown>);
        },
      });
      const lab = await roomWithCaller('state', define, { node });
      for (const timeout of [5_000, 500])
        expect(await lab.call('page', [], timeout)).toMatchObject({
          name: 'CallTimeoutError',
          message: expect.stringMatching(text),
        });
      expect(await lab.call('say', ['b'])).toBeUndefined();
      expect(lab.log).toEqual([expect.stringMatching(/\(page\).*\[HANDLER_WAITS_FOR_OWN_KEY\]/)]);
    }
  });

  it('if it waits for the result of its task, which then runs', async () => {
    const lab = await roomWithCaller('state', ({ self }) => {
      const work = self.task('work', ({ update }: Any) => update('set', (state: Any) => (state.count = 42)));
      return {
        async run() {
          work.start();
          await self.save();
          for await (const count of self.latest((state: Any) => state.count)) if (count) return count;
        },
        count: () => self.state.count,
      };
    });
    expect((await lab.call('run')).message).toMatch(VIEW);
    expect(await lab.call('count')).toBe(42);
  });
});

describe('a method that reads the status of its task', () => {
  const STATUS = naming('own task "work"', 'return self.latest');
  const define = ({ self, feed }: Any) => {
    const work = self.task('work', ({ sleep }: Any) => sleep('long', 1_000_000));
    return {
      begin: () => work.start(),
      async poll(pauseMs: number) {
        while (work.status !== 'done') await sleep(pauseMs);
      },
      async progress() {
        const timer = setInterval(() => work.status, 100);
        await sleep(6_000);
        clearInterval(timer);
        self.state.count += 1;
      },
      async batch(every: number, pushes: boolean) {
        for (let at = 1; at <= 80 && work.status !== 'failed'; at += 1) {
          await sleep(100);
          if (pushes) feed.push(at);
          else if (at % every === 0) self.state.count += every;
        }
      },
      count: () => self.state.count + feed.state().events.length,
      status: () => self.latest(() => work.status),
      both() {
        work.start();
        return self.latest(() => work.status);
      },
    };
  };

  it('in a loop is named in the error of its caller, and in the log', async () => {
    const lab = await roomWithCaller('state', define);
    await lab.call('begin');
    const error = await lab.call('poll', [100]);
    expect(error).toMatchObject({ name: 'CallTimeoutError', message: expect.stringMatching(STATUS) });
    await lab.cluster.advance(10_000);
    expect(lab.log).toEqual([expect.stringMatching(STATUS)]);
  });

  it('in a timer throws nothing there', async () => {
    const lab = await roomWithCaller('state', define);
    await lab.call('begin');
    await lab.call('progress');
    expect(await lab.call('count')).toBe(1);
  });

  it.each([
    [1, false],
    [80, false],
    [1, true],
  ])('stores a batch that outlasts its caller (a change in %i, events: %s)', async (...args) => {
    const lab = await roomWithCaller('state', define);
    await lab.call('begin');
    await lab.call('batch', args);
    expect(await lab.call('count')).toBe(80);
  });

  it('may start the task and return a stream that resumes', async () => {
    const lab = await roomWithCaller('state', define);
    await lab.call('begin');
    await lab.call('status');
    expect(lab.log).toEqual([]);
    const other = await roomWithCaller('state', define);
    expect([Symbol.asyncIterator in (await other.call('both')), other.log]).toEqual([true, []]);
  });
});

it('with state, a method may wait for an event that its own timer commits', async () => {
  const lab = await roomWithCaller('state', ({ self, feed }) => ({
    async next() {
      setTimeout(() => {
        feed.push('tick');
        void self.save();
      }, 200);
      for await (const text of feed.since()) return text;
    },
  }));
  expect(await lab.call('next')).toBe('tick');
});

slowExcept(describe, 0).each(KINDS)('with %s', (kind) => {
  it('a method gets the error however it awaits the read', async () => {
    const lab = await roomWithCaller(kind, ({ feed }) => ({
      helper: () => collect(feed.since()),
      wrapped: () => new Promise((resolve, reject) => void collect(feed.since()).then(resolve, reject)),
      async shared() {
        const all = collect(feed.since());
        all.catch(() => {});
        await all;
      },
    }));
    for (const method of ['helper', 'wrapped', 'shared'])
      expect(await lab.call(method)).toMatchObject({
        name: 'CallTimeoutError',
        message: expect.stringMatching(FEED),
      });
    expect(await lab.call('say', ['a'])).toBeUndefined();
  });

  it.each([
    ['cancels', 60_000, 8_000, 'AbortError'],
    ['has a short timeout', 100, 4_000, 'CallTimeoutError'],
    ['gets its answer at the last moment', 8_000, 7_900, undefined],
  ])('a loop that a method only starts goes on if the caller %s', async (_, timeout, workMs, error) => {
    const seen: unknown[] = [];
    const lab = await roomWithCaller(kind, ({ feed }) => ({
      async follow() {
        collect(feed.since(), seen).catch((error) => seen.push(error));
        await sleep(workMs);
      },
    }));
    const controller = new AbortController();
    const client: Any = lab.caller.client(lab.Room('tea'), { timeout, signal: controller.signal });
    const outcome = client.follow().catch(({ name }: Error) => name);
    await lab.cluster.advance(50);
    if (error === 'AbortError') controller.abort();
    await lab.cluster.advance(10_000);
    await lab.call('say', ['a']);
    expect([await outcome, seen]).toEqual([error, ['a']]);
  });

  it('a setup that waits for its feed is named in the error of its caller', async () => {
    const setup = (prepare: Any, room: Any) => async (self: Any, _: string, saved: Any) => {
      prepare(self, saved);
      for await (const _ of room.feed.since());
    };
    const lab = await roomWithCaller(kind, () => {}, { setup });
    const { name, message } = await lab.call('say', [], 60_000);
    expect(message).toMatch(naming('waits', 'its own feed'));
    expect(name === 'CallTimeoutError').toBe(kind === 'onSave');
  });

  it.each(['onAlarm', 'onStop'])(
    '%s that waits for its feed fails with state, and is else logged',
    async (hook) => {
      const errors: string[] = [];
      const lab = await roomWithCaller(kind, ({ self, feed }) => {
        self[hook](async () => {
          try {
            for await (const _ of feed.since());
          } catch (error) {
            errors.push((error as Error).message);
          }
        });
        return { begin: () => (hook === 'onStop' ? self.remove() : self.alarm({ in: 10 })) };
      });
      await lab.call('begin');
      await lab.cluster.advance(29_000);
      expect(errors).toEqual([]);
      await lab.cluster.advance(10_000);
      expect(errors).toEqual(kind === 'state' ? [expect.stringMatching(FEED)] : []);
      expect(lab.log).toEqual([expect.stringMatching(naming('its own feed'))]);
    },
  );

  it('a method reads the events that exist, and those that only wait for their write', async () => {
    const lab = await roomWithCaller(kind, ({ feed, say }) => ({
      async page() {
        void say('b');
        const page = [];
        for await (const text of feed.since()) if (page.push(text) === 2) return page;
      },
    }));
    await lab.call('say', ['a']);
    expect(await lab.call('page')).toEqual(['a', 'b']);
  });

  it('a loop that a handler only starts goes on if that handler ends in time', async () => {
    const seen: unknown[] = [];
    const lab = await roomWithCaller(kind, ({ feed }) => ({
      async follow() {
        void collect(feed.since(), seen);
        await sleep(4_000);
      },
    }));
    await lab.call('follow');
    await lab.cluster.advance(60_000);
    await lab.call('say', ['a']);
    expect(seen).toEqual(['a']);
    expect(lab.log).toEqual([]);
  });

  it('a wait with a signal or in a race ends by itself', async () => {
    const lab = await roomWithCaller(kind, ({ feed }) => ({
      async signal() {
        const controller = new AbortController();
        setTimeout(() => controller.abort(), 4_500);
        for await (const _ of feed.since(null, { signal: controller.signal }));
      },
      next: async () => await Promise.race([feed.since()[Symbol.asyncIterator]().next(), sleep(4_500)]),
      helper: async () => await Promise.race([collect(feed.since()), sleep(4_500)]),
      returned: async () => Promise.race([collect(feed.since()), sleep(4_500)]),
    }));
    for (const method of ['signal', 'next', 'helper', 'returned'])
      expect(await lab.call(method), method).toBeUndefined();
    expect(lab.log).toEqual([]);
  });

  it('a quick handler is not logged for the time that its call has spent in the mailbox', async () => {
    const lab = await roomWithCaller(kind, () => ({ quick: () => sleep(900) }));
    await lab.call('quick');
    const room: Any = lab.caller.client(lab.Room('tea'), { timeout: 1_000 });
    for (let i = 0; i < 10; i++) lab.caller.cast(lab.Room('tea'), 'quick' as never);
    for (let i = 0; i < 5; i++) room.quick().catch(() => {});
    await lab.cluster.advance(100);
    lab.cluster.partition('a', ['b']);
    await lab.cluster.advance(20_000);
    expect(lab.log.join()).not.toContain('has been running');
  });

  it('a handler that outlasts its caller for long is logged once, with the call that it awaits', async () => {
    const lab = await roomWithCaller(kind, ({ self }) => {
      const silent = self.spawn(() => new Promise(() => {}));
      return { slow: () => sleep(7_000), stuck: () => self.client(silent, { timeout: Infinity }).ask() };
    });
    await lab.call('slow');
    await lab.cluster.advance(20_000);
    expect(lab.log).toEqual([]);
    await lab.call('stuck');
    await lab.cluster.advance(200_000);
    expect(lab.log).toEqual([
      expect.stringMatching(
        /room\/tea has been running stuck for 1\d s.*waits for #Pid<a@.*\[HANDLER_BLOCKS_KEY\]/,
      ),
    ]);
  });
});

it('with onSave, a method may wait for an event that a timer pushes', async () => {
  const lab = await roomWithCaller('onSave', ({ feed, say }) => {
    setTimeout(() => say('tick'), 40_000);
    return {
      async next() {
        for await (const text of feed.since()) return text;
      },
    };
  });
  expect(await lab.call('next', [], Infinity)).toBe('tick');
});

it('a method reads the first value of a view, and a step waits for a later one', async () => {
  const lab = await roomWithCaller('state', ({ self }) => {
    const counts = () => self.latest(({ count }: Any) => count);
    const work = self.task('work', ({ step }: Any) =>
      step('wait', async () => {
        for await (const count of counts()) if (count > 0) return;
      }),
    );
    return {
      begin: () => work.start(),
      add: () => ++self.state.count,
      async first() {
        for await (const count of counts()) return [count, work.status];
      },
    };
  });
  await lab.call('begin');
  await lab.cluster.advance(60_000);
  expect(await lab.call('first')).toEqual([0, 'running']);
  await lab.call('add');
  await lab.cluster.advance(1_000);
  expect(await lab.call('first')).toEqual([1, 'done']);
});
