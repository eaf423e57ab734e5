/** Decides from its HTTP request whether a page may connect at all, and as which user. */
import type { IncomingMessage } from 'node:http';
import type { TLSSocket } from 'node:tls';
import { showName } from '../../core/checks.ts';
import { messageOf } from '../../core/errors.ts';
import { type CallContext, contextOf } from '../../core/platform/call-context.ts';
import { describeThrown } from '../../core/process/index.ts';
import { CLOSE } from '../browser/protocol.ts';
import { BAD_CREDENTIALS, credentialsOf, withoutSecrets } from './credentials.ts';
import type { PageLog } from './log.ts';
import { normalOrigin, type Settings } from './options.ts';
import { isNobody } from './users.ts';

/** How long `authorize`, the schemas of a call, and `allow` may take. */
const HOOK_MS = 10_000;
/** A user may contain parts of the credentials, which a stranger can nest until a stack overflows. */
const MAX_LEVELS = 64;

const isDeeper = (value: unknown, levels: number): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (levels === 0 || Object.values(value).some((part) => isDeeper(part, levels - 1)));

/** A page cannot read the status of a refused request, but it gets the code and the reason of a close. */
interface Closing {
  readonly code: number;
  readonly reason: string;
}

export interface Admitted {
  readonly user: unknown;
  /** Undefined without a user. */
  readonly context: CallContext | undefined;
}

const REFUSED = {
  code: CLOSE.unauthorized,
  reason: 'the server has refused this client. Log in, and call again',
};

/**
 * Returns why the request is refused, for the log. These checks stop the scripts of other sites in a browser.
 * They prove nothing about other clients, which can send any header.
 */
export function whyRefused(request: IncomingMessage, { origins }: Settings): string | undefined {
  const { headers } = request;
  const { host = '', origin } = headers;
  // Browsers send cookies with the WebSockets of any site, and always name that site.
  if (origin === undefined || origins.includes(normalOrigin(origin))) return undefined;
  const [, scheme, site] = /^(https?):\/\/(.+)$/.exec(origin.toLowerCase()) ?? [];
  const ownSites = [host, firstOf(headers['x-forwarded-host'])].map((name) =>
    name.toLowerCase().replace(/:(?:80|443)$/, ''),
  );
  const foreign = `it belongs to the site ${showName(origin)}`;
  const advice = 'add it to the option origins of serve()';
  if (!ownSites.includes(site!)) return `${foreign}. If that is yours, ${advice}`;
  const own = schemeOf(request) ?? scheme;
  if (own === scheme) return undefined;
  return `${foreign}, but has connected over ${own}. If that site is yours, correct X-Forwarded-Proto in your proxy, or ${advice}`;
}

/** Each proxy appends to a header, so the first value is about the browser's request. */
const firstOf = (header: string | string[] = ''): string => String(header).split(',', 1)[0]!.trim();

/** Undefined for a plain socket without such headers, because a proxy may have ended TLS. */
function schemeOf({ headers, socket }: IncomingMessage): string | undefined {
  const told =
    firstOf(headers['x-forwarded-proto']) || /(?:^|;)\s*proto="?(\w+)/i.exec(firstOf(headers.forwarded))?.[1];
  if (told !== undefined && /^(?:http|ws)s?$/i.test(told)) return told.toLowerCase().replace('ws', 'http');
  return (socket as Partial<TLSSocket>).encrypted ? 'https' : undefined;
}

/** Asks `authorize`. If it throws or hangs, the page is not refused: it tries again. */
export async function admit(
  request: IncomingMessage,
  { authorize }: Settings,
  log: PageLog,
): Promise<Admitted | Closing> {
  const credentials = credentialsOf(request);
  if (credentials === undefined) {
    log.refused('credentials', BAD_CREDENTIALS);
    return { ...REFUSED, reason: `the server has refused this client: ${BAD_CREDENTIALS}` };
  }
  let user: unknown;
  try {
    user = await inTime(authorize(request, credentials.value));
  } catch (error) {
    const text = `a browser must connect again, because authorize has failed: ${withoutSecrets(describeThrown(error), credentials)}`;
    log.count('error');
    log.write({ code: 'AUTHORIZE_FAILED', topic: 'failures of authorize', text });
    return { code: CLOSE.later, reason: 'the server cannot check the login now. Its log says why' };
  }
  if (isNobody(user)) {
    log.refused('authorize', 'authorize has returned no user');
    return REFUSED;
  }
  try {
    const context = user === true ? undefined : contextOf({ user });
    if (isDeeper(context?.user, MAX_LEVELS)) throw new TypeError(`it has more than ${MAX_LEVELS} levels`);
    return { user, context };
  } catch (error) {
    log.refused(
      'user',
      `authorize has returned a wrong user: ${withoutSecrets(messageOf(error), credentials)}`,
      'AUTHORIZE_FAILED',
    );
    return REFUSED;
  }
}

/** Settles like the result of `authorize`, a schema or `allow`, or rejects when that takes too long. */
export function inTime(result: unknown): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const late = (): void => reject(new Error(`it has not returned within ${HOOK_MS} ms`));
    // Not the node's clock: its timers would keep the program running after `node.stop()`.
    const timer = setTimeout(late, HOOK_MS).unref();
    Promise.resolve(result)
      .then(resolve, reject)
      .finally(() => clearTimeout(timer));
  });
}
