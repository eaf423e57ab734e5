import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { sealedFormat } from '../../../src/core/wire/gossip/sealed.ts';
import { DistFlag, OFFERED_FLAGS } from '../../../src/core/wire/handshake/flags.ts';
import { encodeChallenge, encodeStatus, framed } from '../../../src/core/wire/handshake/messages.ts';
import { type Node, type NodeOptions, startNode } from '../../../src/index.ts';
import { examine, type Finding } from '../../../src/tools/doctor/index.ts';
import { naming } from '../../support/messages.ts';
import { freePort, freeUdpPort } from '../../support/ports.ts';
import { doctor, failuresOf } from './run-doctor.ts';

const COOKIE = 'doctor_cookie';
const quiet = { ...platformEnv(), log: { write: () => {} } };

describe('beamish doctor, asked about a node', () => {
  let epmdPort: number;
  const nodes: Node[] = [];

  beforeEach(async () => {
    epmdPort = await freePort();
  });
  afterEach(async () => {
    for (const node of nodes.splice(0)) await node.stop();
  });

  const start = async (name: string, options: NodeOptions = {}): Promise<Node> => {
    const node = await startNode({ name, cookie: COOKIE, epmd: { port: epmdPort }, env: quiet, ...options });
    nodes.push(node);
    return node;
  };
  const ask = (...args: string[]) =>
    doctor(
      '--no-gossip',
      '--epmd-port',
      String(epmdPort),
      ...(args.includes('--cookie') ? [] : ['--cookie', COOKIE]),
      ...args,
    );

  it('reports no failure if the nodes can connect, and disconnects afterwards', async () => {
    const shop = await start('shop@127.0.0.1');
    const { code, findings, err } = await ask('shop@127.0.0.1', '--name', 'depot@127.0.0.1');
    expect({ code, err }).toEqual({ code: 0, err: '' });
    expect(findings.map(({ check }) => check)).toEqual([
      'name',
      'cookie',
      'names',
      'host',
      'port mapper',
      'connection',
    ]);
    await expect.poll(() => shop.nodes('connected')).toEqual([]);
  });

  it('checks the name that a node would get on this machine', async () => {
    vi.stubEnv('BEAMISH_HOST', '127.0.0.5');
    const { findings } = await ask();
    vi.unstubAllEnvs();
    expect(findings[0]?.text).toContain('@127.0.0.5: only nodes on this machine');
  });

  it.each([
    // The value may be the cookie itself, so the error leaves it out.
    ['--tls', "tls: expected the word 'cookie' or an object, got a string of length 5"],
    ['--authentication', '"wrong"'],
  ])('refuses a wrong value of %s before the first check', async (flag, message) => {
    const { code, findings, err } = await ask('shop@127.0.0.1', flag, 'wrong');
    expect({ code, findings }).toEqual({ code: 1, findings: [] });
    expect(err).toContain(message);
  });

  it('reports that both nodes have the same name', async () => {
    const { failures } = await ask('shop@127.0.0.1', '--name', 'shop@127.0.0.1');
    expect(failures.names).toContain('both nodes are called shop@127.0.0.1');
  });

  it('reports that the nodes have different cookies', async () => {
    await start('shop@127.0.0.1');
    const { code, failures, err } = await ask('shop@127.0.0.1', '--cookie', 'another');
    expect(code).toBe(1);
    expect(err).toMatch(/^beamish: 1 of \d checks failed$/);
    expect(failures).toEqual({ connection: expect.stringContaining('shop@127.0.0.1 has another cookie') });
  });

  it('reports that only one of the nodes uses TLS', async () => {
    await start('plain@127.0.0.1');
    await start('secure@127.0.0.1', { tls: 'cookie' });
    const secure = await ask('secure@127.0.0.1', '--timeout', '3000');
    expect(secure.failures.connection).toMatch(naming('secure@127.0.0.1 uses TLS'));
    const plain = await ask('plain@127.0.0.1', '--tls', 'cookie');
    expect(plain.failures.connection).toMatch(naming('plain@127.0.0.1', 'not use TLS'));
    expect((await ask('secure@127.0.0.1', '--tls', 'cookie')).failures).toEqual({});
  });

  it('reports that the other node does not list this node in its option `allow`', async () => {
    await start('shop@127.0.0.1', { allow: ['depot@127.0.0.1'] });
    const { failures } = await ask('shop@127.0.0.1');
    expect(failures.connection).toContain('does not allow connections from this node');
  });

  it('lists the registered nodes if the given node is not among them', async () => {
    await start('shop@127.0.0.1');
    const { failures } = await ask('shops@127.0.0.1');
    expect(failures.registration).toContain('no node called shops is registered on 127.0.0.1, only shop');
  });

  it('reports that the port of a node refuses connections', async () => {
    await start('shop@127.0.0.1');
    const { streams, clock } = platformEnv();
    const client = new EpmdClient({ streams, clock, host: '127.0.0.1', port: epmdPort });
    const ghost = { name: 'ghost', port: await freePort(), hidden: false };
    const { registration } = await client.register(ghost);
    const { failures } = await ask('ghost@127.0.0.1');
    await registration.close();
    expect(failures.connection).toContain(`port ${ghost.port} refuses connections`);
  });

  it('reports that another program uses the port of the port mapper', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    epmdPort = (server.address() as AddressInfo).port;
    const { failures } = await ask('shop@127.0.0.1');
    server.close();
    expect(failures['port mapper']).toContain(`${epmdPort} answered with HTTP: another program uses it`);
  });

  it('reports that one node has a short name and the other a long name', async () => {
    await start('shop@127.0.0.1');
    const { failures } = await ask('shop@127.0.0.1', '--name', 'depot@localhost');
    expect(failures.names).toContain('depot@localhost has a short name and shop@127.0.0.1 a long one');
  });

  it.each([
    [
      'an Erlang release that is too old',
      'old@127.0.0.1',
      DistFlag.PUBLISHED,
      [],
      'Update it to OTP 23 or later',
    ],
    [
      'a node of another name',
      'other@127.0.0.1',
      OFFERED_FLAGS,
      [],
      'is called other@127.0.0.1, not old@127.0.0.1',
    ],
    [
      'an Erlang node that the option authentication refuses',
      'old@127.0.0.1',
      OFFERED_FLAGS,
      ['--authentication', 'bound'],
      "authentication: 'cookie' on this one",
    ],
  ])('reports %s', async (_, name, flags, args, text) => {
    // This server answers like an Erlang node, but only until the message with the challenge.
    const server = createTcpServer((socket) => {
      socket.on('error', () => {});
      socket.once('data', () => {
        socket.write(framed(encodeStatus({ status: 'ok' }), 2));
        const challenge = {
          version: 6,
          flags,
          challenge: 1,
          creation: 4,
          name,
          extension: undefined,
        } as const;
        socket.write(framed(encodeChallenge(challenge), 2));
      });
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const { failures } = await ask('old@127.0.0.1', '--port', String(port), ...args);
    server.close();
    expect(failures).toEqual({ connection: expect.stringContaining(text) });
  });

  it('uses the port that the user gives if no port mapper runs', async () => {
    const shop = await start('shop@127.0.0.1', { epmd: { mode: 'off' } });
    expect((await ask('shop@127.0.0.1')).failures['port mapper']).toContain('127.0.0.1 refuses connections');
    expect((await ask('shop@127.0.0.1', '--port', String(shop.port))).failures).toEqual({});
  });
});

describe('beamish doctor on one machine', () => {
  it('reports that there is no cookie, and does not create one', async () => {
    const home = await mkdtemp(join(tmpdir(), 'beamish-doctor-'));
    vi.stubEnv('HOME', home).stubEnv('XDG_CONFIG_HOME', home).stubEnv('BEAMISH_COOKIE', undefined);
    try {
      const { failures } = await doctor('--no-gossip', '--epmd-port', String(await freePort()));
      expect(failures).toEqual({ cookie: expect.stringContaining('Set the same BEAMISH_COOKIE') });
      expect(await readdir(home)).toEqual([]);
    } finally {
      vi.unstubAllEnvs();
      await rm(home, { recursive: true });
    }
  });

  it('reports that the address in the name belongs to no network interface', async () => {
    const args = ['--name', 'shop@203.0.113.9', '--cookie', COOKIE, '--epmd-port', String(await freePort())];
    const { failures } = await doctor('--no-gossip', ...args);
    expect(failures).toEqual({ name: expect.stringContaining('203.0.113.9 is on no network interface') });
  });

  /** Checks a node whose host name has the addresses that `lookUp` returns. If `lookUp` rejects, the host is unknown. */
  async function examineHost(lookUp: () => Promise<string[]>, port?: number): Promise<readonly Finding[]> {
    const findings: Finding[] = [];
    const connect = () => Promise.resolve();
    const epmdPort = await freePort();
    const peer = 'pod@pod.test';
    await examine(
      {
        name: undefined,
        cookie: COOKIE,
        epmdPort,
        gossip: undefined,
        tls: undefined,
        authentication: undefined,
        timeoutMs: 1_000,
        peer,
        port,
        lookUp,
        connect,
      },
      (finding) => findings.push(finding),
    );
    return findings;
  }

  it.each([
    ['ENOTFOUND', 'the host name in pod@pod.test cannot be resolved'],
    ['ETIMEOUT', 'the DNS server does not answer'],
  ])('distinguishes an unknown host from a DNS server that does not answer: %s', async (code, text) => {
    const findings = await examineHost(() => Promise.reject(Object.assign(new Error('no'), { code })));
    expect(failuresOf(findings)).toEqual({ host: expect.stringContaining(text) });
  });

  it('reports the address of a host at which the node does not answer', async () => {
    const node = await startNode({
      name: 'pod@127.0.0.1',
      cookie: COOKIE,
      epmd: { mode: 'off' },
      env: quiet,
    });
    const findings = await examineHost(() => Promise.resolve(['224.0.0.1', '127.0.0.1']), node.port);
    await node.stop();
    expect(failuresOf(findings)).toEqual({ addresses: expect.stringContaining('Remove 224.0.0.1 from DNS') });
  });

  it('reports a wrong clock, because nodes ignore sealed gossip with a wrong time', {
    tags: 'slow',
  }, async () => {
    const port = await freeUdpPort();
    const heartbeat = {
      node: 'old@127.0.0.1',
      port: 9,
      creation: 4,
      sequence: 1,
      wallMs: Date.now() - 3_600_000,
    };
    const group = '230.1.1.251';
    const socket = await quiet.datagrams.open(
      { family: 'IPv4', port: 0 },
      { message: () => {}, error: () => {} },
    );
    socket.setMulticastInterface('127.0.0.1');
    const datagram = sealedFormat(['s']).seal(heartbeat, quiet.random.bytes(24));
    const timer = setInterval(() => void socket.send(datagram, { host: group, port }), 100);
    const args = ['--multicast-if', '127.0.0.1', '--gossip-port', String(port), '--secret', 's'];
    const { failures } = await doctor('--cookie', COOKIE, '--epmd-port', String(await freePort()), ...args);
    clearInterval(timer);
    socket.close();
    expect(failures).toMatchObject({
      clocks: expect.stringContaining('the clock of old@127.0.0.1 is 60 minutes behind'),
    });
  });
});
