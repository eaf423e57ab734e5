/** A client whose user changes, with a real server. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { reader } from '../../../src/bridges/react/reader.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { entity, memory, topic } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';
import { slowExcept } from '../../support/slow.ts';

const nodes = useNodes();
afterEach(() => {
  vi.useRealTimers();
});

const nameOf = ({ user }) => user.id ?? user;

const Shop = entity('shop', { state: { orders: [] } }, (self) => {
  const feed = self.feed('news');
  const people = self.presence();
  return {
    me: () => nameOf(self.context),
    buy: () => self.state.orders.push(nameOf(self.context)),
    orders: () => self.state.orders,
    restart: () => self.exit('shutdown'),
    tell: (...texts) => void texts.map((text) => feed.push(text)),
    news: () => feed.since(),
    people: () => people.enter(nameOf(self.context)),
    watch: () => self.latest((state) => `${nameOf(self.context)} ${state.orders.length}`),
    join() {
      self.state.orders.push(nameOf(self.context));
      return self.latest((state) => state.orders.join());
    },
    joinOnce() {
      self.state.orders[0] = nameOf(self.context);
      return self.latest((state) => state.orders.join());
    },
    visit() {
      self.state.orders.push(nameOf(self.context));
      return people.enter(nameOf(self.context));
    },
    order() {
      self.state.orders.push(nameOf(self.context));
      return (async function* () {
        for (;;) yield 'ordered';
      })();
    },
    async *charge() {
      await self.commit(() => self.state.orders.push('charged'));
      yield 'charged';
    },
    hear: () => self.subscribe(topic('news')),
    async *count(until) {
      for (let at = 1; at <= until; at++) yield `${nameOf(self.context)} ${at}`;
    },
  };
});

async function shop(options = {}, userOf = (id) => (id === 'NaN' ? Number.NaN : id && { id })) {
  const node = await nodes.start({ entities: [Shop], storage: memory() });
  const server = createServer();
  const sockets = [];
  const world = { user: 'ada', calls: [], statuses: [], got: [], sockets, allow: () => true };
  server.on('connection', (socket) => sockets.push(socket));
  serve(node, server, {
    actors: {
      shop: {
        actor: Shop,
        methods: [
          'me',
          'buy',
          'orders',
          'tell',
          'news',
          'people',
          'watch',
          'join',
          'joinOnce',
          'visit',
          'order',
          'charge',
          'hear',
          'count',
          'restart',
        ],
      },
    },
    authorize: (_request, user) => userOf(user),
    allow: (user, _actor, _key, method) =>
      world.calls.push(`${nameOf({ user })} ${method}`) && world.allow(nameOf({ user }), method),
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  class Observed extends WebSocket {
    constructor(...args) {
      super(...args);
      this.on('message', (data) => world.got.push(String(data)));
    }
    override emit(event, ...args) {
      if (event !== 'message' || !world.losesAnswer || !String(args[0]).startsWith('["stream"'))
        return super.emit(event, ...args);
      world.losesAnswer = false;
      this.removeAllListeners('message');
      sockets.at(-1).destroy();
      return true;
    }
  }
  const open = () => {
    const live = connect(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`, {
      WebSocket: Observed,
      credentials: () => world.user,
      onStatus: (status) => world.statuses.push(status),
      ...options,
    });
    nodes.atEnd(() => live.close());
    return live;
  };
  const live = open();
  nodes.atEnd(() => server.close());
  await live.shop('a').me();
  world.calls.length = 0;
  const login = (user) => {
    world.user = user;
    live.reconnect();
  };
  const cut = async () => {
    sockets.at(-1).destroy();
    await until(() => world.statuses.at(-1)).toBe('connecting');
  };
  return { live, open, login, cut, world, tea: live.shop('a'), node, own: node.client(Shop('a')) };
}

const until = (read) => expect.poll(read, { interval: 2 });
const next = async (items) => (await items.next()).value;
const outcome = (call) => call.catch(({ code, mayHaveRun }) => [code, mayHaveRun]);

/** The store of a hook that lists its items. */
function hook(open, { isRead = true, first = undefined } = {}) {
  const collect = (from) => {
    const items = from ? [from.value] : [];
    return { add: (item) => items.push(item), value: () => [...items] };
  };
  const { subscribe, snapshot } = reader(open, collect, first, isRead);
  const shows = () => snapshot().error?.code ?? snapshot().value.join();
  let shown = '';
  const show = () => subscribe(() => (shown = shows()));
  const hide = show();
  nodes.atEnd(hide);
  return { shown: () => shown, shows, hide, show };
}

