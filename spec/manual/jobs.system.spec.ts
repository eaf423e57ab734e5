import { describe, expect, it, onTestFinished } from 'vitest';
import { postgres } from '../../src/durable/storage/backends/postgres/index.ts';
import { entity, limiter, memory } from '../../src/index.ts';
import { needs } from '../support/needs.ts';
import { Nodes } from '../support/nodes.ts';
import { PostgresServer } from '../support/postgres.ts';
import { nodes as cliNodes, run, setUp, shop } from '../tools/cli/run-command.ts';
import { blockWith, commandsIn } from './pages.ts';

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
  const host = () => ({ entities: [Mail], storage: postgres(server.url) });
  // The first node creates the schema.
  const first = await nodes.start(host());
  await first.tasks(Mail);
  await first.stop();
  await server.query('CREATE TABLE users (id integer, email text)');
  await server.query("INSERT INTO users VALUES (1, 'ada@example.com'), (2, 'ben@example.com')");

  await server.query(blockWith('sql', "beamish.send('mail'"));
  await nodes.start(host());

  await expect
    .poll(() => sent.toSorted())
    .toEqual(['welcome-1 ada@example.com', 'welcome-2 ben@example.com']);
});

describe('the commands', () => {
  setUp();

  async function mailQueue() {
    const world = { isDown: false, sent: [] as string[] };
    const Quota = limiter('quota', { concurrency: 10 });
    const Mail = entity('mail', { state: {} }, (self, key) => {
      const deliver = () => {
        if (world.isDown) throw new Error('the provider is down');
        world.sent.push(key);
      };
      const body = ({ step }) => step('send', deliver, { limiter: Quota('acme') });
      const send = self.task('send', body, { retries: 0, onExhausted: 'throw', keepInput: true });
      return { add: () => send.start(), send: () => send.run() };
    });
    const host = await cliNodes.start({ entities: [Quota, Mail], storage: memory() });
    await host.connect(shop.name);
    return { world, job: (key) => host.client(Mail(key)) };
  }

  async function output(command) {
    const { code, out } = await run(command);
    expect(code).toBe(0);
    return out.join('\n');
  }

  it('pause a limiter, show its queue, and resume it', async () => {
    const [list, pause, resume] = commandsIn(blockWith('sh', 'limiters pause quota/acme'));
    const { world, job } = await mailQueue();

    await output(pause);
    await job('welcome-ada').add();
    await expect.poll(() => output(list)).toMatch(/quota\/acme +1 +0 .*paused/);
    expect(world.sent).toEqual([]);

    await output(resume);
    await expect.poll(() => world.sent).toEqual(['welcome-ada']);
  });

  it('list the failed jobs, and rerun one or all', async () => {
    const [list, one, all] = commandsIn(blockWith('sh', 'tasks rerun mail/welcome-ada'));
    const { world, job } = await mailQueue();
    world.isDown = true;
    for (const key of ['welcome-ada', 'welcome-ben'])
      await expect(job(key).send()).rejects.toMatchObject({ code: 'StepFailedError' });
    world.isDown = false;

    expect(await output(list)).toMatch(/mail\/welcome-ada .*the provider is down/);
    await output(one);
    await expect.poll(() => world.sent).toEqual(['welcome-ada']);
    await output(all);
    await expect.poll(() => world.sent).toEqual(['welcome-ada', 'welcome-ben']);
  });
});
