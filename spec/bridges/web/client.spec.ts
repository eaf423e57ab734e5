/** The browser's client against a scripted server, in virtual time. */
import { getEventListeners, setMaxListeners } from 'node:events';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { connect, type LiveOptions } from '../../../src/bridges/browser/index.ts';
import { type CallLimits, decode, encode, type ToPage } from '../../../src/bridges/browser/protocol.ts';
import { STATUS, type StatusSource } from '../../../src/bridges/browser/status.ts';
import { naming } from '../../support/messages.ts';

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const outcome = (call: Promise<unknown>) => call.catch((error) => error.code);
let sockets: Fake[];
let window: EventTarget;

class Fake extends EventTarget {
  // biome-ignore lint/suspicious/noExplicitAny: any message
  readonly got: any[] = [];
  readonly atMs = Date.now();
  readonly protocols: string[] | undefined;
  isClosed = false;

  constructor(_url: string, protocols?: string[]) {
    super();
    this.protocols = protocols;
    sockets.push(this);
  }

  get calls() {
    return this.got.filter(([kind]) => kind === 'call');
  }

  send(text: string) {
    this.got.push(decode(text));
  }

  close() {
    this.isClosed = true;
  }

  say(message: ToPage) {
    this.dispatchEvent(Object.assign(new Event('message'), { data: encode(message) }));
  }

  hello(limits: CallLimits = { callsPerUser: 200 }, lingers?: boolean) {
    this.say(['hello', 45_000, 262_144, true, limits, 'ada', 'ada', undefined, lingers]);
    return this;
  }

  end(code = 1006) {
    this.dispatchEvent(Object.assign(new Event('close'), { code, reason: 'ended' }));
  }
}

/** With `onStatus`, a client connects at once. */
// biome-ignore lint/suspicious/noExplicitAny: there are no actors
const start = (options: LiveOptions = {}): any =>
  connect('ws://test/live', { WebSocket: Fake, onStatus: () => {}, ...options });
const last = () => sockets.at(-1)!;
const fire = (type: string) => window.dispatchEvent(new Event(type));

async function nextSocket(): Promise<Fake> {
  for (const { length } = sockets; sockets.length === length;) await vi.advanceTimersToNextTimerAsync();
  return last();
}

function follow(stream: AsyncIterable<unknown>): unknown[] {
  const got: unknown[] = [];
  (async () => {
    for await (const item of stream) got.push(item);
  })().catch((error) => got.push(error.code));
  return got;
}

