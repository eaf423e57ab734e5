import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { pbkdf2, randomBytes } from 'node:crypto';
import { lookup } from 'node:dns';
import { stat } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import { gzip } from 'node:zlib';
import { listen, sleep } from '../tools.mjs';

const storage = new AsyncLocalStorage();
const storeIn = (start) =>
  new Promise((resolve) => storage.run('tea', () => start(() => resolve(storage.getStore()))));

export const programs = {
  'a store reaches timers and ticks': () =>
    Promise.all([(fn) => setTimeout(fn, 1), setImmediate, process.nextTick, queueMicrotask].map(storeIn)),
  'a store reaches callbacks of the thread pool': () =>
    Promise.all([
      storeIn((fn) => stat('.', fn)),
      storeIn((fn) => gzip('tea', fn)),
      storeIn((fn) => pbkdf2('a', 'b', 1, 8, 'sha1', fn)),
      storeIn((fn) => randomBytes(8, fn)),
      storeIn((fn) => lookup('localhost', fn)),
    ]),
  async 'a store reaches the events of a socket'() {
    const port = await listen(net.createServer((peer) => peer.end('tea')));
    return Promise.all(
      ['connect', 'data'].map((event) => storeIn((fn) => net.connect(port, '127.0.0.1').once(event, fn))),
    );
  },
  async 'the store of a client does not reach its server'() {
    const port = await listen(http.createServer((_, response) => response.end(`${storage.getStore()}`)));
    return storage.run('tea', async () => [
      await (await fetch(`http://127.0.0.1:${port}`)).text(),
      storage.getStore(),
    ]);
  },
  'concurrent stores stay apart': () =>
    Promise.all([3, 1, 2].map((ms) => storage.run(ms, () => sleep(ms).then(() => storage.getStore())))),
  'a bound function keeps its store'() {
    const bound = storage.run('tea', () => AsyncResource.bind(() => storage.getStore()));
    return storage.run('milk', () => [bound(), storage.exit(() => storage.getStore())]);
  },
};
