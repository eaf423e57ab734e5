/** The side of the handshake that accepts a connection. `handshake.ts` tells the steps. */
import { strict as assert } from 'node:assert';
import { DecodeError } from '../../errors.ts';
import { hostOf, isHost, isNodeName } from '../../node-name.ts';
import { equalDigests, genDigest, Transcript } from './digest.ts';
import { DistFlag, type DistFlags, expandMandatory25, hasFlag, missingFlags } from './flags.ts';
import {
  ARM,
  type Authentication,
  closedMessage,
  type FailureDetails,
  failure,
  type HandshakeAction,
  type HandshakeEvent,
  type LocalNode,
  mustEncrypt,
  peerNode,
  UNBOUND,
} from './handshake.ts';
import {
  Capability,
  decodeChallengeReply,
  decodeComplement,
  decodeName,
  decodeStatusReply,
  type Extension,
  encodeChallenge,
  encodeChallengeAck,
  encodeStatus,
  type HandshakeVersion,
  type SendName,
  type StatusWord,
} from './messages.ts';

export interface AcceptorOptions {
  readonly local: LocalNode;
  /** For errors: the peer's name is not known before its first message. */
  readonly address: string;
  /** The peer may prove any of several cookies. */
  readonly cookieFor: (peer: string) => string | readonly string[];
  readonly challenge: number;
  readonly authentication?: Authentication;
  /** Whether this node wants no repair of its connection to the peer. */
  readonly isDismissed?: ((peer: string) => boolean) | undefined;
}

export type Decision =
  /**
   * - `ok`: accept. This node is not connected to the peer.
   * - `ok_simultaneous`: accept. This node is connecting to the peer too, and gives up its own attempt
   *   because the peer's name is greater.
   * - `nok`: refuse. This node is connecting to the peer too, and continues its own attempt because its name
   *   is greater.
   * - `not_allowed`: refuse. The peer may not connect to this node.
   * - `alive`: ask the peer whether this connection should replace the connection that this node already has.
   */
  | { readonly type: 'decide'; readonly status: StatusWord }
  /** Give a name and a creation to a peer that asked for them. The name must end in the peer's host. */
  | { readonly type: 'decide'; readonly status: 'named'; readonly name: string; readonly creation: number };

export type AcceptorEvent = HandshakeEvent | Decision;

export type AcceptorAction =
  | HandshakeAction
  /**
   * May this peer connect? Answer with `decide`. If `dynamic` is true, `peer` is only the host of a node that
   * asks for a name: answer `named` or `not_allowed`.
   */
  | { readonly type: 'ask'; readonly peer: string; readonly dynamic: boolean };

type Stage =
  | 'recv_name'
  | 'mark_pending'
  | 'recv_status_reply'
  | 'recv_complement'
  | 'recv_challenge_reply'
  | 'start_tls'
  | 'done';

export class Acceptor {
  readonly #options: AcceptorOptions;
  #stage: Stage = 'recv_name';
  #peerName = '';
  #peerFlags: DistFlags = 0n;
  #peerCreation = 0;
  #version: HandshakeVersion = 6;
  #challengeVersion: HandshakeVersion = 6;
  #dynamic = false;
  #replacesOld = false;
  /** Undefined if the peer is not a Beamish node. */
  #extension: Extension | undefined;
  readonly #transcript = new Transcript();
  #cookie: string | undefined;

  constructor(options: AcceptorOptions) {
    this.#options = options;
  }

  /** The current step, named as in OTP's dist_util. */
  get stage(): string {
    return this.#stage;
  }

  /** After `up`, the cookie that both sides have proven. */
  get cookie(): string | undefined {
    return this.#cookie;
  }

