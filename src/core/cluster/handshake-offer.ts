/** What this node tells a peer about itself in the handshake, and which cookies it tries or accepts. */
import { isLoopback } from '../platform/address.ts';
import type { Stream } from '../platform/streams.ts';
import { Acceptor } from '../wire/handshake/acceptor.ts';
import { ourChallenge } from '../wire/handshake/digest.ts';
import type { LocalNode } from '../wire/handshake/handshake.ts';
import { Initiator } from '../wire/handshake/initiator.ts';
import { Capability, type HandshakeVersion, NONCE_BYTES, roleBits } from '../wire/handshake/messages.ts';
import type { ConnectionSettings } from './connection-settings.ts';
import type { HandshakeQuestions } from './handshake-driver.ts';

/** The peer to which this node has opened a stream. */
export interface Dialled {
  readonly name: string;
  readonly version?: HandshakeVersion | undefined;
  /** Further bits of `Capability`. */
  readonly capabilities?: number;
}

/** See `Extension.route`. */
function routeOf({ localHost, localPort, remoteHost, remotePort }: Stream, outgoing: boolean): string {
  if (!isLoopback(localHost) || !isLoopback(remoteHost)) return '';
  const local = `${localHost} ${localPort}`;
  const remote = `${remoteHost} ${remotePort}`;
  return outgoing ? `${local} ${remote}` : `${remote} ${local}`;
}

/** @param dialled - undefined if the peer has opened the stream */
export function handshakeFor(
  settings: ConnectionSettings,
  stream: Stream,
  questions: HandshakeQuestions,
  dialled: Dialled | undefined,
): Initiator | Acceptor {
  const { random, cookies } = settings;
  const outgoing = dialled !== undefined;
  const capabilities =
    Capability.CALLS |
    Capability.BASE |
    Capability.TOPICS |
    Capability.HALVES |
    Capability.RECEIPTS |
    roleBits(settings.role?.() ?? 'undeclared') |
    (settings.payload === 'msgpack' ? Capability.MSGPACK : 0) |
    (dialled === undefined ? Capability.REVERSIBLE : (dialled.capabilities ?? 0));
  const offersTls = settings.tls === undefined && settings.sharesKeys && stream.startTls !== undefined;
  const local: LocalNode = {
    name: settings.name,
    creation: settings.creation,
    flags: settings.flags,
    extension: {
      capabilities,
      nonce: random.bytes(NONCE_BYTES),
      namesPort: settings.namesPort?.(),
      route: offersTls ? routeOf(stream, outgoing) : undefined,
    },
  };
  const authentication = settings.tls?.binds(outgoing) ? 'cookie' : settings.authentication;
  const common = { local, challenge: ourChallenge(random.u32()), authentication };
  return dialled !== undefined
    ? new Initiator({
        ...common,
        cookieFor: (peer, probed) => cookies.offered(peer, probed),
        probes: questions.probe && (cookies.isUnsure(dialled.name) ? 'all' : 'ours'),
        peer: dialled.name,
        version: dialled.version ?? 6,
      })
    : new Acceptor({
        ...common,
        cookieFor: (peer) => cookies.accepted(peer),
        address: `${stream.remoteHost}:${stream.remotePort}`,
        isDismissed: questions.isDismissed,
      });
}
