/** Writes the HTTP requests of simulated programs into the timeline, with their answers. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ClientRequest, IncomingMessage } from 'node:http';
import { messageOf } from '../../../../core/errors.ts';
import { cut } from '../../../../core/term/print.ts';
import { currentGuest, type Guest } from '../guest.ts';

const MAX_PATH = 200;

/** A request of `fetch`, or of the package undici, in the events of its channels. */
interface UndiciRequest {
  readonly origin: string | URL;
  readonly method: string;
  readonly path: string;
}

/** Requests without an answer yet. */
const open = new WeakMap<object, { readonly guest: Guest; readonly text: string }>();

function began(request: object, host: string, method: string, path: string): void {
  const guest = currentGuest();
  const machine = host.replace(/\.sim(?=:|$)/, '');
  if (guest !== undefined) open.set(request, { guest, text: `${machine} ${method} ${cut(path, MAX_PATH)}` });
}

function ended(request: object, event: string, result: string): void {
  const known = open.get(request);
  open.delete(request);
  known?.guest.tell(event, `${known.text}: ${result}`);
}

const failed = ({ request, error }: { readonly request: object; readonly error: unknown }): void =>
  ended(request, 'request_failed', messageOf(error));

const CHANNELS: Readonly<Record<string, (message: never) => void>> = {
  'http.client.request.start': ({ request }: { readonly request: ClientRequest }) => {
    began(request, String(request.getHeader('host') ?? request.host), request.method, request.path);
    // A request can also close without an error.
    request.once('close', () => ended(request, 'request_failed', 'the connection was closed'));
  },
  'http.client.response.finish': (message: {
    readonly request: object;
    readonly response: IncomingMessage;
  }) => ended(message.request, 'request', String(message.response.statusCode)),
  'http.client.request.error': failed,
  'undici:request:create': ({ request }: { readonly request: UndiciRequest }) =>
    began(request, new URL(request.origin).host, request.method, request.path),
  'undici:request:headers': (message: {
    readonly request: object;
    readonly response: { readonly statusCode: number };
  }) => ended(message.request, 'request', String(message.response.statusCode)),
  'undici:request:error': failed,
};

export function followRequests(): (() => void)[] {
  return Object.keys(CHANNELS).map((name) => {
    const listen = CHANNELS[name] as (message: unknown) => void;
    subscribe(name, listen);
    return () => void unsubscribe(name, listen);
  });
}
