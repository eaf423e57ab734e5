import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { platformEnv } from '../../src/core/platform/node/index.ts';
import { at, atom, type Node, type NodeOptions, tuple } from '../../src/index.ts';
import { describeBeam } from '../support/beam.ts';
import { FarNode } from '../support/far/far-node.ts';
import { watchedStreams } from '../support/watched-streams.ts';
import { inProcess, Lab } from './lab.ts';

const TICK_TIME_S = 3;
const TICK_TIME_MS = TICK_TIME_S * 1_000;
/** A node checks its connections four times per `netTickTime`. `watched` recognises the timer for these checks by this delay. */
const CHECK_INTERVAL_MS = TICK_TIME_MS / 4;

interface Peer {
  readonly name: string;
  signal(signal: NodeJS.Signals): void;
  kill(): Promise<void>;
}

describeBeam('a peer that does not answer', () => {
  let lab: Lab;
  let peers: Peer[];
  let receivedBytes: number;
  let onBytes: (() => void) | undefined;
  let silentChecks: number;

  beforeEach(async () => {
    lab = await Lab.open();
    peers = [];
    receivedBytes = 0;
    onBytes = undefined;
    silentChecks = 0;
  });

  afterEach(async () => {
    await Promise.all(peers.map((peer) => peer.kill()));
    await lab.close();
  });

  const watched = (): NodeOptions => {
    const env = platformEnv();
    const streams = watchedStreams(env.streams, (bytes) => {
      receivedBytes += bytes;
      silentChecks = 0;
      onBytes?.();
    });
    const check = (fn: () => void) => () => {
      silentChecks += 1;
      fn();
    };
    const clock = {
      ...env.clock,
      setTimeout: (fn: () => void, delayMs: number) =>
        env.clock.setTimeout(delayMs === CHECK_INTERVAL_MS ? check(fn) : fn, delayMs),
    };
    return {
      netTickTime: TICK_TIME_MS,
      env: { ...env, clock, streams, log: { write: ({ message }) => lab.log.push(message) } },
    };
  };

  const kinds: Record<string, () => Promise<Peer>> = {
    'a Beamish node': async () =>
      FarNode.start({
        name: 'far@127.0.0.1',
        cookie: lab.cookie,
        epmd: { mode: 'external', port: lab.epmdPort },
        netTickTime: TICK_TIME_MS,
        // Otherwise our node would try another connection, whose bytes count here too.
        registry: false,
      }),
    'an Erlang node': async () => {
      const beam = await lab.beam('far', { flags: ['-kernel', 'net_ticktime', String(TICK_TIME_S)] });
      await beam.eval(`register(blaster, spawn(fun F() ->
        receive {To, Size} -> To ! binary:copy(<<0>>, Size), To ! behind, F() end end))`);
      return beam;
    },
  };

  async function startPeer(kind: string): Promise<Peer> {
    const peer = await kinds[kind]!();
    peers.push(peer);
    return peer;
  }

  const disconnected = (node: Node): Promise<string> =>
    new Promise((resolve) => node.on('nodedown', (_, reason) => resolve(reason)));

  describe.each(Object.keys(kinds))('and is %s', (kind) => {
    it('is disconnected after four checks without a byte, and can connect again', async () => {
      const [node, peer] = await Promise.all([lab.node('ours', watched()), startPeer(kind)]);
      await node.connect(peer.name);
      const down = disconnected(node);
      peer.signal('SIGSTOP');
      expect(await down).toBe('net_tick_timeout');
      // The first check finds the last byte. The next four checks find no new byte.
      expect(silentChecks).toBe(1 + 4);
      peer.signal('SIGCONT');
      await node.connect(peer.name);
      expect(await node.ping(peer.name)).toBe('pong');
    });

    it.each([
      ['killed', 'SIGKILL', 'connection_closed'],
      ['suspended', 'SIGSTOP', 'net_tick_timeout'],
    ] as const)(
      'delivers no partial message if it is %s while it sends',
      { tags: 'slow' },
      async (_, signal, reason) => {
        const [node, peer] = await Promise.all([lab.node('ours', watched()), startPeer(kind)]);
        await node.connect(peer.name);
        const size = 64 * 1024 * 1024;
        const messages: unknown[] = [];
        const down = disconnected(node);
        await inProcess(node, async (self) => {
          receivedBytes = 0;
          onBytes = () => {
            if (receivedBytes < size / 8) return;
            onBytes = undefined;
            peer.signal(signal);
          };
          self.send(at(peer.name, 'blaster'), tuple(self.pid, size));
          self.monitorNodes();
          for (;;) {
            const message = await self.receive();
            if (message instanceof Uint8Array || message === atom('behind') || typeof message === 'string')
              messages.push(message);
            else break;
          }
        });
        expect(await down).toBe(reason);
        expect(messages).toEqual([]);
        expect(receivedBytes).toBeLessThan(size);
        expect(node.nodes('connected')).toEqual([]);
        const other = await lab.node('other');
        expect([await node.ping(other.name), await other.ping(node.name)]).toEqual(['pong', 'pong']);
      },
    );
  });
});
