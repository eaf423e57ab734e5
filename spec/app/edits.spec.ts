/** `appNode()` in simulated programs. A function that makes entities stands for a module that is edited. */
import { describe, expect, it } from 'vitest';
import {
  type AnyEntity,
  appNode,
  copies,
  entity,
  MovedError,
  memory,
  type Node,
  type NodeOptions,
  singleton,
  startNode,
} from '../../src/index.ts';
import { simulate } from '../properties/common.ts';
import { naming } from '../support/messages.ts';
import { warningsTo } from '../support/output.ts';
import { SEED } from '../support/seeds.ts';

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const never = (_?: unknown) => new Promise<never>(() => {});

const counter = (step: number, name = 'counter') =>
  entity(name, { state: { count: 0 } }, (self) => {
    if (Number.isNaN(step)) throw new Error('a typo');
    const added = self.feed<number>('added');
    const visitors = self.presence<string>();
    const add = () => {
      added.push(step);
      self.state.count += step;
      return self.state.count;
    };
    const job = self.task('job', async ({ sleep, update }) => {
      update('first', add);
      await sleep('pause', 60_000);
      update('second', add);
    });
    self.onAlarm(add);
    return {
      add,
      slow: (ms: number) => sleep(ms).then(add),
      hang: () => never(add()),
      defer(ms: number) {
        const reply = self.deferReply();
        setTimeout(() => reply.reply(step), ms);
        return reply;
      },
      read: () => self.state.count,
      added: () => added.since(),
      count: () => self.latest((state) => state.count),
      enter: (user: string) => visitors.enter(user),
      later: () => self.alarm({ in: 60_000 }),
      job: () => job.start(),
      async *endless() {
        for (;;) yield await sleep(100);
      },
    };
  });

const unstored = (step: number) =>
  entity('unstored', (self, _key, count: number = 0) => {
    if (Number.isNaN(step)) throw new Error('a typo');
    self.onSave(() => count);
    return { add: () => (count += step), hang: never };
  });

function follow<T>(stream: AsyncIterable<T>): { values: T[]; end?: unknown } {
  const seen: { values: T[]; end?: unknown } = { values: [] };
  (async () => {
    for await (const value of stream) seen.values.push(value);
  })().catch((end) => Object.assign(seen, { end }));
  return seen;
}

type Load = (
  entities: AnyEntity[],
  more?: NodeOptions,
  setup?: (node: Node) => unknown,
) => () => Promise<Node>;

async function inProgram(run: (load: Load, log: string[]) => Promise<void>, env = {}): Promise<void> {
  await using cluster = simulate(SEED, { latencyMs: 1, record: false });
  const lines: string[] = [];
  const write = (...line: unknown[]): void =>
    void lines.push(line.filter((one) => typeof one === 'string').join());
  const log = warningsTo(write);
  const load: Load = (entities, more, setup) => appNode({ entities, storage: memory(), log, ...more }, setup);
  await cluster.program('app@app.sim', () => {}, { env });
  await cluster.as('app@app.sim', () => run(load, lines), { withinMs: 600_000 });
}

const [a, b] = [counter(0)('a'), counter(0)('b')];

