import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { ConnectionError, LimitError, NameTakenError } from '../../../src/core/errors.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { errorNaming } from '../../support/messages.ts';
import { fromHex, golden } from './golden.ts';

const { streams, clock } = platformEnv();
const LOOPBACK = '127.0.0.1';
const stops: (() => void)[] = [];

afterEach(() => {
  for (const stop of stops.splice(0)) stop();
});

async function scripted(answer: (socket: Socket, request: Buffer) => void) {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    socket.on('data', (request) => answer(socket, request));
  }).listen(0, LOOPBACK);
  await once(server, 'listening');
  stops.push(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const { port } = server.address() as { port: number };
  return { client: new EpmdClient({ streams, clock, host: LOOPBACK, port, timeoutMs: 5_000 }), port };
}

const captured = (name: string): Buffer =>
  fromHex(golden.requests.find((request) => request.name === name)?.response ?? '');
const node = { name: 'one', port: 9101, hidden: false };

describe('the client of the port mapper', () => {
  it('sends the same registration as a node of OTP 25', async () => {
    let received = '';
    const { client } = await scripted((socket, request) => {
      received = request.toString('hex');
      socket.write(fromHex('76006b03d52e'));
    });
    const { creation, registration } = await client.register({ name: 'beta', port: 9101, hidden: false });
    expect(received).toBe('001178238d4d00000600050004626574610000');
    expect(creation).toBe(0x6b03d52e);
    await registration.close();
    expect(await registration.lost).toBeUndefined();
  });

  it('reads a response that arrives byte by byte', async () => {
    const { client } = await scripted((socket) => {
      const bytes = [...captured('port_please2 ext')];
      const next = (): void => {
        const byte = bytes.shift();
        if (byte === undefined) socket.end();
        else socket.write(Buffer.of(byte), () => setImmediate(next));
      };
      next();
    });
    expect(await client.lookup('ext', LOOPBACK)).toMatchObject({ name: 'ext', port: 9105 });
  });

  it('returns undefined for an unknown name, and rejects if there is no response', async () => {
    const { client } = await scripted((socket) => socket.end(fromHex('7701')));
    expect(await client.lookup('ghost', LOOPBACK)).toBeUndefined();
    const silent = await scripted((socket) => socket.end());
    await expect(silent.client.lookup('ghost', LOOPBACK)).rejects.toThrow(/closed the connection without/);
  });

  it('returns all names when the port mapper has closed the connection', async () => {
    const { client } = await scripted((socket) => socket.end(captured('names, several registered')));
    expect(await client.names()).toHaveLength(9);
  });

  it('reports when the registration is lost', async () => {
    const sockets: Socket[] = [];
    const { client } = await scripted((socket) => {
      sockets.push(socket);
      socket.write(fromHex('76006b03d52e'));
    });
    const { registration } = await client.register(node);
    sockets[0]!.resetAndDestroy();
    expect(await registration.lost).toBeInstanceOf(ConnectionError);
    await registration.close();
  });

  it('closes the connection after a refused registration', async () => {
    let closed: Promise<unknown> | undefined;
    const { client, port } = await scripted((socket) => {
      closed = once(socket, 'close');
      socket.write(captured('alive2, name already registered'));
    });
    const failure = await client.register(node).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(NameTakenError);
    expect((failure as Error).message).toContain(
      `"one" is already registered with EPMD at 127.0.0.1, port ${port}`,
    );
    await closed;
  });

  it('rejects if the port mapper does not answer within the time limit', async () => {
    // The time is over when the request has arrived.
    let timeOut = () => {};
    const setTimeout = (fn: () => void) => {
      timeOut = fn;
    };
    const { port } = await scripted(() => timeOut());
    const client = new EpmdClient({
      streams,
      clock: { ...clock, setTimeout },
      host: LOOPBACK,
      port,
      timeoutMs: 5_000,
    });
    await expect(client.lookup('one', LOOPBACK, { timeoutMs: 30 })).rejects.toThrow(
      errorNaming('ConnectionError', '127.0.0.1', `port ${port}`, '30 ms', 'frozen'),
    );
  });

  it('rejects when its signal is aborted', async () => {
    const controller = new AbortController();
    const { client } = await scripted(() => controller.abort(new Error('enough')));
    await expect(client.register(node, { signal: controller.signal })).rejects.toThrow('enough');
  });

  it('rejects if another program answers', async () => {
    const { client } = await scripted((socket) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'));
    const sentence = errorNaming('ConnectionError', /port \d+/, 'HTTP', 'epmd.port', 'ERL_EPMD_PORT');
    await expect(client.register(node)).rejects.toThrow(sentence);
    await expect(client.lookup('one', LOOPBACK)).rejects.toThrow(sentence);
    const ending = await scripted((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'));
    await expect(ending.client.names()).rejects.toThrow(sentence);
  });

  it('rejects if a response is too long', async () => {
    const { client } = await scripted((socket) => socket.write(Buffer.alloc(2_000_000, 'x')));
    await expect(client.names()).rejects.toThrow(LimitError);
  });
});
