/** Recognizes clocks, randomness, requests, timers and loggers by their names. */
import { CONTEXT } from './names.ts';
import { type Call, isCall, type Node, nameOf, receiverOf } from './syntax.ts';
import type { Values } from './values.ts';

const CLOCK =
  /^(Date\.now|(perf_hooks\.)?performance\.now|process\.(hrtime|uptime)|Temporal\.Now|luxon\.DateTime\.now)\b/;
const CLOCK_WITHOUT_ARGUMENTS = /^(Date|dayjs|moment)$/;
const RANDOM =
  /^(Math\.random|(crypto\.(webcrypto\.)?)?(random(UUID|Bytes|Int)|getRandomValues)|uuid\.v[1467]|(nanoid\.)?nanoid|(ulid\.)?ulid)$/;
const REQUEST =
  /^(fetch|node-fetch|(https?|undici)\.(get|request|fetch)|(axios|got|ky)(\.(get|post|put|patch|delete|request))?)$/;
const TIMER = /^(timers(\/promises)?\.)?set(Timeout|Interval)$/;

const is = (values: Values, call: Call, pattern: RegExp): boolean =>
  values.names(call.callee).some((name) => pattern.test(name));

export const isClock = (values: Values, call: Call): boolean =>
  is(values, call, CLOCK) || (is(values, call, CLOCK_WITHOUT_ARGUMENTS) && call.arguments.length === 0);

export const varies = (values: Values, call: Call): boolean =>
  isClock(values, call) || is(values, call, RANDOM);

export const isRequest = (values: Values, call: Call): boolean => is(values, call, REQUEST);

export const isTimer = (values: Values, call: Call): boolean => is(values, call, TIMER);

export const isLog = (values: Values, node: Node): boolean =>
  isCall(node) &&
  /^(log|trace|debug|info|warn|error)$/.test(nameOf(node)) &&
  !values.calls(node, 'Math.log') &&
  !values.calls(receiverOf(node), `${CONTEXT}.call`);
