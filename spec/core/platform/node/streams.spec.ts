import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { availableParallelism } from 'node:os';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ConnectionError } from '../../../../src/core/errors.ts';
import { streams } from '../../../../src/core/platform/node/streams.ts';
import type { StreamListenOptions } from '../../../../src/core/platform/streams.ts';
import { keepErrorsOf } from '../../../support/output.ts';
import { Recorded, streamsSuite } from '../../../support/platform/streams-suite.ts';

const LOOPBACK = '127.0.0.1';

for (const borrows of [false, true]) {
  const title = `streams over TCP${borrows ? ' that reuse the memory of received bytes' : ''}`;
  streamsSuite(title, () => ({ streams, host: LOOPBACK, until: (promise) => promise, borrows }));
}

async function listenForOne(options: StreamListenOptions) {
  let accept: (accepted: Recorded) => void;
  const accepted = new Promise<Recorded>((resolve) => {
    accept = resolve;
  });
  const listener = await streams.listen(options, (stream) => accept(new Recorded(stream)));
  return { listener, accepted };
}

describe('a TCP stream', () => {
  afterEach(() => {
    vi.useRealTimers();
  });

  it('ends after a while if the other side never reads', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const sockets: Socket[] = [];
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, (socket) =>
      sockets.push(socket),
    );
    server.listen(0, LOOPBACK);
    await once(server, 'listening');
    const { port } = server.address() as { port: number };
    const near = new Recorded(await streams.connect({ host: LOOPBACK, port }));
    near.stream.write(Buffer.alloc(20_000_000));
    near.stream.end();
    expect(near.closedCount).toBe(0);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(await near.closed).toBeUndefined();
    for (const socket of sockets) socket.destroy();
    server.close();
  });

  it('reports the reason when the other side resets it', async () => {
    const { listener, accepted } = await listenForOne({ host: LOOPBACK, port: 0 });
    const socket = connect(listener.port, LOOPBACK);
    await once(socket, 'connect');
    const far = await accepted;
    socket.resetAndDestroy();
    const error = await far.closed;
    expect(error).toBeInstanceOf(ConnectionError);
    expect(error?.cause).toMatchObject({ code: 'ECONNRESET' });
    await listener.close();
  });

  it('keeps bytes that arrive before it is started', async () => {
    const sockets: Socket[] = [];
    const server = createServer((socket) => {
      sockets.push(socket);
      socket.write('early');
    });
    server.listen(0, LOOPBACK);
    await once(server, 'listening');
    const { port } = server.address() as { port: number };
    const stream = await streams.connect({ host: LOOPBACK, port });
    // When the second connection has received its bytes, the bytes of the first connection have arrived too.
    const second = new Recorded(await streams.connect({ host: LOOPBACK, port }));
    await second.bytes(5);
    const first = new Recorded(stream);
    await first.bytes(5);
    expect(first.received.toString()).toBe('early');
    for (const socket of sockets) socket.destroy();
    server.close();
  });

  it('calls the handler `closed` if its connection broke before the stream was started', async () => {
    const listener = await streams.listen({ host: LOOPBACK, port: 0 }, (stream) => stream.destroy());
    const stream = await streams.connect({ host: LOOPBACK, port: listener.port });
    stream.destroy();
    await new Promise((resolve) => setImmediate(resolve));
    await new Recorded(stream).closed;
    await listener.close();
  });

  for (const borrows of [false, true])
    it(`waits busily while reads follow each other closely${borrows ? ', also if it reuses memory' : ''}`, async () => {
      vi.spyOn(performance, 'now').mockReturnValue(1);
      onTestFinished(() => void vi.restoreAllMocks());
      const turns = vi.spyOn(globalThis, 'setImmediate');
      const someTurns = async (): Promise<number> => {
        turns.mockClear();
        for (let i = 0; i < 5; i++) await new Promise((resolve) => setTimeout(resolve, 1));
        return turns.mock.calls.length;
      };
      const flooded = async (busyWaitMs: number): Promise<() => Promise<void>> => {
        let read = 0;
        let wake = (): void => {};
        const listener = await streams.listen({ host: LOOPBACK, port: 0 }, (stream) => {
          stream.start({
            borrows,
            data: (bytes) => {
              read += bytes.length;
              wake();
            },
            closed: () => wake(),
          });
          stream.waitBusily?.(busyWaitMs);
        });
        const socket = connect({ host: LOOPBACK, port: listener.port, noDelay: true });
        const moves = (): Promise<void> =>
          new Promise((resolve) => {
            wake = resolve;
          });
        for (let i = 1; i <= 100; i++) {
          socket.write('.');
          while (read < i) await moves();
        }
        return async () => {
          const closed = moves();
          socket.destroy();
          await closed;
          await listener.close();
        };
      };
      const endFirst = await flooded(0);
      expect(await someTurns()).toBeLessThan(10);
      await endFirst();
      if (availableParallelism() === 1) return;
      const end = await flooded(0.2);
      turns.mockClear();
      // The clock of this test stands still, so busy waiting does not end by itself.
      while (turns.mock.calls.length < 500) await new Promise((resolve) => setTimeout(resolve, 1));
      await end();
      expect(await someTurns()).toBeLessThan(10);
    });

  it('reports the address of an IPv4 peer as IPv4, even if the listener uses all interfaces', async () => {
    const { listener, accepted } = await listenForOne({ port: 0 });
    const near = new Recorded(await streams.connect({ host: LOOPBACK, port: listener.port }));
    const far = await accepted;
    expect(far.stream.remoteHost).toBe(LOOPBACK);
    near.stream.destroy();
    await far.closed;
    await listener.close();
  });

  it.runIf(process.platform === 'linux')('fails if it cannot be connected in time', async () => {
    // This program accepts no connection. When its queue is full, Linux ignores further attempts to connect.
    const program =
      "const s = require('node:net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => {" +
      "process.stdout.write(String(s.address().port)); process.kill(process.pid, 'SIGSTOP'); })";
    const frozen = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'pipe', 'pipe'] });
    keepErrorsOf(frozen);
    onTestFinished(() => void frozen.kill('SIGKILL'));
    const [port] = await once(frozen.stdout, 'data');
    const made: Recorded[] = [];
    let failure: unknown;
    while (failure === undefined && made.length < 10)
      await streams
        .connect({ host: LOOPBACK, port: Number(String(port)), timeoutMs: 100 })
        .then((stream) => made.push(new Recorded(stream)))
        .catch((error: unknown) => {
          failure = error;
        });
    expect(failure).toBeInstanceOf(ConnectionError);
    expect((failure as ConnectionError).message).toMatch(/no answer within 100 ms/);
    expect((failure as ConnectionError).cause).toMatchObject({ code: 'ETIMEDOUT' });
    frozen.kill('SIGKILL');
    await Promise.all(made.map((each) => each.closed));
  });
});
