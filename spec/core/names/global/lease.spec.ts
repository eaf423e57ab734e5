import { describe, expect, it } from 'vitest';
import { Lease } from '../../../../src/core/names/global/lease.ts';

const VOTERS = ['a', 'b', 'c'];

describe('a lease', () => {
  it('counts from the questions that have taken the lock', () => {
    const lease = new Lease(1_000, 40_000);
    expect([lease.leftMs(1_500), lease.leftMs(41_000)]).toEqual([39_500, 0]);
  });

  it('is not renewed by a minority, nor by a node that is no voter', () => {
    const lease = new Lease(0, 40_000);
    for (const node of ['a', 'a', 'x']) lease.confirmed(node, 10_000, VOTERS);
    expect(lease.leftMs(40_000)).toBe(0);
  });

  it('is renewed from the oldest question that the majority needs', () => {
    const lease = new Lease(0, 40_000);
    lease.confirmed('a', 10_000, VOTERS);
    lease.confirmed('b', 4_000, VOTERS);
    expect(lease.leftMs(40_000)).toBe(4_000);
    lease.confirmed('c', 12_000, VOTERS);
    expect(lease.leftMs(40_000)).toBe(10_000);
  });

  it('is not shortened by a late answer', () => {
    const lease = new Lease(0, 40_000);
    for (const askedMs of [10_000, 2_000]) for (const node of VOTERS) lease.confirmed(node, askedMs, VOTERS);
    expect(lease.leftMs(40_000)).toBe(10_000);
  });

  it('does not count the answer of a node that was forgotten', () => {
    const lease = new Lease(0, 40_000);
    lease.confirmed('b', 10_000, VOTERS);
    lease.forget('b');
    lease.confirmed('a', 10_000, VOTERS);
    expect(lease.leftMs(40_000)).toBe(0);
  });

  it('needs no answers while its node is alone', () => {
    const lease = new Lease(0, 40_000);
    lease.alone(100_000);
    expect(lease.leftMs(100_000)).toBe(40_000);
  });

  it('has no rival if a node names other holders, which only wait for the lock', () => {
    const lease = new Lease(0, 40_000);
    expect([1, 2, 3, 3].map((holder, at) => lease.refused('b', 2_000 * at, holder))).toEqual([
      0, 0, 0, 2_000,
    ]);
  });

  it('knows for how long each node has refused without a confirmation in between', () => {
    const lease = new Lease(0, 40_000);
    expect([lease.refused('b', 1_000), lease.refused('c', 1_000), lease.refused('c', 1_005)]).toEqual([
      0, 0, 5,
    ]);
    lease.confirmed('b', 2_000, VOTERS);
    expect([lease.refused('b', 4_000), lease.refused('c', 4_000)]).toEqual([0, 3_000]);
  });
});
