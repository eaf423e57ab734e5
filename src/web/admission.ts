/** Decides from its HTTP request whether a page may connect at all. */
import type { IncomingMessage } from 'node:http';
import { show } from '../checks.ts';
import type { Settings } from './options.ts';

const LOOPBACK_ADDRESS = /^(?:::ffff:)?127\.|^::1$/;
const LOOPBACK_HOST = /^(?:(?:[\w-]+\.)*localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?$/i;
const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip', 'via'];

export const noAuthorizeWarning = (path: string): string =>
  `serve() without the option authorize is deprecated: behind a reverse proxy on this machine, such as nginx, any script can connect to ${path} and call every listed actor. ` +
  'Pass authorize: (request) => the user who is logged in, or undefined to refuse. To admit everybody, pass authorize: () => true';

/**
 * Returns why the request is refused, for the log. These checks stop the scripts of other sites in a browser.
 * They prove nothing about other clients, which can send any header.
 */
export function whyRefused(
  { headers, socket }: IncomingMessage,
  { authorize, origins }: Settings,
): string | undefined {
  const { host = '', origin } = headers;
  // The name counts too: another site can make its own name lead to 127.0.0.1. A request from a local proxy
  // that adds no header also looks local.
  const looksLocal =
    LOOPBACK_ADDRESS.test(socket.remoteAddress ?? '') &&
    LOOPBACK_HOST.test(host) &&
    !PROXY_HEADERS.some((name) => name in headers);
  if (authorize === undefined && !looksLocal)
    return 'it does not come directly from this machine. Give serve() the option authorize';
  // Browsers send cookies with the WebSockets of any site, and always name that site.
  if (origin === undefined || origins.includes(origin.toLowerCase())) return undefined;
  const own = [host, ...String(headers['x-forwarded-host'] ?? '').split(',', 1)];
  const site = /^https?:\/\/(.+)$/.exec(origin)?.[1]?.toLowerCase();
  if (
    own.some(
      (name) =>
        name
          .trim()
          .toLowerCase()
          .replace(/:(?:80|443)$/, '') === site,
    )
  )
    return undefined;
  return `it belongs to the site ${show(origin)}. If that is yours, add it to the option origins of serve()`;
}
