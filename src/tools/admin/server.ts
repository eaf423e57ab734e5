import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { ConnectionError, messageOf } from '../../core/errors.ts';

const MAX_UNSENT_BYTES = 4_000_000;
const TEXT = 'text/plain; charset=utf-8';

type Address = Exclude<ReturnType<Server['address']>, string | null>;

export interface Answer {
  readonly status: number;
  readonly body: string;
  /** @default TEXT */
  readonly type?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** An answer that never ends. */
interface EventStream {
  /** Starts the events. Returns a function that ends them. */
  readonly events: (write: (event: string) => void) => () => void;
}

export type Page = (
  query: URLSearchParams,
  request: IncomingMessage,
) => Answer | EventStream | Promise<Answer | EventStream>;

export interface HttpServer {
  /** Without a slash at the end: `http://127.0.0.1:9464`. */
  readonly url: string;
  stop(): Promise<void>;
}

/**
 * @param pages - by path, such as `/metrics`. Pages for the method POST have it before the path:
 *   `POST /api/stop`
 * @param failed - gets the errors of this program, but not those of wrong requests
 * @throws ConnectionError if the port cannot be opened
 */
export async function serve(
  { host, port }: { readonly host: string; readonly port: number },
  pages: Readonly<Record<string, Page>>,
  failed: (message: string) => void,
): Promise<HttpServer> {
  const methodsOf = (path: string): readonly string[] => [
    ...(Object.hasOwn(pages, path) ? ['GET', 'HEAD'] : []),
    ...(Object.hasOwn(pages, `POST ${path}`) ? ['POST'] : []),
  ];
  const answer = async (request: IncomingMessage): Promise<Answer | EventStream> => {
    const { method = 'GET', url = '/' } = request;
    const [path = '/', query] = url.split('?', 2);
    const methods = methodsOf(path);
    if (methods.length === 0) {
      const known = Object.keys(pages).filter((route) => !route.includes('/api/'));
      // After a mistyped `?`, the token is part of the path.
      return { status: 404, body: `there is no ${path.split('=')[0]}; use ${known.join(', ')}\n` };
    }
    const headers = { allow: [...methods, 'OPTIONS'].join(', ') };
    if (method === 'OPTIONS') return { status: 200, body: '', headers };
    if (!methods.includes(method)) return { status: 405, body: `use ${methods[0]}\n`, headers };
    return await pages[method === 'POST' ? `POST ${path}` : path]!(new URLSearchParams(query), request);
  };
  const reply = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const found = await answer(request);
    if ('events' in found) sendEvents(found, request, response);
    else send(found, request, response);
  };
  const server = createServer((request, response) => {
    reply(request, response).catch((error) => {
      // The log line leaves out the query of the address, because it may contain the token.
      failed(`cannot answer ${request.url?.split('?', 1)}: ${messageOf(error)}`);
      const body = 'this endpoint has failed; the log of the node says why\n';
      if (response.headersSent) response.destroy();
      else send({ status: 500, body }, request, response);
    });
  });
  try {
    server.listen(port, host);
    await once(server, 'listening');
  } catch (cause) {
    throw new ConnectionError(`cannot listen on ${host}:${port}: ${messageOf(cause)}`, { cause });
  }
  // This happens, for example, if the program has no free file descriptor for a request.
  server.on('error', (error) => failed(`cannot accept a request: ${messageOf(error)}`));
  return {
    url: addressOf(server),
    stop: async () => {
      const closed = once(server, 'close');
      server.close();
      server.closeAllConnections();
      await closed;
    },
  };
}

/** Returns undefined if the body exceeds `maxBytes` or has no given length, or if the client has gone. */
export async function bodyOf(request: IncomingMessage, maxBytes: number): Promise<string | undefined> {
  // Node.js reads no more bytes than this header says.
  if (!(Number(request.headers['content-length']) <= maxBytes)) return undefined;
  let body = '';
  try {
    for await (const chunk of request.setEncoding('utf8')) body += chunk;
  } catch {
    return undefined;
  }
  return body;
}

function send(
  { status, body, type = TEXT, headers }: Answer,
  { method }: IncomingMessage,
  response: ServerResponse,
): void {
  const length = Buffer.byteLength(body);
  response.writeHead(status, {
    'content-type': type,
    'content-length': length,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...headers,
  });
  response.end(method === 'HEAD' ? undefined : body);
}

function sendEvents({ events }: EventStream, { method }: IncomingMessage, response: ServerResponse): void {
  response.writeHead(200, {
    'content-type': 'text/event-stream',
    'cache-control': 'no-store',
    // Without this, the proxy nginx sends the events late.
    'x-accel-buffering': 'no',
  });
  if (method === 'HEAD') {
    response.end();
    return;
  }
  response.flushHeaders();
  const write = (event: string): void => {
    // The page connects again when it can read, and then gets the events that it has missed.
    if (response.writableLength > MAX_UNSENT_BYTES) response.destroy();
    else response.write(event);
  };
  response.on('close', events(write));
}

function addressOf(server: Server): string {
  const { address, port, family } = server.address() as Address;
  if (address === '0.0.0.0' || address === '::') return `http://127.0.0.1:${port}`;
  return family === 'IPv6' ? `http://[${address}]:${port}` : `http://${address}:${port}`;
}
