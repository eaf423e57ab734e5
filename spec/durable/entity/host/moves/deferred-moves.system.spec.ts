/** Calls that a planned move or a crash meets before they have their answer. */
import { describe, expect, it } from 'vitest';
import { entity, hosts, memory } from '../../../../../src/index.ts';
import { isDeep } from '../../../../support/seeds.ts';
import { openCluster, startEach } from '../../../../support/simulated.ts';
import { slowExcept } from '../../../../support/slow.ts';
import { type Any, sleep } from '../../state/lab.ts';

const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
const KEYS = Array.from({ length: 12 }, (_, at) => `k${at}`);
const all = (value: unknown) => KEYS.map(() => value);

/** `run` waits `beforeMs`, and then defers its reply, which comes in the way of `how`. */
function methods(self: Any, work?: Any) {
  const callers: Any[] = [];
  const answer = () => {
    for (const caller of callers.splice(0)) caller.reply(42);
  };
  self.onAlarm(answer);
  return {
    answer,
    async run(how: 'task' | 'timer' | 'alarm' | 'call', beforeMs = 0) {
      await sleep(beforeMs);
      callers.push(self.deferReply());
      if (how === 'task') work.start();
      if (how === 'timer') setTimeout(answer, 1_500);
      if (how === 'alarm') await self.alarm({ in: 1_500 });
    },
  };
}
const JOBS: Any = {
  state: entity('job', { state: {} }, (self) => {
    const work = self.task('work', async ({ step, update }) => {
      for (const name of ['one', 'two']) await step(name, () => sleep(2_000));
      update('answer', () => job.answer());
    });
    const job: Any = methods(self, work);
    return job;
  }),
  onSave: entity('job', (self) => {
    self.onSave(() => 0);
    return methods(self);
  }),
};

async function jobsWithCaller(Job: Any, names: readonly string[]) {
  const cluster = openCluster({ seed: 1, record: false });
  const options = { entities: [Job], storage: memory(), discovery: hosts([A, B, C]) };
  await startEach(cluster, names, options);
  await startEach(cluster, [C], { discovery: options.discovery }, 20_000);
  const client = (key: string, given: object = { timeout: 30_000 }, from: string = C): Any =>
    cluster.node(from).client(Job(key), given);
  const runAll = (...args: unknown[]) =>
    Promise.all(
      KEYS.map((key) =>
        client(key)
          .run(...args)
          .catch(({ name }: Error) => name),
      ),
    );
  return { cluster, options, client, runAll };
}

describe.each([
  ['state', 'task'],
  ['state', 'timer'],
  ['state', 'alarm'],
  ['onSave', 'timer'],
  ['onSave', 'alarm'],
])('with %s, a reply by a %s', (kind, how) => {
  slowExcept(it, 1).each([0, 3_000])('outlasts a drain, if it is deferred after %i ms', async (beforeMs) => {
    const lab = await jobsWithCaller(JOBS[kind], [A, B]);
    const answers = lab.runAll(how, beforeMs);
    await lab.cluster.advance(100);
    let hasStopped = false;
    void lab.cluster
      .node(A)
      .stop({ drain: 60_000 })
      .then(() => (hasStopped = true));
    expect(await lab.cluster.run(answers)).toEqual(all(42));
    await lab.cluster.advance(5_000);
    expect(hasStopped).toBe(true);
  });

  it('outlasts a drain of all hosts at once', async () => {
    const lab = await jobsWithCaller(JOBS[kind], [A, B]);
    const answers = lab.runAll(how);
    await lab.cluster.advance(100);
    await lab.cluster.run(Promise.all([A, B].map((name) => lab.cluster.node(name).stop({ drain: 20_000 }))));
    expect(await lab.cluster.run(answers)).toEqual(all(42));
  });
});

slowExcept(describe, 0).each(['state', 'onSave'])('with %s, a reply that needs another call', (kind) => {
  it.each([C, A])('gets that call from %s during a drain', async (from) => {
    const lab = await jobsWithCaller(JOBS[kind], [A, B]);
    const answers = lab.runAll('call');
    await lab.cluster.advance(100);
    const stopped = lab.cluster.node(A).stop({ drain: 20_000 });
    await lab.cluster.advance(8_000);
    await lab.cluster.run(Promise.all(KEYS.map((key) => lab.client(key, {}, from).answer())));
    expect(await lab.cluster.run(answers)).toEqual(all(42));
    await lab.cluster.run(stopped);
  });

  it('outlasts a rebalance', async () => {
    const lab = await jobsWithCaller(JOBS[kind], [A]);
    const answers = lab.runAll('call');
    await lab.cluster.start(B, lab.options);
    await lab.cluster.advance(20_000);
    await lab.cluster.run(Promise.all(KEYS.map((key) => lab.client(key).answer())));
    expect(await lab.cluster.run(answers)).toEqual(all(42));
  });

  it.each([
    ['the limit of the drain', 4_000, Infinity],
    ['the timeout of its caller', 600_000, 4_000],
  ])('and never comes holds a drain only until %s', async (_, drain, timeout) => {
    const lab = await jobsWithCaller(JOBS[kind], [A, B]);
    for (const key of KEYS)
      lab
        .client(key, { timeout })
        .run('call')
        .catch(() => {});
    await lab.cluster.advance(100);
    await lab.cluster.run(lab.cluster.node(A).stop({ drain }), { withinMs: 10_000 });
    expect(await lab.cluster.run(Promise.all(KEYS.map((key) => lab.client(key).answer())))).toEqual(
      all(undefined),
    );
  });
});

