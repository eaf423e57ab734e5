import { scryptSync } from 'node:crypto';
import { decode, encode } from '@msgpack/msgpack';
import * as fc from 'fast-check';
import nacl from 'tweetnacl';
import { describe, expect, it } from 'vitest';
import { MAX_DATAGRAM_BYTES, plainFormat } from '../../../../src/core/wire/gossip/datagram.ts';
import { encryptedFormat } from '../../../../src/core/wire/gossip/encrypted.ts';
import { NONCE_BYTES, type SealedHeartbeat, sealedFormat } from '../../../../src/core/wire/gossip/sealed.ts';
import { GossipWire } from '../../../../src/core/wire/gossip/wire.ts';

const ours = sealedFormat(['ours']);
const both = sealedFormat(['next', 'ours']);
const theirs = sealedFormat(['theirs']);
const BEAT: SealedHeartbeat = { node: 'a@10.0.0.1', port: 4_000, creation: 7, sequence: 9, wallMs: 1e12 };
const nonce = (fill = 1): Uint8Array => new Uint8Array(NONCE_BYTES).fill(fill);
const PRELUDE = 'beamish1::';

/** Encrypts any body with this key, even a body that Beamish itself never sends. */
function box(body: unknown, secretKey: Uint8Array): Uint8Array {
  return Buffer.concat([
    Buffer.from(PRELUDE),
    nonce(),
    nacl.secretbox(body instanceof Uint8Array ? body : encode(body), nonce(), secretKey),
  ]);
}

/** Nodes with the option `seal` send sealed datagrams: encrypted heartbeats that nobody can change without the secret. */
describe('sealed datagrams', () => {
  it('are decrypted to the heartbeat that was encrypted', async () => {
    const whole = (max: number) => fc.integer({ min: 0, max });
    await fc.assert(
      fc.property(
        fc.domain(),
        whole(65_535),
        whole(0xffff_ffff),
        fc.maxSafeNat(),
        fc.maxSafeNat(),
        fc.uint8Array({ minLength: NONCE_BYTES, maxLength: NONCE_BYTES }),
        (host, port, creation, sequence, wallMs, random) => {
          const heartbeat = { node: `app@${host}`, port, creation, sequence, wallMs };
          const datagram = ours.seal(heartbeat, random);
          expect(datagram.length).toBeLessThan(MAX_DATAGRAM_BYTES / 2);
          expect(ours.open(datagram)).toEqual(heartbeat);
        },
      ),
    );
  });

  it('are sealed with the first of several secrets, and opened with any of them', () => {
    expect(both.open(ours.seal(BEAT, nonce()))).toEqual(BEAT);
    expect(ours.open(both.seal(BEAT, nonce()))).toEqual({ ignored: 'undecryptable' });
    const order = sealedFormat(['ours', 'next']);
    expect(both.open(order.seal(BEAT, nonce()))).toEqual(BEAT);
    expect(order.open(both.seal(BEAT, nonce()))).toEqual(BEAT);
  });

  it('are refused with another secret, with any changed bit, or if they are cut off anywhere', () => {
    const datagram = ours.seal(BEAT, nonce());
    expect(theirs.open(datagram)).toEqual({ ignored: 'undecryptable' });
    for (let at = 0; at < datagram.length; at++) {
      const changed = Buffer.from(datagram);
      changed[at] = changed[at]! ^ (1 << (at % 8));
      expect(ours.open(changed)).toHaveProperty('ignored');
      expect(ours.open(datagram.subarray(0, at))).toHaveProperty('ignored');
    }
  });

  it('show none of their content without the secret', () => {
    const text = Buffer.from(ours.seal(BEAT, nonce())).toString('latin1');
    for (const word of ['10.0.0.1', 'node', 'port']) expect(text).not.toContain(word);
  });

  it('are refused with another version or a wrong body, even if they are encrypted with the right secret', () => {
    const key = keyOf('ours');
    const cases: readonly [unknown, string][] = [
      [{ ...BEAT, version: 2 }, 'version'],
      [BEAT, 'version'],
      [{ ...BEAT, version: 1, node: 7 }, 'nameless'],
      [{ ...BEAT, version: 1, node: 'no name' }, 'name'],
      [{ ...BEAT, version: 1, port: 65_536 }, 'malformed'],
      [{ ...BEAT, version: 1, creation: -1 }, 'malformed'],
      [{ ...BEAT, version: 1, sequence: 0.5 }, 'malformed'],
      [{ ...BEAT, version: 1, wallMs: 'now' }, 'malformed'],
      [[1, 2], 'version'],
      [null, 'malformed'],
      ['heartbeat', 'malformed'],
      [Uint8Array.of(0xc1), 'malformed'],
      [new Uint8Array(0), 'malformed'],
    ];
    for (const [body, ignored] of cases) expect(ours.open(box(body, key))).toEqual({ ignored });
    const more = { version: 1, ...BEAT, later: ['x'] };
    expect(ours.open(box(more, key))).toEqual(BEAT);
  });

  it('are ignored if they contain random bytes, even if these are encrypted with the right secret', async () => {
    const key = keyOf('ours');
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 1_600 }), (bytes) => {
        expect(ours.open(bytes)).toHaveProperty('ignored');
        expect(ours.open(Buffer.concat([Buffer.from(PRELUDE), bytes]))).toHaveProperty('ignored');
        expect(ours.open(box(bytes, key))).toHaveProperty('ignored');
      }),
    );
  });

  it('are distinguished from the other formats', () => {
    const sealed = ours.seal(BEAT, nonce());
    expect(plainFormat.decode(sealed)).toEqual({ ignored: 'sealed' });
    expect(encryptedFormat('ours').decode(sealed)).toEqual({ ignored: 'sealed' });
    expect(ours.open(plainFormat.encode('a@b', nonce()))).toEqual({ ignored: 'unsealed' });
  });

  it('have the same bytes in every release', () => {
    expect(Buffer.from(ours.seal(BEAT, nonce(7))).toString('hex')).toMatchInlineSnapshot(
      `"6265616d697368313a3a0707070707070707070707070707070707070707070707071ec5f7ccc7906755d50125e84da9f46bbbb2b1a5ef8f8c2e4309709814c9d85391f91ffc18776fafe03d3edbc5e706d504313bab4f0ba3ecfe482c5d2f256dd607e88e5543eaa74b53666fbf1cea3abbbf83364cd590"`,
    );
    expect(decode(openBox(ours.seal(BEAT, nonce(7)), keyOf('ours')))).toEqual({ version: 1, ...BEAT });
  });
});

