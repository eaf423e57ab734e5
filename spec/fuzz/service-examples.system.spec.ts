/** Messages that have ended a process or a connection. `services.system.spec.ts` searches for more. */

import { pathToFileURL } from 'node:url';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import {
  atom as a,
  at,
  atoms,
  BitString,
  entity,
  ImproperList,
  type Node,
  phoenixPubSub,
  ReplyError,
  Tuple,
  tuple,
} from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { compiled } from '../support/compiled.ts';
import { Nodes } from '../support/nodes.ts';
import type Worker from '../support/pool/worker.ts';
import { isDeep } from '../support/seeds.ts';
import { ODD_TERMS, placesIn, WIDE } from './odd-terms.ts';
import { SENDERS, World } from './service-world.ts';

const ADAPTER = 'Elixir.App.PubSub.Adapter';
const broadcast = (topic: unknown, message: unknown) =>
  tuple(a('forward_to_local'), topic, message, a('Elixir.Phoenix.PubSub'));

describe('a bad message', () => {
  let world: World;
  let erlang: Node;
  let beamish: Node;
  beforeAll(async () => {
    world = await World.open();
    [erlang, beamish] = SENDERS.map((name) => world.cluster.node(name)) as [Node, Node];
  }, 120_000);
  afterEach(async () => {
    await world.cluster.advance(1_100);
    world.expectUnharmed();
    await world.use();
  });
  afterAll(() => world.close());

  const to = (name: string) => at(world.a.name, name);
  const call = (from: Node, name: string, request: unknown) =>
    world.cluster.run(from.request(to(name), request).catch((error) => error.reason));
  const dropped = () => world.system(world.a).telemetry.counter('process.bad_message');
  const logged = (receiver: string) =>
    world
      .system(world.a)
      .logger.recent(0)
      .filter(({ message }) => message.startsWith(`${receiver} has dropped`));

  it('to a Phoenix.PubSub is counted each time, and logged once with what and why', async () => {
    const before = dropped();
    for (let i = 0; i < 100; i += 1) erlang.send(to(ADAPTER), broadcast(new Uint8Array([255, i]), 1));
    erlang.send(to(ADAPTER), broadcast(a('news'), 1));
    await world.cluster.advance(10);
    expect(dropped() - before).toBe(101);
    expect(logged('phoenix_pubsub')).toMatchObject([
      {
        level: 'warn',
        count: 1,
        message: expect.stringMatching(/{forward_to_local,Uint8Array \[255, 0],1,.*not UTF-8/),
      },
    ]);
  });

  it('does not cost the messages that have waited behind it in a suspended service', async () => {
    const sys = (request: string) =>
      erlang.send(to('beamish_entities'), tuple(a('system'), tuple(erlang.whereis('user'), 1), a(request)));
    sys('suspend');
    erlang.cast(to('beamish_entities'), 'beat', 1);
    const snapshot = erlang.call(to('beamish_entities'), 'snapshot');
    sys('resume');
    expect(await world.cluster.run(snapshot)).toHaveProperty('hosted.counter');
  });

  it('fails its call with the place of the fault, and stores none of its parts', async () => {
    const copy = {
      opening: [1, 'x'],
      count: 1,
      includes: {},
      bytes: new Uint8Array([255]),
      wanted: 2,
      holders: [],
      shard: 0,
    };
    const entries = [
      ['half/good', copy],
      ['half/bad', { ...copy, holders: 7 }],
    ];
    expect(await call(beamish, 'beamish_entities', tuple(a('copies'), 'keep', [entries]))).toEqual(
      tuple(a('badarg'), 'arguments[1][0][1][1].holders: expected a list, got 7'),
    );
    expect(await call(beamish, 'beamish_entities', tuple(a('copies'), 'keys', ['half/']))).toEqual([]);
  });

  it('in place of an answer of another host is dropped', async () => {
    const before = dropped();
    await world.changeAnswers((answer) =>
      typeof answer === 'object' && answer !== null && 'leases' in answer
        ? { ...answer, take: null }
        : answer,
    );
    await world.cluster.advance(15_000);
    expect(world.system(world.b).telemetry.counter('process.bad_message')).toBeGreaterThan(0);
    expect(dropped()).toBe(before);
  }, 120_000);

  it('to `user` gets an error as its reply', async () => {
    const reply = new Promise((resolve) =>
      erlang.spawn(async (self) => {
        const request = tuple(a('put_chars'), a('unicode'), a('io_lib'), a('format'), 5);
        self.send(to('user'), tuple(a('io_request'), self.pid, 1, request));
        resolve(await self.receive());
      }),
    );
    expect(await world.cluster.run(reply)).toEqual(tuple(a('io_reply'), 1, tuple(a('error'), a('format'))));
  });

  it.each(['echo', 'json', 'rex', 'top', 'global_name_server'])(
    'that names no possible method, or has too many arguments, is refused by %s',
    async (name) => {
      for (const request of [
        tuple('x'.repeat(300), 1),
        new Tuple([a(name === 'rex' ? 'call' : 'echo'), ...WIDE]),
      ])
        expect(((await call(erlang, name, request)) as Tuple).at(0)).toBe(a('undef'));
    },
  );

  it('whose answer cannot be encoded for the node of the caller ends no actor', async () => {
    const pid = erlang.whereis('user');
    for (const name of ['echo', 'top', 'global_name_server', 'rex']) {
      beamish.send(to(name), tuple(a('system'), tuple(pid, new Date(0)), a('get_state')));
      beamish.send(to(name), tuple(a('system'), tuple(pid, 1), Number.NaN));
    }
    const before = dropped();
    await world.cluster.advance(10);
    expect(dropped() - before).toBe(4);
  });

  it('to a supervisor gets an error', async () => {
    expect(await call(erlang, 'top', tuple(a('replace_child'), 'echo'))).toEqual(
      tuple(a('error'), a('not_found')),
    );
    const task = tuple(a('start_task'), [1, 2, 3], 7, 1);
    expect(String(await call(erlang, 'Elixir.Beamish.Tasks', task))).toMatch(
      /^{error,{invalid_child_spec,.*restart/,
    );
  });

  it('costs a trace one event, and the traced process nothing', async () => {
    const trace = (receiver: unknown) =>
      world.cluster.run(erlang.rpc(world.a.name, 'beamish', 'trace', ['echo', receiver]));
    await expect(trace(7)).rejects.toThrow(/badarg/);
    expect(await trace(erlang.whereis('user'))).toBe(a('ok'));
    const before = dropped();
    expect(await world.cluster.run(beamish.call(to('echo'), 'echo', new Date(0)))).toEqual(new Date(0));
    expect(dropped() - before).toBe(2);
  });

  it('does not stop the node', async () => {
    await expect(world.cluster.run(erlang.rpc(world.a.name, 'beamish', 'stop', [a('soon')]))).rejects.toThrow(
      /badarg/,
    );
  });
});

describe('on a node of its own', () => {
  it('a subscriber of a Phoenix.PubSub gets any term, also after its process was killed again and again', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const node = await cluster.start('a@a.sim');
    const got: unknown[] = [];
    phoenixPubSub(node, 'App.PubSub').subscribe('news', (message) => got.push(message));
    for (let kills = 0; kills < 5; kills += 1) {
      await cluster.until(() => node.whereis(ADAPTER) !== undefined, { withinMs: 5_000 });
      node.exit(node.whereis(ADAPTER)!, 'kill');
    }
    await cluster.advance(2_000);
    const odd = atoms({ bits: new BitString(new Uint8Array([128]), 1), list: new ImproperList([1], 2) });
    node.send(ADAPTER, broadcast('news', odd));
    await cluster.advance(10);
    expect(got).toEqual([odd]);
  });

  it('an error of an entity that cannot be encoded for its caller fails only that call', async () => {
    const Late = entity('late', () => ({
      fail: () => {
        throw new ReplyError('too late', { data: new Date(0) });
      },
    }));
    await using cluster = new SimCluster({ seed: 1 });
    const node = await cluster.start('a@a.sim', { entities: [Late] });
    const caller = await cluster.start('b@b.sim', { payload: 'etf' });
    const forwarder = node.whereis('late')!;
    const reason = new Promise((resolve) =>
      caller.spawn(async (self) => {
        const tag = new ImproperList([a('alias')], self.monitor(forwarder));
        self.send(forwarder, tuple(a('$gen_call'), tuple(self.pid, tag), tuple('k', a('fail'))));
        resolve(((await self.receive()) as { reason: unknown }).reason);
      }),
    );
    expect(String(await cluster.run(reason))).toMatch(/^{encode_error,.*Date/);
    expect(node.isAlive(forwarder)).toBe(true);
  });
});

if (isDeep)
  it('the worker of a pool keeps running after any term, also inside a well-formed message', async () => {
    const nodes = await Nodes.open();
    try {
      const [node, other] = await nodes.pair();
      const pool = await node.pool<typeof Worker>(pathToFileURL(compiled('spec/support/pool/worker')), {
        size: 1,
      });
      const pid = pool.pids()[0]!;
      const from = tuple(other.whereis('user'), 1);
      const messages = [
        tuple(a('$gen_call'), from, tuple(a('echo'), 1)),
        tuple(a('$gen_cast'), tuple(a('echo'), 1)),
        tuple(a('system'), from, a('get_state')),
      ];
      // These nodes are real, so no term may make them connect to another host.
      const terms = ODD_TERMS.filter((term) => !Object.hasOwn(Object(term), 'node'));
      for (const put of messages.flatMap(placesIn)) {
        for (const term of terms) other.send(pid, put(term));
        expect(await other.call(pid, 'echo', 7), String(put(a('odd')))).toBe(7);
      }
      expect(nodes.log.filter(({ level }) => level === 'error')).toEqual([]);
    } finally {
      await nodes.close();
    }
  });