it.each([false, true])(
  'streams that resume drop their unread items and begin again, with retry %s',
  async (retry) => {
    const { tea, own, login } = await shop({ retry });
    await own.tell('a', 'b', 'c');
    const streams = await Promise.all([tea.news(), tea.watch(), tea.people()]);
    expect(await Promise.all(streams.map(next))).toEqual(['a', 'ada 0', ['ada']]);
    const [news, watch, people] = streams;
    for (const user of ['ada', 'ben']) {
      login(user);
      expect(await Promise.all([news, watch].map(next))).toEqual(['a', `${user} 0`]);
    }
    for await (const users of people) if (users.join() === 'ben') break;
    expect([await next(news), await next(news), news.missed]).toEqual(['b', 'c', 0]);
    await tea.buy();
    expect(await next(watch)).toBe('ben 1');
  },
);

it.each([undefined, true])('a generator fails, and drops its unread items, with retry %s', async (retry) => {
  const { tea, login, world } = await shop({ retry });
  const endless = await tea.count(1e9);
  expect(await next(endless)).toBe('ada 1');
  login('ben');
  expect(await outcome(endless.next())).toEqual(['ConnectionError', true]);
  await tea.me();
  expect(world.calls).toEqual(['ada count', 'ben me']);
});

it('a stream that has opened may have run, also if its restart is refused', async () => {
  const { tea, login, world } = await shop();
  const watch = await tea.watch();
  await next(watch);
  world.allow = () => false;
  login('ben');
  expect(await outcome(watch.next())).toEqual(['forbidden', true]);
});

it('the server never says that the method of an open stream has not run', async () => {
  const { tea, own, world } = await shop();
  const watch = await tea.watch();
  await next(watch);
  world.allow = () => false;
  await own.restart().catch(() => {});
  expect(await outcome(watch.next())).toEqual(['forbidden', true]);
  expect(world.got.join()).not.toContain('"mayHaveRun":false');
});

it('a generator whose end has arrived fails only if it has unread items', async () => {
  const { tea, login, world } = await shop();
  const [read, unread] = await Promise.all([tea.count(1), tea.count(3)]);
  expect(await Promise.all([read, unread].map(next))).toEqual(['ada 1', 'ada 1']);
  await until(() => world.got.join().split('"done"').length - 1).toBe(2);
  login('ben');
  login('cyd');
  expect(await read.next()).toEqual({ done: true, value: undefined });
  expect(await outcome(unread.next())).toEqual(['ConnectionError', true]);
  await tea.me();
  expect(world.calls).toEqual(['ada count', 'ada count', 'cyd me']);
  await until(() => world.sockets.filter((socket) => !socket.destroyed).length).toBe(1);
});

it.each([
  ['a string', (name) => name],
  ['an object', (sub) => ({ sub })],
])('a call is not repeated if the scope of its key, %s, has changed', async (_kind, userOf) => {
  const { live, own, cut, world } = await shop({ retry: true }, userOf);
  const watch = await live.shop('a').watch();
  await next(watch);
  world.allow = () => world.user === 'ben' || new Promise(() => {});
  const calls = [{}, { idempotencyKey: 'k' }].map((options) => live.shop('a', options).buy().catch(String));
  await until(() => world.calls.length).toBe(3);
  world.user = 'ben';
  await cut();
  expect(await Promise.all(calls)).toEqual(Array(2).fill(expect.stringContaining('stable id: { id }')));
  expect(await own.orders()).toEqual([]);
  await live.shop('a').buy();
  expect(await next(watch)).toMatch(/ [01]$/);
});

