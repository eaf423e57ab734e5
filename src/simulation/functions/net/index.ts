/** The network for simulated code: TCP, TLS, HTTP, `fetch` and DNS. */
import { replace } from '../replace.ts';
import { NAMES } from './names.ts';
import { followRequests } from './requests.ts';
import { FETCH, replaceHttp, replaceSocketTimeouts, replaceTls, SOCKETS } from './sockets.ts';

export function replaceNetwork(): (() => void)[] {
  return [
    replaceTls(),
    ...replaceSocketTimeouts(),
    ...replaceHttp(),
    ...followRequests(),
    ...[...NAMES, ...SOCKETS, FETCH].map(replace),
  ];
}
