/** Each test makes a transition that no driver makes, and expects the assertion that guards it. */
import { describe, expect, it } from 'vitest';
import { Arbitration } from '../../../../src/durable/entity/placement/arbitration.ts';
import { LEASE_MS } from '../../../../src/durable/entity/placement/failure-detector.ts';
import { Holdings } from '../../../../src/durable/entity/placement/holdings.ts';
import type { Around } from '../../../../src/durable/entity/placement/host-events.ts';
import { HostMachine } from '../../../../src/durable/entity/placement/host-machine.ts';
import type { Reply, Report, Vote } from '../../../../src/durable/entity/placement/reports.ts';
import { Term } from '../../../../src/durable/entity/placement/term.ts';
import { Voter } from '../../../../src/durable/entity/placement/voter.ts';
import { noticingAssertions } from '../../../properties/assertions.ts';
import { naming } from '../../../support/messages.ts';

const ONE_SHARD = { shards: 1, version: 1 };
const AROUND: Around = {
  nowMs: 0,
  wallMs: 0,
  hasDiscovery: false,
  peers: () => [],
  missing: () => [],
  table: () => '',
};

describe('a term refuses to confirm shards to a host', () => {
  /** The host a reports once to join, and then with this vote. */
  function termAfter(vote: Partial<Vote>): Term {
    const term = new Term('ours', 'a');
    const entities = { lock: new Holdings({ ...ONE_SHARD, members: 3 }).report() };
    for (const one of [{}, vote])
      term.receive(
        { host: 'a', creation: 1, entities, vote: { promises: [], ended: [], ...one } } as never as Report,
        0,
      );
    return term;
  }

  it('that is not in its roster', () => {
    expect(() => termAfter({}).confirm('b', 'lock', [0])).toThrow(naming('roster', 'gains shards'));
  });

  it('that has not voted', () => {
    expect(() => termAfter({}).confirm('a', 'lock', [0])).toThrow('has voted since the last arrival');
  });

  it('that still supports another term', () => {
    const cast = { term: 'ours', number: 1, atMs: 0 };
    const promises = [{ term: 'theirs', number: 1, hosts: { a: 1, b: 1 } }];
    expect(() => termAfter({ cast }).confirm('a', 'lock', [0])).not.toThrow();
    expect(() => termAfter({ cast, promises }).confirm('a', 'lock', [0])).toThrow('has no open promise');
  });
});

describe('a host that holds a shard', () => {
  function holder() {
    const holdings = new Holdings({ ...ONE_SHARD, members: 3 });
    const voter = new Voter(new Map([['lock', holdings]]), 0);
    const quorum = { term: 'term', number: 1, atMs: 0, confirmed: { lock: [0] } };
    const reply = { leases: { lock: LEASE_MS }, take: {}, quorum } as never as Reply;
    voter.answered('a', reply, 0);
    holdings.owned.add(0);
    holdings.leaseMs = LEASE_MS;
    return { holdings, voter, reply };
  }

  it('cannot keep it across a gap in its lease', () => {
    const { voter, reply } = holder();
    expect(() => voter.answered('a', reply, LEASE_MS)).toThrow('holds no shard after a gap');
    voter.lapse(LEASE_MS);
    expect(() => voter.answered('a', reply, LEASE_MS)).not.toThrow();
  });

  it('cannot leave it out of a report', () => {
    const { holdings } = holder();
    holdings.owned.clear();
    expect(() => holdings.report()).toThrow(naming('report', 'each shard'));
  });
});

function openHost(): HostMachine {
  const entities = new Map([['room', new Holdings(ONE_SHARD)]]);
  const host = new HostMachine({ node: 'a', creation: 1, weight: 1, entities, nowMs: 0, port: () => 1 });
  host.step({ type: 'open' }, AROUND);
  return host;
}

it('a host refuses a second reply to its report', () => {
  const host = openHost();
  // The host is its own coordinator, so it has the first reply at once.
  host.step({ type: 'report' }, AROUND);
  expect(() => host.step({ type: 'replied', reply: undefined }, AROUND)).toThrow('gets one reply');
});

it('a host refuses a lease that its arbiter has not given', () => {
  const arbitration = new Arbitration('a', 0);
  const holdings = new Holdings(ONE_SHARD, true);
  arbitration.entities.set('room', holdings);
  holdings.leaseMs = LEASE_MS;
  const around = { nowMs: 0, wallMs: 0, reach: () => 'heard' as const, busy: () => new Set<number>() };
  expect(() => arbitration.step({ type: 'timer' }, around)).toThrow('no lease before its first answer');
});

it('a property fails after a failed assertion, even if the host recovers', async () => {
  const { recovers } = noticingAssertions({
    recovers: async () => {
      try {
        openHost().step({ type: 'open' }, AROUND);
      } catch {}
    },
  });
  await expect(recovers(1)).rejects.toThrow('an assertion fails: a host opens once');
});
