import { expect, it, onTestFinished } from 'vitest';
import { postgres } from '../../src/durable/storage/backends/postgres/index.ts';
import { entity } from '../../src/index.ts';
import { needs } from '../support/needs.ts';
import { Nodes } from '../support/nodes.ts';
import { PostgresServer } from '../support/postgres.ts';
import { blockWith } from './pages.ts';

it('one statement adds a job for each user while no node runs', needs('PostgreSQL'), async () => {
  const sent: string[] = [];
  const Mail = entity('mail', { state: {} }, (self, key) => {
    const send = self.task('send', ({ step }, to: string) => step('send', () => sent.push(`${key} ${to}`)));
    return { add: (to: string) => send.start(to) };
  });
  const [server, nodes] = [await PostgresServer.create(), await Nodes.open()];
  onTestFinished(async () => {
    await nodes.close();
    await server.close();
  });
  const start = () => nodes.start({ entities: [Mail], storage: postgres(server.url) });
  // The first node creates the schema.
  const first = await start();
  await first.tasks(Mail);
  await first.stop();
  await server.query('CREATE TABLE users (id integer, email text)');
  await server.query("INSERT INTO users VALUES (1, 'ada@example.com'), (2, 'ben@example.com')");

  await server.query(blockWith('sql', "beamish.send('mail'"));
  await start();

  await expect
    .poll(() => sent.toSorted())
    .toEqual(['welcome-1 ada@example.com', 'welcome-2 ben@example.com']);
});
