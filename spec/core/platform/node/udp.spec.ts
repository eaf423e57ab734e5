import { afterEach, describe, expect, it } from 'vitest';
import { ConnectionError } from '../../../../src/core/errors.ts';
import type { DatagramSocket, RemoteInfo } from '../../../../src/core/platform/index.ts';
import { datagrams } from '../../../../src/core/platform/node/udp.ts';
import { needsMulticast } from '../../../support/loopback.ts';

const multicast = await needsMulticast();

async function listener(options: { port?: number; host?: string; family?: 'IPv4' | 'IPv6' } = {}) {
  const heard: { text: string; from: RemoteInfo }[] = [];
  const errors: Error[] = [];
  /** Turns of the event loop with at least one datagram. */
  let turns = 0;
  let inTurn = false;
  const waiters: { count: number; resolve: () => void }[] = [];
  const socket = await datagrams.open(
    {
      family: options.family ?? 'IPv4',
      port: options.port ?? 0,
      ...(options.host === undefined ? {} : { host: options.host }),
    },
    {
      message(bytes, from) {
        if (!inTurn) {
          inTurn = true;
          turns++;
          setImmediate(() => {
            inTurn = false;
          });
        }
        heard.push({ text: Buffer.from(bytes).toString(), from });
        for (const waiter of waiters) if (heard.length >= waiter.count) waiter.resolve();
      },
      error: (error) => void errors.push(error),
    },
  );
  opened.push(socket);
  const count = (wanted: number): Promise<void> =>
    new Promise((resolve) => {
      if (heard.length >= wanted) resolve();
      else waiters.push({ count: wanted, resolve });
    });
  return { socket, heard, errors, turns: () => turns, count };
}

const opened: DatagramSocket[] = [];
afterEach(() => {
  for (const socket of opened.splice(0)) socket.close();
});

describe('a UDP socket', () => {
  it('receives a datagram with the address of its sender', async () => {
    const a = await listener({ host: '127.0.0.1' });
    const b = await listener({ host: '127.0.0.1' });
    await a.socket.send(Buffer.from('hello'), { host: '127.0.0.1', port: b.socket.port });
    await b.count(1);
    expect(b.heard).toEqual([{ text: 'hello', from: { host: '127.0.0.1', port: a.socket.port } }]);
    expect(a.socket.host).toBe('127.0.0.1');
  });

  it('shares its port, and each socket on this port receives multicast', multicast, async () => {
    const a = await listener();
    const b = await listener({ port: a.socket.port });
    for (const { socket } of [a, b]) {
      socket.addMembership('230.1.1.251', '127.0.0.1');
      socket.setMulticastInterface('127.0.0.1');
      socket.setMulticastTtl(1);
      socket.setMulticastLoopback(true);
    }
    await a.socket.send(Buffer.from('to all'), { host: '230.1.1.251', port: a.socket.port });
    await Promise.all([a.count(1), b.count(1)]);
    expect(a.heard[0]?.text).toBe('to all');
    expect(b.heard[0]?.text).toBe('to all');
    b.socket.dropMembership('230.1.1.251', '127.0.0.1');
    expect(() => b.socket.dropMembership('230.1.1.251', '127.0.0.1')).toThrow();
  });

  it('cannot be opened at an address of another machine', async () => {
    const failure = await datagrams
      .open({ family: 'IPv4', host: '192.0.2.1', port: 0 }, { message() {}, error() {} })
      .catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(ConnectionError);
    expect((failure as ConnectionError).cause).toMatchObject({ code: 'EADDRNOTAVAIL' });
  });

  it('rejects a send that the system refuses, and a send after close', async () => {
    const a = await listener();
    await expect(
      a.socket.send(Buffer.alloc(70_000), { host: '127.0.0.1', port: a.socket.port }),
    ).rejects.toMatchObject({ code: 'EMSGSIZE' });
    a.socket.close();
    a.socket.close();
    await expect(
      a.socket.send(Buffer.from('late'), { host: '127.0.0.1', port: a.socket.port }),
    ).rejects.toBeInstanceOf(ConnectionError);
  });

  it('reads many datagrams in several turns of the event loop, so that other events are handled too', async () => {
    const receiver = await listener({ host: '127.0.0.1' });
    const sender = await listener({ host: '127.0.0.1' });
    // All datagrams are in the buffer of the operating system before the receiver reads the first one.
    const texts = Array.from({ length: 150 }, (_, i) => `${i}`);
    await Promise.all(
      texts.map((text) =>
        sender.socket.send(Buffer.from(text), { host: '127.0.0.1', port: receiver.socket.port }),
      ),
    );
    await receiver.count(texts.length);
    expect(receiver.heard.map(({ text }) => text)).toEqual(texts);
    expect(receiver.turns()).toBeGreaterThan(2);
  });
});
