import { describe, expect, it } from 'vitest';
import { addressesFor, candidatesOf, firstFound } from '../../../../src/core/platform/node/records.ts';

const IPV4 = ['10.0.0.1', '10.0.0.2'];
const IPV6 = ['fd79::1', 'fd79::2'];

const failed = (code: string) => Object.assign(new Error(code), { code });

/** Answers with these addresses, or with an error. Without an answer it says that there are no such records. */
function server(answers: { readonly v4?: string[] | Error; readonly v6?: string[] | Error }) {
  const answer =
    (given: string[] | Error = failed('ENODATA')) =>
    async () => {
      if (given instanceof Error) throw given;
      return given;
    };
  return { resolve4: answer(answers.v4), resolve6: answer(answers.v6) } as never;
}

// The dot at the end excludes the search domains of this machine.
const ask = (like: string, answers: Parameters<typeof server>[0]) =>
  addressesFor('shop.', like, server(answers));

describe('the addresses of a DNS name', () => {
  it('are those of the wanted kind, and others only if there are none', async () => {
    expect(await ask('10.0.0.9', { v4: IPV4, v6: IPV6 })).toEqual(IPV4);
    expect(await ask('fd79::9', { v4: IPV4, v6: IPV6 })).toEqual(IPV6);
    expect(await ask('10.0.0.9', { v6: IPV6 })).toEqual(IPV6);
    expect(await ask('shop.example.com', { v4: IPV4, v6: IPV6 })).toEqual([...IPV4, ...IPV6]);
  });

  it('do not depend on an answer about the other kind', async () => {
    expect(await ask('10.0.0.9', { v4: IPV4, v6: failed('ETIMEOUT') })).toEqual(IPV4);
  });

  it('are unknown if the question about them has no answer', async () => {
    for (const like of ['10.0.0.9', 'shop.example.com'])
      await expect(ask(like, { v4: failed('ETIMEOUT'), v6: IPV6 })).rejects.toThrow('ETIMEOUT');
    await expect(ask('10.0.0.9', {})).rejects.toThrow('DNS has no records for shop.');
  });
});

describe('the search domains of the system', () => {
  const KUBERNETES =
    'nameserver 10.0.0.53\nsearch shop.svc.cluster.local svc.cluster.local\noptions ndots:5 timeout:1\n';

  it('come first for names with fewer dots than `ndots`', () => {
    expect(candidatesOf('depot', KUBERNETES)).toEqual([
      'depot.shop.svc.cluster.local',
      'depot.svc.cluster.local',
      'depot',
    ]);
    expect(candidatesOf('_beam._tcp.depot', KUBERNETES)[0]).toBe('_beam._tcp.depot.shop.svc.cluster.local');
    expect(candidatesOf('a.b.c.d.e.f', KUBERNETES)[0]).toBe('a.b.c.d.e.f');
    expect(candidatesOf('depot.shop', 'search example.com\n')).toEqual([
      'depot.shop',
      'depot.shop.example.com',
    ]);
  });

  it('are in the last line with `search` or `domain`', () => {
    expect(candidatesOf('depot', 'search a.test b.test\ndomain c.test\n')).toEqual(['depot.c.test', 'depot']);
    expect(candidatesOf('depot', 'domain c.test\nsearch a.test\n# search b.test\n')[0]).toBe('depot.a.test');
  });

  it('are not used if there are none, or if the name ends with a dot', () => {
    expect(candidatesOf('depot.', KUBERNETES)).toEqual(['depot.']);
    expect(candidatesOf('depot', 'nameserver 10.0.0.53\n')).toEqual(['depot']);
    expect(candidatesOf('depot', 'search .\n')).toEqual(['depot']);
  });

  it('are skipped after a question without an answer', async () => {
    const asked: string[] = [];
    const found = firstFound('depot', candidatesOf('depot', KUBERNETES), async (name) => {
      asked.push(name);
      if (asked.length === 1) throw failed('ETIMEOUT');
      return [];
    });
    await expect(found).rejects.toThrow('ETIMEOUT');
    expect(asked).toEqual(['depot.shop.svc.cluster.local', 'depot']);
  });
});
