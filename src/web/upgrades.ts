/** Takes the WebSockets of our paths from the user's HTTP server, and leaves all other requests to it. */
import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { Server as TlsServer } from 'node:tls';
import { OptionsError } from '../errors.ts';

export type Upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer) => void;

const servers = new WeakMap<Server, { readonly paths: Map<string, Upgrade>; readonly listener: Upgrade }>();

/** Returns a function that gives the path back. @throws OptionsError if the path is in use */
export function takePath(server: Server, path: string, upgrade: Upgrade): () => void {
  const { paths, listener } = servers.get(server) ?? listen(server);
  if (paths.has(path))
    throw new OptionsError('path', `path: this server already serves ${path}. Use another path`);
  paths.set(path, upgrade);
  return () => {
    paths.delete(path);
    if (paths.size > 0) return;
    server.off('upgrade', listener);
    servers.delete(server);
  };
}

function listen(server: Server): NonNullable<ReturnType<typeof servers.get>> {
  const paths = new Map<string, Upgrade>();
  const listener: Upgrade = (request, socket, head) => {
    const isWebSocket = request.headers.upgrade?.toLowerCase() === 'websocket';
    const upgrade = isWebSocket ? paths.get(request.url!.split('?', 1)[0]!) : undefined;
    if (upgrade !== undefined) upgrade(request, socket, head);
    else if (server.listenerCount('upgrade') === 1) giveBack(server, request, socket, head);
  };
  server.on('upgrade', listener);
  servers.set(server, { paths, listener });
  return { paths, listener };
}

/**
 * Without a listener for `upgrade`, Node.js treats a request with this header as an ordinary one. Some
 * clients send it always, to offer HTTP/2. So the server reads the request again, without the header.
 */
function giveBack(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  const { method, url, httpVersion, rawHeaders } = request;
  const lines = [`${method} ${url} HTTP/${httpVersion}`];
  for (let at = 0; at < rawHeaders.length; at += 2)
    if (rawHeaders[at]!.toLowerCase() !== 'upgrade') lines.push(`${rawHeaders[at]}: ${rawHeaders[at + 1]}`);
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]));
  server.emit(server instanceof TlsServer ? 'secureConnection' : 'connection', socket);
}