  start(): readonly AcceptorAction[] {
    assert(this.#stage === 'recv_name', 'start() is called once');
    return [ARM];
  }

  step(event: AcceptorEvent): readonly AcceptorAction[] {
    if (this.#stage === 'done') return [];
    if (event.type === 'timeout')
      return this.#fail(`no answer within ${event.afterMs} ms`, { why: 'timeout' });
    if (event.type === 'closed') return this.#closed(event.cause);
    try {
      return this.#next(event);
    } catch (error) {
      if (error instanceof DecodeError) return this.#fail(error.message, { cause: error });
      throw error;
    }
  }

  #next(event: Exclude<AcceptorEvent, { type: 'timeout' | 'closed' }>): readonly AcceptorAction[] {
    switch (this.#stage) {
      case 'recv_name':
        assert(event.type === 'frame', 'no decision was asked for');
        return this.#name(event.body);
      case 'mark_pending':
        if (event.type === 'frame') return this.#fail('the peer sent a message too early');
        assert(event.type === 'decide', 'no TLS was asked for');
        return this.#decision(event);
      case 'recv_status_reply':
        assert(event.type === 'frame', 'no decision was asked for');
        return this.#statusReply(event.body);
      case 'recv_complement':
        assert(event.type === 'frame', 'no decision was asked for');
        return this.#complement(event.body);
      case 'recv_challenge_reply':
        assert(event.type === 'frame', 'no decision was asked for');
        return this.#challengeReply(event.body);
      case 'start_tls':
        assert(event.type === 'encrypted', 'the bytes belong to TLS');
        return [this.#up()];
      case 'done':
        return [];
      default:
        return this.#stage satisfies never;
    }
  }

  #name(body: Uint8Array): readonly AcceptorAction[] {
    const message = decodeName(body);
    const { name } = message;
    this.#dynamic = hasFlag(message.flags, DistFlag.NAME_ME);
    if (!(this.#dynamic ? isHost(name) : isNodeName(name)))
      return this.#fail(
        `${JSON.stringify(name.slice(0, 300))} is not a ${this.#dynamic ? 'host' : 'node name'}`,
      );
    this.#peerName = name;
    this.#peerFlags = expandMandatory25(message.flags);
    this.#peerCreation = message.creation;
    this.#setVersions(message);
    this.#transcript.add(body);
    if (this.#options.local.extension !== undefined) this.#extension = message.extension;
    if (this.#extension === undefined && this.#options.authentication === 'bound')
      return this.#refuse('not_allowed', UNBOUND);
    const missing = missingFlags(this.#peerFlags, message.version);
    if (missing.length > 0)
      return this.#refuse('not_allowed', `the peer lacks the mandatory flags ${missing.join(', ')}`);
    // OTP also answers `nok` here.
    if (name === this.#options.local.name) return this.#refuse('nok', 'the peer has the name of this node');
    this.#stage = 'mark_pending';
    return [{ type: 'ask', peer: name, dynamic: this.#dynamic }];
  }

  #setVersions(message: SendName): void {
    this.#version = message.version;
    this.#challengeVersion = hasFlag(this.#peerFlags, DistFlag.HANDSHAKE_23) ? 6 : message.version;
  }

  #decision(decision: Decision): readonly AcceptorAction[] {
    switch (decision.status) {
      case 'ok':
      case 'ok_simultaneous':
      case 'alive':
        assert(!this.#dynamic, 'the peer asked for a name: answer named or not_allowed');
        if (decision.status !== 'alive') return this.#accept(encodeStatus(decision));
        this.#stage = 'recv_status_reply';
        return [ARM, this.#send(encodeStatus(decision))];
      case 'named': {
        const { name, creation } = decision;
        assert(this.#dynamic, 'the peer did not ask for a name');
        assert(
          isNodeName(name) && hostOf(name) === this.#peerName,
          'the name must be at the host of the peer',
        );
        this.#peerName = name;
        this.#peerCreation = creation;
        return this.#accept(encodeStatus(decision));
      }
      case 'nok':
        return this.#refuse('nok', 'this node is connecting to the peer itself');
      case 'not_allowed':
        return this.#refuse(
          'not_allowed',
          'the name or the certificate of the peer is not allowed here (options allow and tls)',
        );
      default:
        return decision satisfies never;
    }
  }

  #statusReply(body: Uint8Array): readonly AcceptorAction[] {
    if (!decodeStatusReply(body))
      return this.#fail('the peer keeps its other connection to this node', { status: 'alive' });
    this.#transcript.add(body);
    this.#replacesOld = true;
    return this.#accept(undefined);
  }

  #accept(status: Uint8Array | undefined): readonly AcceptorAction[] {
    const { local, challenge } = this.#options;
    this.#stage = this.#challengeVersion === this.#version ? 'recv_challenge_reply' : 'recv_complement';
    const actions: AcceptorAction[] = status === undefined ? [ARM] : [ARM, this.#send(status)];
    const body = encodeChallenge({
      version: this.#challengeVersion,
      flags: this.#localFlags,
      challenge,
      creation: local.creation,
      name: local.name,
      extension: this.#ownExtension,
    });
    return [...actions, this.#send(body)];
  }

  get #ownExtension(): Extension | undefined {
    const { local, isDismissed } = this.#options;
    const own = this.#extension && local.extension;
    const isRepair = ((this.#extension?.capabilities ?? 0) & Capability.REPAIRS) !== 0;
    if (own === undefined || !isRepair || !isDismissed?.(this.#peerName)) return own;
    return { ...own, capabilities: own.capabilities | Capability.DISMISSES };
  }

  #send(body: Uint8Array): AcceptorAction {
    this.#transcript.add(body);
    return { type: 'send', body };
  }

  #complement(body: Uint8Array): readonly AcceptorAction[] {
    const { flagsHigh, creation } = decodeComplement(body);
    this.#peerFlags |= flagsHigh << 32n;
    this.#peerCreation = creation;
    this.#stage = 'recv_challenge_reply';
    return [ARM];
  }

  #challengeReply(body: Uint8Array): readonly AcceptorAction[] {
    const { challenge, digest } = decodeChallengeReply(body);
    const proofsOf = (cookie: string) =>
      this.#extension === undefined
        ? { initiator: genDigest(cookie, this.#options.challenge), acceptor: genDigest(cookie, challenge) }
        : this.#transcript.proofs(cookie, challenge);
    this.#cookie = [this.#options.cookieFor(this.#peerName)]
      .flat()
      .find((cookie) => equalDigests(digest, proofsOf(cookie).initiator));
    if (this.#cookie === undefined) return this.#fail('the cookies differ', { why: 'other cookie' });
    const ack: AcceptorAction = { type: 'send', body: encodeChallengeAck(proofsOf(this.#cookie).acceptor) };
    if (!mustEncrypt(this.#options.local.extension, this.#extension)) return [ack, this.#up()];
    this.#stage = 'start_tls';
    return [ARM, ack, { type: 'encrypt', key: this.#transcript.proofs(this.#cookie, challenge).tlsKey }];
  }

  #up(): AcceptorAction {
    const peer = peerNode(
      this.#peerName,
      this.#peerCreation,
      this.#localFlags & this.#peerFlags,
      this.#challengeVersion,
      { own: this.#options.local.extension, peer: this.#extension },
    );
    this.#stage = 'done';
    return { type: 'up', peer, replacesOld: this.#replacesOld };
  }

  /**
   * A node that asks for a name and the node that gives the name treat each other as hidden. OTP sends
   * NAME_ME back, too.
   */
  get #localFlags(): DistFlags {
    const { flags } = this.#options.local;
    const told = this.#challengeVersion === 5 ? flags & 0xffffffffn : flags;
    return this.#dynamic ? (told & ~DistFlag.PUBLISHED) | DistFlag.NAME_ME : told;
  }

  #refuse(status: 'nok' | 'not_allowed', message: string): readonly AcceptorAction[] {
    return [{ type: 'send', body: encodeStatus({ status }) }, ...this.#fail(message, { status })];
  }

  #closed(cause: unknown): readonly AcceptorAction[] {
    const guess = this.#stage === 'recv_challenge_reply' ? '; it may not allow this node' : '';
    return this.#fail(closedMessage(cause, guess), { cause, why: 'closed' });
  }

  #fail(message: string, details: FailureDetails = {}): readonly AcceptorAction[] {
    const { address } = this.#options;
    const peer = this.#peerName === '' ? address : `${this.#peerName} (${address})`;
    const stage = this.#stage;
    this.#stage = 'done';
    return [failure(stage, peer, message, details)];
  }
}
