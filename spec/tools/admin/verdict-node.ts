/**
 * A host for `verdict.system.spec.ts`. Arguments: its name, the port of the port mapper, the node that it
 * joins, and the URL of PostgreSQL if that is the storage.
 */
import { entity, startNode } from '../../../src/index.ts';
import { postgres } from '../../../src/storage/postgres/index.ts';

export const roomsIn = (url: string | undefined) =>
  url
    ? entity('room', { state: {}, storage: postgres(url) }, (self) => ({ where: () => self.node }))
    : entity('room', (self) => ({ where: () => self.node }));

if (import.meta.main) {
  const [, , name, port, peer, url] = process.argv;
  const node = await startNode({
    name: name!,
    cookie: 'cookie-of-the-tests',
    epmd: { port: Number(port) },
    entities: [roomsIn(url)],
  });
  await node.connect(peer!);
  console.log('joined');
}
