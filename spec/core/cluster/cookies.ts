import { expect, it } from 'vitest';
import type { Node, NodeOptions } from '../../../src/index.ts';
import { once, useNodes } from '../../support/nodes.ts';

/** The tests of rotation, for a `describe` with or without TLS. */
export function itRotatesCookies(common: NodeOptions): void {
  const nodes = useNodes();

  const withCookie = (cookie: string | string[]): NodeOptions => ({ ...common, cookie, hidden: true });

  async function connects(from: Node, to: Node): Promise<boolean> {
    if ((await from.ping(to.name)) === 'pang') return false;
    const down = once(to, 'nodedown', from.name);
    from.disconnect(to.name);
    await down;
    return true;
  }

  it('a node with two cookies connects to nodes with either, in both directions, and to no others', async () => {
    const both = await nodes.start(withCookie(['old', 'new']));
    for (const cookie of ['old', 'new', 'other']) {
      const peer = await nodes.start(withCookie(cookie));
      const results = [await connects(peer, both), await connects(both, peer), await connects(both, peer)];
      expect(results, cookie).toEqual(Array(3).fill(cookie !== 'other'));
    }
  });

  it('two nodes whose first cookies differ can connect to each other at the same time', async () => {
    const [a, b] = [
      await nodes.start(withCookie(['old', 'new'])),
      await nodes.start(withCookie(['other', 'new'])),
    ];
    await Promise.all([a.connect(b.name), b.connect(a.name)]);
    expect([await a.ping(b.name), await b.ping(a.name)]).toEqual(['pong', 'pong']);
  });

  it('setCookie keeps open connections, and then only the new cookie is proven', async () => {
    const [node, member, old, fresh] = [
      await nodes.start(withCookie('old')),
      await nodes.start(withCookie('old')),
      await nodes.start(withCookie('old')),
      await nodes.start(withCookie('new')),
    ];
    await member.connect(node.name);
    // The last call wins, although the first one computes a key for longer.
    await Promise.all([node.setCookie('other'), node.setCookie('new'), node.setCookie('old')]);
    expect(await connects(old, node)).toBe(true);
    await node.setCookie('new');
    expect([await connects(old, node), await connects(node, old)]).toEqual([false, false]);
    expect([await connects(fresh, node), await connects(node, fresh)]).toEqual([true, true]);
    expect(node.nodes('connected')).toEqual([member.name]);
  });

  it('a node with a cookie of its own in `cookies` cannot use one of the list', async () => {
    const peer = await nodes.start(withCookie('new'));
    const node = await nodes.start({ ...withCookie(['old', 'new']), cookies: { [peer.name]: 'old' } });
    expect([await connects(peer, node), await connects(node, peer)]).toEqual([false, false]);
  });
}
