import { describe, expect, it } from 'vitest';
import type { AcceptorAction } from '../../../../src/core/wire/handshake/acceptor.ts';
import { ourChallenge } from '../../../../src/core/wire/handshake/digest.ts';
import type { Authentication, LocalNode } from '../../../../src/core/wire/handshake/handshake.ts';
import type { InitiatorAction } from '../../../../src/core/wire/handshake/initiator.ts';
import { slowExcept } from '../../../support/slow.ts';
import { ALPHA, acceptor, BETA, initiator } from './pair.ts';

const LOOPBACK = '127.0.0.1 50000 127.0.0.1 4811';
type Side = 'initiator' | 'acceptor';

interface Scene {
  readonly routes?: readonly [string | undefined, string | undefined];
  readonly authentication?: Authentication;
  readonly probes?: 'ours' | 'all';
  readonly nonce?: number;
  change?(body: Buffer, by: Side): Buffer;
}

/** Returns the action with which each side has ended the plain part of its handshake. */
function shakeHands({ routes = ['', ''], authentication = 'cookie', probes, nonce = 1, change }: Scene) {
  const offering = (local: LocalNode, route: string | undefined): LocalNode => ({
    ...local,
    extension: { capabilities: 0x193, nonce: Buffer.alloc(32, nonce), namesPort: 4811, route },
  });
  const common = { authentication, challenge: ourChallenge(7) };
  const machines = {
    initiator: initiator({ ...common, probes, local: offering(ALPHA, routes[0]) }),
    acceptor: acceptor({ ...common, cookieFor: () => ['other', 'shared'], local: offering(BETA, routes[1]) }),
  };
  const ends: Partial<Record<Side, InitiatorAction | AcceptorAction>> = {};
  const queue: [Side, readonly (InitiatorAction | AcceptorAction)[]][] = [
    ['acceptor', machines.acceptor.start()],
    ['initiator', machines.initiator.start()],
  ];
  for (const [side, actions] of queue)
    for (const action of actions) {
      const other = side === 'initiator' ? 'acceptor' : 'initiator';
      if (action.type === 'send') {
        const body = change?.(Buffer.from(action.body), side) ?? action.body;
        queue.push([other, machines[other].step({ type: 'frame', body })]);
      } else if (action.type === 'ask')
        queue.push([side, machines.acceptor.step({ type: 'decide', status: 'ok' })]);
      // No Beamish node passes a probe.
      else if (action.type === 'probe')
        queue.push([side, machines.initiator.step({ type: 'probed', cookie: undefined })]);
      else if (action.type !== 'arm') ends[side] = action;
    }
  return ends;
}

describe('two nodes that offer to encrypt', () => {
  it.each([
    ['encrypt', '', ''],
    ['encrypt', LOOPBACK, ''],
    ['encrypt', '', LOOPBACK],
    ['encrypt', LOOPBACK, '127.0.0.1 50001 127.0.0.1 4811'],
    ['up', LOOPBACK, LOOPBACK],
    ['up', undefined, ''],
    ['up', '', undefined],
  ])('go on with %s for the routes %j and %j', (type, ...routes) => {
    expect(shakeHands({ routes })).toMatchObject({ initiator: { type }, acceptor: { type } });
  });

  it('get the same key, which belongs to one handshake and is in none of its messages', () => {
    const sent: Buffer[] = [];
    const ends = shakeHands({
      change: (body) => {
        sent.push(body);
        return body;
      },
    });
    const { key } = ends.initiator as { key: Uint8Array };
    expect(key).toHaveLength(32);
    expect(ends.acceptor).toEqual(ends.initiator);
    expect(shakeHands({ nonce: 2 }).initiator).not.toEqual(ends.initiator);
    expect(Buffer.concat(sent).includes(Buffer.from(key.subarray(0, 8)))).toBe(false);
  });

  slowExcept(it, 0, 3).each<Scene>([{}, { authentication: 'bound' }, { probes: 'ours' }, { probes: 'all' }])(
    'fail if any byte of an offer is changed or removed, with %j',
    (scene) => {
      const routes = [LOOPBACK, LOOPBACK.replace('50000', '50001')] as const;
      const offerBytes = 41 + LOOPBACK.length;
      const changes = Array.from({ length: offerBytes }, (_, offset) => [
        ...[1, 4, 7, 0xff].map((bits) => (body: Buffer) => {
          const at = body.length - offerBytes + offset;
          return body.fill(body[at]! ^ bits, at, at + 1);
        }),
        (body: Buffer) => body.subarray(0, body.length - offerBytes + offset),
      ]).flat();
      for (const sides of [['initiator'], ['acceptor'], ['initiator', 'acceptor']])
        for (const changed of changes) {
          const change = (body: Buffer, by: Side) =>
            sides.includes(by) && body.includes('BM\x04') ? changed(body) : body;
          const types = Object.values(shakeHands({ ...scene, routes, change })).map(({ type }) => type);
          expect([...new Set(types)]).toEqual(['close']);
        }
    },
  );
});
