/**
 * The handshake that begins each connection between two nodes: both prove that they have the same cookie. The
 * node that opens the connection is the initiator (`initiator.ts`), the other node is the acceptor
 * (`acceptor.ts`).
 *
 * 1. The initiator sends its name.
 * 2. The acceptor answers with a status, which depends on its other connections, and with a challenge.
 * 3. The initiator proves that it has the cookie, and sends its own challenge.
 * 4. The acceptor proves that it has the cookie.
 * 5. If both have offered it beside their names, they go on in TLS (`mustEncrypt`). The proofs cover the
 *    offers, so nobody without the cookie can remove one. The acceptor is the client of TLS: so it is `up`
 *    before the initiator, with or without this step, and `cluster/peer-machine.ts` relies on that order.
 *
 * `cluster/handshake-driver.ts` passes events to `step`, and performs the returned actions in order. The
 * action `arm` restarts the only timer, `up` and `close` stop it. After `up` or `close`, `step` returns no
 * more actions.
 *
 * @see erl_dist_protocol, Distribution Handshake
 */
import { HandshakeError, type HandshakeReason, messageOf } from '../../errors.ts';
import { DistFlag, type DistFlags, hasFlag } from './flags.ts';
import { Capability, type Extension, type HandshakeVersion, roleOf, type StatusWord } from './messages.ts';

export interface PeerNode {
  readonly name: string;
  /** 0 if the peer used version 5. */
  readonly creation: number;
  /** The flags that both sides have sent. */
  readonly flags: DistFlags;
  /** True if either side is hidden. Both then treat the connection as hidden. */
  readonly hidden: boolean;
  readonly version: HandshakeVersion;
  /** Bits of `Capability`. Undefined if the peer is not a Beamish node. */
  readonly capabilities: number | undefined;
  /** Set if both nodes have told each other their `namesPort`. */
  readonly namesPort?: number | undefined;
}

export interface LocalNode {
  /** `name@host`, or only the host if this node asks the peer for a name. */
  readonly name: string;
  readonly creation: number;
  readonly flags: DistFlags;
  /** Without it, this node behaves like an Erlang node. Tests use that. */
  readonly extension?: Extension;
}

/**
 * How a peer must prove the cookie. `cookie`: the proof of Erlang nodes is enough. `bound`: only a proof that
 * is valid for this one connection is accepted.
 */
export type Authentication = 'cookie' | 'bound';

export type HandshakeEvent =
  /** `step` does not keep the bytes. */
  | { readonly type: 'frame'; readonly body: Uint8Array }
  /** The peer has proven the key of the action `encrypt`. */
  | { readonly type: 'encrypted' }
  | { readonly type: 'timeout'; readonly afterMs: number }
  /** `isLate`: the handshake has lasted so long that the peer may have stopped waiting. */
  | { readonly type: 'closed'; readonly cause?: unknown; readonly isLate?: boolean };

export type HandshakeAction =
  | { readonly type: 'send'; readonly body: Uint8Array }
  | { readonly type: 'arm' }
  /** All further bytes are TLS with this shared key. Answer with `encrypted`. */
  | { readonly type: 'encrypt'; readonly key: Uint8Array }
  | UpAction
  | CloseAction;

export interface UpAction {
  readonly type: 'up';
  readonly peer: PeerNode;
  /** The peer has said that its earlier connection to this node is gone. Close that connection first. */
  readonly replacesOld: boolean;
  /** Set if this node has asked for a name. */
  readonly given?: { readonly name: string; readonly creation: number };
}

export interface CloseAction {
  readonly type: 'close';
  readonly error: HandshakeError;
  /**
   * The status that refused the connection, sent or received. After `nok`, the initiator waits for a
   * connection that the acceptor opens itself: both nodes connect to each other at the same time, and only
   * one connection is kept.
   */
  readonly status?: StatusWord;
  /** The peer's challenge looked like that of a Beamish node, probably by chance. Connect again at once. */
  readonly retry?: true;
}

export const ARM = { type: 'arm' } as const;

export function peerNode(
  name: string,
  creation: number,
  flags: DistFlags,
  version: HandshakeVersion,
  extensions: { readonly own: Extension | undefined; readonly peer: Extension | undefined },
): PeerNode {
  const { capabilities, namesPort } = extensions.peer ?? {};
  const hidden = !hasFlag(flags, DistFlag.PUBLISHED);
  const isWatched = !hidden && namesPort !== undefined && extensions.own?.namesPort !== undefined;
  return { name, creation, flags, hidden, version, capabilities, ...(isWatched && { namesPort }) };
}

/**
 * Two nodes that both offer to encrypt do so, unless they are the two ends of one loopback socket. Behind a
 * tunnel or a proxy, each of them sees another socket.
 */
export function mustEncrypt(own: Extension | undefined, peer: Extension | undefined): boolean {
  if (own?.route === undefined || peer?.route === undefined) return false;
  return own.route === '' || own.route !== peer.route;
}

/** True also for a node that runs no keys. */
export const holdsReceipts = (peer: PeerNode): boolean =>
  peer.capabilities === undefined ||
  can(peer, Capability.RECEIPTS) ||
  roleOf(peer.capabilities) === 'no host';

/** @param capability - a bit of `Capability` */
export const can = (peer: PeerNode, capability: number): boolean =>
  ((peer.capabilities ?? 0) & capability) !== 0;

export const UNBOUND =
  "the peer proves the cookie as Erlang nodes do, and an attacker could pass on such a proof from another connection; this node refuses it (option authentication: 'bound')";

/** Whether a connection that this node has opened has probably failed because of the cookie. */
export function isOtherCookie(error: unknown): boolean {
  return (
    error instanceof HandshakeError &&
    error.stage === 'recv_challenge_ack' &&
    error.why !== 'timeout' &&
    error.why !== 'closed late'
  );
}

export interface FailureDetails {
  readonly cause?: unknown;
  /** The status with which one of the nodes has refused the other. */
  readonly status?: StatusWord;
  readonly why?: HandshakeReason | undefined;
}

export function failure(stage: string, peer: string, message: string, details: FailureDetails): CloseAction {
  const { cause, status, why } = details;
  const error = new HandshakeError(stage, peer, message, cause === undefined ? {} : { cause });
  if (why !== undefined) error.why = why;
  return { type: 'close', error, ...(status === undefined ? {} : { status }) };
}

export function closedMessage(cause: unknown, guess = ''): string {
  return `the peer closed the connection${guess}${cause === undefined ? '' : ` (${messageOf(cause)})`}`;
}
