import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { isNodeName } from '../../src/core/node-name.ts';
import { plainFormat } from '../../src/core/wire/gossip/datagram.ts';
import { encryptedFormat } from '../../src/core/wire/gossip/encrypted.ts';
import { decodeTerm, encodeTerm, equalTerms } from '../../src/index.ts';
import { anyDatagram, anyNodeName, anySchedule, anyTerm, clusterCommands } from '../../src/testing/index.ts';
import { runs } from '../support/seeds.ts';
import { shrunk } from '../support/shrunk.ts';

describe('generators of random test data', () => {
  it('anyTerm generates values that do not change when they are encoded and decoded', async () => {
    await fc.assert(
      fc.property(anyTerm(), (term) => equalTerms(decodeTerm(encodeTerm(term)), term)),
      {
        numRuns: runs(500),
      },
    );
  });

  it('anyNodeName generates valid node names', async () => {
    await fc.assert(fc.property(anyNodeName(), (name) => isNodeName(name)));
  });

  it.each([
    ['plain', plainFormat, {}],
    ['encrypted', encryptedFormat('s'), { secret: 's' }],
  ] as const)(
    'anyDatagram makes all three kinds of datagrams, with %s heartbeats',
    async (_, format, options) => {
      const kinds = new Set<string>();
      await fc.assert(
        fc.property(anyDatagram(options), ({ bytes, kind, node }) => {
          kinds.add(kind);
          const decoded = format.decode(bytes);
          if (kind === 'heartbeat') expect(decoded).toEqual({ node });
          if (kind === 'noise') expect(decoded).toHaveProperty('ignored');
        }),
        { numRuns: runs(300), seed: 1 },
      );
      expect(kinds.size).toBe(3);
    },
  );

  it('anySchedule and clusterCommands refuse an empty list of nodes', () => {
    for (const options of [{}, { nodes: [] }])
      for (const draw of [anySchedule, clusterCommands])
        expect(() => draw(options as never)).toThrow('nodes: expected at least one name');
  });

  it('anySchedule generates a list of moments in order of time, which shrinks to a short list of early moments', async () => {
    await fc.assert(
      fc.property(anySchedule({ nodes: ['a', 'b'], withinMs: 1_000 }), (schedule) => {
        for (const [at, { atMs }] of schedule.entries())
          expect(atMs).toBeGreaterThanOrEqual(schedule[at - 1]?.atMs ?? 0);
      }),
    );
    const [shortest] = await shrunk(
      fc.property(anySchedule({ nodes: ['a', 'b'] }), (schedule) => schedule.length < 3),
      { seed: 2 },
    );
    expect(shortest).toEqual([
      { atMs: 0, node: 'a' },
      { atMs: 0, node: 'a' },
      { atMs: 0, node: 'a' },
    ]);
  });
});
