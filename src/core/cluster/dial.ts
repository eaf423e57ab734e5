/** Opens a stream to another node: it finds the address, connects, and checks the certificate. */
import { ConnectionError, HandshakeError } from '../errors.ts';
import type { Stream, Streams } from '../platform/streams.ts';
import { limitWait } from '../platform/wait.ts';
import type { HandshakeVersion } from '../wire/handshake/messages.ts';
import type { ConnectionSettings } from './connection-settings.ts';
import type { PeerAddresses } from './peer-addresses.ts';

export interface DialOptions {
  readonly settings: ConnectionSettings;
  readonly streams: Streams;
  readonly addresses: Pick<PeerAddresses, 'find'>;
}

interface Dial {
  readonly signal: AbortSignal;
  /** Called when the port mapper of the node, or the node itself, has accepted a connection. */
  answered(): void;
  /**
   * Called if the address of the node does not answer within `limits.setupMs`, and when the signal is
   * aborted. The attempt is over then: it does not wait for the peer, as it may after an error of `dial`.
   */
  late(error: unknown): void;
  /** Must start the stream before it returns. */
  opened(stream: Stream, version: HandshakeVersion | undefined): void;
}

/** @throws ConnectionError, HandshakeError, or the reason of the signal */
export async function dial(
  nodeName: string,
  { settings, streams, addresses }: DialOptions,
  { signal, answered, late, opened }: Dial,
): Promise<void> {
  const { clock, limits, tls } = settings;
  const timeoutMs = limits.setupMs;
  const { host, port, version } = await addresses.find(nodeName, { signal, timeoutMs, accepted: answered });
  signal.throwIfAborted();
  const secure = tls?.client(nodeName);
  const stopTimer = limitWait([signal], late, {
    clock,
    timeoutMs,
    late: () => {
      const hint = tls === undefined ? '' : ', which perhaps does not speak TLS (option tls)';
      const error = new ConnectionError(
        `no connection to ${nodeName} within ${timeoutMs} ms: no answer from ${host}, port ${port}${hint}`,
      );
      error.why = 'timeout';
      return error;
    },
  });
  const stream = await streams
    .connect({ host, port, signal, ...(secure === undefined ? {} : { tls: secure }) })
    .finally(stopTimer);
  answered();
  const mismatch = tls?.mismatch(nodeName, stream.tlsPeer);
  if (mismatch === undefined && !signal.aborted) {
    opened(stream, version);
    return;
  }
  stream.start({ data: () => {}, closed: () => {} });
  stream.destroy();
  if (mismatch !== undefined) throw new HandshakeError('tls', nodeName, mismatch);
}
