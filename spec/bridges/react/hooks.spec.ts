/** The hooks in React's own renderer under StrictMode, with scripted streams and in virtual time. */
import * as React from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { allClients } from '../../../src/bridges/browser/status.ts';
import { useFeed, useLatest, usePresence, useStatus, useStream } from '../../../src/bridges/react/index.ts';
import { Inbox } from '../../../src/core/inbox.ts';
import { naming } from '../../support/messages.ts';

const { Activity, createElement, StrictMode } = React;
const pass = (ms = 50) => vi.advanceTimersByTimeAsync(ms);
const EMPTY = { missed: 0, error: undefined, done: false };
const roots: { unmount(): void }[] = [];
let streams: { key: unknown; inbox: Inbox; isClosed: boolean }[];

// biome-ignore lint/suspicious/noExplicitAny: any items
function open(key?: unknown): AsyncIterable<any> {
  const close = () => void Object.assign(stream, { isClosed: true });
  const stream = { key, inbox: new Inbox({ more: () => {}, close, signal: undefined }), isClosed: false };
  streams.push(stream);
  return stream.inbox.reader;
}

async function push(...items: unknown[]): Promise<void> {
  for (const item of items) streams.at(-1)!.inbox.item(item);
  await pass();
}

/** The component renders nothing, so it needs no DOM. */
async function mount<Result>(useHook: (key: string) => Result, mode?: 'hidden') {
  const renders: [key: string, result: Result][] = [];
  const Probe = ({ id }: { id: string }) => void renders.push([id, useHook(id)]);
  const ownerDocument = { addEventListener: () => {} };
  const root = createRoot({ ...ownerDocument, ownerDocument, nodeType: 1, tagName: 'div' });
  roots.push(root);
  const render = (id: string, mode: 'visible' | 'hidden' = 'visible') => {
    const probe = createElement(Probe, { id });
    const inner = Activity ? createElement(Activity, { mode, children: probe }) : probe;
    flushSync(() => root.render(createElement(StrictMode, null, inner)));
  };
  render('a', mode);
  await pass();
  return { renders, render, unmount: () => root.unmount(), last: () => renders.at(-1)![1] };
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  vi.stubGlobal('window', { HTMLIFrameElement: class {} });
  streams = [];
  Object.assign(allClients(), { userChanges: 0, mark: undefined, isAway: false });
});
afterEach(async () => {
  for (const root of roots.splice(0)) root.unmount();
  // React may have scheduled work that reads `window`.
  await new Promise(setImmediate);
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

it('a stream opens once, and its items come once', async () => {
  const { last } = await mount(() => useStream(open, []));
  await push(1, 2);
  const before = last();
  streams[0]!.inbox.done(undefined);
  await pass();
  expect([streams.length, before, last()]).toEqual([
    1,
    { ...EMPTY, items: [1, 2] },
    { ...EMPTY, items: [1, 2], done: true },
  ]);
});

it('no render has the data of another key, also when the first key comes back', async () => {
  const { renders, render, last } = await mount((key) => useFeed(() => open(key), [key]));
  await push('a');
  streams[0]!.inbox.item('a');
  render('b');
  await pass();
  await push('b');
  expect(last().events).toEqual(['b']);
  render('a');
  await pass();
  expect(last().events).toEqual([]);
  expect(renders.filter(([key, { events }]) => events.some((event) => event !== key))).toEqual([]);
  expect(streams.map(({ key, isClosed }) => `${key} ${isClosed}`)).toEqual(['a true', 'b true', 'a false']);
});

it('another render keeps the call and the result, and unmounting leaves nothing', async () => {
  const { render, unmount, last } = await mount(() => usePresence(() => open(), []));
  expect(last().users).toEqual([]);
  await push(['ada'], ['ada', 'ben']);
  const before = last();
  render('b');
  expect(last()).toBe(before);
  expect(before.users).toEqual(['ada', 'ben']);
  streams[0]!.inbox.item([]);
  unmount();
  await pass(0);
  expect([streams.map(({ isClosed }) => isClosed), vi.getTimerCount()]).toEqual([[true], 0]);
});

it.runIf(Activity)('a hidden component reads nothing, and starts again only if it was not done', async () => {
  const { render, last } = await mount(() => useFeed(open, []));
  const hideAndShow = async () => {
    render('a', 'hidden');
    await pass();
    render('a');
    await pass();
  };
  await push(1);
  await hideAndShow();
  await push(1, 2);
  streams[1]!.inbox.done(undefined);
  await pass();
  await hideAndShow();
  expect([last().events, streams.length, streams[0]!.isClosed]).toEqual([[1, 2], 2, true]);
});

it.runIf(Activity)(
  'useStream() calls when it is first shown, and not again after it was hidden',
  async () => {
    const { render, last } = await mount(() => useStream(open, []), 'hidden');
    render('a');
    await pass();
    await push(1);
    render('a', 'hidden');
    await pass();
    render('a');
    await pass();
    expect(streams.map(({ isClosed }) => isClosed)).toEqual([true]);
    expect(last()).toMatchObject({ items: [1], done: true, error: { code: 'ConnectionError' } });
  },
);

it('a hook whose function returns nothing reads nothing', async () => {
  const { render, last } = await mount((key) => useLatest(() => key === 'b' && open(), [key]));
  expect([last(), streams]).toEqual([{ ...EMPTY, value: undefined }, []]);
  render('b');
  await pass();
  await push(1, 0);
  expect(last().value).toBe(0);
});

it('an error keeps the events and the count of missed ones', async () => {
  const { last } = await mount(() => useFeed(open, []));
  const error = new Error('forbidden');
  streams[0]!.inbox.item('late', { position: 4, missed: 3 });
  await pass();
  expect(last()).toEqual({ ...EMPTY, events: ['late'], missed: 3 });
  streams[0]!.inbox.failed(error);
  await pass();
  expect(last()).toEqual({ events: ['late'], missed: 3, error, done: true });
});

const fail = (thrown: unknown) => (): never => {
  throw thrown;
};

it.each([
  ['throws', fail(new Error('no key')), 'no key'],
  ['throws undefined', fail(undefined), 'undefined'],
  ['is async', async () => open(), 'got [object Promise]. Return the call itself'],
])('a function that %s gives an error', async (_what, wrong, message) => {
  const { last } = await mount(() => useLatest(wrong as never, []));
  expect(last().error?.message).toContain(message);
});

it('a reducer gives one value, and one that throws ends the call', async () => {
  const reduce = (text: string, word: string) => text + word.toUpperCase();
  const { last } = await mount(() => useFeed(open, [], { reduce, initial: '>' }));
  await push('a', 'b', null, 'c');
  expect([last().value, last().error?.name, streams[0]!.isClosed]).toEqual(['>AB', 'TypeError', true]);
});

it.each([Infinity, 3])('a backlog of 10,000 events takes few renders, with keep: %d', async (keep) => {
  const { renders, last } = await mount(() => useFeed(open, [], { keep }));
  const all = Array.from({ length: 10_000 }, (_, at) => at);
  for (let at = 0; at < all.length; at += 100) {
    for (const event of all.slice(at, at + 100)) streams[0]!.inbox.item(event);
    await pass(1);
  }
  await pass();
  expect(last().events).toEqual(all.slice(-keep));
  expect(new Set(renders.map(([, { events }]) => events.at(-1))).size).toBeLessThan(10);
});

const PAGE = [
  { event: 'one', position: '1@x' },
  { event: 'two', position: '2@x' },
];
const join = (text: string, word: string) => `${text} ${word}`;

function changeUser(): Promise<unknown> {
  allClients().userChanges += 1;
  for (const watcher of allClients().watchers) watcher();
  return pass();
}

/** A feed that says where it begins. */
function openAt(position: string, missed = 0) {
  const feed = open();
  streams.at(-1)!.inbox.moved({ position, missed });
  return feed;
}

it('the server renders first values, also falsy ones, and makes no call', async () => {
  await changeUser();
  const Page = () =>
    [
      ...[0, false, null].map((first) => String(useLatest(open, [], { first }).value)),
      usePresence(open, [], { first: ['ada'] }).users,
      useFeed(open, [], { first: PAGE, keep: 1 }).events,
      useFeed(open, [], { first: { value: 'sum', position: 2 }, reduce: join, initial: '' }).value,
    ].join('|');
  expect(renderToString(createElement(Page))).toBe('0|false|null|ada|two|sum');
  await pass();
  expect(streams).toEqual([]);
});

it('the live value replaces the first one, and a later first value changes nothing', async () => {
  const { renders, render, last } = await mount((key) => useLatest(open, [], { first: { key } }));
  expect([renders[0]![1].value, last().value]).toEqual([{ key: 'a' }, { key: 'a' }]);
  await push(undefined);
  render('b');
  await pass();
  expect([last().value, streams.length]).toEqual([undefined, 1]);
});

it('a feed goes on after its first events, and leaves them unchanged', async () => {
  const first = Object.freeze([...PAGE]);
  const list = await mount(() => useFeed(open, [], { first }));
  await push('three');
  const options = { first: { value: 'one', position: '1@x' }, reduce: join, initial: '' };
  const sum = await mount(() => useFeed(open, [], options));
  await push('two');
  await mount(() => useFeed(open, [], { first: [] }));
  expect([list.last().events, sum.last().value]).toEqual([['one', 'two', 'three'], 'one two']);
  expect(streams.map(({ key }) => key)).toEqual(['2@x', '1@x', undefined]);
});

it('first events in another order are refused, because some would come twice', () => {
  const Page = () => String(useFeed(open, [], { first: PAGE.toReversed() }).events);
  expect(() => renderToString(createElement(Page))).toThrow('the oldest event first');
});

it('the first value is not shown for another key, nor when its key comes back', async () => {
  const { renders, render } = await mount((key) => useFeed(open, [key], { first: [...PAGE] }));
  renders.length = 0;
  for (const key of ['b', 'a']) {
    render(key);
    await pass();
  }
  expect(renders.flatMap(([, { events }]) => events)).toEqual([]);
  expect(streams.map(({ key }) => key)).toEqual(['2@x', undefined, undefined]);
});

it('the first value is not shown to another user, also not by a component that mounts later', async () => {
  const useSum = () =>
    useFeed(open, [], { first: { value: 'ada', position: 2 }, reduce: join, initial: '>' });
  const { last } = await mount(useSum);
  await changeUser();
  await push('ben');
  const later = await mount(useSum);
  expect([last().value, ...new Set(later.renders.map(([, { value }]) => value))]).toEqual(['> ben', '>']);
  expect(streams.map(({ key }) => key)).toEqual(['2', undefined, undefined]);
});

it.runIf(Activity).each(['key', 'user'])(
  'a hidden component drops its first value with its %s',
  async (what) => {
    const { renders, render } = await mount((key) => useLatest(open, [key], { first: 'old' }), 'hidden');
    if (what === 'user') await changeUser();
    renders.length = 0;
    render(what === 'key' ? 'b' : 'a');
    await pass();
    expect(new Set(renders.map(([, { value }]) => value))).toEqual(new Set([undefined]));
  },
);

it.runIf(Activity)('a feed that is shown again has its first events once', async () => {
  const { render, last } = await mount(() => useFeed(open, [], { first: PAGE }));
  for (const events of [['three'], ['three', 'four']]) {
    await push(...events);
    expect(last().events).toEqual(['one', 'two', ...events]);
    render('a', 'hidden');
    await pass();
    render('a');
    await pass();
  }
});

it.each(['0@', '5@x'])('a feed that ignores the position and begins at %s gives an error', async (start) => {
  const { last } = await mount(() => useFeed(() => openAt(start), [], { first: PAGE }));
  expect(last().error?.message).toMatch(naming('position 2@x', `from ${start}`));
  expect([last().events, streams[0]!.isClosed]).toEqual([['one', 'two'], true]);
});

it('a feed that has lost the first events says so before its next event', async () => {
  const { last } = await mount(() => useFeed(() => openAt('0@', 1), [], { first: PAGE }));
  expect(last()).toEqual({ ...EMPTY, events: ['one', 'two'], missed: 1 });
});

it('a first value that the hook cannot go on from is refused', () => {
  const render = (useHook: typeof useFeed, options: object) => () =>
    renderToString(createElement(() => void useHook(open, [], options)));
  for (const first of [['one'], [null], null, Promise.resolve(PAGE), [{ position: '1@x' }]])
    expect(render(useFeed, { first })).toThrow('Pass the result of await feed.read()');
  expect(render(useFeed, { first: PAGE, reduce: join })).toThrow('Pass { value, position');
  expect(render(useStream, { first: [] })).toThrow('a generator cannot go on');
});

it('wrong arguments are named', () => {
  expect(() => useFeed(open, undefined as never)).toThrow('its dependencies, got function and undefined');
  expect(() => useFeed(open() as never, [])).toThrow('got object and object');
  expect(() => useFeed(open, [], { keep: 0 })).toThrow('keep is 0');
  expect(() => useFeed(open, [], { keep: 5, reduce: () => 0 } as never)).toThrow('not both');
  expect(() => useStatus({ close: () => {} })).toThrow('expected the result of connect()');
});
