/**
 * An Erlang node that wants a connection waits for the handshake that a Beamish node has begun. If that handshake fails, `global`
 * disconnects the cluster. So a Beamish node asks with a probe before it gives an answer that may be wrong (`src/core/cluster/probe.ts`).
 */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { genDigest, isOurs, ourChallenge } from '../../src/core/wire/handshake/digest.ts';
import * as m from '../../src/core/wire/handshake/messages.ts';
import type { Node } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { RawListener, RawPeer } from '../support/raw-peer.ts';
import { slowExcept } from '../support/slow.ts';
import { Lab } from './lab.ts';

describeBeam('an Erlang node', () => {
  let lab: Lab;
  beforeAll(async () => {
    lab = await Lab.open();
  });
  afterAll(() => lab?.close());

  /**
   * Lets `node` connect to `beam`, which wants the same connection as soon as it has sent its challenge. Returns what
   * `net_kernel:connect_node/1` returns there. A relay that knows the cookie makes the first challenges look like ours.
   * @param alike - how many challenges look like ours
   */
  async function connectBoth(node: Node, beam: Beam, alike: number): Promise<string> {
    const listener = await RawListener.open();
    onTestFinished(() => listener.close());
    const [alive] = beam.name.split('@');
    const port = Number(await beam.eval(`element(2, erl_epmd:port_please("${alive}", {127,0,0,1}))`));
    const relay = async (caller: RawPeer, index: number): Promise<void> => {
      const called = await RawPeer.dial(port);
      void caller.closed.then(() => called.close());
      void called.closed.then(() => caller.close());
      called.write(m.framed((await caller.frame(2))!));
      caller.write(m.framed((await called.frame(2))!));
      const sent = await called.frame(2);
      if (sent === undefined) return;
      const real = m.decodeChallenge(sent);
      if (index === 0)
        await beam.eval(`Asker = spawn(fun() -> Result = net_kernel:connect_node('${node.name}'),
            receive {result, From} -> From ! {result, Result} end end),
          register(asker, Asker),
          (fun Wait() -> case process_info(Asker, status) of {status, waiting} -> ok; _ -> Wait() end end)(),
          sys:get_state(net_kernel), ok`);
      const challenge = index < alike ? ourChallenge(index) : index;
      expect(isOurs(challenge)).toBe(index < alike);
      caller.write(m.framed(m.encodeChallenge({ ...real, challenge })));
      const body = await caller.frame(2);
      if (body === undefined) return;
      const reply = m.decodeChallengeReply(body);
      const isRight = Buffer.from(reply.digest).equals(genDigest(lab.cookie, challenge));
      const digest = isRight ? genDigest(lab.cookie, real.challenge) : reply.digest;
      caller.socket.pipe(called.socket).pipe(caller.socket);
      called.write(m.framed(m.encodeChallengeReply({ ...reply, digest })));
    };
    void (async () => {
      for (let index = 0; ; index++) void relay(await listener.call(), index);
    })();
    await node.connect(beam.name, { port: listener.port });
    return beam.eval('asker ! {result, self()}, receive {result, Result} -> Result end');
  }

  // The order of the names decides which of two connections stays.
  slowExcept(it, 0, 3, 6).each([
    ['its challenge looks like ours, and the Beamish node has the smaller name', 'a1', 1, {}, []],
    ['its challenge looks like ours, and the Beamish node has the greater name', 'z2', 1, {}, []],
    ['the challenges for two probes look like ours too', 'a3', 3, {}, []],
    ['its challenge looks like ours, and it is hidden', 'a4', 1, {}, ['-hidden']],
    ['its challenge looks like ours, and the Beamish node is hidden', 'a5', 1, { hidden: true }, []],
    ['it has the second cookie of the Beamish node', 'a6', 0, { cookie: ['new', 'lab_cookie'] }, []],
    [
      'it has the second cookie, and its challenge looks like ours',
      'z7',
      1,
      { cookie: ['new', 'lab_cookie'] },
      [],
    ],
  ])('gets the connection that it waits for if %s', async (_, alive, alike, options, flags) => {
    const [node, beam] = await Promise.all([lab.node(alive, options), lab.beam(`m${alive}`, { flags })]);
    expect(await connectBoth(node, beam, alike)).toBe('true');
    await expect.poll(() => beam.eval('nodes(connected)')).toBe(`['${node.name}']`);
    if (!('cookie' in options)) expect(beam.output).not.toMatch(/REPORT|probe/);
    await Promise.all([node.stop(), beam.kill()]);
  });

  it('that refuses the name of the probe is connected by the next handshake', async () => {
    const [node, beam] = await Promise.all([lab.node('allowed'), lab.beam('strict')]);
    await beam.eval(`net_kernel:allow(['${node.name}'])`);
    await connectBoth(node, beam, 1);
    expect(node.nodes()).toEqual([beam.name]);
  });
});
