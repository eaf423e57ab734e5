/** Load shedding for browsers, in virtual time. `client.spec.ts` has the client's side. */
import { EventEmitter } from 'node:events';
import { expect, it } from 'vitest';
import { decode, encode, type Failure, type ToPage } from '../../../src/bridges/browser/protocol.ts';
import { PageLog } from '../../../src/bridges/web/log.ts';
import { settingsOf } from '../../../src/bridges/web/options.ts';
import { Page } from '../../../src/bridges/web/page.ts';
import { Usage } from '../../../src/bridges/web/users.ts';
import { entity, hosts, memory } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { HELLO } from './connected.ts';

async function world(cluster: SimCluster, server = 'its host') {
  const ran = new Set<number>();
  const Sale = entity('sale', { state: {} }, () => ({
    async buy(id: number, ms: number) {
      ran.add(id);
      await new Promise((resolve) => setTimeout(resolve, ms));
    },
  }));
  const host = await cluster.start('a@a.sim', { entities: [Sale], storage: memory(), log: 'warn' });
  const node =
    server === 'its host' ? host : await cluster.start('b@b.sim', { discovery: hosts([host.name]) });
  await cluster.advance(3_000);
  await cluster.run(node.client(Sale('k')).buy(0, 0));
  const system = runtimeOf(node).processes;
  const answers = new Map<unknown, (failure: Failure | undefined) => void>();
  const socket = Object.assign(new EventEmitter(), {
    OPEN: 1,
    readyState: 1,
    bufferedAmount: 0,
    ping: (data: Buffer) => queueMicrotask(() => socket.emit('pong', Buffer.from(data))),
    send(data: Buffer, _options: object, sent?: () => void) {
      const [kind, id, content] = decode(String(data)) as ToPage;
      answers.get(id)?.(kind === 'error' ? content : undefined);
      queueMicrotask(() => sent?.());
    },
  });
  const actors = { sale: { actor: Sale, methods: ['buy'] } };
  new Page({
    system,
    socket,
    settings: settingsOf({ actors, authorize: () => 'ada', allow: () => true } as never),
    transport: {},
    log: new PageLog(system.logger, system.clock, system.telemetry),
    usage: new Usage(),
  } as never);
  socket.emit('message', HELLO);
  let ids = 0;
  /** Cancels the call after a second, as a page does. */
  const call = (ms: number, leftMs: unknown = 1_000) => {
    const id = ++ids;
    const { promise, resolve } = Promise.withResolvers<{
      id: number;
      failure: Partial<Failure> | undefined;
    }>();
    const timer = cluster.clock.setTimeout(() => {
      socket.emit('message', encode(['cancel', id]));
      resolve({ id, failure: { code: 'no answer' } });
    }, 1_000);
    answers.set(id, (failure) => {
      cluster.clock.clearTimeout(timer);
      resolve({ id, failure });
    });
    const none = [undefined, undefined, undefined] as const;
    socket.emit('message', encode(['call', id, 'sale', 'k', 'buy', [id, ms], ...none, { leftMs } as never]));
    return promise;
  };
  /** Offers three times the key's 40 calls a second for 4 s, and returns those of the last 2 s. */
  const offer = async (beside = () => {}) => {
    const calls: ReturnType<typeof call>[] = [];
    for (let at = 0; at < 480; at += 1)
      cluster.clock.setTimeout(
        () => {
          calls.push(call(25));
          if (at % 4 === 0) beside();
        },
        (at * 25) / 3,
      );
    await cluster.advance(4_000);
    return (await cluster.run(Promise.all(calls))).slice(240);
  };
  return { ran, call, offer };
}

it.each(['its host', 'another node'])(
  'an overloaded key answers browsers of %s at its capacity, and refuses the other calls before they run',
  async (server) => {
    await using cluster = new SimCluster({ seed: 1 });
    const { offer, ran } = await world(cluster, server);
    const results = await offer();
    expect(String(cluster.timeline)).toMatch(/sale\/k.*ACTOR_OVERLOADED/);
    const failed = results.filter(({ failure }) => failure !== undefined);
    expect(results.length - failed.length).toBeGreaterThan(72);
    expect(failed.filter(({ id }) => ran.has(id))).toEqual([]);
    for (const { failure } of failed)
      expect(failure).toEqual({
        code: 'CallTimeoutError',
        message: expect.stringContaining('is overloaded'),
        mayHaveRun: false,
      });
  },
);

it('a browser that claims to have no time left cannot end the refusals that protect the others', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { offer, call } = await world(cluster);
  const results = await offer(() => void call(25, 1));
  expect(results.filter(({ failure }) => failure?.code === 'no answer')).toEqual([]);
});

it.each([1, 0, -1, 1e15, Number.NaN, '1', null, {}])(
  'a browser that says it has %o ms left makes an idle key refuse nothing',
  async (leftMs) => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { call } = await world(cluster);
    const first = await cluster.run(call(600, leftMs));
    const later = await cluster.run(Promise.all([call(10), call(10)]));
    expect([first, ...later].map(({ failure }) => failure)).toEqual([undefined, undefined, undefined]);
  },
);
