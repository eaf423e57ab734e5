/** A browser gets the text of a `ReplyError` that the program has thrown, and of no other error. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { type ServedActors, type ServeOptions, serve } from '../../../src/bridges/web/index.ts';
import {
  actor,
  entity,
  type FeedState,
  memory,
  type Node,
  type NodeOptions,
  ReplyError,
} from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import { useNodes } from '../../support/nodes.ts';

const nodes = useNodes();

const SECRET = 'the password is 1234';
const fail = (): never => {
  throw new Error(SECRET);
};
const neutral = (what: string, code = 'ExitError') => ({
  code,
  message: `the call of ${what} failed: the log of the server says why`,
  data: undefined,
});

const Safe = actor('safe', () => ({ open: () => 'open' }));
const Front = actor(
  'front',
  (self, safe: never) => ({
    pass: () => self.call(safe, 'open'),
    async *stream() {
      yield await self.call(safe, 'open');
    },
    fail,
    getter: () => Object.defineProperty({}, 'value', { get: fail, enumerable: true }),
  }),
  { onThrow: 'reply' },
);

// biome-ignore lint/suspicious/noExplicitAny: the tests list different actors
async function browserOf(node: Node, options: Partial<ServeOptions<ServedActors, unknown>>): Promise<any> {
  const server = createServer();
  serve(node, server, { authorize: () => true, allow: () => true, ...options });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const live = connect(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`, { WebSocket });
  nodes.atEnd(() => live.close());
  nodes.atEnd(() => server.close());
  return live;
}

it.each<[string, NonNullable<NodeOptions['aroundCall']>, string]>([
  ['throws', fail, SECRET],
  ['rejects', async () => fail(), SECRET],
  ['throws a string', () => Promise.reject(SECRET), SECRET],
  ['throws after next()', async (_call, next) => (await next()) && fail(), SECRET],
  ['forgets next()', () => {}, 'must return next'],
])(
  'if aroundCall %s, the text goes to the log and to nodes, and not to a browser',
  async (_, aroundCall, text) => {
    const node = await nodes.start({ aroundCall });
    const safe = node.spawn(Safe);
    const live = await browserOf(node, { actors: { safe: { actor: safe, methods: ['open'] } } });
    await expect(live.safe().open()).rejects.toMatchObject(neutral('safe.open'));
    await nodes.logged(new RegExp(`safe.open: .*${text}`));
    const error = await node.call(safe, 'open').catch((thrown) => thrown);
    expect(error).toBeInstanceOf(ReplyError);
    expect(error.message).toContain(text);
    expect(Object.keys(error)).toEqual(Object.keys(new ReplyError('')));
  },
);

it.each<NodeOptions>([{}, { payload: 'etf' }, { payload: 'etf', binaries: 'bytes' }])(
  'the text stays hidden through other nodes, actors and streams, with %j',
  async (options) => {
    const [web, middle] = await nodes.pair(options);
    const safe = (await nodes.start({ ...options, aroundCall: fail })).spawn(Safe);
    const front = middle.spawn(Front, [safe as never]);
    const live = await browserOf(web, {
      actors: {
        safe: { actor: safe, methods: ['open'] },
        front: { actor: front, methods: ['pass', 'stream'] },
      },
    });
    await expect(live.safe().open()).rejects.toMatchObject(neutral('safe.open'));
    await expect(live.front().pass()).rejects.toMatchObject(neutral('front.pass'));
    await expect((await live.front().stream()).next()).rejects.toMatchObject(neutral('front.stream'));
    await expect(web.call(front, 'pass')).rejects.toBeInstanceOf(ReplyError);
  },
);

it('the text stays hidden for a worker of a pool, also if the error passes through the worker', {
  tags: 'slow',
}, async () => {
  const node = await nodes.start({ aroundCall: ({ method }, next) => (method === 'read' ? next() : fail()) });
  const pool = await node.pool(pathToFileURL(compiled('spec/support/pool/streams')), { size: 1 });
  const worker = pool.pids()[0]!;
  const counter = node.spawn(actor('counter', () => ({ count: () => [] })));
  const via = node.spawn(
    actor('via', (self) => ({ read: () => self.call(worker as never, 'read', counter) })),
  );
  const live = await browserOf(node, {
    actors: { worker: { actor: worker, methods: ['count'] }, via: { actor: via, methods: ['read'] } },
  });
  await expect(live.worker().count(1)).rejects.toMatchObject(neutral('worker.count'));
  await expect(live.via().read()).rejects.toMatchObject(neutral('via.read'));
  await expect(node.call(via, 'read')).rejects.toMatchObject({ code: 'ReplyError', message: SECRET });
});

it("a browser gets a ReplyError of aroundCall without its cause, and the answers of onThrow: 'reply'", async () => {
  const refusal = new ReplyError('log in first', { data: 401, cause: new Error(SECRET) });
  const node = await nodes.start({
    aroundCall: ({ actor: name }, next) => (name === 'safe' ? Promise.reject(refusal) : next()),
  });
  const safe = node.spawn(Safe);
  const live = await browserOf(node, {
    actors: {
      safe: { actor: safe, methods: ['open'] },
      front: { actor: node.spawn(Front, [safe as never]), methods: ['fail'] },
    },
  });
  const error = await live
    .safe()
    .open()
    .catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'ReplyError', message: 'log in first', data: 401 });
  expect(error.cause).toBeUndefined();
  await expect(live.front().fail()).rejects.toMatchObject({ code: 'ReplyError', message: SECRET });
});

it('errors of allow, of a storage and of a getter in a result stay on the server', async () => {
  const Stored = entity('stored', () => ({ read: () => 1 }), {
    storage: { ...memory(), open: async () => fail() },
  });
  const node = await nodes.start({ entities: [Stored] });
  const safe = node.spawn(Safe);
  const live = await browserOf(node, {
    actors: {
      safe: { actor: safe, methods: ['open'] },
      front: { actor: node.spawn(Front, [safe as never]), methods: ['getter'] },
      stored: { actor: Stored, methods: ['read'] },
    },
    allow: (_user, name) => name !== 'safe' || fail(),
  });
  await expect(live.front().getter()).rejects.toMatchObject(neutral('front.getter', 'EncodeError'));
  await nodes.logged(new RegExp(SECRET));
  await expect(live.safe().open()).rejects.toMatchObject(neutral('safe.open'));
  await expect(live.stored('a').read()).rejects.toMatchObject(neutral('stored.read'));
});

it("a browser's feed goes on after aroundCall has failed in its repeated calls", async () => {
  const Room = entity('room', (self, _key, saved?: FeedState<string>) => {
    const feed = self.feed(saved);
    self.onSave(() => feed.state());
    return {
      say: (text: string) => {
        feed.push(text);
        return self.save();
      },
      news: () => feed.since(feed.position),
      crash: () => self.exit('crash'),
    };
  });
  let failures = 0;
  const node = await nodes.start({
    entities: [Room.with({ storage: memory() })],
    aroundCall: ({ method }, next) => (method === 'news' && failures-- > 0 ? fail() : next()),
  });
  const news = await (await browserOf(node, { actors: { room: { actor: Room, methods: ['news'] } } }))
    .room('tea')
    .news();
  const room = node.client(Room('tea'));
  failures = 2;
  await room.crash().catch(() => {});
  await room.say('meanwhile');
  expect([(await news.next()).value, news.missed, failures < 0]).toEqual(['meanwhile', 0, true]);
});

it.each(['SOLD_OUT', 'moved', 'LimitError'])(
  'a browser gets the name and the code %s of a ReplyError, and does not act on it',
  async (code) => {
    const refuse = () => {
      throw Object.assign(new ReplyError('sold out', { code, data: 0 }), { name: 'SoldOut' });
    };
    const Show = actor('show', () => ({
      buy: refuse,
      async *seats() {
        yield refuse();
      },
    }));
    const node = await nodes.start();
    const live = await browserOf(node, {
      actors: { show: { actor: node.spawn(Show), methods: ['buy', 'seats'] } },
    });
    const error = { name: 'SoldOut', code, message: 'sold out', data: 0 };
    await expect(live.show().buy()).rejects.toMatchObject(error);
    const read = async () => {
      for await (const _ of live.show().seats());
    };
    await expect(read()).rejects.toMatchObject(error);
  },
);
