/** The side of the handshake that opens a connection. `handshake.ts` tells the steps. */
import { strict as assert } from 'node:assert';
import { DecodeError } from '../../errors.ts';
import { hostOf, isNodeName } from '../../node-name.ts';
import { equalDigests, genDigest, isOurs, Transcript } from './digest.ts';
import { DistFlag, expandMandatory25, hasFlag, missingFlags } from './flags.ts';
import {
  ARM,
  type Authentication,
  type CloseAction,
  closedMessage,
  type FailureDetails,
  failure,
  type HandshakeAction,
  type HandshakeEvent,
  type LocalNode,
  mustEncrypt,
  type PeerNode,
  peerNode,
  UNBOUND,
  type UpAction,
} from './handshake.ts';
import {
  decodeChallenge,
  decodeChallengeAck,
  decodeStatus,
  encodeChallengeReply,
  encodeComplement,
  encodeName,
  encodeStatusReply,
  type HandshakeVersion,
} from './messages.ts';

export interface InitiatorOptions {
  /** With the flag NAME_ME, the name is only a host, and the acceptor gives this node a full name. */
  readonly local: LocalNode;
  readonly peer: string;
  /** @param probed - the cookie that a probe has found */
  readonly cookieFor: (peer: string, probed?: string) => string;
  readonly challenge: number;
  readonly authentication?: Authentication;
  /** 5 if the port mapper says that the peer knows nothing newer. @default 6 */
  readonly version?: HandshakeVersion;
  /** Which challenges of an Erlang node cause the action `probe`. @default none */
  readonly probes?: 'ours' | 'all' | undefined;
}

export type InitiatorEvent =
  | HandshakeEvent
  | { readonly type: 'decide'; readonly wanted: boolean }
  | { readonly type: 'probed'; readonly cookie: string | undefined };

export type InitiatorAction =
  | HandshakeAction
  /** The peer already has a connection to this node. Should the new one replace it? Answer with `decide`. */
  | { readonly type: 'ask'; readonly peer: string }
  /** Which cookie does the peer prove on another connection? Answer with `probed`. */
  | { readonly type: 'probe' };

type Stage =
  | 'send_name'
  | 'recv_status'
  | 'is_pending'
  | 'recv_challenge'
  | 'probe'
  | 'recv_challenge_ack'
  | 'start_tls'
  | 'done';

export class Initiator {
  readonly #options: InitiatorOptions;
  readonly #version: HandshakeVersion;
  #stage: Stage = 'send_name';
  #given: { readonly name: string; readonly creation: number } | undefined;
  #peer: PeerNode | undefined;
  readonly #transcript = new Transcript();
  #peerChallenge = 0;
  #cookie: string | undefined;
  #expected: Uint8Array | undefined;
  #mustEncrypt = false;
  #tlsKey: Uint8Array | undefined;

