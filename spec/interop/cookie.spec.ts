import { afterAll, beforeAll, expect, it } from 'vitest';
import { HandshakeError, type Node } from '../../src/index.ts';
import { type Beam, describeBeam, otpRelease } from '../support/beam.ts';
import { naming } from '../support/messages.ts';
import { Lab, once } from './lab.ts';

describeBeam('a wrong cookie', () => {
  let lab: Lab;
  let beam: Beam;
  let outsider: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, outsider] = await Promise.all([
      lab.beam('beam'),
      lab.node('outsider', { cookie: 'other_cookie' }),
    ]);
  });

  afterAll(() => lab?.close());

  it('of a Beamish node is refused by an Erlang node', async () => {
    const error = await outsider.connect(beam.name).catch((e: unknown) => e);
    expect(error).toBeInstanceOf(HandshakeError);
    expect(String(error)).not.toContain('other_cookie');
    expect(await outsider.ping(beam.name)).toBe('pang');
    expect(await beam.eval('nodes(connected)')).toBe('[]');
  });

  it('of an Erlang node is refused by a Beamish node', async () => {
    expect(await beam.eval(`net_adm:ping('${outsider.name}')`)).toBe('pang');
    expect(outsider.nodes('connected')).toEqual([]);
    expect(await beam.eval('nodes(connected)')).toBe('[]');
    expect(JSON.stringify(outsider.inspect())).not.toContain('cookie');
    expect(lab.log.join('\n')).not.toMatch(/lab_cookie|other_cookie/);
  });

  it('can be replaced for one peer by the option `cookies`', async () => {
    const other = await lab.node('other', { cookie: 'other_cookie', cookies: { [beam.name]: lab.cookie } });
    expect(await other.ping(beam.name)).toBe('pong');
    const down = once(other, 'nodedown', beam.name);
    other.disconnect(beam.name);
    await down;
    await beam.lost(other.name);
    expect(await beam.eval(`net_adm:ping('${other.name}')`)).toBe('pong');
  });

  it('is followed by the next one of the list', async () => {
    const both = await lab.node('both', { cookie: ['other_cookie', lab.cookie], hidden: true });
    expect(await both.ping(beam.name)).toBe('pong');
  });

  it('is reported if only some Erlang nodes have it, but not after a multicall has changed it on all nodes', {
    tags: 'slow',
  }, async () => {
    const warnings = () => lab.log.filter((line) => line.includes('ERLANG_COOKIES_MIXED'));
    const connectedPair = async (round: number) => {
      const old = await lab.beam(`old${round}`);
      const node = await lab.node(`rotating${round}`, { cookie: ['fresh', lab.cookie] });
      await old.eval(`net_kernel:connect_node('${node.name}')`);
      return { old, node };
    };
    const join = async (alive: string, node: { name: string }) => {
      const newcomer = await lab.beam(alive, { cookie: 'fresh' });
      await newcomer.eval(`net_kernel:connect_node('${node.name}')`);
      return newcomer;
    };

    const changed = await connectedPair(1);
    // OTP 23 has only set_cookie/2.
    const change =
      otpRelease() === 23
        ? '{[erlang:set_cookie(node(), fresh), rpc:call(hd(nodes()), erlang, set_cookie, [fresh])], []}'
        : 'rpc:multicall(erlang, set_cookie, [fresh])';
    expect(await changed.old.eval(change)).toBe('{[true,true],[]}');
    const welcome = await join('new1', changed.node);
    await expect.poll(() => welcome.eval('length(nodes())'), { timeout: 30_000 }).toBe('2');
    expect([warnings(), changed.old.output]).toEqual([[], expect.not.stringContaining('global')]);

    const mixed = await connectedPair(2);
    const refused = await join('new2', mixed.node);
    await expect.poll(warnings).toEqual([expect.stringContaining(`${refused.name} and ${mixed.old.name}`)]);
    expect(warnings()[0]).toContain(':rpc.multicall(:erlang, :set_cookie, [:new])');
    expect(warnings()[0]).not.toMatch(/fresh|lab_cookie/);
  });

  it('is what a node has after an Erlang node has called erlang:set_cookie on it', async () => {
    const changed = await lab.node('changed', { cookie: ['first', lab.cookie], hidden: true });
    const set = (cookie: string) => beam.eval(`rpc:call('${changed.name}', erlang, set_cookie, [${cookie}])`);
    for (const wrong of ["''", '"text"']) expect(await set(wrong)).toContain('badarg');
    await beam.eval(`rpc:cast('${changed.name}', erlang, set_cookie, [<<"sesame">>])`);
    await expect.poll(() => changed.inspect().counters['rpc.failed_cast']).toBe(1);
    expect(JSON.stringify(lab.log)).not.toContain('sesame');
    expect(await set('other_cookie')).toBe('true');
    expect(await outsider.ping(changed.name)).toBe('pong');
    expect(changed.nodes('connected')).toContain(beam.name);
  });

  it("stays out of the log if a cast of Elixir's Node.set_cookie fails", async () => {
    const node = await lab.node('mistaken', { hidden: true });
    await beam.eval(`rpc:cast('${node.name}', 'Elixir.Node', set_cookie, [node(), sesame])`);
    await expect.poll(() => node.inspect().counters['rpc.failed_cast']).toBe(1);
    expect(lab.log.join('\n')).toMatch(naming('set_cookie/2', 'failed', 'one atom'));
    expect(JSON.stringify(lab.log)).not.toContain('sesame');
  });

  it('does not hide the failure of a function of the user that is also named set_cookie', async () => {
    const set_cookie = () => Promise.reject(new Error('the jar is full'));
    const web = await lab.node('web', { exports: { session: { set_cookie } }, hidden: true });
    await beam.eval(`rpc:cast('${web.name}', session, set_cookie, [theme, dark])`);
    await expect.poll(() => web.inspect().counters['rpc.failed_cast']).toBe(1);
    expect(lab.log.join('\n')).toMatch(/session:set_cookie\/2 .*the jar is full.*RPC_CAST_FAILED/);
  });

  it('does not prevent later connections between nodes with equal cookies', async () => {
    const member = await lab.node('member');
    expect(await member.ping(beam.name)).toBe('pong');
    const another = await lab.node('another', { cookie: 'other_cookie' });
    expect(await another.ping(outsider.name)).toBe('pong');
  });
});

describeBeam("a node with authentication 'bound'", () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node] = await Promise.all([lab.beam('beam'), lab.node('bound', { authentication: 'bound' })]);
  });

  afterAll(() => lab?.close());

  it('refuses an Erlang node, whichever of the two connects, and the error names the option', async () => {
    await expect(node.connect(beam.name)).rejects.toThrow("option authentication: 'bound'");
    expect(await beam.eval(`net_adm:ping('${node.name}')`)).toBe('pang');
    expect(lab.log.join('\n')).toMatch(/authentication: 'bound'/);
    expect([node.nodes('connected'), await beam.eval('nodes(connected)')]).toEqual([[], '[]']);
  });

  it('connects to Beamish nodes with and without this option', async () => {
    const [open, bound] = await Promise.all([lab.node('open'), lab.node('too', { authentication: 'bound' })]);
    expect([await open.ping(node.name), await node.ping(bound.name)]).toEqual(['pong', 'pong']);
  });
});
