import { describe, expect, it } from 'vitest';
import { CallerLimits } from '../../../src/core/platform/caller-limits.ts';

describe('the sockets of callers that have not yet proven that they know the cookie', () => {
  function flood(limits: CallerLimits<{ address: string }>, addresses: readonly string[]): string[] {
    for (const address of addresses) limits.opened({ address }, address);
    return [...limits.open].map(({ address }) => address);
  }
  const times = (count: number, address: (i: number) => string) =>
    Array.from({ length: count }, (_, i) => address(i));

  it('are closed at the limit: the oldest socket of the address with the most sockets first', () => {
    const limits = new CallerLimits<string>({ sockets: 3 });
    expect(limits.opened('friend', '10.0.0.1')).toBeUndefined();
    expect(limits.opened('silent 1', '10.0.0.9')).toBeUndefined();
    expect(limits.opened('silent 2', '10.0.0.9')).toBeUndefined();
    expect(limits.opened('silent 3', '10.0.0.9')).toBe('silent 1');
    expect(limits.opened('another friend', '10.0.0.2')).toBe('silent 2');
    limits.closed('friend');
    expect(limits.opened('silent 4', '10.0.0.9')).toBeUndefined();
  });

  it('stay open for this machine and for known peers while hundreds of addresses attack', () => {
    const limits = new CallerLimits<{ address: string }>({ sockets: 16 });
    limits.trust('10.0.0.1');
    const friends = ['127.0.0.1', '::1', '10.0.0.1', '10.0.0.1'];
    flood(limits, friends);
    const open = flood(
      limits,
      times(500, (i) => `172.16.${i >> 8}.${i & 255}`),
    );
    expect(open).toHaveLength(16);
    expect(open.slice(0, 4)).toEqual(friends);
  });

  it('are also closed if this machine itself opens too many', () => {
    const limits = new CallerLimits<{ address: string }>({ sockets: 16 });
    const open = flood(limits, ['10.0.0.1', ...times(100, (i) => `127.0.0.${i}`)]);
    expect(open).toHaveLength(16);
    expect(open[0]).toBe('10.0.0.1');
  });

  it('are counted for each /64 network with IPv6, except for addresses where a peer has proven that it knows the cookie', () => {
    const limits = new CallerLimits<{ address: string }>({ sockets: 8 });
    limits.trust('2001:db8:0:1::7');
    const friends = ['2001:db8:0:2::1', '2001:db8::5', '2001:db8:0:1::7'];
    const open = flood(limits, [...friends, ...times(100, (i) => `2001:db8:0:1:${i + 1}::2`)]);
    expect(open).toHaveLength(8);
    expect(open.slice(0, 3)).toEqual(friends);
  });
});

describe('failed handshakes', () => {
  it('block their address at the limit, until a minute after the first failure', () => {
    const limits = new CallerLimits({ sockets: 1, failures: 3 });
    for (const atMs of [0, 10, 20]) {
      expect(limits.isBlocked('10.0.0.7', atMs)).toBe(false);
      limits.failed('10.0.0.7', atMs);
    }
    expect(limits.isBlocked('10.0.0.7', 59_999)).toBe(true);
    expect(limits.isBlocked('10.0.0.8', 59_999)).toBe(false);
    expect(limits.isBlocked('10.0.0.7', 60_000)).toBe(false);
    limits.failed('10.0.0.7', 60_000);
    expect(limits.isBlocked('10.0.0.7', 60_000)).toBe(false);
  });

  it('never block an address where a peer has proven that it knows the cookie, even if its network is blocked', () => {
    const limits = new CallerLimits({ sockets: 1, failures: 3 });
    for (const friend of ['10.0.0.7', 'fe80::7', '127.0.0.1']) limits.trust(friend);
    for (const address of ['10.0.0.7', 'fe80::7', 'fe80::8', '127.0.0.2'])
      for (let count = 0; count < 1_000; count++) limits.failed(address, 0);
    const all = ['10.0.0.7', 'fe80::7', '127.0.0.1', 'fe80::9'];
    expect(all.filter((address) => limits.isBlocked(address, 0))).toEqual(['fe80::9']);
  });

  it('are remembered for a limited number of addresses', () => {
    const limits = new CallerLimits({ sockets: 1, failures: 1 });
    for (let i = 0; i < 5_000; i++) limits.failed(`10.0.${i >> 8}.${i & 255}`, 0);
    expect([limits.isBlocked('10.0.0.0', 0), limits.isBlocked('10.0.19.135', 0)]).toEqual([false, true]);
  });
});
