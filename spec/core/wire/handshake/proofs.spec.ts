import { createHash, createHmac } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Acceptor, type AcceptorAction } from '../../../../src/core/wire/handshake/acceptor.ts';
import { genDigest, isOurs, ourChallenge } from '../../../../src/core/wire/handshake/digest.ts';
import type { LocalNode } from '../../../../src/core/wire/handshake/handshake.ts';
import { Initiator, type InitiatorAction } from '../../../../src/core/wire/handshake/initiator.ts';
import * as m from '../../../../src/core/wire/handshake/messages.ts';
import { ALPHA, acceptor, BETA, initiator, join } from './pair.ts';

const COOKIE = 'shared';
let lastNonce = 0;

/** Adds the extension that a Beamish node sends after its name. Each extension has another nonce. */
function beamish(local: LocalNode): LocalNode {
  const nonce = new Uint8Array(m.NONCE_BYTES);
  new DataView(nonce.buffer).setUint32(0, ++lastNonce);
  return { ...local, extension: { capabilities: 1, nonce } };
}

const dials = (local: LocalNode, peer: string) =>
  new Initiator({
    local: beamish(local),
    peer,
    cookieFor: () => COOKIE,
    challenge: ourChallenge(++lastNonce * 7919),
  });
const accepts = (local: LocalNode) =>
  new Acceptor({
    local: beamish(local),
    address: '127.0.0.1:5000',
    cookieFor: () => COOKIE,
    challenge: ourChallenge(++lastNonce * 7919),
  });

type Action = InitiatorAction | AcceptorAction;

/** A handshake of a node with an attacker, who sees all messages and chooses the answers. */
class Session {
  readonly sent: Uint8Array[] = [];
  readonly got: Uint8Array[] = [];
  end: Extract<Action, { type: 'up' | 'close' }> | undefined;
  readonly machine: Initiator | Acceptor;

  constructor(machine: Initiator | Acceptor) {
    this.machine = machine;
    this.#perform(machine.start());
  }

  give(body: Uint8Array): this {
    this.got.push(body);
    this.#perform(this.machine.step({ type: 'frame', body }));
    return this;
  }

  /** Whether two sessions have received each other's messages, up to the initiator's proof. */
  agrees(other: Session): boolean {
    const same = (got: readonly Uint8Array[], sent: readonly Uint8Array[]) =>
      got.slice(0, 2).every((body, at) => sent[at] !== undefined && Buffer.from(body).equals(sent[at]));
    return same(this.got, other.sent) && same(other.got, this.sent);
  }

  get isUp(): boolean {
    return this.end?.type === 'up';
  }

  get last(): Uint8Array {
    return this.sent.at(-1)!;
  }

  #perform(actions: readonly Action[]): void {
    for (const action of actions) {
      if (action.type === 'send') this.sent.push(action.body);
      else if (action.type === 'up' || action.type === 'close') this.end = action;
      else if (action.type === 'ask')
        this.#perform(
          this.machine instanceof Acceptor
            ? this.machine.step({ type: 'decide', status: 'ok' })
            : this.machine.step({ type: 'decide', wanted: true }),
        );
    }
  }
}

const OK = m.encodeStatus({ status: 'ok' });
const plain = (body: Uint8Array): Uint8Array => m.encodeName({ ...m.decodeName(body), extension: undefined });
const plainChallenge = (body: Uint8Array): Uint8Array =>
  m.encodeChallenge({ ...m.decodeChallenge(body), extension: undefined });
/** Returns the challenge of another node, changed so that it seems to come from the node `name`. */
const passedOn = (body: Uint8Array, name: string, extension?: m.Extension): Uint8Array =>
  m.encodeChallenge({ ...m.decodeChallenge(body), name, extension });

