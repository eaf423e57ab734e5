/**
 * Run by `heavy-keys.deep.spec.ts`. It makes the given calls to one key, each up to so many times or until it
 * fails, and prints the last answers. A further argument is the file of an earlier release.
 */
import { hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import * as database from '../../../../src/durable/storage/backends/postgres/index.ts';
import * as current from '../../../../src/index.ts';

const [place, key, calls, release] = process.argv.slice(2) as [string, string, string, string?];
const { entity, local, postgres, startNode }: typeof current & typeof database =
  release === undefined ? { ...current, ...database } : await import(pathToFileURL(release).href);
let texts = 0;
/** 500 KB of heap, which no other string shares. */
const text = () => Buffer.from(`${++texts}: It’s ${'long '.repeat(50_000)}`).toString();
const products = (length: number) =>
  Array.from({ length }, (_, id) => ({ id, name: `No. ${id}`, tags: ['a'] }));

const Absent = entity('absent', { state: {} }, () => ({ take: (_text: string) => {} }));
const Child = entity('child', { state: {} }, (self) => {
  const answer = () => Array.from({ length: 4 }, text);
  const fetch = self.task('fetch', async () => answer());
  return { answer, run: () => fetch.run() };
});
const state = { items: [] as unknown[], isOpen: false, done: [] as number[] };
const Heavy = entity('heavy', { state }, (self) => {
  const feed = self.feed('messages');
  const collect = self.task('collect', async ({ step }, count: number, isPlain: boolean) => {
    const all: unknown[] = [];
    while (all.length < count) all.push(await step('fetch', () => (isPlain ? text() : products(10_000))));
  });
  const load = self.task('load', async ({ step, call }, count: number, how: 'step' | 'run' | 'answer') => {
    const fetch = (_: unknown, at: number) => call('fetch', Child(`${key}/${at}`))[how]();
    const all = await (how !== 'step'
      ? Promise.all(Array.from({ length: count }, fetch))
      : step('fetch', () => products(count)));
    const { length } = all;
    await step('report', () => length);
  });
  const wait = self.task(
    'wait',
    async ({ until, update }, text: string) => {
      await until('open', ({ isOpen }) => isOpen);
      update('note', ({ done }) => void done.push(Number.parseInt(text, 10)));
    },
    { overlap: 'queue' },
  );
  const last = () => (load.status === 'idle' ? collect : load);
  return {
    addItems(count: number) {
      for (const product of products(count)) self.state.items.push(product);
    },
    addText: () => void self.state.items.push(text()),
    shrink: () => void self.state.items.pop(),
    clear: () => void self.state.items.splice(0),
    hash: () => hash('sha256', JSON.stringify(self.state.items)),
    count: () => self.state.items.length,
    say: () => feed.push(text()),
    events: () => feed.since(),
    readAll: async () => (await feed.read()).length,
    collect: (count: number, isPlain: boolean) => collect.start(count, isPlain),
    load: (count: number, how: 'step' | 'run' | 'answer') => load.start(count, how),
    status: () => last().error ?? last().status,
    cancel: () => last().cancel(),
    open: () => void Object.assign(self.state, { isOpen: true }),
    done: () => self.state.done,
    queue: () => wait.start(text()),
    send: () => self.outbox(Absent('x')).take(text()),
    remove: () => self.remove(),
  };
});

const storage = place.startsWith('postgres') ? postgres(place) : local(place);
const options = { name: 'heavy@127.0.0.1', cookie: 'heavy', epmd: { mode: 'off' }, log: 'silent' } as const;
const node = await startNode({ ...options, entities: [Heavy, Child], storage });
const client = node.client(Heavy(key), { timeout: 120_000 });
const own = {
  async events(count: number) {
    let read = 0;
    for await (const event of client.events())
      if (!(event as string).startsWith(`${read + 1}: `) || ++read === count) break;
    return read;
  },
  async done(count: number) {
    while ((await client.done()).length < count) await sleep(100);
    return await client.done();
  },
  async status() {
    while (['running', 'waiting'].includes(await client.status())) await sleep(100);
    return await client.status();
  },
};
const answers: unknown[] = [];
for (const [times, method, ...args] of JSON.parse(calls)) {
  let answer: unknown;
  try {
    for (let at = 0; at < times; at += 1) answer = await (own[method] ?? client[method])(...args);
  } catch (error) {
    answer = error.message;
  }
  answers.push(answer ?? 'ok');
}
await node.stop();
console.log(JSON.stringify(answers));
process.exit(0);
