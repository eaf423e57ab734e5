/** Only a call of the running handler keeps its key from answering, so only such calls make a deadlock. */
import { describe, expect, it } from 'vitest';
import { entity, entityAt, memory } from '../../../../../src/index.ts';
import { openCluster, startEach } from '../../../../support/simulated.ts';
import { slowExcept } from '../../../../support/slow.ts';

const KEYS = ['ada', 'ben'];
const otherOf = (key: string) => entityAt('pair', key === 'ada' ? 'ben' : 'ada');

/** Each starts a call of the other key's `slow`, which takes 3.5 s. `ask` is the method that starts it. */
const OTHER_CODE = {
  'a timer of the setup': ({ call, wait }) => {
    let fire = () => {};
    void new Promise((resolve) => (fire = resolve)).then(() => wait(100)).then(call);
    return { ask: () => fire() };
  },
  'a timer of the setup that reads the state during a handler': ({ self, call, wait }) => {
    let fire = () => {};
    void new Promise((resolve) => (fire = resolve)).then(() => call(self.state?.count));
    return {
      ask: () =>
        wait(100)
          .then(fire)
          .then(() => wait(3_500)),
    };
  },
  'a handler that has returned': ({ call }) => ({ ask: () => void call() }),
  'a generator': ({ call, wait }) => ({
    async *ask() {
      yield await wait(100).then(call);
    },
  }),
  'a step': ({ self, call, wait }) => {
    const task = self.task('task', ({ step }) => step('call', () => wait(100).then(call)));
    return { ask: () => task.start() };
  },
};

/** Each awaits that call in a handler, after both keys have begun theirs. */
const HANDLERS = {
  'a method': ({ call, wait }) => ({ ask: () => wait(100).then(call) }),
  'a method that has saved': ({ self, call, wait }) => ({
    async ask() {
      await wait(100);
      if (self.state) self.state.count += 1;
      void self.save();
      await call();
    },
  }),
  'a method that calls through its node': ({ call, wait, node }) => ({
    ask: () => wait(100).then(() => call(0, node())),
  }),
  'an alarm': ({ self, call, wait }) => {
    self.onAlarm(() => wait(100).then(call));
    return { ask: () => void self.alarm({ in: 100 }) };
  },
};

slowExcept(describe, 0, 1, 2).each([
  ['state', 1],
  ['state', 2],
  ['onSave', 1],
  ['onSave', 2],
])('two keys with %s on %i nodes', (kind, nodes) => {
  async function run(make) {
    const cluster = openCluster({ seed: 1, record: false });
    const [outcomes, ran] = [[] as string[], [] as string[]];
    const setup = (self, key) => {
      if (kind === 'onSave') self.onSave(() => 1);
      const wait = (ms) => new Promise((resolve) => cluster.clock.setTimeout(resolve, ms));
      const call = (_?: unknown, caller = self) =>
        caller
          .client(otherOf(key), { timeout: 30_000 })
          .slow()
          .then(
            () => void outcomes.push('answered'),
            (error) => void outcomes.push(/a deadlock/.test(error.message) ? 'deadlock' : error.message),
          );
      const node = () => cluster.node(self.pid.node);
      return { ...make({ self, call, wait, node }), slow: () => wait(3_500).then(() => ran.push(key)) };
    };
    const Pair = kind === 'state' ? entity('pair', { state: { count: 0 } }, setup) : entity('pair', setup);
    const storage = memory();
    const names = ['a@a.sim', 'b@b.sim'].slice(0, nodes);
    await startEach(cluster, names, { entities: [Pair], storage }, nodes === 1 ? 1_000 : 15_000);
    const node = cluster.node(names[0]!);
    const places = await cluster.run(Promise.all(KEYS.map((key) => node.locate(Pair(key)))));
    expect(new Set(places.map((place) => place.node)).size).toBe(nodes);
    for (const key of KEYS) {
      const answer = node.client(Pair(key), { timeout: 30_000 }).ask();
      if (make === OTHER_CODE['a generator'])
        void answer[Symbol.asyncIterator]()
          .next()
          .catch(() => {});
    }
    await cluster.advance(15_000);
    return { outcomes: outcomes.sort(), ran: ran.sort() };
  }

  it.each(Object.keys(OTHER_CODE).filter((name) => kind === 'state' || name !== 'a step'))(
    'answer each other if %s calls',
    async (name) =>
      expect(await run(OTHER_CODE[name])).toEqual({ outcomes: ['answered', 'answered'], ran: KEYS }),
  );

  it.each(Object.keys(HANDLERS))('are in a deadlock if %s calls', async (name) => {
    expect((await run(HANDLERS[name])).outcomes).toEqual(['answered', 'deadlock']);
  });
});
