// The prices of the shop, over HTTP.
import { createServer } from 'node:http';

const prices = { tea: 3, milk: 1 };
createServer((request, response) => {
  setTimeout(
    () => {
      const price = prices[request.url?.split('/').at(-1) ?? ''];
      response
        .writeHead(price === undefined ? 404 : 200, { 'content-type': 'application/json' })
        .end(JSON.stringify({ price }));
    },
    5 + Math.random() * 20,
  );
}).listen(4000);