describe('two Beamish nodes', () => {
  it('prove with HMAC-SHA-256 that they have the cookie, and that both have seen the same messages', () => {
    const [a, b] = [beamish(ALPHA), beamish(BETA)];
    const challenge = ourChallenge(1);
    const { wire, ...ends } = join(
      initiator({ local: a, challenge }),
      acceptor({ local: b, challenge: ourChallenge(2) }),
      () => ({ type: 'decide', status: 'alive' }),
    );
    expect(ends).toMatchObject({
      initiator: { type: 'up', peer: { name: BETA.name, capabilities: 1 } },
      acceptor: { type: 'up', peer: { name: ALPHA.name, capabilities: 1 } },
    });
    const transcript = createHash('sha256');
    for (const { body } of wire.slice(0, 4)) transcript.update(m.framed(body));
    const number = Buffer.alloc(4);
    number.writeUInt32BE(challenge);
    const t = transcript.update(number).digest();
    const key = createHmac('sha256', COOKIE).update('beamish handshake 1').digest();
    const proof = (role: string) =>
      createHmac('sha256', key)
        .update(Buffer.concat([Buffer.from(role), Buffer.of(0), t]))
        .digest('hex')
        .slice(0, 32);
    const hex = (body: Uint8Array) => Buffer.from(body).toString('hex');
    expect(wire.slice(4).map(({ body }) => hex(body))).toEqual([
      `72${hex(number)}${proof('initiator')}`,
      `61${proof('acceptor')}`,
    ]);
  });

  it('send `BM`, version 1, their capabilities and 32 bytes after their names', () => {
    const local = beamish(ALPHA);
    const body = Buffer.from(m.encodeName({ version: 6, ...local }));
    const nonce = Buffer.from(local.extension!.nonce).toString('hex');
    expect(body.toString('hex').endsWith(`${Buffer.from(ALPHA.name).toString('hex')}424d0101${nonce}`)).toBe(
      true,
    );
    expect(m.decodeName(body).extension).toEqual({
      ...local.extension,
      nonce: Buffer.from(local.extension!.nonce),
    });
    const later = Buffer.concat([body, Buffer.from('what a later version adds')]);
    later[later.indexOf('BM') + 2] = 2;
    expect(m.decodeName(later).extension?.capabilities).toBe(1);
    expect(() => m.decodeName(body.subarray(0, -1))).toThrow(/32 bytes of nonce/);
    expect(
      m.decodeName(Buffer.concat([body.subarray(0, body.indexOf('BM')), Buffer.from('other')])).extension,
    ).toBeUndefined();
  });

  it('do not connect if they have different cookies', () => {
    const outcome = join(
      initiator({ local: beamish(ALPHA), cookieFor: () => 'one' }),
      acceptor({ local: beamish(BETA), cookieFor: () => 'other' }),
    );
    expect([outcome.initiator?.type, outcome.acceptor?.type]).toEqual(['close', 'close']);
  });

  it('begin all their challenges with the same byte', async () => {
    await fc.assert(fc.property(fc.nat(0xffffffff), (number) => isOurs(ourChallenge(number))));
    expect(isOurs(0x35ffffff)).toBe(false);
  });
});

describe('a Beamish node and an Erlang node', () => {
  it('connect in both directions with the digests of OTP', () => {
    expect(join(initiator({ local: beamish(ALPHA) }), acceptor())).toMatchObject({
      initiator: { type: 'up', peer: { capabilities: undefined } },
      acceptor: { type: 'up' },
    });
    expect(join(initiator(), acceptor({ local: beamish(BETA), challenge: ourChallenge(3) }))).toMatchObject({
      initiator: { type: 'up' },
      acceptor: { type: 'up', peer: { capabilities: undefined } },
    });
  });

  it('try again if the challenge of the Erlang node looks like one of a Beamish node', () => {
    const { initiator: end } = join(
      initiator({ local: beamish(ALPHA) }),
      acceptor({ challenge: 0xb5000000 }),
    );
    expect(end).toMatchObject({ type: 'close', retry: true });
  });

  it("do not connect with authentication: 'bound', and the error names the option", () => {
    const error = { message: expect.stringContaining("authentication: 'bound'") };
    expect(join(initiator({ local: beamish(ALPHA), authentication: 'bound' }), acceptor())).toMatchObject({
      initiator: { type: 'close', error },
    });
    const called = join(initiator(), acceptor({ local: beamish(BETA), authentication: 'bound' }));
    expect(called).toMatchObject({
      initiator: { type: 'close', status: 'not_allowed' },
      acceptor: { type: 'close', status: 'not_allowed', error },
    });
    const both = { authentication: 'bound' } as const;
    const ours = join(
      initiator({ local: beamish(ALPHA), ...both }),
      acceptor({ local: beamish(BETA), ...both }),
    );
    expect([ours.initiator?.type, ours.acceptor?.type]).toEqual(['up', 'up']);
  });
});