describe.each(['state', 'onSave'])('with %s, keys that always owe a reply', (kind) => {
  const setup = (self: Any) => {
    if (kind === 'onSave') self.onSave(() => 0);
    return {
      run() {
        const caller = self.deferReply();
        setTimeout(() => caller.reply(self.pid.node), 500);
      },
    };
  };
  const Job = kind === 'state' ? entity('job', { state: {} }, setup) : entity('job', setup);

  /** Calls each key every 400 ms, and returns the nodes that have answered, or the errors. */
  async function during({ cluster, client }: Any, keys: string[], move: () => Promise<unknown>) {
    const answers: Promise<string>[] = [];
    let timer: unknown;
    const call = () => {
      for (const key of keys) answers.push(client(key, {}).run().catch(String));
      timer = cluster.clock.setTimeout(call, 400);
    };
    call();
    await cluster.advance(1_000);
    await move();
    await cluster.advance(1_000);
    cluster.clock.clearTimeout(timer);
    return new Set(await cluster.run(Promise.all(answers)));
  }

  it.each([30_000, 200])('leave in a drain of %i ms, and fail no call', async (drain) => {
    const lab = await jobsWithCaller(Job, [A, B]);
    const stop = () => lab.cluster.run(lab.cluster.node(A).stop({ drain }), { withinMs: 8_000 });
    expect(await during(lab, KEYS, stop)).toEqual(new Set([A, B]));
  });

  if (isDeep || kind === 'onSave')
    it('move in a rebalance, and fail no call', { tags: 'slow' }, async () => {
      const lab = await jobsWithCaller(Job, [A]);
      // Most shards have such a key, so the others are not enough.
      const keys = Array.from({ length: 1_000 }, (_, at) => `k${at}`);
      const join = () => lab.cluster.start(B, lab.options).then(() => lab.cluster.advance(10_000));
      expect(await during(lab, keys, join)).toEqual(new Set([A, B]));
    });
});

describe('a loop with retry', () => {
  const Room = entity('room', { state: { visits: 0 } }, (self) => ({
    visits() {
      return self.latest(({ visits }) => visits === 0);
    },
    enter() {
      self.state.visits += 1;
      return self.latest(({ visits }) => visits);
    },
  }));

  it.each([
    ['is killed', 'crash', { timeout: 500 }],
    ['freezes', 'pause', { timeout: 500 }],
    ['freezes, with the default timeout', 'pause', {}],
  ] as const)('opens its stream if the host %s', async (_, fault, options) => {
    const lab = await jobsWithCaller(Room, [A, B]);
    const first = async (key: string) => {
      for await (const value of lab.client(key, { retry: true, ...options }).visits()) return value;
    };
    const values = Promise.all(KEYS.map((key) => first(key).catch(({ name }) => name)));
    lab.cluster[fault](A);
    expect(await lab.cluster.run(values)).toEqual(all(true));
  });

  it('does not commit twice if the host has committed the call, and could not answer', async () => {
    const lab = await jobsWithCaller(Room, [A, B]);
    let crashes = 0;
    const { storage } = lab.options as Any;
    for (const name of ['save', 'append']) {
      const write = storage[name];
      if (write !== undefined)
        storage[name] = async (...args: unknown[]) => {
          await write.apply(storage, args);
          if (crashes++ === 0) throw new Error('the confirmation is lost');
        };
    }
    const first = async () => {
      for await (const value of lab.client('k', { retry: true }).enter()) return value;
    };
    await expect(lab.cluster.run(first())).rejects.toThrow('has committed changes');
    expect(crashes).toBe(1);
  });

  it('keeps its timeout for the items', async () => {
    const lab = await jobsWithCaller(Room, [A, B]);
    const loop = async () => {
      for await (const _ of lab.client('k', { retry: true, timeout: 500 }).visits());
    };
    await expect(lab.cluster.run(loop())).rejects.toThrow('had no item within 500 ms');
  });
});
