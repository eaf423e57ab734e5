import { gossip, startNode } from 'beamish';
import { Desk } from './desk.ts';
import { start } from './start.ts';

const name = process.argv[2] ?? `node${process.pid}`;
const node = await startNode({
  name: `${name}@127.0.0.1`,
  discovery: gossip({ secret: 'change me', multicastIf: '127.0.0.1' }), // stays on this machine
  actors: [Desk], // other nodes may spawn these here
});
await start(node);
console.log(`${node.name} is up`);
