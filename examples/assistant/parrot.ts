/** Stands in for a model, so that the example needs no account: `npx tsx parrot.ts`. It repeats the question. */
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Message } from './model.ts';

createServer(async (request, response) => {
  const { messages = [] } = (await json(request).catch(() => ({}))) as { messages?: Message[] };
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  for (let count = 1; count <= 20 && !response.destroyed; count++)
    for (const word of `${count}. ${messages.at(-1)?.content}`.split(' ')) {
      response.write(`data: ${JSON.stringify({ choices: [{ delta: { content: `${word} ` } }] })}\n\n`);
      await sleep(150);
    }
  response.end('data: [DONE]\n\n');
}).listen(8100, 'localhost', () => console.log('The parrot listens.'));
