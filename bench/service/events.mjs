// Collects the events of the shops, over WebSockets.

import { createServer } from 'node:http';
import { WebSocketServer } from 'ws';

const seen = [];
const server = createServer((_request, response) => {
  response.end(JSON.stringify(seen));
});
new WebSocketServer({ server }).on('connection', (socket) =>
  socket.on('message', (data) => seen.push(String(data))),
);
server.listen(5000);
