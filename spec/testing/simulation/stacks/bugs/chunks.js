import { createServer } from 'node:net';

createServer((socket) => {
  socket.on('error', () => {});
  socket.on('data', (chunk) => socket.write(`${JSON.parse(chunk).name}\n`));
}).listen(80);
