/**
 * Tries every order of a few steps with three hosts and one key: starts, calls, pauses, kills, drains, cuts of the network, and time that
 * passes. It also puts bugs into the source code, and must find each of them.
 */
import { describe, expect, it } from 'vitest';
import { moduleWith } from '../sim/mutants/build.ts';
import { takesLong } from '../support/needs.ts';
import { type SearchOptions, search } from './search/search.ts';

const RUNNING = ['start a', 'start b', 'wait 12000', 'call a', 'call b'];
const WITHOUT_A = ['start b', 'start c', 'wait 12000', 'call b'];
/** The network is split, and both parts have handled calls since. */
const SPLIT = [
  'start a',
  'start b',
  'wait 12000',
  'call a',
  'cut a',
  'wait 12000',
  'call a',
  'call b',
  'call b',
];

const SEARCHES: readonly SearchOptions[] = [
  ...[false, true].flatMap((hasStorage) =>
    [5, 500].flatMap((latencyMs) =>
      [RUNNING, WITHOUT_A, SPLIT].map((before) => ({ depth: 2, hasStorage, latencyMs, before })),
    ),
  ),
  { depth: 3, hasStorage: false, latencyMs: 500, before: RUNNING },
];

const BUGS = [
  {
    bug: 'a host takes free keys before each node that it finds has answered',
    file: 'entity/coordinator.ts',
    find: '      !mayGrow &&\n',
    replace: '',
    foundBy: { depth: 2, hasStorage: false, latencyMs: 5, before: RUNNING },
  },
  {
    bug: 'if two parts were never one cluster, the part with the smaller name keeps the key, not the older one',
    file: 'entity/coordinator.ts',
    find: 'return this.startOf(host) < this.startOf(owner);',
    replace: 'return host < owner;',
    foundBy: { depth: 3, hasStorage: false, latencyMs: 500, before: WITHOUT_A },
  },
  {
    bug: 'after a split, processes go on with older states than the saved ones',
    file: 'entity/host-machine.ts',
    find: "this.do({ type: 'check states' });",
    replace: '',
    foundBy: { depth: 2, hasStorage: true, latencyMs: 5, before: SPLIT },
  },
  {
    bug: 'if two hosts run the same key, none of them gives it up',
    file: 'entity/coordinator.ts',
    find: 'else give.push({ entity, shard, to: owner, isConflict: true });',
    replace: '',
    foundBy: { depth: 1, hasStorage: false, latencyMs: 5, before: SPLIT },
  },
  {
    bug: 'after a split, a host never learns that a host of the other part has ended',
    file: 'entity/host-machine.ts',
    find: "if (port !== undefined) this.do({ type: 'probe', node, creation, port });",
    replace: 'continue;',
    foundBy: { depth: 2, hasStorage: true, latencyMs: 5, before: SPLIT },
  },
  {
    bug: 'a host reports only once',
    file: 'entity/host-machine.ts',
    find: "this.reporting = this.reporting === 'must repeat' ? 'repeats after moves' : 'idle';",
    replace: '',
    foundBy: { depth: 1, hasStorage: false, latencyMs: 5, before: RUNNING },
  },
  {
    bug: 'hosts pass on when others have lost a node, and the time becomes later with each heartbeat',
    file: 'entity/hearing.ts',
    find: 'Number.isFinite(this.noticedMs) ? nowMs - this.noticedMs : -1',
    replace: 'Number.isFinite(this.lostAtMs) ? nowMs - this.lostAtMs : -1',
    foundBy: { depth: 3, hasStorage: false, latencyMs: 500, before: RUNNING },
  },
];

describe('three hosts with one key', () => {
  it('keep their promises in every order of the next steps', { ...takesLong, timeout: 600_000 }, () => {
    for (const options of SEARCHES) {
      const { problem, states } = search(options);
      expect(problem).toBeUndefined();
      const { depth, latencyMs, hasStorage } = options;
      console.log(
        `${depth} steps, ${latencyMs} ms, ${hasStorage ? 'with' : 'without'} a storage: ${states} states`,
      );
    }
  });

  for (const [at, { foundBy, ...bug }] of BUGS.entries())
    it(`break a promise with this bug: ${bug.bug}`, { ...takesLong, timeout: 600_000 }, async () => {
      const changed = await moduleWith('spec/entity/search/search.ts', bug, `search ${at}`);
      expect((changed.search as typeof search)(foundBy).problem).toEqual(expect.any(String));
    });
});
