/**
 * The network for simulated code: TCP, TLS, HTTP, `fetch` and DNS. The modules of Node.js run unchanged. Only
 * the handle below a socket or a server is simulated (`handles.ts`), on the TCP of the simulated system
 * (`tcp.ts`). `sockets.ts` puts these handles in, and `timeouts.ts` moves their timers to virtual time.
 */
import { replace } from '../replace.ts';
import { FETCH } from './fetch.ts';
import { replaceHttp } from './http.ts';
import { INTERFACES, NAMES } from './names.ts';
import { followRequests } from './requests.ts';
import { replaceSockets } from './sockets.ts';

export { giveDispatcher } from './fetch.ts';
export type { KeepAlive, Tcp, TcpAddress, TcpOwner, TcpSocket } from './tcp.ts';

export function replaceNetwork(): (() => void)[] {
  return [
    ...replaceSockets(),
    ...replaceHttp(),
    ...followRequests(),
    ...[...NAMES, INTERFACES, FETCH].map(replace),
  ];
}
