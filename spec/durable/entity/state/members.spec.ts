/** Lists each member of the `self` of an entity with `state` as gated or not, so that none is forgotten. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import {
  actor,
  type Deferred,
  entity,
  global,
  type Pid,
  ReplyError,
  type StateSelf,
  topic,
} from '../../../../src/index.ts';
import { openCluster } from '../../../support/simulated.ts';
import { controlled, outcome } from '../controlled.ts';

type Self = StateSelf<{ count: number }>;
type Lab = Awaited<ReturnType<typeof watchedCounter>>;
type Use = (self: Self, lab: Lab) => unknown;

const NODE = 'a@a.sim';
const News = topic<number>('news');
const Relay = entity('relay', { state: {} }, (self) => ({ see: () => self.publish(News, 1) }));

/** Others see the effect only after the write of its handler, and never if that throws. */
const GATED: Record<string, Use> = {
  send: (self, { witness }) => self.send(witness, 'hello'),
  'global.send': (self) => self.global.send('witness', 'hello'),
  cast: (self, { witness }) => self.cast(witness, 'see'),
  publish: (self) => self.publish(News, 1),
  exit: (self, { witness }) => self.exit(witness, 'shutdown'),
  feed: (self) => self.feed('events').push(1),
  // A reader of `self.latest()` sees these.
  state: (self) => (self.state = { count: -1 }),
  latest: (self) => (self.state.count = -1),
  task: (_, { ofSetup }) => ofSetup.start!(),
  outbox: (self) => self.outbox(Relay('a')).see(),
  deferReply: (_, { ofSetup }) => ofSetup.deferred!.reply(1),
  // These run a handler of the same key, which casts.
  alarm: (self) => self.alarm({ in: 0 }),
  sendAfter: (self) => self.sendAfter(0, 'hello'),
};

/** These wait for the writes of earlier commit points. The running handler may need their result. */
const AFTER_EARLIER_WRITES: Record<string, Use> = {
  call: (self, { witness }) => self.call(witness, 'see'),
  client: (self, { witness }) => self.client(witness).see(),
  request: (self, { witness }) => self.request(witness, 'see'),
  spawnOn: (self, { Child }) => self.spawnOn(NODE, Child),
  spawnMonitorOn: (self, { Child }) => self.spawnMonitorOn(NODE, Child),
  save: (self, { see }) => self.save().then(see),
  commit: (self, { see }) => self.commit(() => {}).then(see),
};

/** Others can see these at once, and a throw does not undo them. The reference must name them. */
const BYPASSING = {
  'it returns the pid at once': 'spawn spawnMonitor',
  'it ties this process to another one, and the tie ends with the process':
    'link unlink monitor demonitor groupLeader setGroupLeader',
  'it names a process of this node, and returns or throws the outcome at once': 'register unregister',
  'it is the registry of the node, which knows no entity': `global global.register global.reRegister
    global.unregister global.sync global.setLock global.delLock global.trans
    groups groups.join groups.leave groups.scope`,
  'it is output for a terminal, like console.log': 'io io.write io.print',
  'it subscribes this process, and carries nothing of the state': 'subscribe watch',
  'it is about connected readers, and is not stored': 'presence',
};

const WITHOUT_OUTPUT = {
  'it only reads': `pid key node signal callSignal context whereis drained entityKeys entityStates
    global.whereis global.registered global.members global.whenRegistered
    groups.name groups.members groups.localMembers groups.which groups.whichLocal`,
  'it decides what this process receives':
    'receive Symbol(Symbol.asyncIterator) trapExit monitorNodes global.on groups.on groups.monitor',
  'it registers a handler': 'onMessage onDown onExit onStop onAlarm onGetState onReplaceState',
  'it throws': 'onSave',
  'only a read shows its rows, and that has the gate of its caller': 'table',
  'it is not in the public types': `timeOf Symbol(beamish.asLimiter) global.isPresent global.unsynced global.server global.absence global.stop
    global.awaitCluster global.close global.hasGivenUp global.isLost global.isAwaited global.mayLive global.whenKnown global.whyStarting global.exports groups.actor groups.supervisor groups.scopes groups.seen groups.leaveAll groups.fail
    groups.stop`,
};

const namesIn = (reasons: Record<string, string>) => Object.values(reasons).join(' ').split(/\s+/);

