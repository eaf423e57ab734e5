/** No message of another node ends a built-in process. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { inspectStart } from '../../src/core/term/print.ts';
import { runs } from '../support/seeds.ts';
import { oddTerm, placesIn } from './odd-terms.ts';
import { SENDERS, World } from './service-world.ts';

const RUNS = runs(10);
const LIMIT_MS = 300_000 * RUNS;
/** Longer than the pause between two heartbeats, so that a stored value is also used. */
const TICK_MS = 1_100;

let world: World;
beforeAll(async () => {
  world = await World.open();
}, LIMIT_MS);
afterAll(() => world.close());

const pick = <T>(list: readonly T[], index: number): T => list[index % list.length]!;
const index = () => fc.noBias(fc.nat());

/** All runs share one cluster, so a failure cannot be shrunk. Its error names the last message instead. */
const withoutShrinking = <T>(numRuns: number): fc.Parameters<T> => ({
  numRuns,
  endOnFailure: true,
  noDefaultPlugins: true,
  plugins: [
    () => ({
      onAllRunsComplete: ({ failed, errorInstance }) => {
        if (failed) throw errorInstance;
      },
    }),
  ],
});

describe('the built-in processes', () => {
  it('are found, each with its messages', () => {
    const labels = (messages: World['messages']) => [
      ...new Set(messages.map(({ title }) => title.split(' on ')[0])),
    ];
    expect(labels(world.messages)).toEqual(
      expect.arrayContaining([
        'beamish_entities',
        'counter',
        'global_name_server',
        'pg',
        'stream',
        'stream reader',
        'subscriber',
      ]),
    );
    expect(labels(world.common)).toEqual(
      expect.arrayContaining(['beamish_sup', 'connection', 'discovery', 'epmd', 'a spawn of recon:info']),
    );
  });

  it('keep running and answering after any term, also inside a well-formed message', {
    timeout: LIMIT_MS,
    tags: 'slow',
  }, async () => {
    const change = fc.record({
      sender: fc.constantFrom(...SENDERS),
      list: fc.constantFrom('messages', 'common'),
      message: index(),
      place: index(),
      odd: oddTerm(),
    });
    await fc.assert(
      fc.property(fc.array(change, { minLength: 100, maxLength: 100 }), async (changes) => {
        for (const { sender, list, message, place, odd } of changes) {
          const chosen = pick(world[list], message);
          const term = pick(placesIn(chosen.term), place)(odd);
          world.send(sender, chosen, term);
          await world.cluster.advance(3);
          world.expectUnharmed(
            () => `${sender} sent ${inspectStart(term, 1_000)} in place of ${chosen.title}`,
          );
        }
        await world.cluster.advance(TICK_MS);
        await world.use();
        world.expectUnharmed();
      }),
      withoutShrinking(10 * RUNS),
    );
  });

  it('keep running and answering after any term inside an answer', { timeout: LIMIT_MS }, async () => {
    const change = fc.option(fc.record({ place: index(), odd: oddTerm() }), { freq: 2 });
    await fc.assert(
      fc.property(fc.array(change, { minLength: 200, maxLength: 200 }), async (changes) => {
        const waiting = [...changes];
        await world.changeAnswers((answer) => {
          const next = waiting.pop();
          return next ? pick(placesIn(answer), next.place)(next.odd) : answer;
        });
        await world.cluster.advance(15_000);
        await world.use();
        world.expectUnharmed();
      }),
      withoutShrinking(RUNS),
    );
  });
});
