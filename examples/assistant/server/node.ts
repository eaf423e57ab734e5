/** The app's node, and the WebSocket server through which browsers reach its conversations. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { appNode, local } from 'beamish';
import { serve } from 'beamish/web';
import { z } from 'zod';
import { conversationWith } from './conversation.ts';
import { model } from './model.ts';
import { isId, LIVE_PORT, ORIGIN } from './settings.ts';
import { tools } from './tools.ts';

const Conversation = conversationWith(model, tools);

export const actors = {
  conversation: {
    actor: Conversation,
    methods: {
      ask: [z.custom<string>(isId, 'A question needs a new id.'), z.string('Write a question.')],
      decide: [z.string(), z.boolean()],
      stop: [],
      count: [],
      messages: [z.int().nonnegative()],
      answer: [],
    },
  },
} as const;

export const getNode = appNode(
  { entities: [Conversation], storage: local('conversations') },
  async (node) => {
    const server = createServer((_request, response) => response.writeHead(404).end());
    await once(server.listen(LIVE_PORT, 'localhost'), 'listening');
    serve(node, server, {
      actors,
      // This is no login: any script can send this header. All visitors are one user, and share its limits.
      authorize: ({ headers }) => headers.origin === ORIGIN && { id: 'guest' },
      // Whoever knows the random id of a conversation may use it. With a login, check its owner here.
      allow: (_user, _actor, key) => isId(key),
      origins: [ORIGIN],
      limits: { callsPerSecond: 20 },
    });
    return () => server.close();
  },
);
