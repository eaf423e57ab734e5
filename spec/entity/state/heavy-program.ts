/**
 * Run by `heavy-keys.deep.spec.ts`. It makes the given calls to one key, each up to so many times or until it
 * fails, and prints the last answers.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { entity, local, startNode } from '../../../src/index.ts';
import { postgres } from '../../../src/storage/postgres/index.ts';

const [place, key, calls] = process.argv.slice(2) as [string, string, string];
/** 500 KB of heap, which no other string shares. */
const text = () => Buffer.from(`It’s ${'long '.repeat(50_000)}`).toString();
const products = (length: number) =>
  Array.from({ length }, (_, id) => ({ id, name: `No. ${id}`, tags: ['a'] }));

const Absent = entity('absent', { state: {} }, () => ({ take: (_text: string) => {} }));
const Heavy = entity('heavy', { state: { items: [] as unknown[] } }, (self) => {
  const feed = self.feed('messages');
  const collect = self.task('collect', async ({ step }, count: number, isPlain: boolean) => {
    const all: unknown[] = [];
    while (all.length < count) all.push(await step('fetch', () => (isPlain ? text() : products(10_000))));
  });
  const wait = self.task('wait', ({ until }, _text: string) => until('never', () => false), {
    overlap: 'queue',
  });
  return {
    addItems(count: number) {
      for (const product of products(count)) self.state.items.push(product);
    },
    addText: () => void self.state.items.push(text()),
    shrink: () => void self.state.items.pop(),
    count: () => self.state.items.length,
    say: () => feed.push(text()),
    events: () => feed.since(),
    readAll: async () => (await feed.read()).length,
    collect: (count: number, isPlain: boolean) => collect.start(count, isPlain),
    status: () => collect.error ?? collect.status,
    cancel: () => collect.cancel(),
    queue: () => wait.start(text()),
    send: () => self.outbox(Absent('x')).take(text()),
    remove: () => self.remove(),
  };
});

const storage = place.startsWith('postgres') ? postgres(place) : local(place);
const options = { name: 'heavy@127.0.0.1', cookie: 'heavy', epmd: { mode: 'off' }, log: 'silent' } as const;
const node = await startNode({ ...options, entities: [Heavy], storage });
const client = node.client(Heavy(key), { timeout: 120_000 });
const own = {
  async events(count: number) {
    let read = 0;
    for await (const _ of client.events()) if (++read === count) break;
    return read;
  },
  async status() {
    while ((await client.status()) === 'running') await sleep(100);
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
