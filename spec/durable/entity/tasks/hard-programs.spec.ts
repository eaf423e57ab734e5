/** Programs that are easy to get wrong, each with a new process just before and just after each write. */
import { describe, expect, it } from 'vitest';
import { ReplyError } from '../../../../src/index.ts';
import { variants } from '../../../support/seeds.ts';
import { type Any, type Program, SECOND, world } from './world.ts';

interface Case {
  state?: object;
  script?: (send: Any, pause: Any) => Promise<unknown>;
  /** The program as it should be written. */
  right: Program;
  check: (state: Any, done: string[]) => void;
  /** As it is often written first. It is stuck in its first run, with this message. */
  wrong?: [Program, RegExp][];
}

const USES_STATE = /the body uses self\.state.*update\(name/;
const later =
  (...call: unknown[]) =>
  async (send: Any, pause: Any) => {
    await pause(25);
    await send(...call);
  };
const JOBS = ['a', 'b', 'c'];
const answer = (messages: string[]) => {
  const calls = messages.filter((one) => one.startsWith('tool')).length;
  return calls < 2 ? `call${calls}` : 'bye';
};

const CASES: Record<string, Case> = {
  'an order': {
    state: { status: 'new', paid: false },
    script: later('set', 'paid', true),
    right: async ({ step, until, update, self, effect }) => {
      await step('reserve', effect('reserve'));
      update('waiting', (state: Any) => (state.status = 'waiting'));
      if (!(await until('pay', () => self.state.paid, { timeout: 999 }))) return;
      await step('ship', effect('ship'));
      update('shipped', (state: Any) => (state.status = 'shipped'));
    },
    check: (state, done) => expect([state.status, done]).toEqual(['shipped', ['reserve', 'ship']]),
    wrong: [
      [
        async ({ step, self, effect }) => {
          await step('reserve', effect('reserve'));
          self.state.status = 'waiting';
        },
        USES_STATE,
      ],
    ],
  },
  'an agent with approvals': {
    state: { messages: ['hi'], approved: [] },
    script: async (send, pause) => {
      for (const call of ['call0', 'call1']) await pause(40).then(() => send('add', 'approved', call));
    },
    right: async ({ step, until, update, self, effect }) => {
      for (;;) {
        const reply = await step('model', async (context: Any) => {
          const { messages } = self.state;
          await effect(`asked ${messages.length}`)(context);
          await self.commit(() => self.feed('text').push('x'));
          return answer(messages);
        });
        update('reply', (state: Any) => state.messages.push(reply));
        if (reply === 'bye') return;
        await until('approval', () => self.state.approved.includes(reply));
        const result = await step('tool', effect(`tool:${reply}`));
        update('result', (state: Any) => state.messages.push(result));
      }
    },
    check: (state, done) => {
      expect(state.messages).toEqual(['hi', 'call0', 'tool:call0', 'call1', 'tool:call1', 'bye']);
      expect(done).toEqual(['asked 1', 'tool:call0', 'asked 3', 'tool:call1', 'asked 5']);
    },
    wrong: [
      [async ({ step, self }) => self.state.messages.push(await step('model 0', () => 'x')), USES_STATE],
      [({ step, self }) => ((prompt) => step('model', () => prompt))([...self.state.messages]), USES_STATE],
      [({ step, self }) => step(`model ${self.state.messages.length}`, () => 'x'), USES_STATE],
    ],
  },
  'a queue': {
    state: { queue: JOBS },
    right: async ({ step, update, effect }) => {
      for (;;) {
        const job = update('next', (state: Any) => state.queue[0]);
        if (job === undefined) return;
        await step('send', effect(job));
        update('sent', (state: Any) => state.queue.shift());
      }
    },
    check: (state, done) => expect([state.queue, done]).toEqual([[], JOBS]),
    wrong: [
      [
        async ({ step, self, effect }) => {
          for (let at = 0; at < self.state.queue.length; at += 1) await step(`send ${at}`, effect('job'));
        },
        USES_STATE,
      ],
      [({ step, self, effect }) => step(`send ${self.state.queue[0]}`, effect('job')), USES_STATE],
    ],
  },
  'a guard on its own status': {
    state: { status: 'new' },
    right: async ({ step, update, effect }) => {
      if (
        !update('begin', (state: Any) => state.status === 'new' && Object.assign(state, { status: 'busy' }))
      )
        return;
      await step('a', effect('a'));
      await step('b', effect('b'));
      update('end', (state: Any) => (state.status = 'done'));
    },
    check: (state) => expect(state.status).toBe('done'),
    wrong: [[({ step, self, effect }) => self.state.status === 'new' && step('a', effect('a')), USES_STATE]],
  },
  'a refund of what was charged': {
    state: { total: 50 },
    script: later('set', 'total', 80),
    right: async ({ step, until, update, effect }) => {
      const sum = update('sum', (state: Any) => state.total);
      await step('charge', effect(`+${sum}`));
      await until('wait', () => false, { timeout: 50 });
      await step('refund', effect(`-${sum}`));
    },
    check: (_, done) => expect(done).toEqual(['+50', '-50']),
    wrong: [[({ step, self, effect }) => step('charge', effect(`+${self.state.total}`)), USES_STATE]],
  },
  'a branch that a method changes': {
    state: { express: false },
    script: later('set', 'express', true),
    right: async ({ step, update, effect }) => {
      const how = update('how', (state: Any) => state.express) ? 'air' : 'road';
      await step(how, effect(how, 40));
      await step('mail', effect('mail'));
    },
    check: (_, done) => expect(done).toEqual(['road', 'mail']),
    wrong: [
      [({ step, self, effect }) => step(self.state.express ? 'air' : 'road', effect('go')), USES_STATE],
    ],
  },
  'a reference that is kept across a step': {
    state: { items: [] },
    right: async ({ step, update, effect }) => {
      const at = update('add', (state: Any) => state.items.push({ sent: false }) - 1);
      await step('a', effect('a'));
      update('sent', (state: Any) => (state.items[at].sent = true));
    },
    check: (state) => expect(state.items).toEqual([{ sent: true }]),
    wrong: [
      [
        async ({ step, update, effect }) => {
          const item = { sent: false };
          update('add', (state: Any) => state.items.push(item));
          await step('a', effect('a'));
          item.sent = true;
        },
        /through a reference/,
      ],
    ],
  },
  'a reference from the setup': {
    state: { n: 0 },
    right: async ({ step, update, effect }) => {
      await step('a', effect('a'));
      update('n', (state: Any) => state.n++);
      await step('b', effect('b'));
    },
    check: (state) => expect(state.n).toBe(1),
    wrong: [
      [
        async ({ step, alias, effect }) => {
          await step('a', effect('a'));
          alias.n++;
          await step('b', effect('b'));
        },
        /through a reference/,
      ],
    ],
  },
  'Promise.all': {
    right: async ({ step, effect }) => {
      await Promise.all([step('slow', effect('slow', 30)), step('fast', effect('fast'))]);
      await step('c', effect('c'));
    },
    check: (_, done) => expect(done).toEqual(['slow', 'fast', 'c']),
  },
  'Promise.race': {
    right: async ({ step, effect }) => {
      const first = await Promise.race([step('slow', effect('slow', 30)), step('fast', effect('fast'))]);
      await step('book', effect(`book ${first}`, 50));
      await step('pay', effect(`pay ${first}`));
    },
    check: (_, done) => expect(done.slice(2)).toEqual(['book fast', 'pay fast']),
  },
  'one sleep in two races': {
    state: { a: false, b: false, won: [] },
    script: later('set', 'a', true),
    right: async ({ sleep, step, until, update, effect }) => {
      const end = sleep('end', 5 * SECOND).then(() => 'end');
      for (const name of ['a', 'b']) {
        const first = await Promise.race([until(name, (state: Any) => state[name]).then(() => name), end]);
        update('won', (state: Any) => state.won.push(first));
        await step('tell', effect(first));
      }
    },
    check: (state, done) => expect([state.won, done]).toEqual(Array(2).fill(['a', 'end'])),
  },
  'branches that use the same names': {
    state: { seen: [] },
    right: ({ step, update, effect }) =>
      Promise.all(
        [30, 5, 15].map(async (ms) => {
          await step('first', effect(`first ${ms}`, ms));
          const own = await step('second', effect(`second ${ms}`, 40 - ms / 2));
          update('seen', (state: Any) => state.seen.push(`${ms}: ${own}`));
        }),
      ),
    check: (state, done) => {
      expect(state.seen.sort()).toEqual(['15: second 15', '30: second 30', '5: second 5']);
      expect(done).toHaveLength(6);
    },
  },
  'catch and finally': {
    right: async ({ step, effect }) => {
      await step('hold', effect('hold'));
      try {
        await step('charge', () => Promise.reject(new ReplyError('no')));
      } catch {
        await step('release', effect('release'));
      } finally {
        await step('mail', effect('mail'));
      }
    },
    check: (_, done) => expect(done).toEqual(['hold', 'release', 'mail']),
  },
  'cancel() during a step': {
    script: later('cancel'),
    right: async ({ step, until, effect }) => {
      await step('hold', effect('hold', 40));
      try {
        await until('pay', () => false);
      } finally {
        await step('release', effect('release'));
      }
    },
    check: (_, done) => expect(done.includes('hold')).toBe(done.includes('release')),
  },
  'a mail': {
    right: async ({ step, effect }) => {
      for (const name of ['mail', 'a']) await step(name, effect(name));
    },
    check: (_, done) => expect(done).toEqual(['mail', 'a']),
    wrong: [[({ step, pause, effect }) => pause(1).then(() => step('a', effect('a'))), /awaits something/]],
  },
};

/** Returns how many writes the run has made. */
async function run({ right, state, script, check }: Case, fault?: { at: number; when: 'before' | 'after' }) {
  using w = await world(right, { state });
  const { save } = w.disk.storage;
  let writes = 0;
  w.disk.storage.save = (...args) => {
    if (writes++ === fault?.at) w.disk.fail(fault.when);
    return save(...args);
  };
  await w.cluster.run(w.send('start').then(() => script?.(w.send, w.pause)));
  await w.advance(8 * SECOND);
  const [task] = (await w.stored()).lists.tasks;
  expect(task, JSON.stringify(fault)).toMatchObject({
    status: expect.stringMatching(/done|failed/),
    steps: [],
  });
  check((await w.look()).state, w.done);
  return writes;
}

describe.each(Object.entries(CASES))('%s', (_, one) => {
  it('ends right if its process is lost before or after any write', async () => {
    const writes = await run(one);
    expect(writes).toBeGreaterThan(1);
    const faults = [...Array(writes).keys()].flatMap((at) =>
      (['before', 'after'] as const).map((when) => ({ at, when })),
    );
    for (const fault of variants(faults, 3)) await run(one, fault);
  });

  for (const [at, [program, message]] of (one.wrong ?? []).entries())
    it(`is stuck in its first run if it is written in the wrong way ${at + 1}`, async () => {
      using w = await world(program, { state: one.state });
      await w.call('start');
      await w.advance(SECOND);
      expect(await w.look()).toMatchObject({ status: 'stuck', error: expect.stringMatching(message) });
    });
});
