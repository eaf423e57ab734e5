/**
 * Stands in for a model, so that the example needs no account: `npx tsx parrot.ts`. It repeats the question.
 * If that has the word "mail", it calls the tool.
 */
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Message } from './model.ts';

createServer(async (request, response) => {
  const { messages = [] } = (await json(request).catch(() => ({}))) as { messages?: Message[] };
  const { role, content = '' } = messages.at(-1) ?? {};
  const send = (delta: object) => response.write(`data: ${JSON.stringify({ choices: [{ delta }] })}\n\n`);
  const say = async (text: string) => {
    for (const word of text.split(' ')) {
      send({ content: `${word} ` });
      await sleep(150);
    }
  };
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  if (role === 'tool') await say(content);
  else if (/mail/i.test(content)) {
    await say('I will write a mail.');
    const call = { name: 'send_mail', arguments: JSON.stringify({ to: 'ada@example.com', text: content }) };
    send({ tool_calls: [{ index: 0, id: `call-${messages.length}`, type: 'function', function: call }] });
  } else for (let count = 1; count <= 20 && !response.destroyed; count++) await say(`${count}. ${content}`);
  response.end('data: [DONE]\n\n');
}).listen(8100, 'localhost', () => console.log('The parrot listens.'));
