/** Waits for the real heartbeats of a WebSocket. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { entity } from '../../../src/index.ts';
import { openNodes } from '../../support/nodes.ts';
import { HELLO } from './connected.ts';

const Room = entity('room', (self) => {
  const people = self.presence<unknown>();
  return { people: () => people.enter(self.context.user), who: () => self.context.user };
});
const actors = { room: { actor: Room, methods: ['people', 'who'] } };

it('a silent page leaves the list of users', { tags: 'slow' }, async () => {
  const nodes = await openNodes();
  const node = await nodes.start({ entities: [Room], netTickTime: 8_000 });
  const server = createServer();
  serve(node, server, { actors, authorize: ({ url }) => url!.split('?')[1], allow: () => true });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`;
  const socket = new WebSocket(`${url}?Ben`);
  await once(socket, 'message');
  const page = connect<typeof actors>(`${url}?Ada`, { WebSocket });
  nodes.atEnd(() => page.close());
  expect(await page.room('tea').who()).toBe('Ada');
  socket.send(HELLO);
  socket.send(JSON.stringify(['call', 1, 'room', 'tea', 'people', []]));
  socket.on('message', (data) => String(data).includes('stream') && socket.send('["more",1,64]'));
  await once(socket, 'close');
  for await (const people of page.room('tea').people()) if (String(people) === 'Ada') break;
});