it('a feed that comes back as another user drops its unread items, and resumes before them', async () => {
  const { tea, own, cut, world } = await shop();
  await own.tell('a', 'b');
  const news = await tea.news();
  expect(await next(news)).toBe('a');
  const sent = () => world.got.join().split('"b"').length - 1;
  await until(sent).toBe(1);
  world.user = 'ben';
  await cut();
  await outcome(tea.me());
  await until(sent).toBe(2);
  await own.tell('c');
  expect([await next(news), await next(news), news.missed]).toEqual(['b', 'c', 0]);
});

it.each(['ada', 'ben'])('a stream with a key does not commit again as %s', async (user) => {
  const { live, own, login } = await shop();
  const streams = [
    await live.shop('a', { retry: true }).order(),
    await live.shop('a', { idempotencyKey: 'order' }).order(),
    await live.shop('a', { idempotencyKey: 'join' }).join(),
  ];
  await Promise.all(streams.map(next));
  login(user);
  for (const stream of streams) expect(await outcome(stream.next())).toEqual(['ConnectionError', true]);
  expect(await own.orders()).toEqual(['ada', 'ada', 'ada']);
});

it.each([{}, { retry: true }, { idempotencyKey: 'k' }])(
  'after a lost connection, a stream resumes unless its method would change the state again: %o',
  async (options) => {
    const { live, own, cut } = await shop();
    const view = await live.shop('a', options).join();
    const list = await live.shop('a').visit();
    const quiet = await live.shop('b', options).joinOnce();
    expect([await next(list), await next(quiet)]).toEqual([['ada'], 'ada']);
    await cut();
    const refusal = { code: 'ReplyError', message: expect.stringContaining('cannot resume') };
    await expect(Array.fromAsync(view)).rejects.toMatchObject(refusal);
    await expect(Array.fromAsync(list)).rejects.toMatchObject(refusal);
    await live.shop('b').buy();
    expect([await next(quiet), await own.orders()]).toEqual(['ada,ada', ['ada', 'ada']]);
  },
);

it("a browser's stream does not commit again after a restart of its key", async () => {
  const { tea, own } = await shop();
  const view = await tea.join();
  await own.restart().catch(() => {});
  await expect(Array.fromAsync(view)).rejects.toThrow('join() cannot resume');
  expect(await own.orders()).toEqual(['ada']);
});

it('after reconnect(), a stream begins anew, and commits for the new user', async () => {
  const { tea, login } = await shop();
  const view = await tea.join();
  await next(view);
  login('ben');
  expect(await next(view)).toBe('ada,ben');
});

slowExcept(it, 0).each([{ retry: true }, { idempotencyKey: 'k' }])(
  'after a lost answer, a generator does not run again, and the streams that resume open: %o',
  async (options) => {
    const { open, own, world } = await shop();
    // One client would pause longer after each loss.
    const lossy = (key) => {
      world.losesAnswer = true;
      return open().shop(key, options);
    };
    await expect(lossy('a').charge()).rejects.toMatchObject({
      code: 'ExitError',
      message: expect.stringContaining('an earlier attempt has begun'),
      mayHaveRun: true,
    });
    expect(await own.orders()).toEqual(['charged']);
    for (const method of ['news', 'watch', 'people', 'hear']) {
      await (await lossy(method)[method]()).return();
      expect(world.calls.slice(-2)).toEqual(Array(2).fill(`ada ${method}`));
    }
    expect(await outcome(lossy('join').join())).toEqual(['ExitError', true]);
  },
);

it("a node's generator runs once for its idempotencyKey, also after a restart of the key", async () => {
  const { node, own } = await shop();
  const keyed = node.client(Shop('a'), { idempotencyKey: 'k' });
  expect(await next(await keyed.charge())).toBe('charged');
  await expect(keyed.charge()).rejects.toMatchObject({ mayHaveRun: true });
  await own.restart().catch(() => {});
  await expect(keyed.charge()).rejects.toThrow('has begun a generator');
  expect(await own.orders()).toEqual(['charged']);
});

