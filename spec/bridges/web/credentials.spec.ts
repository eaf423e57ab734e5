import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { actor, startNode } from '../../../src/index.ts';

it('overlong credentials fail a call without a timeout, and shorter ones then connect', async () => {
  await using node = await startNode();
  const actors = {
    greeter: { actor: node.spawn(actor('greeter', () => ({ greet: () => 'hello' }))), methods: ['greet'] },
  };
  const server = createServer();
  serve(node, server, { actors, authorize: () => 'ada', allow: () => true });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const errors: string[] = [];
  let token = 'x'.repeat(6_143);
  const live = connect<typeof actors>(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`, {
    WebSocket,
    credentials: () => token,
    onError: (error) => errors.push(inspect(error)),
  });
  onTestFinished(() => {
    live.close();
    server.close();
  });
  await expect(live.greeter().greet()).rejects.toMatchObject({
    code: 'unauthorized',
    message: expect.stringContaining('have 6145 bytes. Send at most 6144'),
    mayHaveRun: false,
  });
  expect(errors).toEqual([expect.stringMatching(/^TypeError: connect: the credentials/)]);
  token = token.slice(1);
  expect(await live.greeter().greet()).toBe('hello');
});
