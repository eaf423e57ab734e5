/** The core runs a cluster without entities. A program of its own shows which files that needs. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { seedsFor, timeoutFor } from '../../support/seeds.ts';

const PROGRAM = fileURLToPath(new URL('core-program.ts', import.meta.url));
const SEEDS = seedsFor(80);

describe('with only the core and a simulated network', () => {
  const seen = {};
  beforeAll(async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, ...SEEDS.map(String)]);
    Object.assign(seen, JSON.parse(stdout));
  }, timeoutFor(SEEDS));

  it('two nodes find each other by gossip, and one spawns an actor on the other', () => {
    expect(seen.remoteSpawn).toEqual({ peers: [['b@b.sim'], ['a@a.sim']], answer: ['b@b.sim', 12] });
  });

  it('a cluster-wide name leads to its actor from another node, and nobody else gets it', () => {
    expect(seen.globalName).toEqual({ answer: ['a@a.sim', 15], refusal: 'NameTakenError' });
  });

  it.each(SEEDS)(
    'after crashes and partitions, each node lists the nodes that it reaches: seed %i',
    (seed) => {
      const rounds = seen.membership[seed];
      expect(rounds).not.toEqual([]);
      expect(rounds.map(({ peers }) => peers)).toEqual(rounds.map(({ reachable }) => reachable));
    },
  );

  it('the program loads nothing of entities, and nothing else but the simulator', () => {
    expect(seen.loaded).toContain('core/runtime/index.ts');
    expect(seen.loaded.filter((path) => !/^(core|testing\/simulation)\//.test(path))).toEqual([]);
  });
});
