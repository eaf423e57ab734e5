/** Short runs of `npm run test:chaos`, with a new seed. */
import { describe, expect, it } from 'vitest';
import { AS_ROOT, needs, needsRoot } from '../support/needs.ts';
import { run } from '../support/packed.ts';
import { SEED } from '../support/seeds.ts';
import { ROOT } from '../support/suites.ts';

/** The checks have limits in real time, so the nodes get the cores before the simulations of other workers do. */
const CHAOS = ['nice', '-n', '-10', 'npm', 'run', '--silent', 'test:chaos', '--', '--seed', String(SEED)];

async function chaos(...args: string[]): Promise<string> {
  const [program, ...rest] = [...AS_ROOT, ...CHAOS, ...args];
  return (await run(program!, rest, ROOT)).stdout;
}

const options = {
  ...needsRoot(),
  ...needs('iproute2', 'nftables', 'Erlang', 'PostgreSQL'),
};

describe('real nodes that are killed, suspended and cut off', options, () => {
  it('agree on nodes, names and groups again', async () => {
    expect(await chaos('--rounds', '10')).toContain('10 of 10 rounds recovered');
  });

  it('lose no saved state', async () => {
    expect(await chaos('--plan', 'data', '--minutes', '2')).toMatch(/\b[1-9]\d* rounds, .*; 0 problems/);
  });

  it('lose no write and no money in a folder that they share', async () => {
    expect(await chaos('--plan', 'local', '--minutes', '1')).toMatch(/ [1-9]\d* faults; 0 problems/);
  });

  it('keep the history of each key linearizable with PostgreSQL as the arbiter', async () => {
    expect(await chaos('--plan', 'postgres', '--minutes', '2')).toMatch(
      / keys, [1-9]\d* faults, .*; 0 problems/,
    );
  });
});
