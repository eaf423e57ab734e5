import { createServer } from 'node:http';
import { connect } from 'node:net';

// The service keeps a connection to its store, and does not handle its errors: that is the bug.
const store = connect(Number(process.env.STORE_PORT), 'store.sim');
if (process.env.CAREFUL === 'yes') store.on('error', () => {});
let orders = 0;
createServer((request, response) => {
  if (request.method === 'POST') orders += 1;
  response.end(String(orders));
}).listen(80);
