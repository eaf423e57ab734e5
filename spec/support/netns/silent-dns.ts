/**
 * Tests a node whose list of hosts begins with three names for which the DNS server does not answer (`gone-…`). Run this program in a
 * network namespace. It prints which nodes are connected, the result of a look-up that it makes at the same time, and the addresses of a
 * short name. Then a test must kill it, because `process.exit()` waits for look-ups.
 */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { resolver } from '../../../src/core/platform/node/resolver.ts';
import { hosts, startNode } from '../../../src/index.ts';

const server = createSocket('udp4', (query, from) => {
  const end = query.indexOf(0, 12) + 5;
  const name = query.subarray(12, end).toString('latin1').toLowerCase();
  if (name.includes('gone')) return;
  const exists = name.includes('known\x05alive\x04test\x00');
  const hasAddress = exists && query[end - 3] === 1;
  const header = [query[0]!, query[1]!, 0x81, exists ? 0x80 : 0x83, 0, 1, 0, hasAddress ? 1 : 0, 0, 0, 0, 0];
  const address = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1];
  const reply = [...header, ...query.subarray(12, end), ...(hasAddress ? address : [])];
  server.send(Buffer.from(reply), from.port, from.address);
});
await new Promise<void>((resolve) => server.bind(53, '127.0.0.1', resolve));

const epmd = { port: 5369 };
const wanted = ['a@listed.example.test', 'b@known.alive.test'];
for (const name of wanted) await startNode({ name, cookie: 'c', registry: false, epmd });
const silent = [1, 2, 3].map((i) => `x@gone-${i}.example.test`);
const node = await startNode({
  name: 'self@listed.example.test',
  cookie: 'c',
  registry: false,
  epmd,
  discovery: hosts([...silent, ...wanted]),
});
await new Promise<void>((resolve) => {
  const check = () => node.nodes().length === wanted.length && resolve();
  node.on('nodeup', check);
  check();
});
const own = await lookup('listed.example.test');
const short = await resolver.lookup('known');
process.stdout.write(JSON.stringify({ nodes: node.nodes().toSorted(), own: own.address, short }));
