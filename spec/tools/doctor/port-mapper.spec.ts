import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { registeredNodes } from '../../../src/tools/doctor/index.ts';
import { errorNaming } from '../../support/messages.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

async function serve(answer: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => {
    socket.on('error', () => {});
    socket.once('data', () => answer(socket));
  }).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

const ask = (port: number, timeoutMs = 5_000) => registeredNodes({ host: '127.0.0.1', port, timeoutMs });

const ANSWER = Buffer.from('\0\0\x11\x11name with space at port 7\nname alpha at port 40001\n', 'latin1');

describe('registeredNodes', () => {
  it('returns the nodes sorted by name, also if the answer comes in pieces', async () => {
    const port = await serve((socket) => {
      socket.write(ANSWER.subarray(0, 9));
      setImmediate(() => socket.end(ANSWER.subarray(9)));
    });
    expect(await ask(port)).toEqual([
      { name: 'alpha', port: 40_001 },
      { name: 'with space', port: 7 },
    ]);
  });

  it('returns an empty list if no node is registered', async () => {
    expect(await ask(await serve((socket) => socket.end(ANSWER.subarray(0, 4))))).toEqual([]);
  });

  it('rejects if another program answers', async () => {
    const http = await serve((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'));
    await expect(ask(http)).rejects.toThrow(`port ${http} answered with HTTP: another program uses it`);
    const short = await serve((socket) => socket.end('\0'));
    await expect(ask(short)).rejects.toThrow('another program uses it');
  });

  it('says that the port mapper may be frozen if no answer comes', async () => {
    const port = await serve(() => {});
    await expect(ask(port, 50)).rejects.toThrow(
      errorNaming('ConnectionError', '127.0.0.1', `port ${port}`, '50 ms', 'frozen'),
    );
  });

  it('rejects if no program listens', async () => {
    const port = await serve(() => {});
    const [server] = servers.splice(0);
    server?.close();
    if (server !== undefined) await once(server, 'close');
    await expect(ask(port)).rejects.toThrow(`no port mapper answers at 127.0.0.1, port ${port}`);
  });
});