it('a view with an idempotencyKey fails when its connection comes back as another user', async () => {
  const { live, own, cut, world } = await shop();
  const open = await live.shop('a', { idempotencyKey: 'open' }).join();
  await next(open);
  world.user = 'ben';
  await cut();
  const queued = live.shop('a', { idempotencyKey: 'queued' }).join()[Symbol.asyncIterator]();
  const errors = await Promise.all([open, queued].map((items) => items.next().catch(String)));
  expect(errors).toEqual(Array(2).fill(expect.stringContaining('let authorize return a stable id')));
  expect(await own.orders()).toEqual(['ada']);
});

it.each([
  ['a string', (name) => name],
  ['an object without an id', (sub) => ({ sub })],
])('a queued call is not sent as another user who is %s', async (_kind, userOf) => {
  const { tea, own, cut, world } = await shop({}, userOf);
  world.user = 'ben';
  await cut();
  expect([await outcome(tea.buy()), await own.orders()]).toEqual([['ConnectionError', false], []]);
});

it('a lost connection keeps its calls and hooks if authorize changes all but the id', async () => {
  let connections = 0;
  const { tea, cut, world } = await shop({}, () => ({ id: 'ada', issued: ++connections }));
  const counted = hook(() => tea.count(1));
  await until(counted.shown).not.toBe('');
  await cut();
  expect(await tea.buy()).toBe(1);
  expect(world.calls).toHaveLength(2);
});

it('a stream that has ended stays so, and a generator with retry: false fails', async () => {
  const { live, tea, login, world } = await shop();
  const [read, left, once] = [
    await tea.count(0),
    await tea.count(9),
    await live.shop('a', { retry: false }).count(9),
  ];
  await Promise.all([read.next(), left.return(), once.next()]);
  login('ben');
  expect([(await read.next()).done, (await left.next()).done]).toEqual([true, true]);
  expect(await outcome(once.next())).toEqual(['ConnectionError', true]);
  await tea.me();
  expect(world.calls.filter((call) => call.startsWith('ben'))).toEqual(['ben me']);
});

it('unanswered calls fail and are not repeated, also with a key', async () => {
  const { live, tea, login, world } = await shop();
  world.allow = (user) => user === 'ben' || new Promise(() => {});
  const calls = [{}, { retry: true }, { idempotencyKey: 'k' }].map((options) =>
    live.shop('a', options).buy(),
  );
  await until(() => world.calls.length).toBe(3);
  login('ben');
  expect(await Promise.all(calls.map(outcome))).toEqual(Array(3).fill(['ConnectionError', true]));
  expect(await tea.orders()).toEqual([]);
});

it('a call that waits behind a file is not sent when that one fails', async () => {
  const { tea, login, world } = await shop();
  const calls = [tea.tell(new Blob(['a'])), tea.buy()];
  login('ben');
  expect(await Promise.all(calls.map(outcome))).toEqual(Array(2).fill(['ConnectionError', false]));
  await tea.me();
  expect(world.calls).toEqual(['ben me']);
});

it.each(['reconnect()', 'itself'])(
  'when it comes back by %s as another user, all queued calls fail',
  async (how) => {
    const { live, tea, own, login, cut, world } = await shop({ retry: true });
    world.user = 'ben';
    await cut();
    const loops = [tea.watch(), tea.count(3), tea.buy()].map((call) => call[Symbol.asyncIterator]());
    const results = Promise.all(
      [tea.buy(), live.shop('a', { retry: false }).buy(), ...loops.map(next)].map(outcome),
    );
    if (how === 'reconnect()') login('ben');
    expect(await results).toEqual(Array(5).fill(['ConnectionError', false]));
    await outcome(tea.me());
    expect(world.calls).toEqual(['ben me']);
    expect(await own.orders()).toEqual([]);
  },
);

it('a connection that comes back as the same user keeps its calls and hooks', async () => {
  const { tea, cut, world } = await shop();
  const counted = hook(() => tea.count(1));
  await until(counted.shown).toBe('ada 1');
  await cut();
  expect(await tea.buy()).toBe(1);
  expect(world.calls).toEqual(['ada count', 'ada buy']);
});

