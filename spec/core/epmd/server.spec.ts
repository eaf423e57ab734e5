import { once } from 'node:events';
import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { encodeRequest } from '../../../src/core/epmd/messages.ts';
import { type EmbeddedEpmdOptions, startEmbeddedEpmd } from '../../../src/core/epmd/server.ts';
import type { Clock } from '../../../src/core/platform/clock.ts';
import { Telemetry } from '../../../src/core/platform/events.ts';
import { Logger } from '../../../src/core/platform/logger.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import type { Stream, Streams } from '../../../src/core/platform/streams.ts';
import { needsLoopback } from '../../support/loopback.ts';
import { naming } from '../../support/messages.ts';

const secondAddress = await needsLoopback('127.0.0.2');
const env = platformEnv();
const LOOPBACK = '127.0.0.1';
const stops: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const stop of stops.splice(0).reverse()) await stop();
});

async function serverWith(overrides: Partial<EmbeddedEpmdOptions> = {}) {
  const telemetry = new Telemetry('test');
  const warnings: string[] = [];
  const log = { write: ({ message }: { message: string }) => void warnings.push(message) };
  const server = await startEmbeddedEpmd({
    ...env,
    telemetry,
    logger: new Logger(log, env.clock, 'test'),
    addresses: [LOOPBACK],
    port: 0,
    maxSockets: 128,
    ...overrides,
  });
  stops.push(() => server.close());
  const { streams, clock } = env;
  const client = new EpmdClient({ streams, clock, host: LOOPBACK, port: server.port });
  return { server, telemetry, client, warnings };
}

const fromOutside: Streams = {
  connect: (options) => env.streams.connect(options),
  listen: (options, onStream) =>
    env.streams.listen(options, (stream) =>
      onStream(
        new Proxy(stream, {
          get: (target, key) => {
            const value = key === 'remoteHost' ? '203.0.113.7' : Reflect.get(target, key, target);
            return typeof value === 'function' ? value.bind(target) : value;
          },
        }) as Stream,
      ),
    ),
};

const node = (name: string) => ({ name, port: 9100, hidden: false });

describe('the embedded port mapper on real sockets', () => {
  it('knows the same names at all addresses where it listens', secondAddress, async () => {
    const { server, client } = await serverWith({ addresses: [LOOPBACK, '127.0.0.2'] });
    await client.register(node('one'));
    expect(await client.lookup('one', '127.0.0.2')).toMatchObject({ port: 9100 });
    expect(server.registrations()).toMatchObject([{ name: 'one' }]);
  });

  it('logs a warning if it cannot listen at one of its further addresses', async () => {
    const { client, warnings } = await serverWith({ addresses: [LOOPBACK, '203.0.113.7'] });
    expect(await client.names()).toEqual([]);
    expect(warnings).toEqual([expect.stringMatching(naming('cannot reach', 'port mapper', '203.0.113.7'))]);
  });

  it('stays in its program if no other program can take over, and logs a warning', async () => {
    const startSuccessor = () => Promise.reject(new Error('not allowed'));
    const streams = { ...env.streams, startSuccessor };
    const { client, warnings } = await serverWith({ streams, moved: () => {} });
    for (const name of ['one', 'two']) await client.register(node(name));
    expect(await client.names()).toHaveLength(2);
    expect(warnings).toEqual([expect.stringMatching(naming('"epmd -daemon"', 'not allowed'))]);
  });

  it('accepts registrations only from this machine', async () => {
    const { telemetry, client } = await serverWith({ streams: fromOutside });
    await expect(client.register(node('one'))).rejects.toThrow(/without a response/);
    expect(await client.names()).toEqual([]);
    expect(telemetry.counter('epmd.server.refused.not_local')).toBe(1);
  });

  it("accepts registrations from all of this machine's addresses", async () => {
    const here = {
      name: 'eth0',
      address: '203.0.113.7',
      family: 'IPv4',
      netmask: '',
      internal: false,
    } as const;
    const { client } = await serverWith({
      streams: fromOutside,
      host: { ...env.host, interfaces: () => [here] },
    });
    const { registration } = await client.register(node('one'));
    await registration.close();
  });

  it("answers other machines even if the operating system cannot list this machine's addresses, and logs a warning", async () => {
    const interfaces = (): never => {
      throw new Error('EMFILE');
    };
    const host = { ...env.host, interfaces };
    const { client, warnings } = await serverWith({ streams: fromOutside, host });
    expect(await client.names()).toEqual([]);
    await expect(client.register(node('one'))).rejects.toThrow(/without a response/);
    expect(warnings).toEqual([
      expect.stringMatching(/203\.0\.113\.7 .* cannot register names here\..*: EMFILE/),
    ]);
  });

  it('closes a connection that sends no request within a minute', async () => {
    // On this clock, each timer fires at once. The only timer is the time limit for the request.
    const armed: number[] = [];
    const clock: Clock = {
      ...env.clock,
      setTimeout: (fn, delayMs) => {
        armed.push(delayMs);
        return env.clock.setTimeout(fn, 0);
      },
    };
    const { server, telemetry } = await serverWith({ clock });
    const socket = connect(server.port, LOOPBACK);
    socket.resume();
    await once(socket, 'close');
    expect(armed).toEqual([60_000]);
    expect(telemetry.counter('epmd.server.refused.timeout')).toBe(1);
  });

  it('registers nodes even if sockets that send nothing have reached the limit `maxSockets`', async () => {
    const { server, telemetry, client } = await serverWith({ maxSockets: 2 });
    const { registration } = await client.register(node('one'));
    const silent = [];
    for (let i = 0; i < 5; i++) {
      const socket = connect(server.port, LOOPBACK);
      socket.on('error', () => {});
      socket.resume();
      silent.push({ socket, closed: once(socket, 'close') });
      await once(socket, 'connect');
    }
    await Promise.all(silent.slice(0, 3).map(({ closed }) => closed));
    expect(telemetry.counter('epmd.server.refused.too_many_sockets')).toBe(3);
    const other = await client.register(node('two'));
    expect((await client.names()).map(({ name }) => name)).toEqual(['two', 'one']);
    for (const { socket } of silent) socket.destroy();
    await Promise.all([registration.close(), other.registration.close()]);
  });

  it('answers a request that arrives byte by byte', async () => {
    const { server, client } = await serverWith();
    await client.register(node('one'));
    const socket = connect({ port: server.port, host: LOOPBACK, noDelay: true });
    const parts: Buffer[] = [];
    socket.on('data', (chunk) => parts.push(chunk));
    for (const byte of encodeRequest({ type: 'PORT_PLEASE2_REQ', name: 'one' })) {
      socket.write(Buffer.of(byte));
      await new Promise((resolve) => setImmediate(resolve));
    }
    await once(socket, 'end');
    expect(Buffer.concat(parts).subarray(0, 4).toString('hex')).toBe('7700238c');
  });

  it('releases its port and all names when it is closed, also if it is closed twice', async () => {
    const { server, client } = await serverWith();
    const { registration } = await client.register(node('one'));
    await Promise.all([server.close(), server.close()]);
    await registration.lost;
    const { server: next } = await serverWith({ port: server.port });
    expect(next.port).toBe(server.port);
    expect(next.registrations()).toEqual([]);
  });
});
