/**
 * Lists resources of the Kubernetes API, with the credentials of a pod's service account, for `kubernetes()`.
 * It uses HTTP and files of Node.js directly. In a simulation, these are simulated too.
 */
import { readFile } from 'node:fs/promises';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { ConnectionError, messageOf, OptionsError } from '../errors.ts';
import type { Clock } from '../platform/index.ts';
import { checkCertificates, tidyPem } from '../platform/pem.ts';
import { within } from '../platform/wait.ts';
import { ifSet } from '../settings.ts';

/** As in libcluster. */
const REQUEST_TIMEOUT_MS = 15_000;
/** As in kubectl. */
const PAGE_ITEMS = 500;
/** Kubernetes supports 150,000 pods, which are 300 pages. */
const MAX_PAGES = 300;
/** A server that answers from its cache sends all items in one page. */
const MAX_PAGE_BYTES = 128 * 2 ** 20;
const MAX_QUOTED_CHARACTERS = 300;

interface Listing {
  readonly server: URL;
  readonly serviceAccountPath: string;
  readonly resource: 'pods' | 'endpoints';
  /** Undefined: that of the service account. */
  readonly namespace: string | undefined;
  readonly selector: string;
  readonly cached: boolean;
}

interface Credentials {
  readonly token?: string | undefined;
  readonly ca?: string | undefined;
}

/** A page of a list, or the `Status` that explains a failure. The server may send anything else. */
interface Body {
  readonly items?: unknown;
  readonly metadata?: { readonly continue?: unknown };
  readonly message?: unknown;
}

/**
 * Yields the items page by page. The list is complete only if this ends without an error.
 * @throws ConnectionError, with the `status` and `retryAfterMs` of an answer; OptionsError; or the reason
 *   of the signal
 */
export async function* list(listing: Listing, clock: Clock, signal: AbortSignal): AsyncGenerator<unknown[]> {
  const { server, serviceAccountPath: folder, resource, selector, cached } = listing;
  const namespace = listing.namespace ?? (await accountFile(folder, 'namespace'));
  if (namespace === undefined)
    throw new OptionsError(
      'kubernetes.namespace',
      `${folder} has no file "namespace". Set the option namespace`,
    );
  const path = `${server.pathname.replace(/\/$/, '')}/api/v1/namespaces/${namespace}/${resource}`;
  const failure = (what: string, fields?: object): Error =>
    Object.assign(new ConnectionError(`the API server ${server.origin} ${what}`), fields);
  const late = (): Error => failure(`has not answered within ${REQUEST_TIMEOUT_MS} ms`);
  // The server refuses `resourceVersion` together with `continue`.
  let position: Record<string, string> = cached ? { resourceVersion: '0' } : {};
  for (let page = 0; page < MAX_PAGES; page++) {
    const query = new URLSearchParams({ labelSelector: selector, limit: String(PAGE_ITEMS), ...position });
    const url = new URL(`${server.origin}${path}?${query}`);
    const credentials = await credentialsFor(listing);
    const ask = (given: AbortSignal) =>
      get(url, credentials, given).catch((cause) => {
        throw failure(`failed: ${explained(cause, folder, credentials)}`, { cause });
      });
    const { status, headers, body } = await within([signal], ask, {
      clock,
      timeoutMs: REQUEST_TIMEOUT_MS,
      late,
    });
    if (status !== 200) {
      const advice = adviceFor(status, { ...listing, namespace }, credentials);
      const retryAfterMs = retryAfterOf(headers, clock.wallMs());
      throw failure(`answered ${status}${quoted(body?.message, credentials)}${advice}`, {
        status,
        retryAfterMs,
      });
    }
    if (!Array.isArray(body?.items))
      throw failure(`answered with something else than a list of ${resource}`, { status });
    yield body.items;
    const next = body.metadata?.continue;
    if (!next) return;
    position = { continue: String(next) };
  }
  throw failure(`has more than ${MAX_PAGES} pages of ${resource}. Use a narrower selector`, { status: 200 });
}

