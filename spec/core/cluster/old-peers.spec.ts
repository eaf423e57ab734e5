/** Tests peers that use version 5 of the handshake: OTP 22 and earlier, and sometimes OTP 23. */
import { describe, expect, it } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { genDigest } from '../../../src/core/wire/handshake/digest.ts';
import { DistFlag, offeredFlags } from '../../../src/core/wire/handshake/flags.ts';
import { Initiator } from '../../../src/core/wire/handshake/initiator.ts';
import {
  decodeChallengeReply,
  decodeName,
  encodeChallenge,
  encodeChallengeAck,
  encodeStatus,
  framed,
} from '../../../src/core/wire/handshake/messages.ts';
import { once, useNodes } from '../../support/nodes.ts';
import { registerOld } from '../../support/old-registration.ts';
import { RawListener, RawPeer } from '../../support/raw-peer.ts';

/** OTP 22 has no flags above 32 bits, and no version 6 of the handshake. These tests also do without frames with headers. */
const OLD_FLAGS =
  offeredFlags(true) &
  0xffffffffn &
  ~(
    DistFlag.HANDSHAKE_23 |
    DistFlag.MANDATORY_25_DIGEST |
    DistFlag.UNLINK_ID |
    DistFlag.DIST_HDR_ATOM_CACHE |
    DistFlag.FRAGMENTS
  );

const nodes = useNodes();

describe('a peer whose port mapper says that it uses version 5 of the handshake', () => {
  it('can be connected with this version', async () => {
    const node = await nodes.start();
    const listener = await RawListener.open();
    nodes.atEnd(() => listener.close());
    const name = nodes.name('old');
    nodes.atEnd(await registerOld(nodes.epmdPort, name.split('@')[0]!, listener.port));
    const { streams, clock } = platformEnv();
    const client = new EpmdClient({ streams, clock, host: '127.0.0.1', port: nodes.epmdPort });
    expect(await client.lookup(name.split('@')[0]!, '127.0.0.1')).toMatchObject({ highestVersion: 5 });
    const up = once(node, 'nodeup', name);
    const connected = node.connect(name);
    const call = await listener.call();
    nodes.atEnd(() => call.close());
    const hello = decodeName((await call.frame(2))!);
    expect(hello).toMatchObject({ version: 5, creation: 0, name: node.name });
    expect(hello.flags).toBe(offeredFlags(node.inspect().hidden) & 0xffffffffn);
    call.write(framed(encodeStatus({ status: 'ok' })));
    call.write(framed(encodeChallenge({ version: 5, flags: OLD_FLAGS, challenge: 7, creation: 0, name })));
    const reply = decodeChallengeReply((await call.frame(2))!);
    expect(Buffer.from(reply.digest)).toEqual(Buffer.from(genDigest(nodes.cookie, 7)));
    call.write(framed(encodeChallengeAck(genDigest(nodes.cookie, reply.challenge))));
    await connected;
    await up;
    expect(node.inspect().connections).toMatchObject([{ name, creation: 0, outgoing: true }]);
  });
});

describe('a peer that connects with version 5 of the handshake', () => {
  it.each([
    ['and knows version 6 too, like OTP 23', OLD_FLAGS | DistFlag.HANDSHAKE_23, 9],
    ['and knows no later version, like OTP 22', OLD_FLAGS, 0],
  ])('%s, can connect', async (_, flags, creation) => {
    const node = await nodes.start();
    const name = nodes.name('old');
    const up = once(node, 'nodeup', name);
    const peer = await RawPeer.dial(node.port!);
    nodes.atEnd(() => peer.close());
    await peer.handshake(
      new Initiator({
        local: { name, creation: 9, flags },
        peer: node.name,
        cookieFor: () => nodes.cookie,
        challenge: 5,
        version: 5,
      }),
    );
    await up;
    expect(node.inspect().connections).toMatchObject([{ name, creation, outgoing: false }]);
  });
});
