import { plainFormat } from '../../core/wire/gossip/datagram.ts';
import { encryptedFormat } from '../../core/wire/gossip/encrypted.ts';
import { type Arbitrary, fastCheck } from './library.ts';

/**
 * Generates valid node names, with host names and with IP addresses. @throws OptionsError if fast-check is
 * not installed
 */
export function anyNodeName(): Arbitrary<string> {
  const fc = fastCheck();
  const alive = fc.stringMatching(/^[0-9A-Za-z_-]{1,20}$/);
  const host = fc.oneof(
    fc.constantFrom('localhost', 'sim', 'a.sim', '127.0.0.1', 'host.example'),
    fc.stringMatching(/^[a-z][a-z0-9-]{0,20}$/),
    fc.ipV4(),
    fc.domain(),
  );
  return fc.tuple(alive, host).map(([name, where]) => `${name}@${where}`);
}

/** A datagram as it may arrive on a gossip port. */
export interface GossipDatagram {
  /** The content of the datagram. */
  readonly bytes: Uint8Array;
  /** A valid heartbeat, a heartbeat that was cut or changed, or random bytes. */
  readonly kind: 'heartbeat' | 'damaged' | 'noise';
  /** Name of the node that a valid heartbeat announces. */
  readonly node?: string;
}

/**
 * Generates datagrams for a gossip port: valid heartbeats, damaged heartbeats and random bytes. With a
 * `secret`, the heartbeats are encrypted in the format of Elixir's libcluster; otherwise they are plain.
 *
 * @throws OptionsError if fast-check is not installed
 */
export function anyDatagram({ secret }: { readonly secret?: string } = {}): Arbitrary<GossipDatagram> {
  const fc = fastCheck();
  const format = secret === undefined ? plainFormat : encryptedFormat(secret);
  const heartbeat = fc
    .tuple(anyNodeName(), fc.uint8Array({ minLength: 16, maxLength: 16 }))
    .map(([node, entropy]): GossipDatagram => {
      return { kind: 'heartbeat', node, bytes: format.encode(node, entropy) };
    });
  const damaged = fc.oneof(
    fc
      .tuple(heartbeat, fc.nat())
      .map(
        ([{ bytes }, at]): GossipDatagram => ({ kind: 'damaged', bytes: bytes.slice(0, at % bytes.length) }),
      ),
    fc
      .tuple(heartbeat, fc.nat(), fc.integer({ min: 1, max: 255 }))
      .map(([{ bytes }, at, by]): GossipDatagram => {
        const changed = Uint8Array.from(bytes);
        changed[at % changed.length]! ^= by;
        return { kind: 'damaged', bytes: changed };
      }),
  );
  const noise = fc
    .uint8Array({ maxLength: 1_600 })
    .map((bytes): GossipDatagram => ({ kind: 'noise', bytes }));
  return fc.oneof({ weight: 2, arbitrary: heartbeat }, { weight: 2, arbitrary: damaged }, noise);
}