it('the last of several reconnects counts, also while credentials are late or the line is cut', {
  tags: 'slow',
}, async () => {
  const { tea, login, cut, world } = await shop();
  const watch = await tea.watch();
  await next(watch);
  let give: (user: string) => void;
  login(new Promise((resolve) => (give = resolve)));
  await new Promise(setImmediate);
  login('cyd');
  give('ben');
  expect(await next(watch)).toBe('cyd 0');
  login('dan');
  await until(() => world.statuses.at(-1)).toBe('open');
  await cut();
  expect(await next(watch)).toBe('dan 0');
  expect(world.calls.join()).not.toContain('ben');
});

it('it connects again after close() and after a refusal', async () => {
  const { live, tea, login, world } = await shop();
  const watch = await tea.watch();
  login(undefined);
  expect((await outcome(watch.next()))[0]).toBe('unauthorized');
  login('NaN');
  expect((await outcome(tea.me()))[0]).toBe('unauthorized');
  login('ben');
  expect(await tea.me()).toBe('ben');
  live.close();
  login('cyd');
  await until(() => world.statuses.join(' ')).toBe(
    'connecting open connecting closed connecting closed connecting open closed connecting open',
  );
  expect(await tea.me()).toBe('cyd');
});

it('hooks are empty at once and begin again, also refused, wrapped and hidden ones, but no generator', async () => {
  const { tea, open, login, world } = await shop();
  const other = open().shop('a');
  world.allow = (user, method) => user === 'ben' || method !== 'people';
  const hooks = [
    hook(() => tea.watch()),
    hook(() => tea.people()),
    hook(() => tea.count(1)),
    hook(async function* () {
      yield* tea.watch();
    }),
    hook(() => other.watch()),
  ];
  const hidden = hook(() => tea.watch());
  const all = () => hooks.map(({ shown }) => shown());
  await until(() => [...all(), hidden.shown()]).toEqual([
    'ada 0',
    'forbidden',
    'ada 1',
    'ada 0',
    'ada 0',
    'ada 0',
  ]);
  hidden.hide();
  login('ben');
  expect([...all(), hidden.shows()]).toEqual(['', '', 'ConnectionError', '', 'ada 0', '']);
  await until(() => all().with(1, all()[1].endsWith('ben'))).toEqual([
    'ben 0',
    true,
    'ConnectionError',
    'ben 0',
    'ada 0',
  ]);
  nodes.atEnd(hidden.show());
  await until(hidden.shown).toBe('ben 0');
  login(undefined);
  await until(hooks[0].shown).toBe('unauthorized');
  login('ada');
  await until(hooks[0].shown).toBe('ada 0');
});

it('a hook begins again when its connection comes back as another user', async () => {
  const { tea, cut, world } = await shop();
  const watch = hook(() => tea.watch());
  await until(watch.shown).toBe('ada 0');
  world.user = 'ben';
  await cut();
  void outcome(tea.me());
  await until(watch.shown).toBe('ben 0');
});

it.each([
  [true, 'ada 0', 2],
  [false, 'ConnectionError', 1],
])('a hook whose call is lost before it opens repeats only a read: %s', async (isRead, shown, calls) => {
  const { tea, cut, world } = await shop();
  world.allow = () => world.calls.length > 1 || new Promise(() => {});
  const watch = hook(() => tea.watch(), { isRead });
  await until(() => world.calls).toEqual(['ada watch']);
  await cut();
  await until(watch.shown).toBe(shown);
  expect(world.calls).toHaveLength(calls);
});

it('a hook does not repeat its read after close()', async () => {
  const { live, tea, world } = await shop();
  world.allow = () => new Promise(() => {});
  const watch = hook(() => tea.watch());
  await until(() => world.calls).toEqual(['ada watch']);
  live.close();
  await until(watch.shown).toBe('ConnectionError');
});

it('a hook that declares no read is not sent as another user', async () => {
  const { tea, cut, login, world } = await shop();
  await cut();
  const asked = hook(() => tea.count(1), { isRead: false });
  await Promise.resolve();
  login('ben');
  await tea.me();
  expect([asked.shown(), world.calls]).toEqual(['ConnectionError', ['ben me']]);
});

