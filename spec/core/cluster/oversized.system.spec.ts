/** Messages that are within `limits.frameBytes`, and still too large for their receiver. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { heap } from '../../../src/core/platform/node/heap.ts';
import { ENTITIES } from '../../../src/durable/entity/host/protocol.ts';
import {
  actor,
  at,
  entity,
  hosts,
  memory,
  type NodeOptions,
  type Storage,
  tuple,
} from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import { history, useNodes } from '../../support/nodes.ts';
import { slowExcept } from '../../support/slow.ts';

const nodes = useNodes();

const methods = () => ({ count: (...values: unknown[]) => values.length });
const [Counter, Tally] = [actor('counter', methods), entity('tally', { state: {} }, methods)];
const objects = (count: number) => new Array(count).fill({ a: 1 });
const REFUSAL = /message of \d{7,} bytes.*heap of 64 MB.*--max-old-space-size/;
const PATIENT = { timeout: 60_000 };

async function connectToSmallHeap(options: NodeOptions) {
  const node = await nodes.start(options);
  const { env: _env, ...small } = nodes.options(options);
  const child = fork(compiled('spec/core/cluster/small-heap-program'), [JSON.stringify(small)], {
    execArgv: ['--max-old-space-size=64', '--max-semi-space-size=4'],
    stdio: 'ignore',
  });
  nodes.atEnd(() => child.kill());
  await once(child, 'message');
  await node.connect(small.name!);
  const counter = node.client(at(small.name!, 'counter'), PATIENT);
  return { node, name: small.name!, counter, events: history(node) };
}

slowExcept(describe, 0).each(['msgpack', 'etf'] as const)(
  'a node with a small heap and the payload %s',
  (payload) => {
    it('refuses a call that cannot fit, and then takes one that needs half of the heap', async () => {
      const { counter, events } = await connectToSmallHeap({ payload });
      await expect(counter.count(objects(2_200_000))).rejects.toThrow(REFUSAL);
      expect(await counter.count(objects(450_000))).toBe(450_000);
      expect(events).toEqual([]);
    });

    it('refuses a long list, text, map or object, but takes bytes', { tags: 'slow' }, async () => {
      const { counter } = await connectToSmallHeap({ payload });
      const map = new Map(Array.from({ length: 2_200_000 }, (_, key) => [key, 1]));
      const record = Object.fromEntries(Array.from({ length: 750_000 }, (_, key) => [`k${key}`, 1]));
      for (const value of [record, new Array(9_000_000).fill(1), '€'.padEnd(35_000_000), map])
        await expect(counter.count(value)).rejects.toThrow(REFUSAL);
      expect(await counter.count(Buffer.alloc(70_000_000, 255))).toBe(70_000_000);
    });

    it('takes a list that begins with an object whose keys would not fit', { tags: 'slow' }, async () => {
      const { counter } = await connectToSmallHeap({ payload });
      const byNumber = { ...new Array(1_800_000).fill(1) };
      expect(await counter.count([byNumber, ...objects(100)])).toBe(101);
    });

    it('survives such a cast, call of an entity, reply and spawn', { tags: 'slow' }, async () => {
      const { node, name, counter, events } = await connectToSmallHeap({ payload });
      const many = objects(2_200_000);
      node.spawn(
        actor('source', () => ({ get: () => many })),
        [],
        { name: 'source' },
      );
      node.cast(at(name, 'counter'), 'count', many);
      await expect(node.client(Tally('k'), PATIENT).count(many)).rejects.toThrow(REFUSAL);
      expect(await counter.fetch(node.name)).toMatch(REFUSAL);
      await expect(node.spawnOn(name, Counter, [many] as never)).rejects.toThrow(/--max-old-space-size/);
      expect(events).toEqual([]);
    });
  },
);

describe.each(['msgpack', 'etf'] as const)(
  'a node whose heap seems full, with the payload %s,',
  (payload) => {
    const LONG = 'a'.repeat(200_000);
    beforeEach(() => {
      const full = vi.spyOn(heap, 'watch').mockReturnValue({ hasRoom: () => false, stop: () => {} });
      return () => full.mockRestore();
    });

    it('takes the states of moving keys', async () => {
      const Note = entity('note', (self, _key: string, saved = '') => {
        let text = saved;
        self.onSave(() => text);
        const fill = () => {
          text = LONG;
        };
        return { fill, size: () => text.length, host: () => self.node };
      });
      const options = { payload, entities: [Note] };
      const first = await nodes.start(options);
      const notes = [...'abcdefghij'].map((key) => first.client(Note(key), PATIENT));
      for (const note of notes) await note.fill();
      const second = await nodes.start({ ...options, entityWeight: 100, discovery: hosts([first.name]) });
      await expect.poll(() => Promise.all(notes.map((note) => note.host())), PATIENT).toContain(second.name);
      for (const note of notes) expect(await note.size()).toBe(LONG.length);
    });

    it('takes the answer of an entity host, but not that of a key', async () => {
      const Note = entity('note', { state: { text: '' } }, (self) => ({
        fill: () => (self.state.text = LONG),
      }));
      // Only the host of a key reads a custom backend.
      const inner = memory();
      const storage: Storage = {
        open: inner.open.bind(inner),
        remove: inner.remove.bind(inner),
        due: inner.due.bind(inner),
        keys: inner.keys.bind(inner),
        save: inner.save.bind(inner),
      };
      const host = await nodes.start({ payload, entities: [Note], storage });
      const node = await nodes.start({ payload });
      await node.connect(host.name);
      await expect(node.client(Note('k')).fill()).rejects.toThrow('--max-old-space-size');
      const answer = await node.call(at(host.name, ENTITIES), 'peek', 'note', '"k"', false);
      expect(answer).toMatchObject({ envelope: { state: { text: LONG } } });
    });

    it('takes the groups and global names of another node', async () => {
      const [node, other] = [await nodes.start({ payload }), await nodes.start({ payload })];
      const [pid, name] = [other.spawn(Counter), tuple(LONG)];
      other.groups.join(name, pid);
      await other.global.register(name, pid);
      await node.connect(other.name);
      const known = () => [...node.groups.members(name), node.global.whereis(name)].map(String);
      await expect.poll(known, { timeout: 10_000 }).toEqual([String(pid), String(pid)]);
    });

    it('says that an actor or entity has refused a call', async () => {
      const host = await nodes.start({ payload, entities: [Tally], storage: memory() });
      const node = await nodes.start({ payload });
      await node.connect(host.name);
      for (const target of [node.client(Counter, host.spawn(Counter)), node.client(Tally('k'))])
        await expect(target.count(LONG)).rejects.toThrow(/refused it.*--max-old-space-size/);
    });
  },
);

it('a call or cast from another node is refused if it has more than 65,535 arguments', async () => {
  const [node, host] = [await nodes.start(), await nodes.start({ entities: [Tally], storage: memory() })];
  host.spawn(Counter, [], { name: 'counter' });
  await node.connect(host.name);
  const args = new Array(65_535).fill(0);
  const message = expect.stringMatching(/it has 65536 arguments. Pass at most 65535, or an array$/);
  for (const to of [at(host.name, 'counter'), Tally('k')]) {
    expect(await node.client(to).count(...args)).toBe(65_535);
    await expect(node.client(to).count(...args, 0)).rejects.toMatchObject({ message, mayHaveRun: false });
    node.cast(to, 'count', ...args, 0);
  }
  for (const name of ['counter', 'tally'])
    await nodes.logged(new RegExp(`${name}.* dropped a cast.*65536 arg`));
});