  constructor(options: InitiatorOptions) {
    this.#options = options;
    this.#version = options.version ?? 6;
    assert(!this.#dynamic || this.#version === 6, 'version 5 cannot ask for a name');
  }

  get stage(): string {
    return this.#stage;
  }

  /** After `up`, the cookie that both sides have proven. */
  get cookie(): string | undefined {
    return this.#cookie;
  }

  start(): readonly InitiatorAction[] {
    assert(this.#stage === 'send_name', 'start() is called once');
    const { local } = this.#options;
    this.#stage = 'recv_status';
    const name = encodeName({
      version: this.#version,
      flags: local.flags,
      creation: this.#dynamic ? 0 : local.creation,
      name: local.name,
      extension: local.extension,
    });
    this.#transcript.add(name);
    return [ARM, { type: 'send', body: name }];
  }

  step(event: InitiatorEvent): readonly InitiatorAction[] {
    if (this.#stage === 'done') return [];
    if (event.type === 'timeout')
      return this.#fail(`no answer within ${event.afterMs} ms`, { why: 'timeout' });
    if (event.type === 'closed') return this.#closed(event);
    try {
      return this.#next(event);
    } catch (error) {
      if (error instanceof DecodeError) return this.#fail(error.message, { cause: error });
      throw error;
    }
  }

  #next(event: Exclude<InitiatorEvent, { type: 'timeout' | 'closed' }>): readonly InitiatorAction[] {
    switch (this.#stage) {
      case 'recv_status':
        assert(event.type === 'frame', 'no decision was asked for');
        return this.#status(event.body);
      case 'is_pending':
        if (event.type === 'frame') return this.#fail('the peer sent a message too early');
        assert(event.type === 'decide', 'no probe was asked for');
        return this.#statusReply(event.wanted);
      case 'recv_challenge':
        assert(event.type === 'frame', 'no decision was asked for');
        return this.#challenge(event.body);
      case 'probe':
        if (event.type === 'frame') return this.#fail('the peer sent a message too early');
        assert(event.type === 'probed', 'no decision was asked for');
        return this.#challengeReply(event.cookie);
      case 'recv_challenge_ack':
        assert(event.type === 'frame', 'no decision was asked for');
        return this.#challengeAck(event.body);
      case 'start_tls':
        assert(event.type === 'encrypted', 'the bytes belong to TLS');
        return this.#up();
      case 'send_name':
        assert.fail('call start() first');
        break;
      case 'done':
        return [];
      default:
        return this.#stage satisfies never;
    }
  }

  #status(body: Uint8Array): readonly InitiatorAction[] {
    const message = decodeStatus(body);
    this.#transcript.add(body);
    if (message.status === 'not_allowed')
      return this.#fail('the peer does not accept the name or the certificate of this node (not_allowed)', {
        status: 'not_allowed',
        why: 'not allowed',
      });
    if (message.status === 'named') {
      const { name, creation } = message;
      if (!this.#dynamic) return this.#fail('the peer sent a name, and this node did not ask for one');
      if (!isNodeName(name) || hostOf(name) !== this.#options.local.name)
        return this.#fail(
          `the peer sent a name that this node cannot use: ${JSON.stringify(name.slice(0, 300))}`,
        );
      this.#given = { name, creation };
      this.#stage = 'recv_challenge';
      return [];
    }
    if (this.#dynamic)
      return this.#fail(`this node asked for a name, and the peer answered ${message.status}`);
    switch (message.status) {
      case 'ok':
      case 'ok_simultaneous':
        this.#stage = 'recv_challenge';
        return [];
      case 'nok':
        return this.#fail('the peer is connecting to this node itself, and keeps that connection (nok)', {
          status: 'nok',
        });
      case 'alive':
        this.#stage = 'is_pending';
        return [{ type: 'ask', peer: this.#options.peer }];
      default:
        return message.status satisfies never;
    }
  }

  #statusReply(wanted: boolean): readonly InitiatorAction[] {
    const send = { type: 'send', body: encodeStatusReply(wanted) } as const;
    if (!wanted)
      return [send, ...this.#fail('the nodes already have a connection, and keep it', { status: 'alive' })];
    this.#transcript.add(send.body);
    this.#stage = 'recv_challenge';
    return [ARM, send];
  }

  #challenge(body: Uint8Array): readonly InitiatorAction[] {
    const { local, peer, authentication, probes } = this.#options;
    const message = decodeChallenge(body);
    if (message.version === 5 && this.#version === 6)
      return this.#fail('the peer answered a name of version 6 with a challenge of version 5');
    if (message.name !== peer)
      return this.#fail(`the peer is ${JSON.stringify(message.name.slice(0, 300))}, not ${peer}`);
    const peerFlags = expandMandatory25(message.flags);
    const missing = missingFlags(peerFlags, message.version);
    if (missing.length > 0)
      return this.#fail(`the peer lacks the mandatory flags ${missing.join(', ')}`, {
        why: 'old release',
      });
    // Beamish nodes add an extension to their names. We ignore the peer's if this node has not sent one.
    const extension = local.extension && this.#version === 6 ? message.extension : undefined;
    if (extension === undefined && authentication === 'bound') return this.#fail(UNBOUND, { why: 'unbound' });
    const localFlags = message.version === 5 ? local.flags & 0xffffffffn : local.flags;
    const flags = localFlags & peerFlags;
    this.#peer = peerNode(peer, message.creation, flags, message.version, {
      own: local.extension,
      peer: extension,
    });
    this.#peerChallenge = message.challenge;
    this.#mustEncrypt = mustEncrypt(local.extension, extension);
    this.#transcript.add(body);
    // C and Java nodes lack this flag. They do one handshake at a time, so a probe would wait.
    const isBeam = extension === undefined && hasFlag(peerFlags, DistFlag.DIST_MONITOR_NAME);
    const wantsProbe = probes === 'all' || (probes === 'ours' && isOurs(message.challenge));
    if (!isBeam || !wantsProbe) return this.#challengeReply(undefined);
    this.#stage = 'probe';
    return [ARM, { type: 'probe' }];
  }

  #challengeReply(probed: string | undefined): readonly InitiatorAction[] {
    const { local, peer, challenge, cookieFor } = this.#options;
    assert(this.#peer !== undefined);
    const isErlang = this.#peer.capabilities === undefined;
    if (isErlang && probed === undefined && local.extension !== undefined && isOurs(this.#peerChallenge))
      return this.#refuseBeamishChallenge();
    const actions: InitiatorAction[] = [ARM];
    if (this.#peer.version !== this.#version)
      actions.push({
        type: 'send',
        body: encodeComplement({ flagsHigh: local.flags >> 32n, creation: local.creation }),
      });
    const cookie = cookieFor(peer, probed);
    const bound = isErlang ? undefined : this.#transcript.proofs(cookie, challenge);
    const proofs = bound ?? {
      initiator: genDigest(cookie, this.#peerChallenge),
      acceptor: genDigest(cookie, challenge),
    };
    this.#cookie = cookie;
    this.#expected = proofs.acceptor;
    if (this.#mustEncrypt) this.#tlsKey = bound!.tlsKey;
    actions.push({ type: 'send', body: encodeChallengeReply({ challenge, digest: proofs.initiator }) });
    this.#stage = 'recv_challenge_ack';
    return actions;
  }

  #challengeAck(body: Uint8Array): readonly InitiatorAction[] {
    const digest = decodeChallengeAck(body);
    assert(this.#expected !== undefined);
    if (!equalDigests(digest, this.#expected))
      return this.#fail('the cookies differ', { why: 'other cookie' });
    if (this.#tlsKey === undefined) return this.#up();
    this.#stage = 'start_tls';
    return [ARM, { type: 'encrypt', key: this.#tlsKey }];
  }

  #up(): readonly InitiatorAction[] {
    assert(this.#peer !== undefined);
    const up: UpAction = { type: 'up', peer: this.#peer, replacesOld: false };
    this.#end();
    return [this.#given === undefined ? up : { ...up, given: this.#given }];
  }

  get #dynamic(): boolean {
    return hasFlag(this.#options.local.flags, DistFlag.NAME_ME);
  }

  #end(): void {
    this.#stage = 'done';
    this.#expected = undefined;
    this.#tlsKey = undefined;
  }

  /**
   * Refuses to answer a challenge that looks like the challenge of a Beamish node, although the peer says
   * that it is an Erlang node. The peer may be an attacker who needs the answer for a connection to another
   * Beamish node. But one in 256 challenges of real Erlang nodes looks the same, so this node connects again.
   */
  #refuseBeamishChallenge(): readonly InitiatorAction[] {
    const message =
      'the peer sent a challenge that may come from another Beamish node; this node answers it only if the peer proves the cookie on a second connection';
    return this.#fail(message).map((action) => ({ ...action, retry: true }));
  }

  /** A node closes the connection if our proof is wrong, but also if it has waited too long for it. */
  #closed({ cause, isLate }: Extract<InitiatorEvent, { type: 'closed' }>): readonly InitiatorAction[] {
    const likely = isLate ? 'it may have waited too long' : 'the cookies may differ';
    const guess = this.#stage === 'recv_challenge_ack' ? `; ${likely}` : '';
    return this.#fail(closedMessage(cause, guess), { cause, why: isLate ? 'closed late' : 'closed' });
  }

  #fail(message: string, details: FailureDetails = {}): readonly [CloseAction] {
    const stage = this.#stage;
    this.#end();
    return [failure(stage, this.#options.peer, message, details)];
  }
}