/** The attacker has no cookie, but is connected to nodes that have it, and can pass their messages on to other nodes. */
describe('an attacker without the cookie', () => {
  const { extension: his } = beamish(BETA);

  it.each([
    ['an Erlang node', undefined],
    ['a Beamish node', his],
  ])('who acts as %s cannot get the answer to a challenge from the node that sent it', (_, extension) => {
    const target = new Session(accepts(BETA));
    target.give(m.encodeName({ version: 6, ...ALPHA, extension }));
    const lured = new Session(dials(BETA, ALPHA.name));
    lured.give(OK).give(passedOn(target.last, ALPHA.name, extension));
    if (extension !== undefined) target.give(lured.last);
    else expect(lured.end).toMatchObject({ type: 'close', retry: true });
    expect([target.isUp, lured.isUp]).toEqual([false, false]);
  });

  it.each([
    ['an Erlang node', undefined],
    ['a Beamish node', his],
  ])('who acts as %s cannot get the answer to a challenge from another node', (_, extension) => {
    const target = new Session(accepts(BETA));
    target.give(m.encodeName({ version: 6, ...ALPHA, extension }));
    const other = { ...ALPHA, name: 'gamma@127.0.0.1' };
    const lured = new Session(dials(other, ALPHA.name));
    lured.give(OK).give(passedOn(target.last, ALPHA.name, extension));
    if (lured.end === undefined) target.give(lured.last);
    expect([target.isUp, lured.isUp]).toEqual([false, false]);
  });

  it('cannot connect two nodes to each other if both connect to the attacker', () => {
    for (const extension of [undefined, his]) {
      const a = new Session(dials(ALPHA, 'gone@127.0.0.1'));
      const b = new Session(dials(BETA, 'gone@127.0.0.1'));
      const any = m.encodeChallenge({ version: 6, ...BETA, name: 'gone@127.0.0.1', challenge: 5, extension });
      a.give(OK).give(any);
      const { challenge } = m.decodeChallengeReply(a.last);
      b.give(OK).give(
        m.encodeChallenge({ version: 6, ...BETA, name: 'gone@127.0.0.1', challenge, extension }),
      );
      // If b answers, its proof is not the proof that a expects.
      if (b.end === undefined) a.give(m.encodeChallengeAck(m.decodeChallengeReply(b.last).digest));
      expect([a.isUp, b.isUp]).toEqual([false, false]);
    }
  });

  it('cannot connect by removing the extension, with which Beamish nodes recognise each other, from messages', () => {
    for (const strip of [['name'], ['challenge'], ['name', 'challenge']]) {
      const a = new Session(dials(ALPHA, BETA.name));
      const b = new Session(accepts(BETA));
      b.give(strip.includes('name') ? plain(a.last) : a.last);
      a.give(b.sent[0]!).give(strip.includes('challenge') ? plainChallenge(b.last) : b.last);
      if (a.end === undefined) b.give(a.last);
      expect([strip, a.isUp, b.isUp]).toEqual([strip, false, false]);
    }
  });

  it('cannot reuse the messages of an earlier handshake, neither as the initiator nor as the acceptor', () => {
    const { wire } = join(
      initiator({ local: beamish(ALPHA), challenge: ourChallenge(1) }),
      acceptor({ local: beamish(BETA), challenge: ourChallenge(2) }),
    );
    const said = (by: string) => wire.filter((frame) => frame.by === by).map(({ body }) => body);
    // The challenge is the same as in the earlier handshake. Only the random bytes in the extension (the nonce) differ.
    const called = new Session(acceptor({ local: beamish(BETA), challenge: ourChallenge(2) }));
    for (const body of said('initiator')) called.give(body);
    const calling = new Session(initiator({ local: beamish(ALPHA), challenge: ourChallenge(1) }));
    for (const body of said('acceptor')) calling.give(body);
    expect([called.end?.type, calling.end?.type]).toEqual(['close', 'close']);
  });

  it('cannot use the proof of a parallel handshake, or of the other role', () => {
    const [a1, a2] = [new Session(dials(ALPHA, BETA.name)), new Session(dials(ALPHA, BETA.name))];
    const [b1, b2] = [new Session(accepts(BETA)), new Session(accepts(BETA))];
    b1.give(a1.last);
    b2.give(a2.last);
    a1.give(b1.sent[0]!).give(b1.last);
    a2.give(b2.sent[0]!).give(b2.last);
    b1.give(a2.last);
    expect(b1.isUp).toBe(false);
    a1.give(m.encodeChallengeAck(m.decodeChallengeReply(a1.last).digest));
    expect(a1.isUp).toBe(false);
    a2.give(b2.give(a2.last).last);
    expect([a2.isUp, b2.isUp]).toEqual([true, true]);
  });

  it('cannot connect with any sequence of recorded messages, changed or not', async () => {
    // Each node both opens and accepts connections. The attacker decides which node receives which earlier message.
    let ups = 0;
    const step = fc.record({ to: fc.nat(5), message: fc.nat(40), change: fc.nat(4) });
    await fc.assert(
      fc.property(fc.array(step, { minLength: 6, maxLength: 60 }), (steps) => {
        const sessions = [
          dials(ALPHA, BETA.name),
          dials(BETA, ALPHA.name),
          dials(ALPHA, BETA.name),
          accepts(ALPHA),
          accepts(BETA),
          accepts(BETA),
        ].map((machine) => new Session(machine));
        const heard = [OK, ...sessions.flatMap(({ sent }) => sent)];
        for (const { to, message, change } of steps) {
          const session = sessions[to]!;
          const before = session.sent.length;
          // The attacker sends only messages that the node expects in this step. Any other message would end the session at once.
          const fits = heard.filter((body) => fitsStage(session.machine.stage, body));
          const body = fits[message % Math.max(fits.length, 1)];
          if (body === undefined || session.end !== undefined) continue;
          session.give(changed(body, change));
          heard.push(...session.sent.slice(before));
        }
        for (const session of sessions) {
          if (!session.isUp) continue;
          ups++;
          // If two nodes have received exactly the messages of each other, the attacker has only passed them on, which is allowed.
          const partner = sessions.find(
            (one) =>
              one.machine instanceof Initiator !== session.machine instanceof Initiator &&
              one.agrees(session),
          );
          expect(partner).toBeDefined();
        }
      }),
      { numRuns: 2_000 },
    );
    expect(ups).toBeGreaterThan(10);
  });
});

