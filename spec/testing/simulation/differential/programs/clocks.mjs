import { performance as imported, PerformanceObserver } from 'node:perf_hooks';
import { codeOf, sleep } from '../tools.mjs';

/** The simulated date is years from the real one, and a loaded machine is less than a minute late. */
const isNear = (a, b) => Math.abs(a - b) < 60_000;
const dateMs = (date = new Date()) => date.getTime();

export const programs = {
  'all ways to read the date agree': () =>
    [
      dateMs(),
      Date.parse(Date()),
      performance.timeOrigin + performance.now(),
      imported.timeOrigin + imported.now(),
      performance.toJSON().timeOrigin + performance.now(),
    ].map((ms) => isNear(ms, Date.now())),
  async 'all clocks move with a timer'() {
    const read = () => [
      Date.now(),
      performance.now(),
      process.uptime() * 1e3,
      Number(process.hrtime.bigint()) / 1e6,
    ];
    const before = read();
    await sleep(20);
    return read().map((ms, at) => ms - before[at] >= 15);
  },
  async 'hrtime subtracts an earlier time'() {
    const since = process.hrtime();
    await sleep(5);
    const [seconds, ns] = process.hrtime(since);
    return [
      seconds * 1e9 + ns >= 3e6,
      ns < 1e9,
      await codeOf(() => process.hrtime(1)),
      await codeOf(() => process.hrtime([1])),
    ];
  },
  async 'marks and measures use the clock'() {
    const before = performance.now();
    const mark = performance.mark('begin');
    await sleep(20);
    performance.mark('end');
    const measures = [
      performance.measure('marks', 'begin', 'end'),
      performance.measure('until now', 'begin'),
      performance.measure('options', { start: 'begin', detail: 'tea' }),
      performance.measure('all'),
    ];
    const now = performance.now();
    return [
      mark.startTime >= before && mark.startTime <= now,
      ...measures.map(({ startTime, duration, detail }) => [
        duration >= 15,
        startTime + duration <= now + 0.01,
        detail,
      ]),
      performance.measure('given', { start: 5, duration: 2 }).duration,
      performance.mark('given', { startTime: 7 }).startTime,
      await codeOf(() => performance.measure('wrong', 'no such mark')),
    ];
  },
  'an observer sees a mark': () =>
    new Promise((resolve) => {
      new PerformanceObserver((list, observer) => {
        observer.disconnect();
        resolve(list.getEntries().map(({ name }) => name));
      }).observe({ entryTypes: ['mark'] });
      performance.mark('seen');
    }),
  'Date can be extended'() {
    class Stamp extends Date {}
    const stamp = new Stamp();
    return [
      stamp instanceof Stamp,
      stamp instanceof Date,
      stamp.constructor === Stamp,
      isNear(+stamp, Date.now()),
      isNear(Stamp.now(), Date.now()),
      +new Stamp(5),
    ];
  },
  'Date is the constructor of dates': () => [
    Date.prototype.constructor === Date,
    new Date(0).constructor === Date,
    structuredClone(new Date(0)) instanceof Date,
    Date.name,
    Date.length,
    Object.getOwnPropertyDescriptor(Date, 'now').value === Date.now,
    Object.keys(Date),
    Object.keys(Date.prototype),
    `${new Date(undefined)}`,
    Date.UTC(2000, 0),
  ],
  'the old polyfill of Date.now changes nothing'() {
    Date.now = Date.now || (() => dateMs());
    return isNear(Date.now(), dateMs());
  },
  'Date.now can be wrapped and restored'() {
    const { now } = Date;
    Date.now = () => now() + 1e9;
    const wrapped = [isNear(Date.now(), now() + 1e9), isNear(dateMs(), now())];
    Date.now = now;
    return [...wrapped, isNear(Date.now(), dateMs())];
  },
  'Intl formats the present'() {
    const format = new Intl.DateTimeFormat('en', { year: 'numeric', timeZone: 'UTC' });
    const year = `${new Date().getUTCFullYear()}`;
    return [
      format.format() === year,
      format.formatToParts()[0].value === year,
      format.format(null),
      new Set([format.format, format.format]).size,
    ];
  },
  'a file and an event carry the present time': () => [
    isNear(new File([], 'a').lastModified, Date.now()),
    new Event('a').timeStamp <= performance.now(),
    new PerformanceMark('a').startTime <= performance.now(),
  ],
  'computation takes time'() {
    const since = performance.now();
    for (let n = 0; n < 5_000 && performance.now() === since; n++);
    return performance.now() > since;
  },
};
