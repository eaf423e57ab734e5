/** The server behind nginx in `spec/bridges/web/nginx.deep.spec.ts`. Its argument is its port. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { entity, files, startNode } from 'beamish';
import { serve } from 'beamish/web';

const Album = entity('album', { state: { count: 0 } }, (self) => {
  const photos = self.feed<{ number: number; bytes: Uint8Array }>('photos');
  const add = (bytes: Uint8Array) => photos.push({ number: self.state.count++, bytes });
  return {
    add: (bytes: Uint8Array) => void add(bytes),
    fill: (count: number, size: number) => {
      for (let i = 0; i < count; i++) add(new Uint8Array(randomBytes(size)));
    },
    pattern: (size: number) => void add(Uint8Array.from({ length: size }, (_, at) => at % 251)),
    user: () => self.context.user,
    photos: () => photos.since(),
  };
});

const node = await startNode({ entities: [Album], storage: files('albums'), stopOnSignals: true });
const server = createServer(({ url }, response) => {
  const isScript = url === '/browser.js';
  response.setHeader('content-type', isScript ? 'text/javascript' : 'text/html');
  response.end(isScript ? readFileSync(new URL(import.meta.resolve('beamish/browser'))) : '<!doctype html>');
});
serve(node, server, {
  actors: { album: { actor: Album, methods: ['add', 'fill', 'pattern', 'user', 'photos'] } },
  allow: () => true,
  authorize: ({ url }, token) => {
    console.log(`Request ${url}`);
    return typeof token === 'string' && token.startsWith('valid ') && token.trimEnd();
  },
  limits: { callsPerSecond: 100 },
});
server.listen(Number(process.argv[2]), 'localhost', () => console.log('Open it'));
