import { beforeEach, describe, expect, it } from 'vitest';
import {
  actor,
  at,
  atom,
  child,
  type Deferred,
  Down,
  global,
  type Node,
  supervisor,
  tuple,
} from '../../../src/index.ts';
import { converged } from '../../../src/testing/index.ts';
import { errorNaming } from '../../support/messages.ts';
import { useCluster } from '../../support/simulated.ts';

const DRAINING = { code: 'ExitError', reason: atom('draining') };

let node: Node;
let client: Node;
/** Lets the waiting handlers of `Worker` continue. */
let open: () => void;
let gate: Promise<void>;

const Worker = actor('worker', (self) => {
  const deferred: Deferred<string>[] = [];
  void gate.then(() => {
    for (const { reply } of deferred) reply('late answer');
  });
  return {
    quick: () => 'quick answer',
    slow: async () => {
      await gate;
      return 'slow answer';
    },
    later: () => {
      const answer = self.deferReply<string>();
      deferred.push(answer);
      return answer;
    },
    ask: async (name: string) => {
      await gate;
      return await self.client(Worker, name).quick();
    },
  };
});
const worker = at<typeof Worker>('a@a.sim', 'worker');

const cluster = useCluster({ seed: 1 });
beforeEach(async () => {
  gate = new Promise((resolve) => {
    open = resolve;
  });
  node = await cluster.start('a@a.sim', { actors: [Worker], exports: { math: { one: () => 1 } } });
  client = await cluster.start('b@b.sim');
  await cluster.until(converged, { withinMs: 10_000 });
  node.spawn(Worker, [], { name: 'worker' });
  node.spawn(Worker, [], { name: 'helper' });
});

/** Begins to drain the node, and then waits until all messages that were on their way have arrived. */
async function drain(ms = 20_000): Promise<{ readonly stopped: Promise<void>; isStopped: boolean }> {
  const state = { stopped: node.stop({ drain: ms }), isStopped: false };
  void state.stopped.then(() => {
    state.isStopped = true;
  });
  await cluster.advance(500);
  return state;
}

