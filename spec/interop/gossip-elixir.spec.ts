import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { gossip, startNode } from '../../src/index.ts';
import { freeGossipPort } from '../core/discovery/seeker.ts';
import { describeBeam, type Epmd, startEpmd } from '../support/beam.ts';
import { spawnElixir } from '../support/elixir.ts';
import { needs } from '../support/needs.ts';
import { slowIf } from '../support/slow.ts';

const GOSSIPER = fileURLToPath(new URL('./fixtures/gossiper.exs', import.meta.url));
const COOKIE = 'gossip_cookie';

describeBeam('an Elixir node that gossips like libcluster', () => {
  let epmd: Epmd;

  beforeAll(async () => {
    epmd = await startEpmd();
  });

  afterAll(() => epmd?.stop());

  async function elixir(name: string, port: number, group: string, secret: string) {
    const child = await spawnElixir({
      name,
      cookie: COOKIE,
      script: GOSSIPER,
      args: [String(port), group, secret],
      epmdPort: epmd.port,
    });
    onTestFinished(
      () =>
        new Promise<void>((resolve) => {
          if (child.exitCode !== null) resolve();
          child.once('exit', () => resolve());
          child.kill('SIGKILL');
        }),
    );
    const lines = createInterface({ input: child.stdout! })[Symbol.asyncIterator]();
    expect((await lines.next()).value).toBe('open');
    return lines;
  }

  // Each group and each secret has a test that is not slow.
  for (const group of ['230.1.1.251', '233.252.1.32'])
    for (const secret of ['', 'sésame', 'sésame\n'])
      it(`forms a cluster with a Beamish node in the multicast group ${group}, ${secret === '' ? 'without a secret' : `with the secret ${JSON.stringify(secret)}`}`, {
        ...needs('Elixir'),
        ...slowIf((group === '230.1.1.251') === (secret === '')),
      }, async () => {
        const { port } = await freeGossipPort();
        const lines = await elixir('elixir@127.0.0.1', port, group, secret);
        await using node = await startNode({
          name: 'node@127.0.0.1',
          cookie: COOKIE,
          epmd: { mode: 'external', port: epmd.port },
          // By default, a Beamish node uses both multicast groups.
          discovery: gossip({ port, multicastIf: '127.0.0.1', ...(secret === '' ? {} : { secret }) }),
        });
        await new Promise<void>((resolve) => {
          node.on('nodeup', (name) => {
            if (name === 'elixir@127.0.0.1') resolve();
          });
          if (node.nodes('connected').includes('elixir@127.0.0.1')) resolve();
        });
        expect((await lines.next()).value).toBe('nodeup node@127.0.0.1');
      });
});
