import { describe, expect, it } from 'vitest';
import { PeerAddresses, type PeerAddressesOptions } from '../../../src/core/cluster/peer-addresses.ts';
import { ConnectionError } from '../../../src/core/errors.ts';

const WAIT = { signal: new AbortController().signal, timeoutMs: 7_000 };
const REFUSED = new ConnectionError('cannot connect to 127.0.0.1, port 4369: ECONNREFUSED');

function setUp(options: Partial<PeerAddressesOptions> = {}) {
  const asked: string[] = [];
  const addresses = new PeerAddresses({
    nodePort: undefined,
    usesMapper: true,
    maxDiscovered: 2,
    lastAddress: () => undefined,
    lookup: async (alive, host) => {
      asked.push(`${alive}@${host}`);
      if (alive === 'lost') throw REFUSED;
      return alive === 'known' ? { port: 4_000, highestVersion: 6 } : undefined;
    },
    ...options,
  });
  const discover = (name: string, port: number) => {
    addresses.discovered(name, { host: 'h', port });
    return addresses.during(name, { host: 'h', port }, () => addresses.find(name, WAIT));
  };
  const portOf = async (name: string) => (await addresses.find(name, WAIT)).port;
  return { addresses, asked, discover, portOf };
}

describe('the address of a node', () => {
  it('comes from discovery while discovery connects to the node, and later from the port mapper', async () => {
    const { asked, discover, portOf } = setUp();
    expect(await discover('known@h', 5_000)).toEqual({ host: 'h', port: 5_000 });
    expect(asked).toEqual([]);
    expect(await portOf('known@h')).toBe(4_000);
  });

  it('is the latest one from discovery if the port mapper does not know the node or does not answer', async () => {
    const { discover, portOf } = setUp();
    for (const name of ['unknown@h', 'lost@h']) {
      await expect(portOf(name)).rejects.toThrow(ConnectionError);
      await discover(name, 5_000);
      await discover(name, 5_001);
      expect(await portOf(name)).toBe(5_001);
    }
  });

  it('comes from the port mapper only if discovery does not know the node, when this node uses no port mapper itself', async () => {
    const { asked, discover, portOf } = setUp({ usesMapper: false });
    await discover('known@h', 5_000);
    expect(await portOf('known@h')).toBe(5_000);
    expect(asked).toEqual([]);
    expect(await portOf('known@elsewhere')).toBe(4_000);
  });

  it('is kept only for a limited number of nodes: those that discovery has found last', async () => {
    const { discover, portOf } = setUp();
    for (const name of ['a@h', 'b@h', 'a@h', 'c@h']) await discover(name, 5_000);
    await expect(portOf('b@h')).rejects.toThrow('no node named b');
    expect(await portOf('a@h')).toBe(5_000);
  });

  it('is the one that the user has set, even if discovery finds another address', async () => {
    const { addresses, discover } = setUp();
    addresses.set('a@h', { port: 6_000 });
    expect(await discover('a@h', 5_000)).toEqual({ host: 'h', port: 6_000 });
  });
});