const STAGES: Readonly<Record<string, string>> = {
  recv_name: 'N',
  recv_status: 's',
  recv_status_reply: 's',
  recv_challenge: 'N',
  recv_challenge_reply: 'r',
  recv_challenge_ack: 'a',
};

function fitsStage(stage: string, body: Uint8Array): boolean {
  return STAGES[stage] === String.fromCharCode(body[0]!);
}

/** Returns the message unchanged, without its extension, or with the name of the other node. */
function changed(body: Uint8Array, change: number): Uint8Array {
  if (body[0] !== 0x4e || change > 2) return body;
  try {
    const challenge = m.decodeChallenge(body);
    if (change === 0) return plainChallenge(body);
    return passedOn(body, challenge.name === ALPHA.name ? BETA.name : ALPHA.name, challenge.extension);
  } catch {
    return change === 0 ? plain(body) : body;
  }
}

it('an attacker can connect with the help of an Erlang node, because Erlang nodes answer every challenge', () => {
  const target = new Session(accepts(BETA));
  target.give(m.encodeName({ version: 6, ...ALPHA }));
  const beam = new Session(initiator({ peer: 'gone@127.0.0.1' }));
  beam.give(OK).give(passedOn(target.last, 'gone@127.0.0.1'));
  expect(m.decodeChallengeReply(beam.last).digest).toEqual(
    genDigest(COOKIE, m.decodeChallenge(target.last).challenge),
  );
  expect(target.give(beam.last).isUp).toBe(true);
});
