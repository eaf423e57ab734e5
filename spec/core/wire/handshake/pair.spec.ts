import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { HandshakeError } from '../../../../src/core/errors.ts';
import { DistFlag } from '../../../../src/core/wire/handshake/flags.ts';
import * as m from '../../../../src/core/wire/handshake/messages.ts';
import { ALPHA, acceptor, BETA, initiator, join } from './pair.ts';

const word = (body: Uint8Array): string => Buffer.from(body).toString('latin1');

/** The initiator is the node that opens a connection. The acceptor is the node that accepts it. */
describe('an initiator and an acceptor', () => {
  it('connect if they have the same cookie, and fail on both sides if not', async () => {
    const cookie = fc.string({ unit: fc.integer({ min: 1, max: 255 }).map((c) => String.fromCharCode(c)) });
    await fc.assert(
      fc.property(cookie, cookie, fc.nat(0xffffffff), fc.nat(0xffffffff), (a, b, x, y) => {
        const same = join(
          initiator({ cookieFor: () => a, challenge: x }),
          acceptor({ cookieFor: () => a, challenge: y }),
        );
        expect(same.initiator).toMatchObject({
          type: 'up',
          peer: { name: BETA.name, creation: 9, hidden: false },
        });
        expect(same.acceptor).toMatchObject({
          type: 'up',
          peer: { name: ALPHA.name, creation: 7 },
          replacesOld: false,
        });
        fc.pre(a !== b);
        const other = join(
          initiator({ cookieFor: () => a, challenge: x }),
          acceptor({ cookieFor: () => b, challenge: y }),
        );
        for (const end of [other.initiator, other.acceptor]) {
          expect(end?.type).toBe('close');
          if (end?.type !== 'close') continue;
          expect(end.error).toBeInstanceOf(HandshakeError);
        }
      }),
    );
  });

  it('report the step at which the cookie was wrong, but never the cookie', () => {
    const { initiator: i, acceptor: a } = join(
      initiator({ cookieFor: () => 'grandmother' }),
      acceptor({ cookieFor: () => 'grandfather' }),
    );
    expect(a).toMatchObject({
      error: { stage: 'recv_challenge_reply', peer: 'alpha@127.0.0.1 (127.0.0.1:5000)' },
    });
    expect(i).toMatchObject({ error: { stage: 'recv_challenge_ack', peer: 'beta@127.0.0.1' } });
    expect(JSON.stringify([i, a], (_, v) => (v instanceof Error ? v.stack : v))).not.toContain('grand');
  });

  it('use the cookie that is set for the name of their peer', () => {
    const asked: string[] = [];
    const cookieFor = (peer: string): string => {
      asked.push(peer);
      return 'shared';
    };
    join(initiator({ cookieFor }), acceptor({ cookieFor }));
    expect(asked.toSorted()).toEqual(['alpha@127.0.0.1', 'beta@127.0.0.1']);
  });

  it('are hidden from each other if one of them is hidden', () => {
    const hidden = { ...ALPHA, flags: ALPHA.flags & ~DistFlag.PUBLISHED };
    const outcome = join(initiator({ local: hidden }), acceptor());
    expect(outcome.initiator).toMatchObject({ type: 'up', peer: { hidden: true } });
    expect(outcome.acceptor).toMatchObject({ type: 'up', peer: { hidden: true } });
  });

  it('connect after the status ok_simultaneous, which means that both have tried to connect at the same time', () => {
    const outcome = join(initiator(), acceptor(), () => ({ type: 'decide', status: 'ok_simultaneous' }));
    expect(word(outcome.wire[1]!.body)).toBe('sok_simultaneous');
    expect([outcome.initiator?.type, outcome.acceptor?.type]).toEqual(['up', 'up']);
  });

  it.each(['nok', 'not_allowed'] as const)('both fail with the status %s', (status) => {
    const outcome = join(initiator(), acceptor(), () => ({ type: 'decide', status }));
    expect(outcome.initiator).toMatchObject({ type: 'close', status, error: { stage: 'recv_status' } });
    expect(outcome.acceptor).toMatchObject({ type: 'close', status, error: { stage: 'mark_pending' } });
    expect(outcome.wire).toHaveLength(2);
  });

  it('replace an old connection that the acceptor still has (alive) if the initiator agrees (true) and has the right cookie', () => {
    const alive = join(initiator(), acceptor(), () => ({ type: 'decide', status: 'alive' }));
    expect(alive.wire.slice(1, 3).map((x) => word(x.body))).toEqual(['salive', 'strue']);
    expect(alive.acceptor).toMatchObject({ type: 'up', replacesOld: true });
    const wrong = join(initiator({ cookieFor: () => 'no' }), acceptor(), () => ({
      type: 'decide',
      status: 'alive',
    }));
    expect(wrong.acceptor?.type).toBe('close');
  });

  it('both fail if the acceptor still has a connection (alive) and the initiator wants to keep it (false)', () => {
    const alive = join(initiator(), acceptor(), () => ({ type: 'decide', status: 'alive' }), false);
    expect(alive.wire.map((x) => word(x.body)).at(-1)).toBe('sfalse');
    expect([alive.initiator?.type, alive.acceptor?.type]).toEqual(['close', 'close']);
  });

  it('connect under the new name of the initiator if it asks the acceptor for a name', () => {
    const nameless = { name: '127.0.0.1', creation: 0, flags: (ALPHA.flags & ~1n) | DistFlag.NAME_ME };
    const outcome = join(initiator({ local: nameless }), acceptor(), (host, dynamic) => {
      expect([host, dynamic]).toEqual(['127.0.0.1', true]);
      return { type: 'decide', status: 'named', name: 'X1@127.0.0.1', creation: 77 };
    });
    expect(outcome.initiator).toMatchObject({
      type: 'up',
      given: { name: 'X1@127.0.0.1', creation: 77 },
      peer: { name: BETA.name, hidden: true },
    });
    expect(outcome.acceptor).toMatchObject({
      type: 'up',
      peer: { name: 'X1@127.0.0.1', creation: 77, hidden: true },
    });
  });

  it.each([true, false])(
    'connect if the initiator begins with version 5 of the handshake (its flags offer version 6: %s)',
    (modern) => {
      const flags = modern
        ? ALPHA.flags
        : ALPHA.flags & 0xffffffffn & ~(DistFlag.HANDSHAKE_23 | DistFlag.MANDATORY_25_DIGEST);
      const outcome = join(initiator({ version: 5, local: { ...ALPHA, flags } }), acceptor());
      expect(outcome.initiator).toMatchObject({ type: 'up', peer: { version: modern ? 6 : 5 } });
      expect(outcome.acceptor).toMatchObject({
        type: 'up',
        peer: { version: modern ? 6 : 5, creation: modern ? 7 : 0, flags: flags & BETA.flags },
      });
    },
  );
});

