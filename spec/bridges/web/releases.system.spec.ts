/** Pages stay open during a deploy, so the client and the server each work with those of the previous release. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { entity, memory, startNode } from '../../../src/index.ts';
import { EarlierRelease, LAST_RELEASE, needsCommit } from '../../support/releases/earlier.ts';

const present = { connect, entity, memory, serve, startNode };

describe(`beside ${LAST_RELEASE}`, needsCommit(LAST_RELEASE), () => {
  let built: EarlierRelease;
  let previous: typeof present;
  beforeAll(async () => {
    built = await EarlierRelease.build(LAST_RELEASE, ['browser', 'web']);
    previous = await built.load();
  });
  afterAll(() => built.remove());

  it.each(['client', 'server'])(
    'calls with retry, feeds and lists of users outlast a lost connection with its %s',
    async (side) => {
      const [client, web] = side === 'client' ? [previous, present] : [present, previous];
      const sockets: Socket[] = [];
      const Room = web.entity('room', { state: { count: 0 } }, (self) => {
        const feed = self.feed<unknown>('events');
        const people = self.presence<unknown>();
        return {
          say: (event: unknown) => {
            if (event === 'cut') sockets[0]!.destroy();
            feed.push(event);
            return ++self.state.count;
          },
          lost() {
            if (++self.state.count === 4) sockets[1]!.destroy();
            return feed.since();
          },
          events: () => feed.since(),
          people: () => people.enter(self.context.user),
        };
      });
      const node = await web.startNode({
        name: 'web@127.0.0.1',
        cookie: 'tea',
        epmd: { mode: 'off' },
        listen: { host: '127.0.0.1' },
        log: 'silent',
        entities: [Room],
        storage: web.memory(),
      });
      onTestFinished(() => node.stop());
      const server = createServer().on('connection', (socket) => sockets.push(socket));
      const actors = { room: { actor: Room, methods: ['say', 'lost', 'events', 'people'] } };
      web.serve(node, server, { actors, authorize: () => 'ada', allow: () => true });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void server.close());
      const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`;
      const live = client.connect<typeof actors>(url, { WebSocket });
      onTestFinished(() => live.close());

      const room = live.room('tea', { retry: true });
      const events = await room.events();
      const said = ['tea', 'cut', { file: new Uint8Array(40_000).fill(7) }];
      for (const [at, event] of said.entries()) {
        expect(await room.say(event)).toBe(at + 1);
        expect((await events.next()).value).toEqual(event);
      }
      expect((await (await room.people()).next()).value).toEqual(['ada']);
      expect(sockets).toHaveLength(2);

      const loop = live.room('tea').lost()[Symbol.asyncIterator]();
      const message = side === 'client' ? 'Reload the page' : 'the connection was lost';
      await expect(loop.next()).rejects.toMatchObject({
        mayHaveRun: true,
        message: expect.stringContaining(message),
      });
      expect(await room.say('last')).toBe(5);
    },
  );
});