describe('stop({ drain })', () => {
  it('finishes running handlers and calls that have arrived, then stops', async () => {
    const answers = Promise.all([
      client.call(worker, 'slow'),
      client.call(worker, 'quick'),
      node.call('worker', 'slow'),
      node.call('worker', 'ask', 'helper'),
    ]);
    await cluster.advance(500);
    const state = await drain();
    expect(state.isStopped).toBe(false);
    open();
    expect(await cluster.run(answers)).toEqual([
      'slow answer',
      'quick answer',
      'slow answer',
      'quick answer',
    ]);
    await cluster.run(state.stopped);
  });

  it('waits for answers that a handler has deferred with deferReply(), also to other nodes', async () => {
    const late = Promise.all([client.call(worker, 'later'), node.call('helper', 'later')]);
    await cluster.advance(500);
    const state = await drain();
    expect(state.isStopped).toBe(false);
    open();
    expect(await cluster.run(late)).toEqual(['late answer', 'late answer']);
    await cluster.run(state.stopped);
  });

  it('refuses new calls, spawns and rpc with the reason `draining`', async () => {
    const running = client.call(worker, 'slow');
    await cluster.advance(500);
    const { stopped } = await drain();
    for (const attempt of [
      () => client.call(worker, 'quick'),
      () => client.call(at<typeof Worker>('a@a.sim', 'ended before'), 'quick'),
      () => node.call<typeof Worker, 'quick'>('helper', 'quick'),
      () => client.spawnOn(node.name, Worker),
      () => client.rpc(node.name, 'math', 'one'),
    ])
      await expect(cluster.run(attempt())).rejects.toMatchObject(DRAINING);
    await expect(cluster.run(client.call(worker, 'quick'))).rejects.toThrow(
      errorNaming('ExitError', 'worker', 'stops soon', 'another node'),
    );
    expect(await cluster.run(client.ping(node.name))).toBe('pong');
    open();
    await cluster.run(Promise.all([running, stopped]));
  });

  it('refuses the calls of Erlang nodes by ending their monitors with the reason `draining`', async () => {
    const running = client.call(worker, 'slow');
    await cluster.advance(500);
    const { stopped } = await drain();
    const down = new Promise((resolve) => {
      client.spawn(async (self) => {
        const ref = self.monitor(worker);
        self.send(worker, tuple(atom('$gen_call'), tuple(self.pid, ref), atom('quick')));
        resolve(await self.receive());
      });
    });
    const message = await cluster.run(down);
    expect(message).toBeInstanceOf(Down);
    expect(message).toMatchObject({ reason: atom('draining') });
    open();
    await cluster.run(Promise.all([running, stopped]));
  });

  it('removes the processes of the node from their groups, but keeps their global names until the end', async () => {
    const pid = node.whereis('worker')!;
    await cluster.run(node.groups.join('workers', [pid, pid]));
    await cluster.run(node.global.register('boss', pid));
    await cluster.advance(500);
    expect(client.groups.members('workers')).toHaveLength(2);
    const running = client.call(worker, 'slow');
    await cluster.advance(500);
    const { stopped } = await drain();
    await cluster.run(node.groups.join('workers', pid));
    await cluster.advance(500);
    expect(client.groups.members('workers')).toEqual([]);
    expect(client.global.whereis('boss')).toBe(pid);
    open();
    await cluster.run(Promise.all([running, stopped]));
    await cluster.advance(500);
    expect(client.global.whereis('boss')).toBeUndefined();
  });

  it('goes on with gossip, so that starting nodes find the node', async () => {
    const late = node.global.trans('work', () => gate);
    await cluster.advance(500);
    const sent = () => node.inspect().counters['gossip.sent'];
    const { stopped } = await drain();
    const before = sent();
    expect(before).toBeGreaterThan(0);
    await cluster.advance(6_000);
    expect(sent()).toBeGreaterThan(before!);
    open();
    await cluster.run(Promise.all([late, stopped]));
  });

  it('stops when the time is up, and the log names the processes that still work', async () => {
    const running = client.call(worker, 'slow');
    running.catch(() => {});
    await cluster.advance(500);
    const startedMs = cluster.nowMs;
    const { stopped } = await drain(2_000);
    await cluster.run(stopped, { withinMs: 10_000 });
    expect(cluster.nowMs - startedMs).toBeGreaterThanOrEqual(2_000);
    await expect(cluster.run(running)).rejects.toMatchObject({ code: 'ExitError' });
    expect(String(cluster.timeline)).toMatch(/registered as worker.* 2000 ms.*DRAIN_TIMEOUT/);
  });

  it('names the receiver of a call for which the time is too short', async () => {
    const deaf = client.spawn((self) => self.receive(() => false));
    node.call(deaf, 'hello').catch(() => {});
    await cluster.run((await drain(2_000)).stopped);
    expect(String(cluster.timeline)).toMatch(new RegExp(`a call to .*${client.name}.* took longer`));
  });

  it('does not wait for processes that wait for a message', async () => {
    node.spawn(async (self) => {
      for (;;) await self.receive((message) => message === 'expected');
    });
    node.spawn(async (self) => await self.receive(), [], { name: 'idle' });
    const startedMs = cluster.nowMs;
    await cluster.run(node.stop({ drain: 60_000 }));
    expect(cluster.nowMs - startedMs).toBeLessThan(1_000);
  });

  it.each(['its own holder', 'a given holder'])(
    'keeps the lock of trans() with %s until the function ends',
    async (kind) => {
      const events: string[] = [];
      const options = kind === 'a given holder' ? { holder: node.whereis('helper')! } : {};
      const first = node.global.trans('migration', () => gate.then(() => events.push('first ends')), options);
      await cluster.advance(500);
      const second = client.global.trans('migration', () => events.push('second begins'));
      const state = await drain();
      await cluster.advance(10_000);
      expect(events).toEqual([]);
      open();
      await cluster.run(Promise.all([first, second, state.stopped]));
      expect(events).toEqual(['first ends', 'second begins']);
      expect(String(cluster.timeline)).not.toContain('DRAIN_TIMEOUT');
    },
  );

  it('aborts the signal of trans() when the time is up', async () => {
    const aborted = new Promise((resolve) => {
      node.global.trans('leader', (signal) => new Promise(() => signal.addEventListener('abort', resolve)));
    });
    await cluster.advance(500);
    await cluster.run(Promise.all([aborted, (await drain(2_000)).stopped]));
    expect(String(cluster.timeline)).toContain('(hold) took longer than 2000 ms');
  });

  it('waits neither for a trans() that has no lock yet, nor for a lock of setLock()', async () => {
    await cluster.run(Promise.all([client.global.setLock('theirs'), node.global.setLock('ours')]));
    const waiting = node.global.trans('theirs', () => 'has run').catch(() => 'has not run');
    await cluster.advance(500);
    expect((await drain()).isStopped).toBe(true);
    expect(await cluster.run(waiting)).toBe('has not run');
  });

  it('lets a standby serve a global name during the drain, if the child was terminated first', async () => {
    const Mailer = actor('mailer', (self) => ({ site: () => self.node }));
    const App = supervisor('app', () => [child(Mailer, [], { name: global('mailer') })]);
    const app = node.client(node.spawn(App));
    await cluster.run(app.whichChildren());
    await cluster.run(client.client(client.spawn(App)).whichChildren());
    const running = client.call(worker, 'slow');
    await cluster.advance(500);
    await cluster.run(app.terminateChild('mailer'));
    const state = await drain();
    expect(await cluster.run(client.call(global('mailer'), 'site'))).toBe(client.name);
    expect(state.isStopped).toBe(false);
    open();
    await cluster.run(Promise.all([running, state.stopped]));
  });

  it('throws an error for a wrong value, and the node continues as before', async () => {
    await expect(node.stop({ drain: -1 })).rejects.toThrow(
      /^stop\.drain: expected a number from 0 .*, got -1/,
    );
    expect(await cluster.run(client.call(worker, 'quick'))).toBe('quick answer');
  });
});