function membersOf(object: object | null, prefix = ''): string[] {
  if (object === null || object === Object.prototype) return [];
  const own = Reflect.ownKeys(object).filter((key) => key !== 'constructor');
  return [...own.map((key) => prefix + String(key)), ...membersOf(Object.getPrototypeOf(object), prefix)];
}

/** A key that exists, and readers of all that can leave it. Each of them adds to `seen`. */
async function watchedCounter() {
  const [cluster, disk] = [openCluster(), controlled()];
  const seen: unknown[] = [];
  const see = (what?: unknown): void => void seen.push(what ?? 'something');
  const ofSetup: { start?: () => unknown; deferred?: Deferred } = {};
  const scripts: ((self: Self) => unknown)[] = [];
  const Child = actor('child', () => {
    see();
    return {};
  });
  const Witness = actor('witness', (self) => {
    self.trapExit = true;
    self.onExit(see);
    self.onMessage(see);
    return { see };
  });
  const Counter = entity('counter', { state: { count: 0 } }, (self) => {
    const events = self.feed('events');
    const task = self.task('task', ({ step }) => step('step', () => see()));
    ofSetup.start = () => task.start();
    self.onAlarm(() => self.cast(witness, 'see'));
    self.onMessage(() => self.cast(witness, 'see'));
    return {
      run: (at: number) => scripts[at]!(self),
      events: () => events.since(),
      isNegative: () => self.latest(({ count }) => count < 0),
      later: () => (ofSetup.deferred = self.deferReply()),
    };
  });
  const node = await cluster.start(NODE, { entities: [Counter, Relay], storage: disk.storage });
  const witness: Pid<typeof Witness> = node.spawn(Witness);
  await cluster.run(node.global.register('witness', witness));
  const counter = node.client(Counter('a'), { timeout: 600_000 });
  const run = (script: (self: Self) => unknown): Promise<unknown> => counter.run(scripts.push(script) - 1);
  await cluster.run(run((self) => self.state.count++));
  const read = async (items: AsyncIterable<unknown>) => {
    for await (const item of items) if (item !== false) see(item);
  };
  for (const items of [counter.events(), counter.isNegative(), node.subscribe(News)]) outcome(read(items));
  outcome(counter.later().then(see));
  await cluster.advance(100);
  const keys = () => cluster.run(node.entityKeys(Counter));
  return { cluster, disk, seen, see, ofSetup, witness, Child, run, keys };
}

it('each member of self is in one of the lists', async () => {
  const lab = await watchedCounter();
  const members = lab.run((self) => [
    ...membersOf(self),
    ...(['global', 'groups', 'io'] as const).flatMap((name) => membersOf(self[name], `${name}.`)),
  ]);
  const gated = [...Object.keys({ ...GATED, ...AFTER_EARLIER_WRITES }), 'remove'];
  expect([...new Set((await lab.cluster.run(members)) as string[])].sort()).toEqual(
    [...gated, ...namesIn(BYPASSING), ...namesIn(WITHOUT_OUTPUT)].sort(),
  );
});