describe('an edit', () => {
  it.each([
    ['memory()', memory],
    ['copies()', copies],
  ])('lets the running handler finish, and gives waiting calls to the new code, with %s', (_, storage) =>
    inProgram(async (load, log) => {
      const node = await load([counter(1)], { storage: storage() })();
      await node.call(a, 'add');
      const calls = [node.call(a, 'slow', 500), node.call(a, 'add'), node.call(a, 'add')];
      await sleep(10);
      load([counter(10)], { storage: storage() });
      await sleep(10);
      load([counter(100)], { storage: storage() });
      expect(await Promise.all(calls)).toEqual([2, 102, 202]);
      expect(log).toEqual([]);
    }),
  );

  it('keeps feeds, latest values, presence, alarms and tasks, and ends generators', () =>
    inProgram(async (load, log) => {
      const node = await load([counter(1)])();
      const client = node.client(a);
      const [added, count] = [follow(client.added()), follow(client.count())];
      const [users, endless] = [follow(client.enter('ada')), follow(client.endless())];
      await client.later();
      await client.job();
      await sleep(1_000);
      load([counter(10)]);
      await sleep(120_000);
      expect(added).toEqual({ values: [1, 10, 10] });
      expect([count.values.at(-1), count.end]).toEqual([21, undefined]);
      expect([users.values.at(-1), users.end]).toEqual([['ada'], undefined]);
      expect(endless.end).toBeInstanceOf(MovedError);
      expect(log).toEqual([]);
    }));

  it('fails no call and repeats none, however often it comes', () =>
    inProgram(async (load) => {
      const node = await load([counter(1)])();
      const calls: Promise<number>[] = [];
      for (let at = 0; at < 100; at += 1) {
        calls.push(node.call(a, 'slow', at % 4));
        if (at % 3 === 0) load([counter(1)]);
        await sleep(at % 5);
      }
      expect(await Promise.all(calls)).toEqual(calls.map((_, at) => at + 1));
    }));

  it('restarts a singleton, and no entity that was not evaluated again', () =>
    inProgram(async (load) => {
      const starts: string[] = [];
      const clock = (text: string) => singleton('clock', () => void starts.push(text));
      const Other = entity('other', (self) => ({ pid: () => self.pid }));
      const node = await load([clock('old'), Other])();
      const pid = await node.call(Other('a'), 'pid');
      load([clock('new'), Other]);
      await sleep(100);
      expect(starts).toEqual(['old', 'new']);
      expect(pid).toBeDefined();
      expect(await node.call(Other('a'), 'pid')).toBe(pid);
    }));

  it('upgrades what the old code writes last, and adds new fields', () =>
    inProgram(async (load) => {
      const node = await load([counter(1)])();
      await node.call(a, 'add');
      const slow = node.call(a, 'slow', 500);
      await sleep(10);
      const Next = entity(
        'counter',
        { state: { total: 0, unit: 'kg' }, version: 2, upgrade: ({ count }) => ({ total: count }) },
        (self) => ({ read: () => self.state }),
      );
      await load([Next])();
      expect(await node.call(Next('a'), 'read')).toEqual({ total: 2, unit: 'kg' });
      expect(await slow).toBe(2);
    }));

  it('cures a setup that throws, and no state is lost, also without a storage', () =>
    inProgram(async (load, log) => {
      const edit = (step: number) =>
        load([counter(step).with({ storage: memory() }), unstored(step)], { storage: undefined as never })();
      const node = await edit(1);
      const add = () => Promise.allSettled([node.call(a, 'add'), node.call(unstored(0)('a'), 'add')]);
      const added = follow(node.client(a).added());
      await add();
      await edit(Number.NaN);
      await sleep(3_000);
      expect(await add()).toMatchObject([{ status: 'rejected' }, { status: 'rejected' }]);
      expect(log.join()).toContain('a typo');
      await edit(10);
      expect(await add()).toMatchObject([{ value: 11 }, { value: 11 }]);
      await sleep(3_000);
      expect(added).toEqual({ values: [1, 10] });
    }));

  it('ends a handler that hangs, but none for which a caller waits', () =>
    inProgram(async (load, log) => {
      const edit = (step: number) =>
        load([counter(step).with({ storage: memory() }), unstored(step)], { storage: undefined as never })();
      const node = await edit(1);
      const [plain, patient] = [unstored(0)('a'), { timeout: 60_000 }];
      await Promise.all([node.call(a, 'add'), node.call(plain, 'add')]);
      const hanging = Promise.allSettled([node.call(a, 'hang'), node.call(plain, 'hang')]);
      const slow = node.client(b, patient).slow(30_000);
      await sleep(10);
      await edit(10);
      expect(await Promise.all([node.client(a, patient).add(), node.client(plain, patient).add()])).toEqual([
        11, 11,
      ]);
      expect(await hanging).toMatchObject([{ status: 'rejected' }, { status: 'rejected' }]);
      expect(await slow).toBe(1);
      expect(log.filter((line) => line.includes('still running'))).toHaveLength(2);
    }));

  it('waits for a deferred reply, but not for ever', () =>
    inProgram(async (load) => {
      const node = await load([counter(1)])();
      const patient = { timeout: 60_000 };
      const calls = Promise.allSettled([node.call(a, 'defer', 2_000), node.client(b, patient).defer(50_000)]);
      await sleep(300);
      load([counter(10)]);
      expect(await calls).toMatchObject([{ value: 1 }, { status: 'rejected' }]);
      expect([await node.call(a, 'add'), await node.call(b, 'add')]).toEqual([10, 10]);
    }));

  it('hosts an entity that is new in the list', () =>
    inProgram(async (load, log) => {
      const node = await load([counter(1)])();
      for (const step of [1, 10]) {
        const New = counter(step, 'new');
        await load([counter(1), New])();
        await node.call(New('a'), 'add');
      }
      expect(await node.call(counter(0, 'new')('a'), 'read')).toBe(11);
      expect(log).toEqual([]);
    }));

  it('asks for a restart if a new entity needs the votes of other nodes', () =>
    inProgram(async (load, log) => {
      const lock = (name: string, members: number) =>
        entity(name, () => ({ ping: () => 'pong' }), { onPartition: 'stop', members });
      const Alone = lock('alone', 1);
      const node = await load([counter(1)])();
      await load([counter(1), Alone, lock('shared', 3)])();
      expect(await node.call(Alone('a'), 'ping')).toBe('pong');
      expect(log).toEqual([expect.stringMatching('shared.*APP_RESTART_NEEDED')]);
    }));

  it.each<[string, NodeOptions]>([
    ['the option name has changed', { name: 'other' }],
    ['the option listen has changed', { listen: { port: 4444 } }],
    ['the option cookie has changed', { cookie: 'a-secret' }],
    ['the option storage of counter has changed', { storage: copies() }],
    ['the option exports was evaluated again', { exports: { math: { one: () => 1 } } }],
  ])('warns once that %s, and still takes the code', (text, options) =>
    inProgram(async (load, log) => {
      const node = await load([counter(1)])();
      await node.call(a, 'add');
      await load([counter(2)], options)();
      await load([counter(10)], options)();
      expect(await node.call(a, 'add')).toBe(11);
      expect(log).toEqual([expect.stringMatching(`${text}.*APP_RESTART_NEEDED`)]);
      expect(log.join()).not.toContain('a-secret');
    }),
  );

  it('with a wrong option is logged and rejects, until the next edit', () =>
    inProgram(async (load, log) => {
      const node = await load([counter(1)])();
      await expect(load([counter(2), counter(3)])()).rejects.toThrow(naming('a name', 'no other entity'));
      expect(log).toEqual([expect.stringMatching(/entities\[1\].*APP_RELOAD_FAILED/)]);
      expect(await node.call(a, 'add')).toBe(1);
      expect(await load([counter(10)])()).toBe(node);
    }));

  it('keeps all old code if it renames a field of stored keys, until it migrates the field', () =>
    inProgram(async (load, log) => {
      const wallet = (field: string, more = {}) =>
        entity('wallet', { state: { [field]: 0 }, ...more }, (self) => ({
          add: () => `${field} ${++self.state[field]!}`,
        }));
      const ada = wallet('')('ada');
      const node = await load([counter(1), wallet('cents')])();
      await load([counter(1), wallet('credit')])();
      expect(await node.call(ada, 'add')).toBe('credit 1');

      await expect(load([counter(10), wallet('balance')])()).rejects.toThrow('credit and gained balance');
      expect(log).toEqual([expect.stringMatching(/wallet.*APP_RELOAD_FAILED/)]);
      expect([await node.call(ada, 'add'), await node.call(a, 'add')]).toEqual(['credit 2', 1]);

      const upgrade = ({ credit }: { credit: number }) => ({ balance: credit });
      await load([counter(10), wallet('balance', { version: 2, upgrade })])();
      expect([await node.call(ada, 'add'), await node.call(a, 'add')]).toEqual(['balance 3', 11]);
    }));

  it.each([false, true])('is told from a second app, if the node has started: %s', (hasStarted) =>
    inProgram(async (load, log) => {
      const getNode = load([counter(1)]);
      if (hasStarted) await getNode();
      load([counter(1, 'other')]);
      await (await getNode()).stop();
      const warnings = () => log.filter((line) => line.includes('APP_NODE_DUPLICATE'));
      expect(warnings()).toEqual([expect.stringMatching(/\[other\] replaces .*\[counter\]/)]);
      await load([counter(1, 'third')])();
      expect(warnings()).toHaveLength(1);
    }),
  );

  it('changes nothing in production, where a second app gets a warning', () =>
    inProgram(
      async (load, log) => {
        const setups: number[] = [];
        const node = await load([counter(1)], {}, () => setups.push(1))();
        expect(await load([counter(10)], {}, () => setups.push(2))()).toBe(node);
        expect([await node.call(a, 'add'), setups, log]).toEqual([1, [1], []]);
        load([counter(1, 'other')]);
        expect(log).toEqual([expect.stringMatching(naming('second appNode()', '[other]'))]);
      },
      { NODE_ENV: 'production' },
    ));
});

