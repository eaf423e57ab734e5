import { startNode } from 'beamish';
import { Desk } from './desk.ts';

const [host = 'a', name = 'tickets'] = process.argv.slice(2);
const node = await startNode();
const desk = await node.spawnOn(`${host}@127.0.0.1`, Desk, [name], { timeout: 10_000 });
await node.client(desk).whichChildren(); // replies when the supervisor has started
console.log(`${desk.node} has a desk for ${name}`);
await node.stop();
