import { getEventListeners, once } from 'node:events';
import promises, { scheduler } from 'node:timers/promises';
import { promisify } from 'node:util';
import { codeOf, collect, sleep } from '../tools.mjs';

export const programs = {
  'arguments reach the callback': () =>
    collect(2, (see) => {
      setImmediate(
        (...args) => {
          see(args);
          setTimeout((...args) => see(args), 1, 'c', 'd');
        },
        'a',
        'b',
      );
    }),
  'this is the timer': () =>
    Promise.all(
      [
        [setTimeout, clearTimeout],
        [setInterval, clearInterval],
        [setImmediate, clearImmediate],
      ].map(
        ([start, clear]) =>
          new Promise((resolve) => {
            const timer = start(function () {
              clear(timer);
              resolve(this === timer);
            }, 1);
          }),
      ),
    ),
  'a callback may be called onTick': () =>
    collect(3, (see) => {
      let calls = 0;
      const timer = setInterval(
        function onTick(value) {
          see(value);
          if (++calls === 3) clearInterval(timer);
        },
        1,
        'tea',
      );
    }),
  async 'refresh does not revive a cleared timer'() {
    let calls = 0;
    const timer = setTimeout(() => calls++, 1);
    clearTimeout(timer);
    timer.refresh();
    await sleep(5);
    return calls;
  },
  'refresh starts a timer that has fired again': () =>
    collect(3, (see) => {
      let calls = 0;
      const timer = setTimeout(() => {
        see(++calls);
        if (calls === 1) timer.refresh();
        if (calls === 2) setImmediate(() => timer.refresh());
      }, 1);
    }),
  'clearing a timer that has fired does not stop a refresh': () =>
    new Promise((resolve) => {
      let calls = 0;
      const timer = setTimeout(async () => {
        if (++calls > 1) return;
        await promises.setImmediate();
        clearTimeout(timer);
        timer.refresh();
        await sleep(5);
        resolve(calls);
      }, 1);
    }),
  async 'each way to clear a timer works'() {
    const fired = [];
    const ways = {
      number: (timer) => clearTimeout(+timer),
      string: (timer) => clearTimeout(`${timer}`),
      clearInterval,
      close: (timer) => timer.close(),
      dispose: (timer) => timer[Symbol.dispose](),
    };
    for (const [name, clear] of Object.entries(ways)) clear(setTimeout(() => fired.push(name), 1));
    setImmediate(() => fired.push('immediate'))[Symbol.dispose]();
    clearTimeout(setImmediate(() => fired.push('clearTimeout of an immediate')));
    for (const nothing of [undefined, null, 0, {}, 'tea']) clearTimeout(nothing);
    await sleep(5);
    return fired.sort();
  },
  async 'hasRef follows ref and unref'() {
    const [timer, immediate] = [setTimeout(() => {}, 1), setImmediate(() => {})];
    const both = () => [timer.hasRef(), immediate.hasRef()];
    const seen = [both()];
    seen.push([timer.unref() === timer, immediate.unref() === immediate], both());
    seen.push([timer.ref() === timer, immediate.ref() === immediate], both());
    await sleep(5);
    await promises.setImmediate();
    return [...seen, both()];
  },
  async 'timers have the members that packages read'() {
    const [timer, cleared] = [setTimeout(() => {}, 2), setInterval(() => {}, 3)];
    const read = (one) => [one.constructor.name, one._idleTimeout, one._repeat, one._destroyed];
    const before = [read(timer), read(cleared), setImmediate(() => {}).constructor.name];
    clearInterval(cleared);
    await sleep(5);
    return [before, read(timer), read(cleared)];
  },
  'odd delays count as 1 ms': () =>
    collect(6, (see) => {
      for (const ms of [0, -5, undefined, '1', 1.9]) setTimeout(() => see(`${ms}`), ms);
      setTimeout(see, 5, 'last');
    }),
  'invalid arguments are refused': () =>
    Promise.all(
      [
        () => setTimeout('code', 1),
        () => setInterval(undefined, 1),
        () => setImmediate(null),
        () => setTimeout(() => {}, 1n),
        () => queueMicrotask(1),
        ...['500', -1, 1.5, Number.NaN, 2 ** 32, undefined].map((ms) => () => AbortSignal.timeout(ms)),
      ].map(codeOf),
    ),
  'timers/promises refuses invalid arguments': () =>
    Promise.all(
      [null, 'tea', { signal: {} }, { ref: 1 }]
        .flatMap((options) => [
          () => promises.setTimeout(1, 0, options),
          () => promises.setImmediate(0, options),
          () => promises.setInterval(1, 0, options).next(),
        ])
        .concat(
          () => promises.setTimeout('1'),
          () => scheduler.wait('1'),
        )
        .map(codeOf),
    ),
  async 'a signal aborts timers/promises'() {
    const controller = new AbortController();
    const { signal } = controller;
    const start = () =>
      [
        promises.setTimeout(60_000, 0, { signal }),
        promises.setImmediate(0, { signal }),
        promises.setInterval(60_000, 0, { signal }).next(),
        scheduler.wait(60_000, { signal }),
      ].map((promise) => promise.catch(({ name, code, cause, message }) => [name, code, cause, message]));
    const before = start();
    controller.abort('why');
    return Promise.all([...before, ...start()]);
  },
  async 'timers/promises leaves no listener at a signal'() {
    const { signal } = new AbortController();
    await promises.setTimeout(1, 0, { signal });
    await promises.setImmediate(0, { signal });
    for await (const _ of promises.setInterval(1, 0, { signal })) break;
    return getEventListeners(signal, 'abort').length;
  },
  async 'an interval of timers/promises keeps the ticks that a slow loop misses'() {
    const ticks = promises.setInterval(1, 'tick');
    await ticks.next();
    await sleep(3);
    const first = await Promise.race([ticks.next(), promises.setImmediate('late')]);
    await ticks.return();
    return first;
  },
  'promisified timers pass values on': () =>
    Promise.all([
      promisify(setTimeout)(1, 'a'),
      promisify(setImmediate)('b'),
      scheduler.yield(),
      scheduler.wait(1),
    ]),
  async 'AbortSignal.timeout aborts with a TimeoutError'() {
    const signal = AbortSignal.any([AbortSignal.timeout(2), new AbortController().signal]);
    const before = signal.aborted;
    await Promise.all([once(signal, 'abort'), sleep(5)]);
    return [before, signal.reason.name, signal.reason.message, signal.reason instanceof DOMException];
  },
  'timer functions keep their names and lengths': () =>
    [setTimeout, clearTimeout, clearInterval, clearImmediate, process.hrtime, Date.now].map((fn) => [
      fn.name,
      fn.length,
    ]),
};
