import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { gossip, startNode } from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import { freePort, freeUdpPort } from '../../support/ports.ts';

it.each([
  { title: 'find each other by gossip', secret: '', beside: false },
  { title: 'and another program find each other by gossip', secret: '', beside: true },
  { title: 'and another program find each other by gossip with the option seal', secret: 's', beside: true },
])('workers of node:cluster $title', { tags: 'slow' }, async ({ secret, beside }) => {
  const [port, epmdPort] = [await freeUdpPort(), await freePort()];
  const plain = beside
    ? await startNode({
        name: 'plain@127.0.0.1',
        cookie: 'workers',
        epmd: { port: epmdPort },
        registry: false,
        discovery: gossip({
          port,
          multicastIf: '127.0.0.1',
          ...(secret === '' ? {} : { secret, seal: 'secretbox' }),
        }),
      })
    : undefined;
  try {
    const args = [port, epmdPort, secret, beside ? 2 : 1].map(String);
    // The program ends when every worker has found all others.
    const ended = promisify(execFile)(process.execPath, [compiled('spec/support/workers/program'), ...args], {
      timeout: 50_000,
    });
    await expect(ended).resolves.toBeDefined();
  } finally {
    await plain?.stop();
  }
});
