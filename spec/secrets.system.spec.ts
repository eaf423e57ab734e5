/** The parts of `secrets.spec.ts` that wait for the network, or need a real server. */
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { postgres } from '../src/durable/storage/backends/postgres/index.ts';
import { entity } from '../src/index.ts';
import { MARK, Witness } from './support/leaks.ts';
import { needs } from './support/needs.ts';
import { freePort, freeUdpPort } from './support/ports.ts';
import { PostgresServer } from './support/postgres.ts';

const Cart = entity('cart', { state: { items: 0 } }, (self) => ({ add: () => ++self.state.items }));

describe('the password of PostgreSQL stays secret', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.create({ hba: ['host all app all scram-sha-256'] });
    await server.query(`CREATE ROLE app SUPERUSER LOGIN PASSWORD '${MARK}'`);
  });
  afterAll(() => server?.close());

  function poolWith(password: unknown): pg.Pool {
    const login = { host: '127.0.0.1', port: server.port, user: 'app', database: 'postgres' };
    const pool = new pg.Pool({ ...login, password: password as string });
    onTestFinished(() => pool.end());
    return pool;
  }

  it('if the login fails', async () => {
    const witness = await Witness.open();
    const urls = [
      server.urlOf('postgres', `app:${MARK}2`),
      server.urlOf('nowhere', `app:${MARK}`),
      `${server.urlOf('postgres', 'app')}?password=${MARK}2`,
      `${server.urlOf('postgres', `app:${MARK}`)}?sslmode=verify-full`,
    ];
    const pools = [`${MARK}2`, Buffer.from(MARK), { MARK }, () => ({ MARK }), () => `${MARK}2`].map(poolWith);
    for (const [index, source] of [...urls, ...pools].entries()) {
      const storage = witness.see(postgres(source));
      expect(await witness.attempt(() => storage.open('cart/1'))).toMatchObject({ cause: expect.any(Error) });
      await storage.close?.();
      witness.expectNoLeak(`source ${index}`);
    }
    expect(await witness.command(['states', 'list', urls[0]!])).toBe(1);
    witness.expectNoLeak();
  });

  it('in a host, its dashboard and the commands, also when the server stops', async () => {
    const witness = await Witness.open();
    const url = server.urlOf('postgres', `app:${MARK}`);
    const storage = witness.see(postgres(url));
    const discovery = witness.see(storage.discovery());
    const node = await witness.start({ cookie: `${MARK}3`, entities: [Cart], storage, discovery, admin: {} });
    expect(await node.call(Cart('1'), 'add')).toBe(1);
    expect(await witness.command(['states', 'list', url])).toBe(0);
    await witness.command(['states', 'backup', url, 'dump']);
    const flags = [
      '--name',
      'doctor@127.0.0.1',
      '--epmd-port',
      String(node.epmdPort),
      '--cookie',
      `${MARK}4`,
    ];
    await witness.command(['doctor', '--no-gossip', ...flags], { DATABASE_URL: url });
    await server.stop();
    expect(await witness.attempt(() => storage.open('cart/2'))).toBeInstanceOf(Error);
    await witness.nodes.logged(/postgres\(\) cannot use/);
    await witness.browse(node);
    await server.start();
    witness.expectNoLeak();
  });
});

it('a secret stays secret in the flags and arguments of commands', async () => {
  const witness = await Witness.open();
  const { name } = await witness.start({ cookie: `${MARK}2` });
  const mapper = ['--epmd-port', String(witness.nodes.epmdPort)];
  const url = `postgres://app:${MARK}@127.0.0.1:${await freePort()}/shop`;
  const gossiping = ['--multicast-if', '127.0.0.1', '--gossip-port', String(await freeUdpPort())];
  const lines = [
    ...[MARK, `${MARK}€`, `"${MARK}"`, `-${MARK}`].map((cookie) => ['ping', name, '--cookie', cookie]),
    ...['--cookie', '--coookie=', '--cookie:', '--cookie ', '--json=', '-c', '--tls=', '--timeout='].map(
      (flag) => ['ping', name, flag + MARK],
    ),
    ['ping', name, '--coookie', MARK, '--help'],
    ['ping', '--cookie', name, MARK],
    ['ping', name, '--cookie', 'two', MARK],
    ['ping', url],
    [`--cookie=${MARK}`, 'ping'],
    [`--cookie ${MARK}`, 'ping'],
    [url],
    ['start', '--no-gossip', '--load', url],
    ['start', '--secret', MARK, '--gossip-port', MARK],
    [
      'doctor',
      name,
      '--name',
      'doctor@127.0.0.1',
      '--cookie',
      MARK,
      '--secret',
      MARK,
      ...gossiping,
      '--timeout',
      '300',
      '--database',
      url,
    ],
    [
      'doctor',
      '--no-gossip',
      '--name',
      'doctor@127.0.0.1',
      '--cookie',
      MARK,
      '--database',
      url,
      '--schema',
      url,
    ],
    ['doctor', '--no-gossip', '--authentication', MARK],
    ['states', url, 'list'],
    ['states', 'list', url],
    ['states', 'list', `"${url}"`],
    ['states', 'list', `local:${url}`],
    ['states', 'list', `copies:${url}`],
    ['states', 'show', 'cart/1', url],
    ['states', 'list', url, '--table', url],
    ['states', 'backup', url, 'dump'],
  ];
  for (const line of lines) {
    expect(await witness.command([...line, ...mapper]), line.join(' ')).not.toBe(0);
    witness.expectNoLeak(line.join(' '));
  }
  for (const line of [
    ['schema', url],
    ['schema', '--role', url],
    ['completion', url],
  ]) {
    await witness.command(line);
    witness.expectNoLeak(line.join(' '));
  }
});
