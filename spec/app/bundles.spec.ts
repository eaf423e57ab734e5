/** Real nodes in a program with several copies of the package, as in Next.js. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/bridges/browser/index.ts';
import * as web from '../../src/bridges/web/index.ts';
import * as beamish from '../../src/index.ts';
import { Nodes } from '../support/nodes.ts';
import { freePort } from '../support/ports.ts';

vi.resetModules();
const first = { ...beamish, ...web };
const second = {
  ...(await import('../../src/index.ts')),
  ...(await import('../../src/bridges/web/index.ts')),
};

let nodes: Nodes;
let folder: string;
beforeEach(async () => {
  nodes = await Nodes.open();
  folder = mkdtempSync(join(tmpdir(), 'beamish-app-'));
});
afterEach(async () => {
  await nodes.close();
  rmSync(folder, { recursive: true });
});

const warnings = () =>
  nodes.log.filter(({ level }) => level === 'warn' || level === 'error').map(({ message }) => message);

it('a browser loses nothing when another copy gives the node its entities and serves it', async () => {
  const [port, options] = [await freePort(), nodes.options()];
  let hold = (): Promise<unknown> => Promise.resolve();
  const load = ({ appNode, entity, files, serve, ReplyError }: typeof first, step: number) => {
    const Counter = entity('counter', { state: { count: 0 } }, (self) => {
      const added = self.feed<number>('added');
      return {
        async add() {
          await hold();
          added.push(step);
          self.state.count += step;
          return self.state.count;
        },
        added: () => added.since(),
        refuse: () => Promise.reject(new ReplyError('members only')),
      };
    });
    const actors = { counter: { actor: Counter, methods: ['add', 'added', 'refuse'] } };
    const getNode = appNode({ ...options, entities: [Counter], storage: files(folder) }, async (node) => {
      const server = createServer();
      serve(node, server, { actors, authorize: () => 'ada', allow: () => true });
      await once(server.listen(port, '127.0.0.1'), 'listening');
      return () => once(server.close(), 'close');
    });
    return { Counter, actors, getNode };
  };
  const old = load(first, 1);
  const node = await old.getNode();
  const live = connect<typeof old.actors>(`ws://127.0.0.1:${port}/live`, { WebSocket });
  nodes.atEnd(() => node.stop());
  nodes.atEnd(() => live.close());
  const counter = live.counter('a');
  const added = (await counter.added())[Symbol.asyncIterator]();
  const edited = new Promise<typeof old>((resolve) => {
    hold = async () => {
      hold = () => Promise.resolve();
      resolve(load(second, 10));
      await new Promise((next) => setImmediate(next));
      await old.getNode();
    };
  });
  expect(await counter.add()).toBe(1);
  const { Counter, getNode } = await edited;
  expect(await getNode()).toBe(node);
  expect(await node.call(Counter('a'), 'add')).toBe(11);
  expect([(await added.next()).value, (await added.next()).value]).toEqual([1, 10]);
  expect(await live.counter('a', { idempotencyKey: 'one' }).add()).toBe(21);
  expect(await live.counter('a', { idempotencyKey: 'one' }).add()).toBe(21);
  await expect(counter.refuse()).rejects.toMatchObject({ code: 'ReplyError', message: 'members only' });
  await expect(node.call(Counter('a'), 'refuse')).rejects.toBeInstanceOf(second.ReplyError);
  expect(new first.TaskCancelledError('a')).toBeInstanceOf(second.TaskCancelledError);
  expect(warnings()).toEqual([]);
});

const counterFrom = ({ entity, files, startNode }: typeof first, name = 'counter') => {
  const Counter = entity(name, { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));
  return startNode(nodes.options({ entities: [Counter], storage: files(folder) })).then((node) => {
    nodes.atEnd(() => node.stop());
    return { node, add: (key: string) => node.call(Counter(key), 'add') };
  });
};

it('a second node on the same storage gets one warning that names appNode()', async () => {
  await (await counterFrom(first)).add('a');
  const { add } = await counterFrom(second);
  await add('a');
  await add('b');
  expect(warnings()).toEqual([expect.stringMatching(/counter on .* appNode\(\)/)]);
  expect(nodes.log).toContainEqual(expect.objectContaining({ code: 'CALLS_ANSWERED_BY_EARLIER_NODE' }));
});

it('nodes of one cluster, with other entities, or one after the other get no such warning', async () => {
  const stopped = await counterFrom(first);
  await stopped.add('a');
  await stopped.node.stop();
  const [one, two, other] = [
    await counterFrom(first),
    await counterFrom(second),
    await counterFrom(first, 'other'),
  ];
  await one.node.connect(two.node.name);
  await Promise.all([one.add('a'), two.add('b'), other.add('a')]);
  expect(warnings().filter((line) => line.includes('appNode'))).toEqual([]);
});

it('a node that has yet to connect causes no such warning, and neither does a mesh that is forming', {
  tags: 'slow',
}, async () => {
  const [one, two] = [await counterFrom(first), await counterFrom(first)];
  await one.node.connect(two.node.name);
  const late = await counterFrom(second);
  await Promise.all(['a', 'b', 'c', 'd'].map(one.add));
  await late.node.connect(two.node.name);
  await Promise.all(['e', 'f', 'g', 'h'].map(late.add));
  expect(warnings().filter((line) => line.includes('appNode'))).toEqual([]);
});

it('a stop while a browser reads logs nothing', async () => {
  const { entity, files, serve, startNode } = first;
  const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
    count: () => self.latest((state) => state.count),
  }));
  const node = await startNode(nodes.options({ entities: [Counter], storage: files(folder) }));
  const [port, server, actors] = [
    await freePort(),
    createServer(),
    { counter: { actor: Counter, methods: ['count'] } },
  ];
  serve(node, server, { actors, authorize: () => 'ada', allow: () => true });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const live = connect<typeof actors>(`ws://127.0.0.1:${port}/live`, { WebSocket });
  await live.counter('a').count()[Symbol.asyncIterator]().next();
  await node.stop();
  live.close();
  await once(server.close(), 'close');
  expect(warnings()).toEqual([]);
});
