// Keeps orders in a file, and tells all connected shops when they change.
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import * as net from 'node:net';
import { json } from 'node:stream/consumers';

const { BUG } = process.env;
let orders = existsSync('orders.json') ? JSON.parse(readFileSync('orders.json', 'utf8')) : {};
function write() {
  writeFileSync('next.json', JSON.stringify(orders), { flush: true });
  renameSync('next.json', 'orders.json');
  const folder = openSync('.', 'r');
  fsyncSync(folder);
  closeSync(folder);
}

const shops = new Set();
net
  .createServer((socket) => {
    shops.add(socket.on('error', () => {}).on('close', () => shops.delete(socket)));
    socket.write('!');
  })
  .listen(7_000);
const tell = (text) => {
  for (const shop of shops) shop.write(text);
};
setInterval(tell, 1_000, '.');

createServer(async (request, response) => {
  if (request.method !== 'GET') {
    const given = await json(request).catch(() => undefined);
    if (given === undefined) return;
    orders = request.method === 'PUT' ? given : { ...given, ...orders };
    if (BUG === 'answer before write') setTimeout(write, 200);
    else write();
    tell('!');
  }
  response.end(JSON.stringify(orders));
}).listen(80);
