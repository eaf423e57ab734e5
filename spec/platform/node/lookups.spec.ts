import { describe, expect, it } from 'vitest';
import { addressesIn, Lookups, resolver } from '../../../src/platform/node/lookups.ts';

const NOT_FOUND = Object.assign(new Error('ENOTFOUND'), { code: 'ENOTFOUND' });

/** The simulated operating system answers a look-up when the test calls `answer`. `asked` lists the names that it was asked for. */
function lab(direct: Readonly<Record<string, string>> = {}) {
  const asked: string[] = [];
  let end: (address?: string) => void = () => {};
  const lookups = new Lookups({
    system: (host) => {
      asked.push(host);
      return new Promise((resolve, reject) => {
        end = (address) => (address === undefined ? reject(NOT_FOUND) : resolve([address]));
      });
    },
    direct: async (host) => (direct[host] === undefined ? [] : [direct[host]]),
  });
  const answer = async (address?: string) => {
    end(address);
    await new Promise(setImmediate);
  };
  return { lookups, asked, answer };
}

describe('look-ups of host names', () => {
  it('return an address unchanged', async () => {
    const { lookups, asked } = lab();
    expect(await lookups.addressesOf('10.0.0.1')).toEqual(['10.0.0.1']);
    expect(await lookups.addressesOf('fe80::1')).toEqual(['fe80::1']);
    expect(asked).toEqual([]);
  });

  it('ask the system for one name at a time, even if a caller no longer waits', async () => {
    const { lookups, asked, answer } = lab();
    const caller = new AbortController();
    const first = lookups.addressesOf('first', caller.signal);
    const second = lookups.addressesOf('second');
    caller.abort(new Error('given up'));
    await expect(first).rejects.toThrow('given up');
    expect(asked).toEqual(['first']);
    await answer('10.0.0.1');
    expect(asked).toEqual(['first', 'second']);
    await answer('10.0.0.2');
    expect(await second).toEqual(['10.0.0.2']);
  });

  it('return one answer to all callers with the same name', async () => {
    const { lookups, asked, answer } = lab();
    const both = Promise.all([lookups.addressesOf('one'), lookups.addressesOf('one')]);
    await answer('10.0.0.1');
    expect(await both).toEqual([['10.0.0.1'], ['10.0.0.1']]);
    expect(asked).toEqual(['one']);
  });

  it('ask first for names that were found before, and last for names that were not found', async () => {
    const { lookups, asked, answer } = lab();
    const good = lookups.addressesOf('good');
    await answer('10.0.0.1');
    await good;
    const bad = lookups.addressesOf('bad');
    await Promise.all([expect(bad).rejects.toBe(NOT_FOUND), answer()]);

    const all = ['running', 'bad', 'new', 'good'].map((host) => lookups.addressesOf(host));
    for (const _ of all) await answer('10.0.0.2');
    await Promise.all(all);
    expect(asked.slice(2)).toEqual(['running', 'good', 'new', 'bad']);
  });

  it('use the hosts file and DNS directly while the system is busy with another name', async () => {
    const { lookups, asked } = lab({ healthy: '10.0.0.4' });
    const caller = new AbortController();
    const silent = lookups.addressesOf('silent', caller.signal);
    expect(await lookups.addressesOf('healthy')).toEqual(['10.0.0.4']);
    expect(asked).toEqual(['silent']);
    caller.abort(new Error('given up'));
    await expect(silent).rejects.toThrow('given up');
  });
});

it('a name in a hosts file is found with all its addresses, whether it has upper or lower case', () => {
  const file =
    '127.0.0.1 localhost\n# 10.0.0.9 depot\n10.0.0.1\tshop Depot # the old one\r\nfd00::1 depot\nx depot\n';
  expect(addressesIn(file, 'DEPOT')).toEqual(['10.0.0.1', 'fd00::1']);
  expect(addressesIn(file, 'old')).toEqual([]);
});

it('the resolver finds the loopback address by its name, as the system does', async () => {
  const addresses = await resolver.lookup('localhost');
  expect(addresses.some((address) => address === '127.0.0.1' || address === '::1')).toBe(true);
});