/** A `GossipWire` encodes and decodes the datagrams of a node, in libcluster's format, in the sealed format, or in both. */
describe('GossipWire', () => {
  const self = { name: 'self@x', port: 1, creation: 1 };
  const peer = { name: 'peer@x', port: 4_001, creation: 2 };
  const at = (wallMs: number) => () => ({ nowMs: wallMs, wallMs });
  const bytes = (count: number) => new Uint8Array(count).fill(3);
  const plain = (sender = peer) => new GossipWire(sender, plainFormat, undefined);
  const sealed = (sender = peer) => new GossipWire(sender, undefined, ours);
  const mixed = (sender = peer) => new GossipWire(sender, encryptedFormat('ours'), ours);

  it('returns the name, port and creation of a node, once for each datagram', () => {
    const wire = sealed(self);
    const [datagram] = sealed().datagrams(1_000, bytes);
    expect(wire.receive(datagram!, at(1_000))).toEqual({
      type: 'node',
      name: 'peer@x',
      port: 4_001,
      creation: 2,
    });
    expect(wire.receive(datagram!, at(1_001))).toEqual({ type: 'ignored', cause: 'replayed' });
  });

  it('recognises its own datagram when multicast brings it back, and refuses later copies of it', () => {
    const wire = sealed(self);
    const [earlier] = sealed({ ...self, creation: 99 }).datagrams(500, bytes);
    const [first] = wire.datagrams(1_000, bytes);
    const [second] = wire.datagrams(1_000, bytes);
    expect(wire.receive(first!, at(1_000))).toEqual({ type: 'own' });
    expect(wire.receive(second!, at(1_000))).toEqual({ type: 'own' });
    for (const one of [first, second, earlier])
      expect(wire.receive(one!, at(2_000))).toEqual({ type: 'ignored', cause: 'reflected' });
  });

  it('refuses its own datagrams from before its restart', () => {
    const [earlier] = sealed({ ...self, creation: 99 }).datagrams(500, bytes);
    expect(sealed(self).receive(earlier!, at(1_000))).toEqual({ type: 'ignored', cause: 'reflected' });
  });

  it('with both formats reports unknown bytes, and datagrams with another secret, as undecryptable', () => {
    const [datagram] = new GossipWire(peer, undefined, theirs).datagrams(1_000, bytes);
    for (const one of [datagram!, new Uint8Array(100)])
      expect(mixed(self).receive(one, at(1_000))).toEqual({ type: 'ignored', cause: 'undecryptable' });
  });

  it('continues its sequence numbers when only gossip restarts, and not the node', () => {
    const receiver = sealed(self);
    for (const wallMs of [1_000, 1_001, 1_050])
      for (const datagram of sealed().datagrams(wallMs, bytes))
        expect(receiver.receive(datagram, at(wallMs))).toMatchObject({ type: 'node' });
  });

  it('with both formats can talk to nodes with either format, and a node with only the sealed format ignores the other format', () => {
    const wires = {
      old: new GossipWire(peer, encryptedFormat('ours'), undefined),
      mixed: mixed(),
      sealed: sealed(),
    };
    const hears = (receiver: GossipWire, sender: GossipWire) =>
      sender.datagrams(5_000, bytes).some((one) => receiver.receive(one, at(5_000)).type === 'node');
    const old = () => new GossipWire(self, encryptedFormat('ours'), undefined);
    expect(hears(mixed(self), wires.old)).toBe(true);
    expect(hears(old(), wires.mixed)).toBe(true);
    expect(hears(sealed(self), wires.mixed)).toBe(true);
    expect(hears(mixed(self), wires.sealed)).toBe(true);
    expect(hears(sealed(self), wires.old)).toBe(false);
    expect(hears(old(), wires.sealed)).toBe(false);
    expect(hears(new GossipWire(self, undefined, theirs), wires.sealed)).toBe(false);
    expect(hears(sealed(self), plain())).toBe(false);
  });
});

function keyOf(secret: string): Uint8Array {
  // This repeats the code of the package, so that the test fails if the package computes the key in another way.
  const options = { N: 32_768, r: 8, p: 1, maxmem: 64 * 1024 * 1024 };
  return new Uint8Array(scryptSync(secret, 'beamish gossip secretbox 1', 32, options));
}

function openBox(datagram: Uint8Array, key: Uint8Array): Uint8Array {
  const head = PRELUDE.length + NONCE_BYTES;
  const body = nacl.secretbox.open(datagram.subarray(head), datagram.subarray(PRELUDE.length, head), key);
  if (body === null) throw new Error('cannot decrypt the datagram');
  return body;
}