/** Reads the files each time, because the kubelet replaces them. Without TLS, the token is not sent. */
async function credentialsFor({ server, serviceAccountPath: folder }: Listing): Promise<Credentials> {
  if (server.protocol === 'http:') return {};
  const bundle = await accountFile(folder, 'ca.crt');
  const ca = bundle && checkCertificates('ca.crt in kubernetes.serviceAccountPath', tidyPem(bundle)).join('');
  return { token: await accountFile(folder, 'token'), ca };
}

/** Undefined if the file is missing or empty. */
async function accountFile(folder: string, name: string): Promise<string | undefined> {
  try {
    return ifSet(await readFile(join(folder, name), 'utf8'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

async function get(
  url: URL,
  { token, ca }: Credentials,
  signal: AbortSignal,
): Promise<{
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Body | undefined;
}> {
  // An import would slow down the start of each program, also of those that do not use Kubernetes.
  const client = process.getBuiltinModule(
    url.protocol === 'http:' ? 'node:http' : 'node:https',
  ) as typeof import('node:https');
  const headers = { accept: 'application/json', ...(token && { authorization: `Bearer ${token}` }) };
  // Neither the program's global agent nor NODE_TLS_REJECT_UNAUTHORIZED may decide who gets the token.
  const options = { headers, signal, agent: new client.Agent(), rejectUnauthorized: true };
  // A cluster's authority may be an intermediate one, and OpenSSL would ask for its root.
  const trust = ca === undefined ? {} : { ca, allowPartialTrustChain: true };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    client.get(url, { ...options, ...trust }, resolve).on('error', reject);
  });
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > MAX_PAGE_BYTES) throw new Error(`its answer has more than ${MAX_PAGE_BYTES} bytes`);
    chunks.push(chunk);
  }
  const body = parsed(Buffer.concat(chunks).toString());
  return { status: response.statusCode ?? 0, headers: response.headers, body };
}

/** `Retry-After` has seconds, or a date on the clock of the server (RFC 9110). Anything else is 0. */
function retryAfterOf({ 'retry-after': after = '', date = '' }: IncomingHttpHeaders, wallMs: number): number {
  if (/^\d+$/.test(after)) return Number(after) * 1_000;
  // The oldest form of a date names no zone.
  const timeOf = (text: string): number =>
    /^[A-Z][a-z]{2}.*:/.test(text) ? Date.parse(`${text.replace(/ GMT$/, '')} GMT`) : Number.NaN;
  return Math.max(0, timeOf(after) - (timeOf(date) || wallMs)) || 0;
}

const UNTRUSTED = /^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED_CERT/;

function explained(error: NodeJS.ErrnoException, folder: string, { ca }: Credentials): string {
  if (!UNTRUSTED.test(error.code ?? '')) return messageOf(error);
  // The message of Node.js advises the authorities of the system, which do not count beside `ca.crt`.
  const what = `unable to verify its certificate (${error.code})`;
  const file = join(folder, 'ca.crt');
  return ca === undefined
    ? `${what}. Put the certificate of the cluster's authority into ${file}, which is missing or empty`
    : `${what}. No authority in ${file} has signed it: check the options server and serviceAccountPath`;
}

function parsed(text: string): Body | undefined {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** A proxy may repeat the request's headers in its message. */
function quoted(message: unknown, { token }: Credentials): string {
  if (typeof message !== 'string') return '';
  const harmless = token === undefined ? message : message.replaceAll(token, '[token]');
  return ` (${harmless.slice(0, MAX_QUOTED_CHARACTERS).replace(/\s+/g, ' ')})`;
}

function adviceFor(status: number, listing: Listing, { token }: Credentials): string {
  const { serviceAccountPath: folder, resource, namespace } = listing;
  if (status === 400) return '. Check the option selector';
  if (status === 410) return '. The list has expired before its last page, so the next look-up starts again';
  if (status !== 401 && status !== 403) return '';
  const right = `a Role and a RoleBinding that allow the verb "list" on "${resource}" in the namespace "${namespace}"`;
  if (token === undefined)
    return `. No token was sent. That needs https, the file "token" in ${folder} (automountServiceAccountToken), and ${right}`;
  if (status === 403) return `. The pod's service account needs ${right}`;
  return `. The token in ${folder} has expired or is not valid there. The pod needs a service account with ${right}`;
}
