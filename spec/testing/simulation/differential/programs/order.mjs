import { pbkdf2 } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import promises from 'node:timers/promises';
import { collect, listen } from '../tools.mjs';

const queuesAfter = (start) =>
  collect(4, (see) =>
    start(() => {
      Promise.resolve().then(() => {
        see('promise');
        process.nextTick(see, 'tick of the promise');
      });
      queueMicrotask(() => see('microtask'));
      process.nextTick(see, 'tick');
    }),
  );

export const programs = {
  'ticks come before promises after a timer': () => queuesAfter((fn) => setTimeout(fn, 1)),
  'ticks come before promises after an immediate': () => queuesAfter(setImmediate),
  'ticks come before promises after a file operation': () => queuesAfter((fn) => fs.stat('.', fn)),
  'ticks come before promises after a key derivation': () =>
    queuesAfter((fn) => pbkdf2('a', 'b', 1, 8, 'sha1', fn)),
  async 'ticks come before promises after data of a socket'() {
    const port = await listen(net.createServer((peer) => peer.end('t')));
    return queuesAfter((fn) => net.connect(port, '127.0.0.1').once('data', fn));
  },
  'promises come before ticks after a promise': () => queuesAfter((fn) => promises.setTimeout(1).then(fn)),
  'ticks and promises run between two timers': () =>
    collect(6, (see) => {
      for (const name of ['a', 'b'])
        setTimeout(() => {
          see(name);
          Promise.resolve(`promise ${name}`).then(see);
          process.nextTick(see, `tick ${name}`);
        }, 1);
    }),
  'a long chain of ticks and promises ends before the next immediate': () =>
    collect(2, (see) => {
      setImmediate(async () => {
        for (let n = 0; n < 100; n++) await new Promise(process.nextTick);
        see('chain');
      });
      setImmediate(see, 'immediate');
    }),
  'an immediate comes before a timer after I/O': () =>
    collect(2, (see) =>
      fs.stat('.', () => {
        setTimeout(see, 0, 'timer');
        setImmediate(see, 'immediate');
      }),
    ),
  'an immediate of an immediate waits for the next turn': () =>
    collect(3, (see) => {
      setImmediate(() => {
        see('a');
        setImmediate(see, 'c');
      });
      setImmediate(see, 'b');
    }),
  async 'a timer ends a loop of immediates'() {
    let isDone = false;
    setTimeout(() => {
      isDone = true;
    }, 3);
    while (!isDone) await promises.setImmediate();
    return isDone;
  },
  async 'the clock moves in a loop of immediates'() {
    const end = Date.now() + 3;
    while (Date.now() < end) await promises.setImmediate();
    return 'ended';
  },
  async 'data of a socket ends a loop of immediates'() {
    const socket = net.connect(await listen(net.createServer((peer) => peer.end('t'))), '127.0.0.1');
    let data;
    once(socket, 'data').then((chunks) => {
      data = `${chunks}`;
    });
    while (data === undefined) await promises.setImmediate();
    return data;
  },
  async 'a timer ends a loop of file operations'() {
    let isDone = false;
    setTimeout(() => {
      isDone = true;
    }, 1);
    while (!isDone) await fs.promises.stat('.');
    return isDone;
  },
};
