import { describe, expect, it } from 'vitest';
import { Coordinator } from '../../../../src/durable/entity/placement/coordinator.ts';
import { LOST_MS } from '../../../../src/durable/entity/placement/failure-detector.ts';
import type { Report } from '../../../../src/durable/entity/placement/reports.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;

const report = (host: string, number: number, changes: Partial<Report> = {}): Report => ({
  host,
  creation: 1,
  number,
  weight: 1,
  isLeaving: false,
  isExpired: false,
  partSize: 1,
  coordinator: A,
  coordinatorMs: 0,
  neighbours: [],
  entities: { room: { shards: 1, version: 1, owned: [0], giving: [], given: [] } },
  table: '',
  part: { id: host, ageMs: 0 },
  ...changes,
});

/** Lets both hosts report the same shard, in both orders, and returns the hosts that must give it up. */
function losers(one: Partial<Report>, other: Partial<Report>): string[] {
  const around = { nowMs: 100_000, heard: [A, B], lostAtMs: -LOST_MS, mayGrow: false };
  return [
    [report(A, 1, one), report(B, 1, other), report(A, 2, one)],
    [report(B, 1, other), report(A, 1, one), report(B, 2, other)],
  ].map((reports) => {
    const coordinator = new Coordinator('id', 0);
    const giving = reports.filter((sent) => coordinator.renew(sent, around)!.give.length > 0);
    return [...new Set(giving.map(({ host }) => host))].join();
  });
}

describe('if two hosts run the same keys', () => {
  it('the part that has run longer keeps them, even if its host leaves or is in the smaller part', () => {
    const old = { part: { id: 'old', ageMs: 60_000 } };
    expect(losers({}, old)).toEqual([A, A]);
    expect(losers(old, {})).toEqual([B, B]);
    expect(losers({ partSize: 3 }, { ...old, isLeaving: true })).toEqual([A, A]);
  });

  it('a host whose lease has ended gives them up', () => {
    expect(losers({}, { part: { id: 'old', ageMs: 60_000 }, isExpired: true })).toEqual([B, B]);
  });

  it('the larger of two parts that were one cluster keeps them', () => {
    const part = { id: 'same', ageMs: 60_000 };
    expect(losers({ part }, { part, partSize: 2 })).toEqual([A, A]);
  });

  it('a host that leaves gives them up to a host of the same part', () => {
    const part = { id: 'same', ageMs: 60_000 };
    expect(losers({ part, isLeaving: true }, { part })).toEqual([A, A]);
  });

  it('two losers merge with each other if the winner is lost, and a single one waits for it', () => {
    const C = 'c@c.sim';
    const ordersAt = (coordinator: Coordinator, host: string, nowMs: number) =>
      coordinator
        .renew(report(host, nowMs), { nowMs, heard: [], lostAtMs: -LOST_MS, mayGrow: false })!
        .give.map(({ to }) => to);
    const [three, two] = [new Coordinator('id', 0), new Coordinator('id', 0)];
    expect([A, B, C].map((host) => ordersAt(three, host, 1))).toEqual([[], [A], [A]]);
    expect([B, C].map((host) => ordersAt(three, host, 6_000))).toEqual([[], [B]]);
    expect([ordersAt(two, A, 1), ordersAt(two, B, 1), ordersAt(two, B, 6_000)]).toEqual([[], [A], [A]]);
  });

  describe('and a new coordinator takes over while the loser gives them up', () => {
    const C = 'c@c.sim';
    const WINNER = [A, { owned: [0] }] as const;
    const LOSER = [C, { giving: [[0, A]], losing: [0] }] as const;

    /** After these reports, the winner leaves. Returns the hosts to which it must give the keys. */
    function receivers(...reports: (readonly [string, object])[]): string[] {
      const coordinator = new Coordinator('id', 0);
      const around = { nowMs: 100_000, heard: [A, B, C], lostAtMs: -LOST_MS, mayGrow: false };
      let number = 0;
      const orders = (host: string, room: object, more = {}) => {
        const entities = { room: { shards: 1, version: 1, owned: [], giving: [], given: [], ...room } };
        return coordinator.renew(report(host, ++number, { entities, ...more }), around)!.give;
      };
      for (const [host, room] of [...reports, [B, {}] as const]) orders(host, room);
      return orders(...WINNER, { isLeaving: true, neighbours: [B] }).map(({ to }) => to);
    }

    it('they stay with the winner, whichever host reports first', () => {
      expect(receivers(WINNER, LOSER)).toEqual([]);
      expect(receivers(LOSER, WINNER)).toEqual([]);
    });

    it('they move once the loser has ended', () => {
      expect(receivers(WINNER, LOSER, [C, { given: [[0, A]] }])).toEqual([B]);
    });

    it('they move at once if the other move was planned', () => {
      expect(receivers(WINNER, [C, { giving: [[0, A]] }])).toEqual([B]);
    });
  });

  it('no host starts them anew if the winner has meanwhile given them to the loser', () => {
    const around = { nowMs: 100_000, heard: [A, B], lostAtMs: -LOST_MS, mayGrow: false };
    const coordinator = new Coordinator('id', 0);
    coordinator.renew(report(A, 1, { part: { id: 'old', ageMs: 60_000 } }), around);
    expect(coordinator.renew(report(B, 1), around)!.give).toMatchObject([{ shard: 0, to: A }]);
    // Another coordinator has decided the other way, and has got A's report of the move.
    const entities = { room: { shards: 1, version: 1, owned: [], giving: [], given: [] } };
    expect(coordinator.renew(report(A, 2, { entities }), around)!.take).toEqual({ room: [] });
    expect(coordinator.renew(report(B, 2), around)!.give).toEqual([]);
  });
});

