import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

const store = await import(process.argv[2]);

createServer(async (request, response) => {
  try {
    if (request.method === 'POST') await store.add(await text(request));
    response.end(JSON.stringify(await store.all()));
  } catch {
    response.writeHead(500).end();
  }
}).listen(80);