it('the reference names the members that bypass the gate, and no others', () => {
  const file = new URL('../../../../src/durable/entity/stateful/state-self.ts', import.meta.url);
  const [sentence] = /These members bypass the output gate[^:]*:.*?\.\n/s.exec(readFileSync(file, 'utf8'))!;
  const named = Array.from(sentence.split(':')[1]!.matchAll(/`(\w+)/g), ([, name]) => name);
  expect(named.sort()).toEqual(
    namesIn(BYPASSING)
      .filter((name) => !name.includes('.'))
      .sort(),
  );
});

describe.each(Object.entries(GATED))('self.%s', (_, use) => {
  it('shows nothing before the write of its handler', async () => {
    const lab = await watchedCounter();
    lab.disk.hold();
    outcome(lab.run((self) => void [self.state.count++, use(self, lab)]));
    await lab.cluster.advance(1_000);
    expect(lab.seen).toEqual([]);
    lab.disk.release();
    await lab.cluster.advance(1_000);
    expect(lab.seen).toHaveLength(1);
  });

  for (const ms of [0, 100])
    it(`shows nothing if its handler throws after ${ms} ms`, async () => {
      const lab = await watchedCounter();
      const failed = lab.run(async (self) => {
        use(self, lab);
        if (ms > 0) await new Promise((resolve) => setTimeout(resolve, ms));
        throw new ReplyError('no');
      });
      await expect(lab.cluster.run(failed)).rejects.toThrow(ReplyError);
      await lab.cluster.run(lab.run((self) => self.state.count++));
      await lab.cluster.advance(1_000);
      expect(lab.seen).toEqual([]);
    });
});

describe.each(Object.entries(AFTER_EARLIER_WRITES))('self.%s', (_, use) => {
  it.each(['succeeds', 'fails'])('waits for an earlier write, which %s', async (how) => {
    const lab = await watchedCounter();
    lab.disk.hold();
    outcome(lab.run((self) => self.state.count++));
    outcome(lab.run((self) => void outcome(use(self, lab) as Promise<unknown>)));
    await lab.cluster.advance(1_000);
    expect(lab.seen).toEqual([]);
    if (how === 'fails') lab.disk.fail('before');
    lab.disk.release();
    await lab.cluster.advance(1_000);
    expect(lab.seen).toHaveLength(how === 'fails' ? 0 : 1);
  });
});

describe.each(Object.entries(AFTER_EARLIER_WRITES).slice(0, -2))('self.publish before self.%s', (_, call) => {
  it.each(['returns', 'throws'])('waits for the commit of a handler that then %s', async (how) => {
    const lab = await watchedCounter();
    const heard = () => lab.seen.filter((one) => one === 7);
    lab.disk.hold();
    outcome(
      lab.run(async (self) => {
        self.state.count++;
        self.publish(News, 7);
        await (call(self, lab) as Promise<unknown>).catch(() => {});
        if (how === 'throws') throw new ReplyError('no');
      }),
    );
    await lab.cluster.advance(10_000);
    expect([lab.seen.length, heard()]).toEqual([1, []]);
    lab.disk.release();
    await lab.cluster.advance(1_000);
    expect(heard()).toEqual(how === 'throws' ? [] : [7]);
  });
});

it('self.save() lets published progress out before a slow call, also without a change', async () => {
  const lab = await watchedCounter();
  outcome(
    lab.run(async (self) => {
      self.publish(News, 1);
      await self.save();
      self.publish(News, 2);
      await self.call(lab.witness, 'see', 'called');
      await new Promise((resolve) => setTimeout(resolve, 5_000));
    }),
  );
  await lab.cluster.advance(1_000);
  expect(lab.seen.toSorted()).toEqual([1, 'called']);
  await lab.cluster.advance(5_000);
  expect(lab.seen.slice(2)).toEqual([2]);
});

it.each([0, 1, 2, 3])(
  'a call overtakes no message to another address of its receiver: %i',
  async (called) => {
    const lab = await watchedCounter();
    const got: unknown[] = [];
    const Inbox = entity('inbox', (self) => {
      self.onMessage((message) => void got.push(message));
      return { note: (what: unknown) => void got.push(what), pid: () => self.pid };
    });
    const Sender = entity('sender', { state: {} }, (self) => ({
      async run() {
        for (const [at, to] of addresses.entries()) {
          self.cast(to, 'note', `cast ${at}`);
          self.publish(News, at);
          self.send(to, `send ${at}`);
        }
        await self.call(addresses[called]!, 'note', 'call');
      },
    }));
    const node = await lab.cluster.start('b@b.sim', { entities: [Inbox, Sender], storage: lab.disk.storage });
    const pid = await lab.cluster.run(node.client(Inbox('a')).pid());
    node.register('desk', pid);
    await lab.cluster.run(node.global.register('desk', pid));
    const addresses = [pid, 'desk', global('desk'), Inbox('a')] as never[];
    await lab.cluster.run(node.client(Sender('a')).run());
    expect(got).toEqual([...addresses.flatMap((_, at) => [`cast ${at}`, `send ${at}`]), 'call']);
  },
);

it('self.remove removes nothing before the write of its handler, or if that throws', async () => {
  const lab = await watchedCounter();
  outcome(lab.run((self) => self.remove().then(() => Promise.reject(new ReplyError('no')))));
  await lab.cluster.advance(1_000);
  expect(await lab.keys()).toEqual(['a']);
  lab.disk.hold();
  const removed = outcome(lab.run((self) => self.remove().then(() => true)));
  await lab.cluster.advance(1_000);
  expect([await lab.keys(), removed]).toEqual([['a'], {}]);
  lab.disk.release();
  await lab.cluster.advance(1_000);
  expect([await lab.keys(), removed]).toEqual([[], { value: true }]);
});
