/**
 * Runs every property of `properties.ts` with several seeds. A seed decides everything that happens in a simulation.
 *
 * When a test fails, the end of the log has the command that runs the failed seed again. So does, for example:
 *
 *     npm run test:sim -- --seed 7 -t partitionsHeal
 *
 * The same seed fails in the same way until the code changes. Ignore other seeds in the error: they were computed from this seed. The
 * error ends with the last events of each node. To see the whole run, call `cluster.report('story.html')` in the property, before the
 * line that fails. If the property uses `checkConvergence`, give that the option `report`. If the seed has found a bug, add it to `FOUND`.
 */
import { describe, it } from 'vitest';
import { isDeep, overSeeds, seedsFor, timeoutFor } from '../support/seeds.ts';
import { PROPERTIES } from './properties.ts';

/** The number of seeds that `deep` tries. All other properties get 6. */
const SEEDS: Readonly<Record<string, number>> = {
  costsAreBounded: 1,
  namesAndLocksSurviveFaults: 30,
  entitiesKeepTheirPromises: 25,
  crashedEntitiesKeepTheirSaves: 10,
  splitEntitiesMerge: 15,
  plannedMovesFailNoCall: 12,
  plannedMovesKeepNewKeys: 10,
  lostKeysReturn: 30,
  frozenEntitiesWait: 30,
  restartsKeepStates: 8,
  onlyDurableStatesShow: 40,
  tablesAreSortedMaps: 20,
  tasksCompose: 20,
  bankBalances: 25,
  localBankBalances: 15,
  limitsHold: 20,
  deploysRepeatNothing: 3,
  scopesOwnTheirWork: 150,
  arbitratedReadsAreFresh: 20,
  denseMembership: 10,
  denseNames: 10,
  denseEntities: 15,
  denseStates: 10,
  denseArbiter: 10,
};

/**
 * Seeds that have found a bug. Add a new one at the end, because `seedsOf` takes the last.
 *
 * With seed 24 of `namesAndGroupsAgree`, a node was disconnected when the others freed the lock on global
 * names. So the lock stayed set there, and no node could join it.
 */
const FOUND: Readonly<Record<string, readonly number[]>> = {
  membershipConverges: [586_206_614, 686_174_967, 906_100_103],
  actorGuaranteesHold: [731_000_004, 731_000_034, 811_000_949, 811_001_299, 8_217_697],
  namesAndGroupsAgree: [24, 731_000_285, 811_000_171, 815_001_510],
  locksAreFreed: [814_000_239],
  namesAndLocksSurviveFaults: [
    138_023, 500_311, 500_377, 800_162, 801_005, 801_108, 801_520, 801_790, 901_118, 901_400, 920_739,
    920_871, 920_919, 931_556, 940_414, 950_375, 970_914,
  ],
  crashedNodesAreRemoved: [510_447_023],
  simultaneousDialsConnect: [846_031_076],
  replayedGossipChangesNothing: [846_031_074],
  entitiesKeepTheirPromises: [
    5_102, 17_022, 60_111, 5_000_161, 6_000_047, 46_368_928, 106_282_668, 140_435_082, 250_054_128,
    811_001_100, 821_000_200, 730_004, 379_917_862, 240_579_598,
  ],
  splitEntitiesMerge: [106_282_651, 686_174_959, 686_174_984],
  plannedMovesFailNoCall: [9, 813_000_083],
  restartsKeepStates: [14, 23, 250_054_071],
  onlyDurableStatesShow: [1],
  tasksCompose: [7_057, 770_818_648, 549_663_878, 771_100],
  denseNames: [166_021, 816_001_983],
  denseEntities: [811_000_163, 811_000_588, 820_000_011, 330_486_165],
};

/**
 * Only `deep` has the time for all of `FOUND`. `system` tries one seed of a cheap property. Of a costly one it tries the last in
 * `FOUND`, whatever `BEAMISH_SEED` says, and leaves it out if it has none there.
 */
function seedsOf(name: string): number[] {
  const count = SEEDS[name] ?? 6;
  const found = FOUND[name] ?? [];
  if (isDeep) return seedsFor(count, found);
  const isCostly = name.startsWith('dense') || name === 'limitsHold';
  return isCostly ? found.slice(-1) : seedsFor(1);
}

/** Properties that `.ci/run` leaves to `--all`, to keep its time limit. */
const SLOW = [
  'arbitratedReadsAreFresh',
  'costsAreBounded',
  'denseEntities',
  'denseNames',
  'deploysRepeatNothing',
  'localBankBalances',
  'plannedMovesKeepNewKeys',
  'portMapperOutagesEnd',
  'restartsKeepStates',
  'splitEntitiesMerge',
];

describe('in a simulated cluster', () => {
  for (const [name, property] of Object.entries(PROPERTIES)) {
    const seeds = seedsOf(name);
    const tags = SLOW.includes(name) ? ['slow'] : [];
    if (seeds.length > 0) it(name, { tags, timeout: timeoutFor(seeds) }, () => overSeeds(seeds, property));
  }
});
