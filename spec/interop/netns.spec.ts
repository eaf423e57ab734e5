/** Each host in these tests is a network namespace of Linux, with its own network interfaces. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { DELAY_MS } from '../support/netns/disturbance.ts';
import { describeNetns, type Host, itOnBadCables, NetLab } from '../support/netns/lab.ts';
import { isDeep, variants } from '../support/seeds.ts';

const PORT = 45_893;
const TICK = { netTickTime: 1_500 };
const MiB = 1024 * 1024;

describeNetns('hosts on one network', () => {
  let lab: NetLab;
  let lan: string;

  beforeEach(() => {
    lab = new NetLab();
    lan = lab.bridge('lan');
  });

  afterEach(() => lab.close());

  const host = (number: number): Host =>
    lab.host(`h${number}`, { bridge: lan, address: `10.77.0.${number}` });
  const gossip = { port: PORT };

  const startAll = (hosts: readonly Host[], options: Parameters<Host['start']>[1] = { gossip }) =>
    Promise.all(hosts.map((one) => one.start('n', options)));

  const fullMesh = async (hosts: readonly Host[], since = hosts.map(() => 0)): Promise<void> => {
    await Promise.all(
      hosts.flatMap((one, index) =>
        hosts.filter((other) => other !== one).map((other) => one.nodeUp(`n@${other.address}`, since[index])),
      ),
    );
  };

  it('find each other by multicast with the default options (except for the port)', async () => {
    const hosts = [host(1), host(2), host(3)];
    await startAll(hosts);
    await fullMesh(hosts);
  });

  it('find each other with the option `seal`, without a port mapper', { tags: 'slow' }, async () => {
    const hosts = [host(1), host(2)];
    await startAll(hosts, { epmd: { mode: 'off' }, gossip: { ...gossip, seal: 'secretbox', secret: 's' } });
    await fullMesh(hosts);
  });

  it('find each other by broadcast alone', { tags: 'slow' }, async () => {
    const hosts = [host(1), host(2), host(3)];
    await startAll(hosts, { gossip: { ...gossip, broadcastOnly: true } });
    await fullMesh(hosts);
  });

  it('find each other if a network interface comes up after the start', { tags: 'slow' }, async () => {
    const [early, late] = [host(1), host(2)];
    late.linkDown();
    await early.start('n', { gossip });
    await late.start('n', { gossip, listen: { host: '0.0.0.0' } });
    late.linkUp();
    await fullMesh([early, late]);
  });

  it('find each other if the interface that `multicastIf` names comes up after the start', {
    tags: 'slow',
  }, async () => {
    const [early, late] = [host(1), host(2)];
    late.linkDown();
    const options = { gossip: { ...gossip, multicastIf: 'eth0' }, listen: { host: '0.0.0.0' } };
    await Promise.all([early.start('n', options), late.start('n', options)]);
    await late.until('a warning', ({ message }) => message?.includes('"eth0"') === true);
    late.linkUp();
    await fullMesh([early, late]);
  });

  it('find each other through an IPv6 multicast group if they have only link-local addresses', {
    tags: 'slow',
  }, async () => {
    const hosts = [host(1), host(2)];
    const six = { ...gossip, multicastAddr: 'ff02::4d' };
    await Promise.all([
      hosts[0]!.start('n', { gossip: six }),
      hosts[1]!.start('n', { gossip: { ...six, multicastIf: 'eth0' } }),
    ]);
    await fullMesh(hosts);
  });

  it.each(
    variants(
      [
        ['', {}],
        [', if the option `multicastIf` names this interface', { multicastIf: 'eth0' }],
      ],
      2,
    ),
  )(
    'find new hosts after an interface was removed and added again%s',
    { tags: 'slow' },
    async (_how, chosen) => {
      const [left, right] = [host(1), host(2)];
      // A node receives its own heartbeats too. With this `heartbeatPause`, it joins the group again after 5 s without any.
      const options = {
        gossip: { ...gossip, ...chosen, heartbeatPause: 1_000 },
        listen: { host: '0.0.0.0' },
      };
      await left.start('n', options);
      // The node must have received its own heartbeats before the interface is removed. Otherwise it cannot notice that they are missing.
      const count = (counter: string) => async () => (await left.counters())[counter] ?? 0;
      await expect.poll(count('gossip.heard')).toBeGreaterThan(0);
      left.replaceLink();
      await expect.poll(count('gossip.silence'), { timeout: 30_000 }).toBeGreaterThan(0);
      const { 'gossip.heard': before = 0 } = await left.counters();
      await right.start('n', options);
      await fullMesh([left, right]);
      const { 'gossip.heard': after = 0 } = await left.counters();
      expect(after).toBeGreaterThan(before);
    },
  );

  it('disconnect when the network splits, and connect again when it is whole again', {
    tags: 'slow',
  }, async () => {
    const hosts = [host(1), host(2), host(3)];
    await startAll(hosts, { gossip, ...TICK });
    await fullMesh(hosts);
    const [alone, ...others] = hosts as [Host, Host, Host];
    const marks = hosts.map((one) => one.mark());
    alone.unplug();
    await Promise.all(
      others.flatMap((one, index) => [
        one.nodeDown(`n@${alone.address}`, marks[index + 1]),
        alone.nodeDown(`n@${one.address}`, marks[0]),
      ]),
    );
    const parted = hosts.map((one) => one.mark());
    alone.plug();
    await Promise.all(
      others.flatMap((one, index) => [
        one.nodeUp(`n@${alone.address}`, parted[index + 1]),
        alone.nodeUp(`n@${one.address}`, parted[0]),
      ]),
    );
    // The two hosts that were not unplugged have stayed connected.
    for (const one of others) expect(one.met).toHaveLength(3);
  });

  it('drop the part of a large message that arrived before the network failed, and receive later messages', {
    tags: 'slow',
  }, async () => {
    const [left, right] = [host(1), host(2)];
    const [, there] = await startAll([left, right], { gossip, ...TICK });
    await fullMesh([left, right]);
    const marks = [left.mark(), right.mark()];
    // The receiver stops reading, so that the message is incomplete when the network fails.
    right.tell(`hold ${8 * MiB}`);
    left.tell(`blast ${there} ${64 * MiB}`);
    await right.until('held', ({ event }) => event === 'held');
    left.unplug();
    right.tell('go');
    await Promise.all([left.nodeDown(there!, marks[0]), right.nodeDown(`n@${left.address}`, marks[1])]);
    const parted = [left.mark(), right.mark()];
    left.plug();
    await fullMesh([left, right], parted);
    left.tell(`blast ${there} 7`);
    await right.until('message', ({ event }) => event === 'message');
    expect(right.got).toEqual([7]);
  });

  it('connect again if one node restarts before the other node has noticed that the network failed', {
    tags: 'slow',
  }, async () => {
    const [left, right] = [host(1), host(2)];
    await startAll([left, right], { gossip });
    await fullMesh([left, right]);
    const [mark, ownMark] = [left.mark(), right.mark()];
    right.unplug();
    await right.stop();
    right.plug();
    await right.start('n', { gossip });
    // Without the new connection, the left node would notice the restart only after a minute (`netTickTime`).
    await left.nodeDown(`n@${right.address}`, mark);
    await Promise.all([left.nodeUp(`n@${right.address}`, mark), right.nodeUp(`n@${left.address}`, ownMark)]);
  });

  it('use only the interface that the option `multicastIf` names, if they have two interfaces', {
    tags: 'slow',
  }, async () => {
    const other = lab.bridge('other');
    const left = lab.host('left', { bridge: lan, address: '10.77.0.1' });
    const right = lab.host('right', { bridge: other, address: '10.78.0.1' });
    const middle = lab.host(
      'middle',
      { bridge: lan, address: '10.77.0.2' },
      { bridge: other, address: '10.78.0.2' },
    );
    await Promise.all([left.start('n', { gossip }), right.start('n', { gossip })]);
    await middle.start('n', { address: '10.78.0.2', gossip: { ...gossip, multicastIf: 'eth1' } });
    await Promise.all([middle.nodeUp('n@10.78.0.1'), right.nodeUp('n@10.78.0.2')]);
    // The left host has received only its own datagrams.
    const { 'gossip.heard': heard = 0, 'gossip.sent': sent } = await left.counters();
    expect(heard).toBe(sent);
    await middle.stop();
    await middle.start('n', { gossip });
    await Promise.all([middle.nodeUp('n@10.77.0.1'), left.nodeUp('n@10.77.0.2')]);
    expect(left.met).toEqual(['n@10.77.0.2']);
  });

  if (isDeep)
    itOnBadCables(
      'find each other although 30% of the packets are lost and the other packets take 200 ms',
      async (by) => {
        const hosts = [host(1), host(2), host(3)];
        await Promise.all(hosts.map((one) => one.disturb(by)));
        await startAll(hosts);
        await fullMesh(hosts);
        // Checks that packets were really lost, and delayed in both directions.
        expect(await hosts[0]!.pingMs(`n@${hosts[1]!.address}`)).toBeGreaterThanOrEqual(2 * DELAY_MS);
        const lost = await Promise.all(hosts.map((one) => one.lost()));
        expect(Math.min(...lost)).toBeGreaterThan(0);
      },
    );
});