it('a late report from before the restart of a host does not free the shards that it has now', () => {
  const around = { nowMs: 100_000, heard: [A, B], lostAtMs: -LOST_MS, mayGrow: false };
  const coordinator = new Coordinator('id', 0);
  const entities = { room: { shards: 1, version: 1, owned: [], giving: [], given: [] } };
  coordinator.renew(report(B, 1, { creation: 2, coordinatorMs: 99_500 }), around);
  for (const coordinatorMs of [97_000, 99_500])
    coordinator.renew(report(B, 90, { entities, isLeaving: true, coordinatorMs }), around);
  expect(coordinator.renew(report(A, 1, { entities }), around)!.take).toEqual({ room: [] });
});

describe('a host that stands by', () => {
  const C = 'c@c.sim';
  const holding = (count: number) => ({
    neighbours: [A, B, C],
    entities: { room: { shards: 12, version: 1, owned: [...Array(count).keys()], giving: [], given: [] } },
  });

  /** A has all twelve shards, and B stands by. Returns how many go to B and to C. */
  function given(ofA: Partial<Report>, ofC: Partial<Report> = {}): number[] {
    const around = { nowMs: 100_000, heard: [A, B, C], lostAtMs: -LOST_MS, mayGrow: false };
    const coordinator = new Coordinator('id', 0);
    coordinator.renew(report(B, 1, { ...holding(0), isStandby: true }), around);
    coordinator.renew(report(C, 1, { ...holding(0), ...ofC }), around);
    const { give } = coordinator.renew(report(A, 1, { ...holding(12), ...ofA }), around)!;
    return [B, C].map((host) => give.filter(({ to }) => to === host).length);
  }

  it('gets nothing in a rebalance, and the others share evenly', () => expect(given({})).toEqual([0, 6]));

  it('gives a share only to a host that wants one', () => {
    expect(given({ isStandby: true })).toEqual([0, 6]);
    expect(given({ isStandby: true }, { isStandby: true })).toEqual([0, 0]);
  });

  it('gets shards from a host that leaves', () => expect(given({ isLeaving: true })).toEqual([6, 6]));
});

it('a shard that was given to a host that has died meanwhile gets a new owner', () => {
  const around = { nowMs: 100_000, heard: [A, B], lostAtMs: -LOST_MS, mayGrow: false };
  const room = { shards: 1, version: 1, owned: [], giving: [], given: [] };
  const coordinator = new Coordinator('id', 0);
  coordinator.renew(report(A, 1), around);
  coordinator.renew(report(B, 1, { entities: { room } }), around);
  coordinator.forget(B, around.nowMs);
  const taken = [2, 3, 4, 5, 6].flatMap((number) => {
    const entities = { room: number === 2 ? { ...room, given: [[0, B]] } : room };
    const later = { ...around, nowMs: around.nowMs + number * 1_000, heard: [A] };
    return coordinator.renew(report(A, number, { entities }), later)!.take.room;
  });
  expect(taken).toContain(0);
});
