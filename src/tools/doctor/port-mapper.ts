import { causeCode } from '../../core/epmd/client.ts';
import { decodeNamesResponse, encodeRequest, type NameAndPort } from '../../core/epmd/messages.ts';
import { messageOf } from '../../core/errors.ts';
import { foreignPortMapper, silentPortMapper } from '../../core/platform/advice.ts';
import type { Env } from '../../core/platform/index.ts';

export type PortMapper =
  | { readonly type: 'nodes'; readonly nodes: readonly NameAndPort[] }
  /** The machine refuses the connection. */
  | { readonly type: 'none' }
  | { readonly type: 'unreachable'; readonly reason: string }
  /** A port mapper that does not answer, or another program. */
  | { readonly type: 'unusable'; readonly advice: string };

export interface PortMapperAddress {
  readonly host: string;
  readonly port: number;
  /** Longest time to connect, and then again the longest time to wait for the answer. */
  readonly timeoutMs: number;
}

/** Never rejects. */
export async function askPortMapper(env: Env, at: PortMapperAddress): Promise<PortMapper> {
  let answer: Buffer | undefined;
  try {
    answer = await exchange(env, at, encodeRequest({ type: 'NAMES_REQ' }));
  } catch (error) {
    if (causeCode(error) === 'ECONNREFUSED') return { type: 'none' };
    return { type: 'unreachable', reason: messageOf(error) };
  }
  if (answer === undefined)
    return { type: 'unusable', advice: silentPortMapper(at.host, at.port, at.timeoutMs) };
  try {
    const nodes = decodeNamesResponse(answer);
    return { type: 'nodes', nodes: nodes.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0)) };
  } catch {
    return { type: 'unusable', advice: foreignPortMapper(at.port, answer) };
  }
}

export function refusalOf(
  found: Exclude<PortMapper, { type: 'nodes' }>,
  { host, port }: PortMapperAddress,
): string {
  if (found.type === 'none')
    return `no port mapper answers at ${host}, port ${port}: no node runs there, or its port mapper has another port`;
  return found.type === 'unusable' ? found.advice : found.reason;
}

export function listNodes(nodes: readonly NameAndPort[]): string {
  return nodes.length === 0
    ? 'no node'
    : nodes
        .map(({ name }) => name)
        .sort()
        .join(', ');
}

const MAX_ANSWER_BYTES = 1_048_576;

/**
 * Sends a request and collects the answer until `isWhole` returns true, the other side closes, or `timeoutMs`
 * is over.
 *
 * @returns the bytes that have arrived; undefined if none has arrived in time
 * @throws ConnectionError if it cannot connect
 */
export async function exchange(
  { streams, clock }: Env,
  to: { readonly host: string; readonly port: number; readonly timeoutMs: number },
  request: Uint8Array,
  isWhole: (answer: Buffer) => boolean = () => false,
): Promise<Buffer | undefined> {
  const stream = await streams.connect(to);
  return new Promise((resolve) => {
    let answer: Buffer = Buffer.alloc(0);
    const done = (isLate = false): void => {
      clock.clearTimeout(timer);
      stream.destroy();
      resolve(isLate && answer.length === 0 ? undefined : answer);
    };
    const timer = clock.setTimeout(() => done(true), to.timeoutMs);
    stream.start({
      data: (chunk) => {
        answer = Buffer.concat([answer, chunk]);
        if (isWhole(answer) || answer.length > MAX_ANSWER_BYTES) done();
      },
      closed: () => done(),
    });
    stream.write(request);
  });
}
