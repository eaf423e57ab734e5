import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { at, type Node, type TlsOptions } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { Authority, type Certificate, Files } from '../support/certificates.ts';
import { naming } from '../support/messages.ts';
import { inProcess, Lab, once } from './lab.ts';

const authority = new Authority();
const otherAuthority = new Authority('other');
/** OTP looks for the address among the DNS names of a certificate, OpenSSL among the IP addresses. */
const HOST = { hosts: ['127.0.0.1'], dnsNames: ['127.0.0.1'] };
const issue = (by: Authority, days: readonly [number, number] = [-1, 30]) =>
  by.issue({ commonName: 'node', ...HOST, days });

describeBeam('TLS connections with an Erlang node', () => {
  let lab: Lab;
  let files: Files;

  beforeAll(async () => {
    lab = await Lab.open();
    files = new Files();
  });

  afterAll(async () => {
    await lab?.close();
    files.remove();
  });

  function beamWith(alive: string, certificate: Certificate, versions = "'tlsv1.2'"): Promise<Beam> {
    const path = (name: string, text: string) => JSON.stringify(files.write(`${alive}.${name}`, text));
    const [cert, key, ca] = [
      path('cert', certificate.cert),
      path('key', certificate.key),
      path('ca', authority.cert),
    ];
    const side = `{certfile,${cert}},{keyfile,${key}},{cacertfile,${ca}},{verify,verify_peer},{versions,[${versions}]}`;
    const options = `[{server,[${side},{fail_if_no_peer_cert,true}]},{client,[${side}]}].`;
    const file = files.write(`${alive}.conf`, options);
    return lab.beam(alive, { flags: ['-proto_dist', 'inet_tls', '-ssl_dist_optfile', file] });
  }

  const ours = (alive: string, certificate: Certificate, more: TlsOptions = {}): Promise<Node> =>
    lab.node(alive, { tls: { ...certificate, ca: authority.cert, ...more } });

  describe.each(["'tlsv1.2'", "'tlsv1.3'"])('over %s', (versions) => {
    let beam: Beam;
    let node: Node;
    const id = versions.replace(/\D/g, '');

    beforeAll(async () => {
      [beam, node] = await Promise.all([
        beamWith(`beam${id}`, issue(authority), versions),
        ours(`ours${id}`, issue(authority)),
      ]);
    });

    afterEach(async () => {
      if (!node.nodes('connected').includes(beam.name)) return;
      const down = once(node, 'nodedown', beam.name);
      await beam.eval(`erlang:disconnect_node('${node.name}')`);
      await down;
    });

    it('a Beamish node connects', async () => {
      expect(await node.ping(beam.name)).toBe('pong');
      expect(await beam.eval('nodes(connected)')).toBe(`['${node.name}']`);
    });

    it('the Erlang node connects', async () => {
      expect(await beam.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
      expect(node.nodes('connected')).toEqual([beam.name]);
      expect(node.inspect().connections[0]!.outgoing).toBe(false);
    });

    it('small and large messages arrive in both directions', async () => {
      await inProcess(node, async (self) => {
        self.register('mirror');
        const big = 'b'.repeat(2_000_000);
        await beam.eval(`
          Node = '${node.name}',
          register(echo, spawn(fun F() -> receive M -> {mirror, Node} ! M, F() end end))`);
        for (const message of ['one', big, 'two']) {
          self.send(at(beam.name, 'echo'), message);
          expect(await self.receive()).toBe(message);
        }
        await beam.eval('exit(whereis(echo), kill)');
      });
    });
  });

  it("a node with authentication 'bound' accepts an Erlang node whose certificate it has verified", async () => {
    const [beam, node] = await Promise.all([
      beamWith('certified', issue(authority)),
      lab.node('bound', { authentication: 'bound', tls: { ...issue(authority), ca: authority.cert } }),
    ]);
    expect(await node.ping(beam.name)).toBe('pong');
    const down = once(node, 'nodedown', beam.name);
    node.disconnect(beam.name);
    await down;
    await beam.lost(node.name);
    expect(await beam.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
  });

  it('a probe finds the cookie of an Erlang node, so that the handshake does not fail', async () => {
    const tls = { ...issue(authority), ca: authority.cert };
    const [beam, node] = await Promise.all([
      beamWith('probed', issue(authority)),
      lab.node('probing', { cookie: ['new', lab.cookie], tls }),
    ]);
    expect(await node.ping(beam.name)).toBe('pong');
    await expect.poll(() => beam.output).toContain('beamish_probe_');
    expect(beam.output).not.toContain(node.name);
  });

  it('ticks keep an idle connection open', { tags: 'slow' }, async () => {
    const [beam, node] = await Promise.all([
      beamWith('ticking', issue(authority)),
      lab.node('quiet', { netTickTime: 4_000, tls: { ...issue(authority), ca: authority.cert } }),
    ]);
    await beam.eval('net_kernel:set_net_ticktime(4, 0)');
    await node.connect(beam.name);
    const downs: string[] = [];
    node.on('nodedown', (name) => downs.push(name));
    const writes = () => node.inspect().connections[0]?.writes;
    // The Beamish node sends a tick each time it checks the connection. Without ticks of the peer, it would close the connection
    // after at most five checks.
    const before = writes()!;
    await expect.poll(writes).toBeGreaterThan(before + 6);
    expect(downs).toEqual([]);
  });

  describe('refused connections', () => {
    let beam: Beam;

    beforeEach(async () => {
      beam ??= await beamWith('strict', issue(authority), "'tlsv1.2','tlsv1.3'");
    });

    // With TLS 1.3, the node hears that its certificate is refused only after the TLS handshake, when it has already sent its name.
    describe.each(['TLSv1.2', 'TLSv1.3'] as const)('over %s', (version) => {
      it.each([
        ['has expired', () => issue(authority, [-9, -8]), /our certificate has expired/],
        ['has an unknown issuer', () => issue(otherAuthority), naming('not trust', 'our certificate')],
      ])('a Beamish node reports that its certificate %s', async (what, certificate, reason) => {
        const alive = `bad${what.length}-${version.at(-1)}`;
        const node = await ours(alive, certificate(), { minVersion: version, maxVersion: version });
        const error = await node.connect(beam.name).catch((e: unknown) => e);
        expect(error).toBeInstanceOf(Error);
        expect((error as Error).message).toMatch(reason);
        expect(await beam.eval(`net_adm:ping('${node.name}')`)).toBe('pang');
        expect(node.nodes('connected')).toEqual([]);
      });
    });

    it('a Beamish node refuses an expired certificate of the Erlang node', async () => {
      const [old, node] = await Promise.all([
        beamWith('old', issue(authority, [-9, -8])),
        ours('careful', issue(authority)),
      ]);
      await expect(node.connect(old.name)).rejects.toThrow(
        /its certificate has expired \(CERT_HAS_EXPIRED\)/,
      );
      expect(await old.eval(`net_adm:ping('${node.name}')`)).toBe('pang');
      expect(lab.log.join('\n')).toMatch(/failed at tls: its certificate has expired/);
      expect(node.nodes('connected')).toEqual([]);
    });

    it('a node without TLS cannot connect, and its log says that the peer speaks TLS', async () => {
      const plain = await lab.node('plain');
      await expect(plain.connect(beam.name)).rejects.toThrow(/the peer speaks TLS|closed the connection/);
      expect(await beam.eval(`net_adm:ping('${plain.name}')`)).toBe('pang');
      expect(lab.log.join('\n')).toMatch(naming('peer speaks TLS', 'option tls'));
    });
  });

  it('with checkNodeName, a certificate is valid only for the node that it names', async () => {
    const named = (node: string) => authority.issue({ commonName: 'node', ...HOST, directoryNames: [node] });
    const node = await ours('checking', issue(authority), { checkNodeName: true });
    const right = await beamWith('right', named('right'));
    const wrong = await beamWith('wrong', named('somebody'));
    expect(await right.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
    expect(await wrong.eval(`net_adm:ping('${node.name}')`)).toBe('pang');
    await expect(node.connect(wrong.name)).rejects.toThrow(/it names .*"somebody@127.0.0.1"/);
    expect(node.nodes('connected')).toEqual([right.name]);
  });
});
