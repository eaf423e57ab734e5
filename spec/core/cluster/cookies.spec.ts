import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it } from 'vitest';
import { Cookies } from '../../../src/core/cluster/cookies.ts';
import { HandshakeError } from '../../../src/core/errors.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { at } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { checkingNode } from '../../../src/tools/doctor/checking-node.ts';
import { collector, useNodes } from '../../support/nodes.ts';
import { itRotatesCookies } from './cookies.ts';

describe('without TLS', () => itRotatesCookies({ authentication: 'bound' }));

describe('a cookie', () => {
  const nodes = useNodes();

  it.each([
    ['sesame\n', 'a line end'],
    ['sesame\r\n', 'a line end'],
    ['"sesame"', 'quotes'],
    ['sesame ', 'spaces'],
  ])(
    'such as %j stays the first, causes a warning, and can be corrected node by node',
    async (cookie, what) => {
      const node = await nodes.start({ cookie, hidden: true });
      expect(await nodes.logged(/cookie/, 'COOKIE_EXTRA_CHARACTERS')).toContain(what);
      expect(new Cookies([cookie]).offered('a@b')).toBe(cookie);
      const exact = await nodes.start({ cookies: { [node.name]: cookie } });
      expect(await node.ping(exact.name)).toBe('pong');
      expect(nodes.log.filter(({ message }) => /another cookie, so/.test(message))).toEqual([]);
      expect(await (await nodes.start({ cookie: 'sesame' })).ping(node.name)).toBe('pong');
      expect(JSON.stringify(nodes.log)).not.toContain('sesame');
    },
  );

  it('from the cookie file is not blamed on BEAMISH_COOKIE', async () => {
    const { env } = nodes.options();
    const host = { ...platformEnv().host, variable: () => undefined, cookie: () => 'sesame ' };
    await nodes.start({ cookie: undefined as never, env: { ...env, host } });
    await nodes.logged(/the cookie file has spaces/);
  });

  it('is not changed by a wrong value', async () => {
    const node = await nodes.start();
    await expect(node.setCookie([])).rejects.toThrow('cookie: expected 1 to 4 cookies, got 0');
    await expect(node.setCookie(['new', 'x'.repeat(256)])).rejects.toThrow(
      'cookie[1]: expected 1 to 255 characters',
    );
    await expect(node.setCookie(undefined as never)).rejects.toThrow('cookie: expected text, got undefined');
    expect(await (await nodes.start()).ping(node.name)).toBe('pong');
  });

  it('that is refused first loses no message that waits for the connection', async () => {
    const [node, peer] = [
      await nodes.start({ cookie: ['old', 'new'] }),
      await nodes.start({ cookie: 'new' }),
    ];
    const sink = collector(peer, 'sink');
    for (const number of [1, 2]) node.send(at(peer.name, 'sink'), number);
    expect(await sink.take(2)).toEqual([1, 2]);
  });

  it('that is set while the old one is being refused is offered next', async () => {
    const node = await nodes.start({ cookie: 'old' });
    const peer = await nodes.start({ cookie: 'new' });
    const change = () => void node.setCookie('new');
    subscribe('beamish:handshake.failed', change);
    nodes.atEnd(() => unsubscribe('beamish:handshake.failed', change));
    expect(await node.ping(peer.name)).toBe('pong');
  });

  it('that was refused is offered again in the next attempt', async () => {
    const node = await nodes.start({ cookie: ['first', 'second'] });
    const peer = await nodes.start({ cookie: 'other' });
    expect(await node.ping(peer.name)).toBe('pang');
    await peer.setCookie('second');
    expect(await node.ping(peer.name)).toBe('pong');
  });

  it('is not followed by the next one if the peer does not answer', () => {
    const cookies = new Cookies(['first', 'second']);
    cookies.offered('a@b');
    const late = Object.assign(new HandshakeError('recv_challenge_ack', 'a@b', ''), { why: 'timeout' });
    expect(cookies.failed('a@b', late)).toBe(false);
  });

  it('that setCookie has set is the one with which the dashboard checks other nodes', async () => {
    const [node, peer] = [await nodes.start({ cookie: 'old' }), await nodes.start({ cookie: 'new' })];
    const checking = checkingNode(runtimeOf(node), ({ cookie }) => nodes.start({ cookie: cookie.all }));
    await node.setCookie('new');
    expect(checking.cookie).toBe('new');
    await checking.connect(peer.name, undefined, new AbortController().signal);
  });
});
