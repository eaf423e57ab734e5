/** A wrong argument of one browser fails its call, and other users of the same key notice nothing. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { createMachine } from 'xstate';
import { connect } from '../../../src/bridges/browser/index.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import {
  type AnyEntity,
  actor,
  entity,
  FencedError,
  memory,
  type NodeOptions,
  ReplyError,
  singleton,
  statechart,
} from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { useNodes } from '../../support/nodes.ts';

const nodes = useNodes();

function game() {
  let score = 0;
  const events = new EventTarget();
  return {
    hit: () => {
      events.dispatchEvent(new Event('hit'));
      return ++score;
    },
    async *nextScore() {
      const hit = once(events, 'hit');
      yield score;
      await hit;
      yield score;
    },
    rename: (name: string) => name.trim(),
    renameLater: async (name: string) => (await name).trim(),
    async *names(name: string) {
      yield 'first';
      yield name.trim();
    },
    refuse: () => Promise.reject(new ReplyError('full', { data: 2 })),
  };
}
const Game = entity('game', game, { onThrow: 'reply' });
const NULL = null as never;

it.each<[string, AnyEntity, NodeOptions | undefined]>([
  ['an entity with onThrow', Game, undefined],
  ['an entity with onThrow on another node', Game, {}],
  ["an entity with onThrow behind Erlang's format", Game, { payload: 'etf' }],
  ['a singleton with onThrow', singleton('game', game).with({ onThrow: 'reply' }), undefined],
  ['an entity with state', entity('game', { state: {}, storage: memory() }, game), undefined],
])('in %s, a wrong argument fails one call, and its text goes to the log', async (title, served, remote) => {
  const host = await nodes.start({ ...remote, entities: [served] });
  const web = remote === undefined ? host : await nodes.start(remote);
  if (web !== host) await web.connect(host.name);
  const server = createServer();
  serve(web, server, {
    actors: {
      game: {
        actor: served as typeof Game,
        methods: ['hit', 'nextScore', 'rename', 'renameLater', 'names', 'refuse'],
      },
    },
    authorize: () => true,
    allow: () => true,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  const open = () => {
    const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`;
    const live = connect<{ game: typeof Game }>(url, { WebSocket });
    nodes.atEnd(() => live.close());
    return live.game(title.includes('singleton') ? (undefined as never) : 'final');
  };
  const [ada, ben] = [open(), open()];
  await ben.hit();
  const scores = await ben.nextScore();
  expect((await scores.next()).value).toBe(1);

  const hidden = (method: string) => ({
    code: 'ExitError',
    message: `the call of game.${method} failed: the log of the server says why`,
  });
  await expect(ada.rename(NULL)).rejects.toMatchObject(hidden('rename'));
  await nodes.logged(/game\.rename\b.*reading 'trim'/s);
  await expect(ada.renameLater(NULL)).rejects.toMatchObject(hidden('renameLater'));
  const names = await ada.names(NULL);
  expect((await names.next()).value).toBe('first');
  await expect(names.next()).rejects.toMatchObject(hidden('names'));
  await expect(ada.refuse()).rejects.toMatchObject({ code: 'ReplyError', message: 'full', data: 2 });

  expect([await ben.hit(), (await scores.next()).value]).toEqual([2, 2]);
});

it('a caller on a node gets a ReplyError with the cause, and the error of a cast is logged', async () => {
  const node = await nodes.start({ entities: [Game] });
  await node.call(Game('a'), 'hit');
  await expect(node.call(Game('a'), 'rename', NULL)).rejects.toMatchObject({
    code: 'ReplyError',
    cause: expect.any(TypeError),
  });
  node.cast(Game('a'), 'rename', NULL);
  node.cast(Game('a'), 'renameLater', NULL);
  expect(await node.call(Game('a'), 'hit')).toBe(2);
  expect(nodes.log.filter(({ message }) => message.includes("reading 'trim'"))).toHaveLength(2);
});

it('without the option, a wrong argument ends the process', async () => {
  const node = await nodes.start({ entities: [Game.with({ onThrow: 'exit' })] });
  await node.call(Game('a'), 'hit');
  await expect(node.call(Game('a'), 'rename', NULL)).rejects.toMatchObject({ code: 'ExitError' });
  expect(await node.call(Game('a'), 'hit')).toBe(1);
});

it('self.exit() and a fenced save still end the process, and a failed alarm rings again', async () => {
  await using cluster = new SimCluster();
  const disk = memory();
  let [starts, rings, isFenced] = [0, 0, false];
  const save: typeof disk.save = (...args) =>
    isFenced ? Promise.reject(new FencedError('door/a')) : disk.save(...args);
  const Door = entity('door', { onThrow: 'reply', storage: { ...disk, save } }, (self) => {
    const start = ++starts;
    let saves = 0;
    self.onSave(() => saves++);
    self.onAlarm(() => {
      if (++rings === 1) throw new Error('stuck');
    });
    return {
      start: () => start,
      exit: () => self.exit('done'),
      save: () => self.save(),
      wake: () => self.alarm({ in: 1_000 }),
    };
  });
  const door = (await cluster.start('a@a.sim', { entities: [Door] })).client(Door('a'));
  await expect(cluster.run(door.exit())).rejects.toMatchObject({ code: 'ExitError' });
  expect(await cluster.run(door.start())).toBe(2);
  isFenced = true;
  await expect(cluster.run(door.save())).rejects.toMatchObject({ code: 'ExitError' });
  isFenced = false;
  expect(await cluster.run(door.start())).toBe(3);
  await cluster.run(door.wake());
  await cluster.advance(60_000);
  expect(rings).toBe(2);
});

it.each<[string, () => unknown]>([
  ['one of exit, reply', () => entity('a', game, { onThrow: 'ignore' as never })],
  ['always fails only its own call', () => entity('a', { state: {} }, game).with({ onThrow: 'reply' })],
  ['its own option', () => entity('a', actor('a', game), { onThrow: 'reply' })],
  ['stops a statechart', () => entity('a', statechart('a', createMachine({})), { onThrow: 'reply' })],
])('onThrow is refused where it cannot hold: %s', (why, define) => {
  expect(define).toThrow(new RegExp(`^onThrow: .*${why}`));
});
