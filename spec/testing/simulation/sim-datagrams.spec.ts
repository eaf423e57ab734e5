import { describe, expect, it } from 'vitest';
import { ConnectionError } from '../../../src/core/errors.ts';
import { type SimEnv, SimNetwork, type SimNetworkOptions, simEnv } from '../../../src/testing/index.ts';

const GROUP = '230.1.1.251';

async function socketOf(network: SimNetwork, env: SimEnv, host?: string) {
  const received: string[] = [];
  const socket = await network.clock.run(
    env.datagrams.open(
      { family: 'IPv4', port: 4_000, ...(host === undefined ? {} : { host }) },
      {
        message: (bytes, from) => received.push(`${Buffer.from(bytes)} from ${from.host}:${from.port}`),
        error: () => {},
      },
    ),
  );
  return { socket, received };
}

async function simulate(options: SimNetworkOptions = {}) {
  const network = new SimNetwork({ latencyMs: 5, ...options });
  const envs = ['a@one', 'b@one', 'c@two'].map((name) => simEnv(network, name));
  const [a, b, c] = envs as [SimEnv, SimEnv, SimEnv];
  const sockets = [
    await socketOf(network, a),
    await socketOf(network, b),
    await socketOf(network, c),
  ] as const;
  const say = (text: string, host: string, port = 4_000) =>
    network.clock.run(sockets[0].socket.send(Buffer.from(text), { host, port }));
  return { network, envs, sockets, say, received: () => sockets.map(({ received }) => received.length) };
}

describe('datagrams over a simulated network', () => {
  it('to a multicast group reach all members, including the sender', async () => {
    const { network, sockets, say, received } = await simulate();
    for (const { socket } of sockets) socket.addMembership(GROUP);
    await say('hello', GROUP);
    await network.clock.advance(0);
    expect(received()).toEqual([1, 0, 0]);
    await network.clock.advance(5);
    expect(received()).toEqual([1, 1, 1]);
    expect(sockets[2].received).toEqual(['hello from 10.0.0.1:4000']);
    sockets[2].socket.dropMembership(GROUP);
    sockets[0].socket.setMulticastLoopback(false);
    await say('again', GROUP);
    await network.clock.advance(5);
    expect(received()).toEqual([1, 1, 1]);
  });

  it('stay on the machine with a TTL of 0 or on the loopback interface', async () => {
    const { network, sockets, say, received } = await simulate();
    for (const { socket } of sockets) socket.addMembership(GROUP);
    sockets[0].socket.setMulticastTtl(0);
    await say('near', GROUP);
    await network.clock.advance(5);
    expect(received()).toEqual([1, 1, 0]);
    sockets[0].socket.setMulticastTtl(1);
    sockets[0].socket.setMulticastInterface('127.0.0.1');
    await say('no member there', GROUP);
    await network.clock.advance(5);
    expect(received()).toEqual([1, 1, 0]);
    for (const { socket } of sockets) socket.addMembership(GROUP, '127.0.0.1');
    await say('loopback', GROUP);
    await network.clock.advance(5);
    expect(received()).toEqual([2, 2, 0]);
    expect(sockets[1].received[1]).toBe('loopback from 127.0.0.1:4000');
  });

  it('to a multicast group do not reach a socket that is bound to one address', async () => {
    const { network, envs, say } = await simulate();
    const bound = await socketOf(network, envs[1]!, '10.0.0.1');
    bound.socket.addMembership(GROUP);
    await say('hello', GROUP);
    await network.clock.advance(5);
    expect(bound.received).toEqual([]);
  });

  it('to one address reach the newest socket there, and broadcasts reach all sockets', async () => {
    const { network, say, received } = await simulate();
    await say('direct', '10.0.0.1');
    await network.clock.advance(5);
    expect(received()).toEqual([0, 1, 0]);
    await say('by name', 'two');
    await say('to an unused address', '10.9.9.9');
    await network.clock.advance(5);
    expect(received()).toEqual([0, 1, 1]);
    await say('all', '255.255.255.255');
    await network.clock.advance(5);
    expect(received()).toEqual([1, 2, 2]);
  });

  it('are lost and duplicated as often as the settings of the link say', async () => {
    const { network, say, sockets } = await simulate({ loss: 0.2, duplicate: 0.1 });
    for (let sent = 0; sent < 1_000; sent++) await say('x', 'two');
    await network.clock.advance(100);
    expect(Math.abs(sockets[2].received.length - 880)).toBeLessThan(60);
  });

  it('overtake each other when the latency varies', async () => {
    const { network, say, sockets } = await simulate({ latencyMs: [1, 100] });
    for (let sent = 0; sent < 50; sent++) await say(`${sent}`, 'two');
    await network.clock.advance(100);
    const order = sockets[2].received.map((text) => Number.parseInt(text, 10));
    expect(order).toHaveLength(50);
    expect(order).not.toEqual([...order].sort((one, other) => one - other));
  });

  it('are lost when the link is cut, also while they are on their way', async () => {
    const { network, say, received } = await simulate();
    network.cut('a@one', 'c@two');
    await say('into the cut', 'two');
    await network.clock.advance(5);
    network.heal();
    await say('on its way', 'two');
    network.cut('a@one', 'c@two');
    await network.clock.advance(5);
    network.heal();
    await network.clock.advance(1_000);
    expect(received()).toEqual([0, 0, 0]);
  });

  it('fail with the error codes of a real system', async () => {
    const { network, envs, sockets } = await simulate();
    const [{ socket }] = sockets;
    const to = { host: 'two', port: 4_000 };
    await expect(socket.send(Buffer.alloc(70_000), to)).rejects.toMatchObject({ code: 'EMSGSIZE' });
    expect(() => socket.addMembership('10.0.0.1')).toThrow('EINVAL');
    expect(() => socket.addMembership(GROUP, '10.9.9.9')).toThrow('ENODEV');
    expect(() => socket.dropMembership(GROUP)).toThrow('EADDRNOTAVAIL');
    socket.close();
    socket.close();
    await expect(socket.send(Buffer.from('late'), to)).rejects.toBeInstanceOf(ConnectionError);
    await expect(socketOf(network, envs[0]!, '192.0.2.1')).rejects.toMatchObject({
      cause: { code: 'EADDRNOTAVAIL' },
    });
  });
});

describe('the DNS of a simulated network', () => {
  it('knows the machines, and the records that a test has set', async () => {
    const { network, envs } = await simulate();
    const { resolver } = envs[0]!;
    const record = { host: 'two', port: 4369, priority: 0, weight: 1 };
    network.setAddresses('app.internal', ['10.0.0.1', '10.0.0.2']);
    network.setServices('_app._tcp', [record]);
    expect(await network.clock.run(resolver.lookup('two'))).toEqual(['10.0.0.2']);
    expect(await network.clock.run(resolver.addresses('app.internal'))).toEqual(['10.0.0.1', '10.0.0.2']);
    expect(await network.clock.run(resolver.services('_app._tcp'))).toEqual([record]);
    await expect(network.clock.run(resolver.lookup('nowhere'))).rejects.toMatchObject({ code: 'ENOTFOUND' });
    await expect(network.clock.run(resolver.services('x'))).rejects.toMatchObject({ code: 'ENOTFOUND' });
  });
});
