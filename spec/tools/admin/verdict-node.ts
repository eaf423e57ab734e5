/**
 * A host for `verdict.system.spec.ts`. Arguments: its name, the port of the port mapper, the node that it
 * joins, and the URL of PostgreSQL if that is the storage.
 */

import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { entity, memory, startNode } from '../../../src/index.ts';

export const roomsIn = (url: string | undefined) =>
  entity('room', { state: {}, storage: url ? postgres(url) : memory() }, (self) => {
    // The run stays open until its key has left the depot.
    const work = () => (self.node.startsWith('depot@') ? new Promise<void>(() => {}) : undefined);
    const clean = self.task('clean', ({ step }) => step('clean', work));
    return { where: () => self.node, clean: () => void clean.start() };
  });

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