it.each(['a refusal', 'close()'])('a hook drops the data of the former user after %s', async (how) => {
  const { live, tea, cut, world } = await shop();
  const { subscribe, snapshot } = reader(
    () => tea.watch(),
    () => {
      let last: unknown;
      return { add: (item) => (last = item), value: () => last };
    },
    undefined,
    true,
  );
  nodes.atEnd(subscribe(() => {}));
  await until(() => snapshot().value).toBe('ada 0');
  world.user = how === 'a refusal' ? undefined : 'ben';
  if (how === 'a refusal') await cut();
  else live.close();
  expect(await outcome(tea.me())).toEqual(world.user ?? ['unauthorized', false]);
  expect(snapshot().value).toBeUndefined();
});

it('a hook that mounts after close() does not show the first value of the former user', async () => {
  const { live, tea, world } = await shop();
  live.close();
  world.user = 'ben';
  const watch = hook(() => tea.watch(), { first: { value: 'first', user: 'ada' } });
  expect(watch.shows()).toBe('');
  await until(watch.shown).toBe('ben 0');
});

it.each([true, false])(
  "a hook of a new client drops the former user's first value, if the closed one had connected: %s",
  async (hadConnected) => {
    const { live, open, world } = await shop();
    (hadConnected ? live : open()).close();
    world.user = 'ben';
    const tea = open().shop('a');
    const watch = hook(() => tea.watch(), { first: { value: 'first', user: 'ada' } });
    expect(watch.shows()).toBe('');
    await until(watch.shown).toBe('ben 0');
  },
);

it.each([
  ['count', 'ConnectionError', 1],
  ['watch', 'ada 1', 2],
])('a hook that declares no read is hidden during %s, and shows %s', async (method, shown, calls) => {
  const { tea, world } = await shop();
  const stream = hook(() => (method === 'count' ? tea.count(1e9) : tea.watch()), { isRead: false });
  await until(stream.shown).not.toBe('');
  stream.hide();
  await tea.buy();
  nodes.atEnd(stream.show());
  await until(stream.shown).toBe(shown);
  expect(world.calls.filter((call) => call.endsWith(method))).toHaveLength(calls);
});

it('close() ends a hook that has a first value, and the hook does not connect again', async () => {
  const { live, tea, world } = await shop();
  const watch = hook(() => tea.watch(), { first: { value: 'first', user: 'ada' } });
  await until(watch.shown).toBe('first,ada 0');
  live.close();
  await until(watch.shown).toBe('ConnectionError');
  expect([world.statuses.at(-1), world.calls]).toEqual(['closed', ['ada watch']]);
});

it('a hook that pauses before its next attempt does not open a closed client', async () => {
  const { live, tea, world } = await shop();
  world.allow = () => world.calls.length > 1 || new Promise(() => {});
  const watch = hook(() => {
    const call = tea.watch();
    call.catch(() => setImmediate(live.close));
    return call;
  });
  await until(() => world.calls).toEqual(['ada watch']);
  world.sockets.at(-1).destroy();
  await until(watch.shown).toBe('ConnectionError');
  expect([world.statuses.at(-1), world.calls]).toEqual(['closed', ['ada watch']]);
});

it.each([undefined, null, ''])('a user whose id is %j is refused', async (none) => {
  const { tea, login } = await shop({}, (id) => ({ id: id === 'ada' ? id : none }));
  login('nobody');
  expect(await outcome(tea.me())).toEqual(['unauthorized', false]);
});

it.each([
  ['ada', 'first,ada 0'],
  [true, 'first,ada 0'],
  ['ben', 'ada 0'],
  [undefined, 'ada 0'],
])('a client of ada shows a first value for %s as %s', async (user, shown) => {
  const { tea } = await shop();
  const watch = hook(() => tea.watch(), { first: { value: 'first', user } });
  expect(watch.shows()).toBe(shown.startsWith('first') ? 'first' : '');
  await until(watch.shown).toBe(shown);
});

it('serve() refuses an actor with the name reconnect', async () => {
  const node = await nodes.start();
  expect(() =>
    serve(node, createServer(), {
      actors: { reconnect: { actor: Shop, methods: ['me'] } },
      authorize: () => true,
      allow: () => true,
    }),
  ).toThrow(/actors\.reconnect.*another name/);
});