beforeEach(() => {
  vi.useFakeTimers();
  sockets = [];
  window = new EventTarget();
  setMaxListeners(0, window);
  vi.stubGlobal('addEventListener', window.addEventListener.bind(window));
  vi.stubGlobal('removeEventListener', window.removeEventListener.bind(window));
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

it('credentials that throw or hang are reported, and the next attempt sends fresh ones', async () => {
  const errors: unknown[] = [];
  const answers = [() => Promise.reject(new Error('offline')), () => new Promise(() => {}), () => 'ü???>>>'];
  const live = start({ credentials: () => answers.shift()!(), onError: (error) => errors.push(error) });
  const call = live.room('a', { timeout: 1_000 }).say().catch(String);
  const { protocols } = await nextSocket();
  expect(errors.map(String)).toEqual(['Error: offline', expect.stringContaining('took over 10000 ms')]);
  expect(await call).toContain('no connection to the server (offline)');
  const encoded = Buffer.from('"ü???>>>"').toString('base64url');
  expect(protocols).toEqual(['beamish', `beamish.credentials.${encoded}`]);
});

it('credentials that come after close() open nothing', async () => {
  start({ credentials: async () => 'token' }).close();
  await pass(0);
  expect([sockets, vi.getTimerCount()]).toEqual([[], 0]);
});

it('refused credentials get one more try, and close code 1013 ends nothing', async () => {
  const call = outcome(
    start({ credentials: () => 'token' })
      .room('a')
      .say(),
  );
  await pass(0);
  last().end(1013);
  (await nextSocket()).end(4401);
  (await nextSocket()).end(4401);
  expect([await call, vi.getTimerCount()]).toEqual(['unauthorized', 0]);
});

it('the backoff grows for a server that accepts and closes at once', async () => {
  start();
  for (let count = 0; count < 8; count++) {
    last().hello().end();
    await nextSocket();
  }
  expect(last().atMs - sockets.at(-2)!.atMs).toBeGreaterThanOrEqual(2_500);
});

it('idle clients of a lost server come back spread over time, and one with a call at once', async () => {
  const lives = Array.from({ length: 100 }, () => start());
  for (const socket of sockets.splice(0)) socket.hello().end();
  void outcome(lives[0].room('a').say());
  await pass(1_500);
  expect([sockets.length, last().atMs - sockets[0]!.atMs > 1_000]).toEqual([100, true]);
  const early = sockets.filter(({ atMs }) => atMs <= Date.now() - 1_400);
  expect(early.flatMap((socket) => socket.hello().calls)).toHaveLength(1);
});

it.each([
  ['online', () => fire('online')],
  ['visibilitychange', () => fire('visibilitychange')],
  ['a sleep', () => vi.setSystemTime(Date.now() + 60_000)],
])('after %s, a dead connection is replaced and a living one is kept', async (_, wake) => {
  start();
  start();
  const [dead, living] = [sockets[0]!.hello(), sockets[1]!.hello()];
  wake();
  await pass(1_000);
  expect([dead.got.at(-1), living.got.at(-1)]).toEqual([['ping'], ['ping']]);
  living.say(['tick']);
  await pass(5_000);
  expect([dead.isClosed, living.isClosed, sockets.length]).toEqual([true, false, 3]);
});

it('a call without a sign of life ends the connection, but later during an upload', async () => {
  const rooms = [start(), start()].map((live) => live.room('a', { timeout: 60_000 }));
  const [small, large] = sockets.map((socket) => socket.hello());
  const call = outcome(rooms[0].say('x'));
  void outcome(rooms[1].say('x'.repeat(200_000)));
  await pass(30_000);
  expect([await call, small!.isClosed, large!.isClosed]).toEqual(['ConnectionError', true, false]);
});

it('a page in the back/forward cache has no connection, and its feed goes on afterwards', async () => {
  const got = follow(start().room('a').messages());
  const id = last().hello().calls[0][1];
  last().say(['stream', id, { position: '7', missed: 0 }]);
  fire('pagehide');
  await pass(60_000);
  expect(sockets.map(({ isClosed }) => isClosed)).toEqual([true]);
  fire('pageshow');
  expect(last().hello().calls[0][6]).toBe('7');
  expect(got).toEqual([]);
});

it("the default timeout ends no loop's wait for a connection or an item, but its own does", async () => {
  const live = start({ timeout: 2_000 });
  const [quiet, offline] = [follow(live.room('a').messages()), outcome(live.room('a').say())];
  await pass(5_000);
  const limited = follow(live.room('a', { timeout: 2_000 }).messages());
  for (const [, id] of last().hello().calls) last().say(['stream', id, { position: '0', missed: 0 }]);
  await pass(30_000);
  expect([quiet, await offline, limited]).toEqual([[], 'CallTimeoutError', ['CallTimeoutError']]);
});

it('a loop repeats its first call only if the server says that it has not run', async () => {
  const live = start();
  const loops = [1, 2, 3].map(() => follow(live.room('a').messages()));
  const [refused, passing] = last().hello().calls;
  last().say(['error', refused[1], { code: 'ExitError', message: '', isPassing: true, mayHaveRun: false }]);
  last().say(['error', passing[1], { code: 'ExitError', message: '', isPassing: true }]);
  await pass(100);
  expect(last().calls.slice(3)).toEqual([refused]);
  last().end();
  expect((await nextSocket()).hello().calls).toEqual([]);
  expect(loops).toEqual([['ConnectionError'], ['ExitError'], ['ConnectionError']]);
});

describe('a call with a key whose answer is lost', () => {
  const failure = (call: Promise<unknown>) => call.catch(({ code, mayHaveRun }) => [code, mayHaveRun]);
  /** In a suspended machine, the wall clock moves and the timers do not. */
  async function sleepOffline(ms: number, code?: number): Promise<Fake> {
    last().end(code);
    vi.setSystemTime(Date.now() + ms);
    (await nextSocket()).hello();
    return last();
  }

  it.each([
    [{ retry: true }, 60_000],
    [{ retry: true, timeout: 600_000 }, 600_000],
    [{ retry: true, timeout: Number.POSITIVE_INFINITY }, 86_000_000],
  ])('is repeated only while the server remembers the key: %o', async (options, keptMs) => {
    const call = failure(start().room('a', options).pay());
    last().hello();
    const key = last().calls[0][8];
    expect((await sleepOffline(keptMs)).calls).toMatchObject([{ 8: key }]);
    expect((await sleepOffline(keptMs)).calls).toEqual([]);
    expect(await call).toEqual(['ConnectionError', true]);
  });

  it.each([
    [{ idempotencyKey: 'k' }, 3 * 86_400_000],
    [{ idempotencyKey: 'k', timeout: 600_000 }, 540_000],
    [{ retry: true, timeout: 600_000 }, 540_000],
    [{ retry: true }, -60_000],
  ])('tells its age, so that the entity can refuse it: %o', async (options, sleptMs) => {
    void failure(start().room('a', options).pay());
    last().hello();
    const [sentMs, [first]] = [Date.now(), last().calls];
    const [repeat] = (await sleepOffline(sleptMs)).calls;
    expect(first[9]?.ageMs).toBeUndefined();
    expect([repeat[8], repeat[9].ageMs]).toEqual([first[8], Math.max(0, Date.now() - sentMs)]);
  });

  it.each([
    [true, true, true],
    [undefined, true, false],
    [true, undefined, false],
  ])('after servers whose receipts linger (%s, %s), it says so: %s', async (first, second, lingers) => {
    void failure(start().room('a', { idempotencyKey: 'k' }).pay());
    last().hello(undefined, first);
    for (const says of [second, true]) {
      last().end();
      (await nextSocket()).hello(undefined, says);
    }
    expect(last().calls[0][9].lingers).toBe(lingers);
  });

  it('counts its age from the first attempt that may have run', async () => {
    void failure(start().room('a', { retry: true }).pay());
    last().hello();
    const key = last().calls[0][8];
    expect((await sleepOffline(180_000, 1012)).calls).toMatchObject([{ 8: key }]);
    expect((await sleepOffline(1_000)).calls).toMatchObject([{ 8: key }]);
  });

  it('fails after its key has expired, also if a loop waits for it', async () => {
    const got = follow(start().room('a', { retry: true }).messages());
    last().hello();
    expect((await sleepOffline(140_000)).calls).toEqual([]);
    await pass(0);
    expect(got).toEqual(['ConnectionError']);
  });

  it('waits for its run for any time', async () => {
    void failure(start().room('a', { retry: true }).run());
    last().hello();
    const [[, id, , , , , , , key]] = last().calls;
    last().say(['started', id, 'ticket']);
    expect((await sleepOffline(3 * 86_400_000)).calls).toMatchObject([{ 7: 'ticket', 8: key }]);
  });
});

it('a call that is queued or repeated sends its arguments as they were when it was made', async () => {
  const make = () => ({
    list: ['a'],
    map: new Map([[1, { set: new Set([2]) }]]),
    date: new Date(3),
    bytes: Buffer.from([4]),
    buffer: Uint8Array.of(5).buffer,
  });
  const given = make();
  void outcome(start().room('a', { retry: true }).save(given));
  given.list.length = 0;
  given.map.get(1)!.set.clear();
  given.date.setTime(0);
  given.bytes.fill(0);
  new Uint8Array(given.buffer).fill(0);
  const args = [{ ...make(), bytes: Uint8Array.of(4), buffer: Uint8Array.of(5) }];
  expect(last().hello().calls[0][5]).toEqual(args);
  last().end();
  expect((await nextSocket()).hello().calls[0][5]).toEqual(args);
});

it('a subclass of Array is refused, because only an Array would arrive', async () => {
  class Stack extends Array {
    constructor(...items: unknown[]) {
      super();
      this.push(...items);
    }
  }
  await expect(start().room('a').save(new Stack())).rejects.toMatchObject({
    code: 'EncodeError',
    message: expect.stringContaining('the class Stack'),
    mayHaveRun: false,
  });
});

it('an argument may be a proxy, and one that cannot be sent fails only its call', async () => {
  const room = start().room('a');
  last().hello();
  const cycle: unknown[] = [];
  cycle.push(cycle, cycle);
  const broken = Object.defineProperty({}, 'field', { enumerable: true, get: () => JSON.parse('{') });
  const calls = [cycle, broken, new URL('ws://test')].map((value) =>
    room.save(value).catch((error) => error),
  );
  expect(await Promise.all(calls)).toMatchObject(
    ['nested more than 64', 'JSON', 'class URL'].map((why) => ({
      code: 'EncodeError',
      mayHaveRun: false,
      message: expect.stringContaining(why),
    })),
  );
  void outcome(room.save(new Proxy({ list: new Proxy([1], {}) }, {})));
  expect(last().calls).toMatchObject([{ 5: [{ list: [1] }] }]);
});

it('a call with a malformed idempotency key, or a cycle beside a blob, is never sent', async () => {
  const live = start();
  last().hello();
  const cycle: unknown[] = [new Blob([])];
  cycle.push(cycle, cycle);
  const calls = ['', 'k'.repeat(1_001), 7].map((idempotencyKey) => live.room('a', { idempotencyKey }).say());
  calls.push(live.room('a').say(cycle));
  const codes = ['OptionsError', 'OptionsError', 'OptionsError', 'EncodeError'];
  expect([await Promise.all(calls.map(outcome)), last().calls]).toEqual([codes, []]);
});

it('a server with another protocol gets no call and is reported, and the next server gets the call', async () => {
  const errors: unknown[] = [];
  void outcome(
    start({ onError: (error) => errors.push(error) })
      .room('a', { retry: true })
      .pay(),
  );
  const other = last();
  other.say(['hello', 45_000, 262_144] as never);
  expect([other.got, other.isClosed, String(errors)]).toEqual([
    [],
    true,
    expect.stringContaining('Update Beamish on the server'),
  ]);
  expect((await nextSocket()).hello().calls).toHaveLength(1);
});

it('a backlog that moves takes longer than the default timeout, and hanging calls let others pass', async () => {
  const room = start().room('a');
  last().end();
  const calls = Array.from({ length: 60 }, (_, at) => outcome(room.say(at)));
  const socket = (await nextSocket()).hello({ callsPerUser: 4 });
  expect(socket.calls).toHaveLength(2);
  for (let at = 2; at < 60; at++) {
    await pass(at === 2 ? 1_000 : 500);
    socket.say(['result', socket.calls[at][1], socket.calls[at][5][0]]);
  }
  expect(await Promise.all(calls.slice(2))).toEqual(Array.from({ length: 58 }, (_, at) => at + 2));
});

// biome-ignore lint/suspicious/noExplicitAny: there are no actors
const lazy = (url = 'ws://test/live'): any => connect(url, { WebSocket: Fake });

it('a client does nothing until its first call', async () => {
  const listen = vi.spyOn(globalThis as never, 'addEventListener');
  const room = lazy().room('a');
  await pass(0);
  expect([sockets, vi.getTimerCount(), listen.mock.calls]).toEqual([[], 0, []]);
  room.say();
  expect(last().hello().calls).toHaveLength(1);
});

it.each([
  ['/live?token=secret', { WebSocket: Fake }, naming("got '/live'", 'full address')],
  ['ws://test/live', {}, /no WebSocket\. Give the class/],
])('on a server, only the calls of a client for %s fail', async (url, options, message) => {
  vi.stubGlobal('WebSocket', undefined);
  const [onStatus, onError] = [vi.fn(), vi.fn()];
  const live = connect(url, { ...options, onStatus, onError });
  await expect(live.room!('a').say!()).rejects.toMatchObject({
    code: 'OptionsError',
    mayHaveRun: false,
    message: expect.stringMatching(message),
  });
  expect([sockets, vi.getTimerCount(), onStatus.mock.calls]).toEqual([[], 0, []]);
  const source: StatusSource = live[STATUS as never];
  source.watch(() => {});
  expect([source.status, String(onError.mock.calls)]).toEqual(['closed', expect.stringMatching(message)]);
});

it('an address that is wrong everywhere throws at once', () => {
  for (const url of ['ws://', 5, []]) expect(() => lazy(url as never)).toThrow('connect: expected');
});

it('a loop that ends before its stream opens cancels the call', async () => {
  const room = lazy().room('a');
  const unsent = room.unsent()[Symbol.asyncIterator]();
  const next = unsent.next();
  await unsent.return();
  expect((await next).done).toBe(true);
  last().hello();
  await room.sent()[Symbol.asyncIterator]().return();
  expect(last().got.map(([kind, , , , method]) => method ?? kind)).toEqual(['hello', 'sent', 'cancel']);
});

describe('after a hot reload', () => {
  const closed = () => sockets.map(({ isClosed }) => isClosed);
  // biome-ignore lint/suspicious/noExplicitAny: there are no actors
  async function use(live: any) {
    const call = live.room('a').say();
    if (last().got.length === 0) last().hello();
    const socket = sockets.findLast(({ calls }) => calls.some((one) => !one.isAnswered))!;
    socket.calls.at(-1).isAnswered = true;
    socket.say(['result', socket.calls.at(-1)[1], 'ok']);
    expect(await call).toBe('ok');
    await pass(1);
    return live;
  }
  beforeEach(() => {
    vi.stubGlobal('document', {});
    vi.stubGlobal(Symbol.for('beamish.clients'), undefined);
  });

  it('only the last client of each address has a connection, timers and listeners', async () => {
    const other = await use(lazy('ws://other/live'));
    for (let count = 0; count < 2; count++) await use(count ? lazy() : start());
    const newest = await use(lazy());
    expect(closed()).toEqual([false, true, true, false]);
    for (const live of [other, newest]) live.close();
    expect([vi.getTimerCount(), getEventListeners(window, 'online')]).toEqual([0, []]);
  });

  it('a client keeps its connection while it has a call or a watcher', async () => {
    const [reading, watched] = [lazy(), lazy()];
    const loop = reading.room('a').messages()[Symbol.asyncIterator]();
    const unwatch = watched[STATUS].watch(() => {});
    await use(lazy());
    expect(closed()).toEqual([false, false, false]);
    loop.return();
    unwatch();
    await pass(1);
    expect(closed()).toEqual([true, true, false]);
  });

  it('two clients that are both in use do not take turns', async () => {
    const both = [lazy(), lazy()];
    for (const live of [...both, ...both, ...both]) await use(live);
    expect(closed()).toEqual([true, false, false]);
    await use(lazy());
    expect(closed()).toEqual([true, true, true, false]);
  });

  it('an app that waits for the status of two clients sees both open, until it closes them', async () => {
    const statuses: string[] = [];
    const first = start({ onStatus: (status) => statuses.push(status) });
    start();
    await pass(1);
    sockets[0]!.hello();
    await pass(1);
    expect([statuses, closed()]).toEqual([
      ['connecting', 'open'],
      [true, false],
    ]);
    first.close();
    first.close();
    expect(statuses).toEqual(['connecting', 'open', 'closed']);
  });

  it('clients outside a browser keep their connections', async () => {
    vi.stubGlobal('document', undefined);
    for (const live of [lazy(), lazy()]) await use(live);
    expect(closed()).toEqual([false, false]);
  });
});

it('calls with retry get different keys without a global crypto, as in React Native', async () => {
  vi.stubGlobal('crypto', undefined);
  try {
    const room = start().room('a', { retry: true });
    for (const text of ['a', 'b']) room.say(text).catch(() => {});
    last().hello();
    const [one, other] = last().calls.map((call) => call[8][0]);
    expect([typeof one, typeof other, one === other]).toEqual(['string', 'string', false]);
  } finally {
    vi.unstubAllGlobals();
  }
});

it('a call tells how much of its time is left, unless it may wait longer', async () => {
  const live = start();
  outcome(live.room('a').say());
  follow(live.room('a').events());
  await pass(2_000);
  last().hello();
  outcome(live.room('a', { timeout: 500 }).say());
  expect(last().calls.map((call) => call[9].leftMs)).toEqual([13_000, undefined, 500]);

  const offline = start();
  for (const options of [{}, { timeout: 500 }, {}]) outcome(offline.room('a', options).say());
  await pass(0);
  last().hello({ callsPerUser: 4 });
  expect(last().calls.map((call) => call[9].leftMs)).toEqual([undefined, 500]);
});

it('a call that an overloaded actor refuses has not run, and a loop tries again', async () => {
  const live = start();
  await pass(0);
  const socket = last().hello();
  const call = live.room('a').say();
  const got = follow(live.room('a').events());
  const refusal = { code: 'CallTimeoutError', message: 'overloaded', mayHaveRun: false };
  for (const [, id] of socket.calls) socket.say(['error', id, refusal]);
  await expect(call).rejects.toMatchObject(refusal);
  await pass(100);
  expect([got, socket.calls.map((one) => one[4])]).toEqual([[], ['say', 'events', 'events']]);
});
