import { once as event } from 'node:events';
import { connect } from 'node:net';
import { connect as connectSecurely } from 'node:tls';
import { describe, expect, it, vi } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { offeredFlags } from '../../../src/core/wire/handshake/flags.ts';
import * as m from '../../../src/core/wire/handshake/messages.ts';
import { gossip, startNode } from '../../../src/index.ts';
import { needsMulticast } from '../../support/loopback.ts';
import { useNodes } from '../../support/nodes.ts';
import { freeUdpPort } from '../../support/ports.ts';
import { RawPeer } from '../../support/raw-peer.ts';

const multicast = await needsMulticast();

describe('a node that accepts connections', () => {
  const nodes = useNodes();

  it('refuses connections from an address after too many wrong cookies, and logs what to check', async () => {
    const node = await nodes.start({ limits: { failedHandshakes: 5 } });
    const guess = (cookie: string) =>
      RawPeer.call(node.port!, { name: nodes.name('guess'), to: node.name, cookie });
    for (let i = 0; i < 5; i++) await expect(guess(`wrong-${i}`)).rejects.toThrow(/closed the connection/);
    expect(node.inspect().counters['connection.refused.failures']).toBeUndefined();
    await expect(guess(nodes.cookie)).rejects.toThrow();
    expect(node.inspect().counters['connection.refused.failures']).toBe(1);
    await nodes.logged(/127\.0\.0\.1.*limits\.failedHandshakes.*cookie/, 'ADDRESS_BLOCKED');
  });

  it("closes a connection before the TLS handshake if its address has used too many wrong keys, with tls: 'cookie'", async () => {
    const node = await nodes.start({ tls: 'cookie', limits: { failedHandshakes: 5 } });
    const guess = async (key: number): Promise<string> => {
      const socket = connectSecurely({
        port: node.port!,
        host: '127.0.0.1',
        minVersion: 'TLSv1.3',
        ciphers: 'TLS_AES_128_GCM_SHA256',
        pskCallback: () => ({ psk: Buffer.alloc(32, key), identity: 'guess' }),
      });
      const [error] = (await event(socket, 'error')) as [NodeJS.ErrnoException];
      return error.code!;
    };
    for (let key = 0; key < 5; key++) expect(await guess(key)).toMatch(/ALERT/);
    expect(await guess(5)).toBe('ECONNRESET');
    expect(node.inspect().counters).toMatchObject({
      'handshake.failed': 5,
      'connection.refused.failures': 1,
    });
  });

  it.each([undefined, 'cookie'] as const)(
    'logs a single line, of level info, about a node of another cluster, with tls: %s',
    { ...multicast, tags: 'slow' },
    async (tls) => {
      const gossiping = {
        ...(tls && { tls }),
        discovery: gossip({ port: await freeUdpPort(), multicastIf: '127.0.0.1' }),
      };
      const [a, b] = await Promise.all([
        nodes.start({ ...gossiping, name: nodes.name('a') }),
        nodes.start({ ...gossiping, name: nodes.name('b'), cookie: 'another' }),
      ]);
      const failures = () => [a, b].map((node) => node.inspect().counters['discovery.connect_failed'] ?? 0);
      // After five failures, a node also logs a warning. So the test waits for only two failures of each node.
      await vi.waitUntil(() => failures().every((count) => count >= 2), { timeout: 60_000 });
      const about = ({ name }: { name: string }) =>
        nodes.log.filter(({ node, message }) => node === name && /cookie|cluster|handshake/.test(message));
      for (const node of [a, b])
        expect(about(node)).toEqual([
          expect.objectContaining({
            level: 'info',
            message: expect.stringContaining('belongs to another cluster'),
          }),
        ]);
    },
  );

  it('logs one warning about peers with another cookie if the node has no discovery', async () => {
    const node = await nodes.start();
    const guess = (name: string) =>
      RawPeer.call(node.port!, { name: nodes.name(name), to: node.name, cookie: 'wrong' });
    for (const name of ['a', 'a', 'b']) await expect(guess(name)).rejects.toThrow(/closed the connection/);
    expect(nodes.log.filter(({ level }) => level === 'warn')).toEqual([
      expect.objectContaining({
        message: expect.stringMatching(
          /^a.*@127\.0\.0\.1 \(.+\) has another cookie, .* set the same BEAMISH_COOKIE/,
        ),
      }),
    ]);
  });

  it('logs a warning about a peer with another cookie if the node had no cookie and created one', async () => {
    const env = platformEnv();
    const cookie = (created?: () => void): string => {
      created?.();
      return 'created';
    };
    vi.stubEnv('BEAMISH_COOKIE', undefined);
    const node = await startNode({
      name: nodes.name('new'),
      epmd: { port: nodes.epmdPort },
      env: { ...env, host: { ...env.host, cookie }, log: { write: nodes.write } },
    });
    nodes.atEnd(() => node.stop());
    vi.unstubAllEnvs();
    const old = await nodes.start();
    await expect(old.connect(node.name)).rejects.toThrow();
    await nodes.logged(/created.*BEAMISH_COOKIE/, 'COOKIE_MISMATCH');
    expect(nodes.log.filter(({ message }) => message.includes('another cluster'))).toEqual([]);
  });

  it("does not count a wrong cookie if a peer disconnects before it sends anything, with tls: 'cookie'", async () => {
    const node = await nodes.start({ tls: 'cookie', limits: { failedHandshakes: 2 } });
    for (let i = 0; i < 4; i++) (await RawPeer.dial(node.port!)).close();
    await vi.waitUntil(() => node.inspect().counters['handshake.failed'] === 4);
    const friend = await nodes.start({ tls: 'cookie', name: nodes.name('b') });
    expect(await friend.ping(node.name)).toBe('pong');
    expect(nodes.log.filter(({ level }) => level === 'warn')).toEqual([]);
  });

  it('never refuses connections from an address from which a node with the right cookie has connected', async () => {
    const node = await nodes.start({ limits: { failedHandshakes: 2 } });
    const friend = await nodes.named('b');
    expect(await friend.ping(node.name)).toBe('pong');
    friend.disconnect(node.name);
    const guess = () =>
      RawPeer.call(node.port!, { name: nodes.name('guess'), to: node.name, cookie: 'wrong' });
    for (let i = 0; i < 5; i++) await expect(guess()).rejects.toThrow(/closed the connection/);
    expect(await friend.ping(node.name)).toBe('pong');
  });

  it('counts a refused connection in limits.unauthenticatedSockets until its socket is closed', async () => {
    const node = await nodes.start({ limits: { unauthenticatedSockets: 3 } });
    const claim = m.framed(
      m.encodeName({ version: 6, flags: offeredFlags(true), creation: 9, name: node.name }),
    );
    for (let i = 0; i < 3; i++) {
      // This socket stays open when the node closes its side.
      const socket = connect({ port: node.port!, host: '127.0.0.1', allowHalfOpen: true });
      const peer = new RawPeer(socket);
      nodes.atEnd(() => peer.close());
      peer.write(claim);
      expect(m.decodeStatus((await peer.frame(2))!)).toEqual({ status: 'nok' });
    }
    expect(node.inspect().counters['connection.refused.unauthenticated']).toBeUndefined();
    const more = await RawPeer.dial(node.port!);
    nodes.atEnd(() => more.close());
    await vi.waitUntil(() => node.inspect().counters['connection.refused.unauthenticated'] === 1);
    await nodes.logged(/127\.0\.0\.1.*limits\.unauthenticatedSockets/, 'TOO_MANY_HANDSHAKES');
  });
});
