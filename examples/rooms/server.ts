/** One node of the chat: `node server.ts 8001 8002 8003`. The first port is its own. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { local, startNode } from 'beamish';
import { serve } from 'beamish/web';
import { z } from 'zod';
import { Room } from './room.ts';

const ports = process.argv.length > 2 ? process.argv.slice(2) : ['8001'];
const origins = ports.map((port) => `http://localhost:${port}`);
const read = (file: string) => readFileSync(new URL(file, import.meta.url));
const assets = new Map<string, [type: string, content: Buffer | string]>([
  ['/', ['text/html', read('page.html')]],
  ['/style.css', ['text/css', read('style.css')]],
  ['/browser.js', ['text/javascript', read(import.meta.resolve('beamish/browser'))]],
  ['/servers.js', ['text/javascript', `export default ${JSON.stringify(origins)}`]],
]);
const urlOf = ({ url = '' }: { url?: string | undefined }) => new URL(`http://localhost${url}`);

// The servers find each other through the folder. With `entityWeight`, each runs a share of the rooms.
const node = await startNode({ entities: [Room], storage: local('messages'), entityWeight: 1 });
for (const other of node.nodes()) console.log(`Connected to ${other}.`);
node.on('nodeup', (other, { hidden }) => hidden || console.log(`Connected to ${other}.`));

const server = createServer((request, response) => {
  const [type, content] = assets.get(request.url!.split('?')[0]!) ?? [];
  response.writeHead(type ? 200 : 404, { 'content-type': type ?? 'text/plain' }).end(content);
});
const position = z.string().optional();
serve(node, server, {
  actors: {
    room: {
      actor: Room,
      methods: { say: [z.string().max(1_000)], history: [position], messages: [position], people: [] },
    },
  },
  authorize: (request) => urlOf(request).searchParams.get('name'),
  allow: () => true, // each room is public
  origins,
  limits: { callsPerSecond: 10 },
});
server.listen(Number(ports[0]), 'localhost', () => console.log(`Open ${origins[0]}`));
