/**
 * Credentials travel as a WebSocket subprotocol, because that is the only header which a browser's script can
 * set. They must appear in no response and no log, and neither must the cookies of the request.
 */
import type { IncomingMessage } from 'node:http';
import { unescape as decoded } from 'node:querystring';

const PROTOCOL = 'beamish';
const PREFIX = 'beamish.credentials.';
/** In base64url. Proxies refuse longer headers anyway. */
const MAX_CHARACTERS = 8_192;
/** Shorter values are no secrets, and occur in any text. */
const SHORTEST_SECRET = 4;
/** Cookies and queries also have ordinary words, which the reader of the log needs. */
const SHORTEST_TOKEN = 8;

export const BAD_CREDENTIALS = `its credentials are malformed, or more than ${(MAX_CHARACTERS / 4) * 3} bytes of JSON`;

interface Credentials {
  readonly value: unknown;
  /** The strings that no log line may contain. */
  readonly secrets: readonly string[];
}

/** Returns what else `authorize` may take for a login: as it was sent, decoded, and in parts. */
function tokensOf({ url = '', headers: { cookie = '', authorization = '' } }: IncomingMessage): string[] {
  const sent = `${cookie} ${authorization} ${url.replace(/^[^?]*\??/, '')}`;
  return [sent, decoded(sent)]
    .flatMap((text) => [...text.split(/[\s;&=]/), ...text.split(/[^\w-]/)])
    .filter(({ length }) => length >= SHORTEST_TOKEN);
}

/** Returns undefined if they are malformed or too long. */
export function credentialsOf(request: IncomingMessage): Credentials | undefined {
  const { headers } = request;
  const offered = (headers['sec-websocket-protocol'] ?? '').split(',').map((name) => name.trim());
  const [first, second] = offered.filter((name) => name.startsWith(PREFIX));
  if (first === undefined) return { value: undefined, secrets: tokensOf(request) };
  const encoded = first.slice(PREFIX.length);
  if (second !== undefined || encoded.length > MAX_CHARACTERS || !/^[\w-]+$/.test(encoded)) return undefined;
  const secrets = [encoded, ...tokensOf(request)];
  try {
    const json = new TextDecoder('utf-8', { fatal: true }).decode(Buffer.from(encoded, 'base64url'));
    const value: unknown = JSON.parse(json, (_, part: unknown) => {
      // An error may quote a string as JSON, or only a part, such as the signature of a token.
      if (typeof part === 'string')
        secrets.push(part, JSON.stringify(part).slice(1, -1), ...part.split(' '), ...part.split(/[^\w-]/));
      else if (typeof part === 'number') secrets.push(String(part));
      return part;
    });
    return { value, secrets };
  } catch {
    return undefined;
  }
}

export const withoutSecrets = (text: string, { secrets }: Credentials): string =>
  secrets
    .filter(({ length }) => length >= SHORTEST_SECRET)
    .sort((a, b) => b.length - a.length)
    .reduce((rest, secret) => rest.replaceAll(secret, '***'), text);

/** A client that offers subprotocols fails unless the response names one of them. */
export const chooseProtocol = (offered: ReadonlySet<string>): string | false =>
  offered.has(PROTOCOL) ? PROTOCOL : ([...offered].find((name) => !name.startsWith(PREFIX)) ?? false);