describe('a peer', () => {
  it('with the name of this node gets the status nok', () => {
    const a = acceptor();
    a.start();
    const body = m.encodeName({ version: 6, ...BETA });
    const actions = a.step({ type: 'frame', body });
    expect(actions).toMatchObject([{ type: 'send' }, { type: 'close', status: 'nok' }]);
    expect(a.step({ type: 'frame', body })).toEqual([]);
  });

  it('without the mandatory flags gets the status not_allowed, and the error names the flags', () => {
    const a = acceptor();
    a.start();
    const body = m.encodeName({
      version: 6,
      name: 'x@y',
      creation: 1,
      flags: ALPHA.flags & ~(DistFlag.MAP_TAG | DistFlag.MANDATORY_25_DIGEST),
    });
    expect(a.step({ type: 'frame', body })).toMatchObject([
      { type: 'send' },
      { type: 'close', status: 'not_allowed', error: { message: expect.stringContaining('MAP_TAG') } },
    ]);
  });

  it('that does not answer makes the handshake fail, at every step', () => {
    const i = initiator();
    expect(i.start()).toMatchObject([{ type: 'arm' }, { type: 'send' }]);
    expect(i.step({ type: 'timeout', afterMs: 7_000 })).toMatchObject([
      { type: 'close', error: { stage: 'recv_status' } },
    ]);
    const a = acceptor();
    expect(a.start()).toMatchObject([{ type: 'arm' }]);
    a.step({ type: 'frame', body: m.encodeName({ version: 6, ...ALPHA }) });
    const sent = a.step({ type: 'decide', status: 'ok' });
    expect(sent[0]).toMatchObject({ type: 'arm' });
    expect(a.step({ type: 'timeout', afterMs: 7_000 })).toMatchObject([
      {
        type: 'close',
        error: { stage: 'recv_challenge_reply', message: expect.stringContaining('7000 ms') },
      },
    ]);
    expect(a.step({ type: 'decide', status: 'ok' })).toEqual([]);
  });

  it('that sends a message too early makes the handshake fail', () => {
    const a = acceptor();
    a.start();
    const body = m.encodeName({ version: 6, ...ALPHA });
    a.step({ type: 'frame', body });
    expect(a.step({ type: 'frame', body })).toMatchObject([
      {
        type: 'close',
        error: { stage: 'mark_pending', message: expect.stringContaining('too early') },
      },
    ]);
    const i = initiator();
    i.start();
    i.step({ type: 'frame', body: Buffer.from('salive') });
    expect(i.step({ type: 'frame', body: Buffer.from('salive') })).toMatchObject([{ type: 'close' }]);
  });

  it('that gives this node a name without being asked, or a name at another host, makes the handshake fail', () => {
    const named = m.encodeStatus({ status: 'named', name: 'a@elsewhere', creation: 1 });
    const i = initiator();
    i.start();
    expect(i.step({ type: 'frame', body: named })).toMatchObject([{ type: 'close' }]);
    const d = initiator({ local: { name: 'h', creation: 0, flags: ALPHA.flags | DistFlag.NAME_ME } });
    d.start();
    expect(d.step({ type: 'frame', body: named })).toMatchObject([{ type: 'close' }]);
  });

  it('with a very long name causes only a short error text', () => {
    const i = initiator();
    i.start();
    i.step({ type: 'frame', body: m.encodeStatus({ status: 'ok' }) });
    const body = m.encodeChallenge({ version: 6, ...BETA, challenge: 1, name: 'x'.repeat(60_000) });
    const [close] = i.step({ type: 'frame', body });
    expect(close?.type === 'close' && close.error.message.length).toBeLessThan(500);
  });

  it('that sends random bytes at any step causes a HandshakeError with that step, and no exception', async () => {
    const good = join(initiator(), acceptor(), () => ({ type: 'decide', status: 'alive' })).wire;
    await fc.assert(
      fc.property(
        fc.nat(4),
        fc.boolean(),
        fc.uint8Array({ maxLength: 60 }),
        fc.nat(3),
        (steps, ours, bytes, tag) => {
          const junk = Uint8Array.from([...Buffer.from('Nsra'.slice(tag, tag + 1)), ...bytes]);
          const machine = ours ? initiator() : acceptor();
          machine.start();
          const peer = good.filter((x) => x.by === (ours ? 'acceptor' : 'initiator')).slice(0, steps);
          for (const { body } of peer)
            for (const action of machine.step({ type: 'frame', body }))
              if (action.type === 'ask')
                machine.step({ type: 'decide', status: 'alive', wanted: true } as never);
          const { stage } = machine;
          const actions = machine.step({ type: 'frame', body: junk });
          const close = actions.find((action) => action.type === 'close');
          if (close?.type !== 'close') return;
          expect(close.error).toBeInstanceOf(HandshakeError);
          expect(close.error.stage).toBe(stage);
          expect(machine.step({ type: 'frame', body: junk })).toEqual([]);
          expect(machine.step({ type: 'timeout', afterMs: 7_000 })).toEqual([]);
        },
      ),
      { numRuns: 500 },
    );
  });
});
