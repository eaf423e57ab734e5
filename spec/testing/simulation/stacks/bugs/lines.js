import { createServer } from 'node:net';

createServer((socket) => {
  let rest = '';
  socket.on('error', () => {});
  socket.setEncoding('utf8').on('data', (chunk) => {
    const lines = (rest + chunk).split('\n');
    rest = lines.pop();
    for (const line of lines) socket.write(`${JSON.parse(line).name}\n`);
  });
}).listen(80);