describe('the life of the node', () => {
  const noting = (events: string[], name: string) => async () => {
    await sleep(100);
    events.push(`setup ${name}`);
    return () => sleep(100).then(() => events.push(`cleanup ${name}`));
  };

  it('begins at the first call, takes an edit during the start, and ends with the cleanup', () =>
    inProgram(async (load) => {
      const events: string[] = [];
      const getNode = load([counter(1)], {}, noting(events, 'old'));
      await sleep(10_000);
      expect(events).toEqual([]);
      const nodes = Promise.all([getNode(), getNode()]);
      await sleep(50);
      load([counter(10)], {}, noting(events, 'new'));
      const [node, same] = await nodes;
      expect(same).toBe(node);
      expect(await node.call(a, 'add')).toBe(10);
      await node.stop();
      expect(events).toEqual(['setup old', 'cleanup old', 'setup new', 'cleanup new']);
    }));

  it('begins again after a failed start, and so does the setup of an edit', () =>
    inProgram(async (load) => {
      let problem: string | undefined = 'no port';
      const setup = () => (problem === undefined ? undefined : Promise.reject(new Error(problem)));
      for (const step of [1, 10]) {
        problem = 'no port';
        const getNode = load([counter(step)], { name: 'one' }, setup);
        await expect(getNode()).rejects.toThrow('no port');
        problem = undefined;
        expect(await (await getNode()).call(a, 'add')).toBe(step === 1 ? 1 : 11);
      }
    }));

  it('stays over after a stop, until the next evaluation', () =>
    inProgram(async (load) => {
      const getNode = load([counter(1)], { name: 'one' });
      const node = await getNode();
      void node.stop();
      expect(await getNode()).toBe(node);
      const next = await load([counter(10)], { name: 'one' })();
      expect(next).not.toBe(node);
      expect(await next.call(a, 'add')).toBe(10);
    }));

  it('goes on after a setup that awaits the node, and a cleanup that hangs or throws', () =>
    inProgram(async (load, log) => {
      const getNode: () => Promise<Node> = load([], {}, () => getNode().then(() => never));
      await getNode();
      await load([], {}, () => () => Promise.reject(new Error('a typo')))();
      await (await getNode()).stop();
      expect(log).toEqual([
        expect.stringMatching(/setup.*APP_HOOK_TIMEOUT/),
        expect.stringMatching(/cleanup.*APP_HOOK_TIMEOUT/),
        expect.stringMatching(/cleanup.*a typo.*APP_HOOK_FAILED/),
      ]);
    }));

  it('has the newest code for work that the cleanup waits for', () =>
    inProgram(async (load, log) => {
      let request: Promise<number> | undefined;
      const getNode = load([counter(1)], {}, () => () => request);
      await getNode();
      request = sleep(200).then(async () => (await getNode()).call(a, 'add'));
      load([counter(10)]);
      await sleep(100);
      await load([counter(100)])();
      expect([await request, log]).toEqual([100, []]);
    }));

  it('is that of one run of one simulated program', async () => {
    await using cluster = simulate(SEED, { record: false });
    const nodes = new Set<Node>();
    const main = async () => void nodes.add(await appNode({})());
    await cluster.program('a@a.sim', main);
    await cluster.program('b@b.sim', main);
    await cluster.advance(1_000);
    await cluster.restart('a@a.sim');
    await cluster.advance(1_000);
    expect(nodes.size).toBe(3);
  });

  it('has no warning of a second node in a simulation', () =>
    inProgram(async (_, lines) => {
      const write = (...line: unknown[]): void => void lines.push(line.join());
      const log = warningsTo(write);
      const options = { entities: [counter(1)], storage: memory(), log };
      for (const node of [await startNode(options), await startNode(options)]) await node.call(a, 'add');
      await sleep(10_000);
      expect(lines).toEqual([]);
    }));
});
