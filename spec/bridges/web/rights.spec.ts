/** Who may connect and call, and what the log says about it, in virtual time. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import {
  disconnect,
  type ServedActors,
  type ServeOptions,
  type Serving,
  serve,
} from '../../../src/bridges/web/index.ts';
import { entity, global, memory, type Node, ReplyError, startNode } from '../../../src/index.ts';
import { simulate } from '../../properties/common.ts';
import { SEED } from '../../support/seeds.ts';

type Options = Partial<ServeOptions<ServedActors, unknown>>;

const never = new Promise<never>(() => {});
const base64 = (text: string): string => Buffer.from(text).toString('base64url');
const offer = (credentials: unknown) => [
  'beamish',
  `beamish.credentials.${base64(JSON.stringify(credentials))}`,
];

/** A client that repeats nothing by itself. By default, its credentials are its user. */
async function raw(user: unknown = 'ada', { host = 'a', protocols = offer(user), headers = {} } = {}) {
  const socket = new WebSocket(`ws://${host}.sim/live`, protocols, { headers });
  // biome-ignore lint/suspicious/noExplicitAny: messages of all kinds
  const got: any[][] = [];
  let lastId = 0;
  const client = {
    socket,
    got,
    /** The code of the close, or the error of the upgrade. */
    end: undefined as number | string | undefined,
    send: (...message: unknown[]) => socket.send(JSON.stringify(message)),
    call(key: string, method: string, args: unknown[] = [], actor = 'room') {
      client.send('call', ++lastId, actor, key, method, args);
      return lastId;
    },
    async ask(key: string, method: string, args: unknown[] = [], actor = 'room') {
      const id = client.call(key, method, args, actor);
      while (client.of(id).length === 0) await once(socket, 'message');
      return client.of(id)[0]![2];
    },
    async follow(key: string) {
      await client.ask(key, 'messages');
      const id = lastId;
      client.send('more', id, 64);
      return () =>
        client
          .of(id)
          .flatMap(([kind, , value]) => (kind === 'item' ? [value] : kind === 'error' ? [value.code] : []));
    },
    of: (id: number) => got.filter((message) => message[1] === id),
  };
  await new Promise<void>((resolve) => {
    socket.on('message', (data) => {
      const message = JSON.parse(String(data));
      if (message[0] === 'hello') client.send('hello', { binary: false });
      if (message[0] === 'tick') client.send('tick');
      else got.push(message);
      resolve();
    });
    socket.on('error', ({ message }) => {
      client.end = message;
    });
    socket.on('close', (code) => {
      client.end ??= code;
      resolve();
    });
  });
  return client;
}

interface World {
  readonly nodes: Record<string, Node>;
  readonly servings: Record<string, Serving>;
  readonly log: string[];
  /** The keys that have started, and the values of `note`. */
  readonly started: string[];
  readonly noted: unknown[];
  readonly cluster: ReturnType<typeof simulate>;
}

/** Node `a` hosts the rooms. All nodes but `jobs` serve. */
async function play(options: Options, run: (world: World) => Promise<void>, hosts = ['a']): Promise<void> {
  using cluster = simulate(SEED, { latencyMs: 1, record: false });
  const world: World = { nodes: {}, servings: {}, log: [], started: [], noted: [], cluster };
  const Room = entity('room', { state: {} }, (self, key) => {
    const feed = self.feed<string>('messages');
    world.started.push(key);
    return {
      say: (text: string) => void feed.push(text),
      messages: () => feed.since(),
      note: (value: unknown) => void world.noted.push(value),
      who: () => self.context.user,
      wait: (ms: number) => sleep(ms),
      crash: (why: string) => Promise.reject(new Error(why)),
      restart: () => self.exit('shutdown'),
    };
  });
  // Without `state`, a method gets the arguments themselves.
  const Plain = entity('plain', (self) => {
    const feed = self.feed<string>();
    return {
      taking: (channels: string[]) => channels.shift() && feed.since(),
      restart: () => self.exit('shutdown'),
    };
  });
  const write = (line: unknown) => void world.log.push(String(line));
  for (const host of hosts)
    await cluster.program(host, async () => {
      const node = await startNode({
        name: `${host}@${host}.sim`,
        cookie: 'tea',
        log: { debug() {}, info: write, warn: write, error: write },
        ...(host === 'a' && { entities: [Room, Plain], storage: memory() }),
      });
      world.nodes[host] = node;
      for (const other of hosts.slice(0, hosts.indexOf(host))) await node.connect(`${other}@${other}.sim`);
      if (host === 'jobs') return;
      const mailer = {
        actor: global('mailer'),
        methods: ['send', ...Array.from({ length: 100 }, (_, at) => `m${at}`)],
      };
      const listed = { actor: Room, methods: ['who', 'typo'] };
      world.servings[host] = serve<ServedActors, unknown>(node, createServer().listen(80), {
        actors: {
          room: { actor: Room, methods: ['say', 'messages', 'note', 'who', 'wait', 'crash', 'restart'] },
          plain: { actor: Plain, methods: ['taking', 'restart'] },
          listed,
          mailer,
          printer: { actor: global('printer'), methods: ['print'] },
        },
        allow: () => true,
        authorize: (_request, credentials) => credentials,
        ...options,
      });
    });
  await cluster.as('phone', () => run(world), { withinMs: 600_000 });
}

const lines = ({ log }: World, pattern: RegExp): string[] => log.filter((line) => pattern.test(line));

describe('authorize', () => {
  it('gets the credentials, and the response does not repeat them', () =>
    play({ authorize: (_request, credentials) => credentials ?? 'guest' }, async () => {
      const client = await raw('', { protocols: offer({ id: 'Zoë' }).reverse() });
      expect([client.socket.protocol, await client.ask('1', 'who')]).toEqual(['beamish', { id: 'Zoë' }]);
      expect(await (await raw('😀'.slice(0, 1))).ask('1', 'who')).toBe('\ud83d');
      expect(await (await raw('', { protocols: [] })).ask('1', 'who')).toBe('guest');
      expect((await raw('', { protocols: ['own'] })).socket.protocol).toBe('own');
      expect((await raw('', { protocols: offer('ada').slice(1) })).end).toBe('Server sent no subprotocol');
    }));

  it('is not asked about malformed or huge credentials', () =>
    play({ authorize: () => 'ada' }, async (world) => {
      for (const encoded of ['', '!', base64('{"secret'), '_w', base64(`"${'x'.repeat(6_143)}"`)])
        expect((await raw('', { protocols: ['beamish', `beamish.credentials.${encoded}`] })).end).toBe(4401);
      expect((await raw('x'.repeat(6_142))).end).toBeUndefined();
      expect(lines(world, /credentials are malformed/)).toHaveLength(1);
    }));

  it('refuses nobody by throwing or hanging, and the log has the error without the credentials', () => {
    const authorize: Options['authorize'] = ({ headers }, credentials) => {
      if (credentials === 'hang') return never;
      throw new Error(
        `store down: s3cr3t ${JSON.stringify(credentials)} ${headers['sec-websocket-protocol']}`,
      );
    };
    return play({ authorize }, async (world) => {
      const credentials = { token: 'Bearer s3cr3t', pin: 987_654 };
      expect([(await raw(credentials)).end, (await raw('hang')).end]).toEqual([1013, 1013]);
      expect(lines(world, /(store down|not returned within).*AUTHORIZE_FAILED/)).toHaveLength(2);
      expect(lines(world, new RegExp(`s3cr3t|987654|${base64(JSON.stringify(credentials))}`))).toEqual([]);
    });
  });

  it('cannot end the program by returning a user that a browser has nested deeply', () =>
    play({}, async (world) => {
      const nested = (levels: number) => {
        const encoded = base64('['.repeat(levels) + ']'.repeat(levels));
        return raw('', { protocols: ['beamish', `beamish.credentials.${encoded}`] });
      };
      expect([(await nested(64)).end, (await nested(65)).end]).toEqual([undefined, 4401]);
      expect(lines(world, /64 levels.*AUTHORIZE_FAILED/)).toHaveLength(1);
    }));

  it('leaves no part of a token in the log', () => {
    const authorize = () => Promise.reject(new Error('wrong signature s3cr3t'));
    return play({ authorize }, async (world) => {
      await raw('header.payload.s3cr3t');
      expect(lines(world, /wrong signature \*\*\*/)).toHaveLength(1);
    });
  });

  it('does not wait after close() for a refused browser that is silent', () =>
    play({}, async ({ servings, cluster }) => {
      const socket = new WebSocket('ws://a.sim/live', offer(null));
      const { socket: transport } = await new Promise<IncomingMessage>((resolve) =>
        socket.on('upgrade', resolve).on('open', () => socket.pause()),
      );
      transport.write = () => true;
      await sleep(100);
      await cluster.as('a', async () => servings.a!.close());
      socket.resume();
      transport.end = () => transport;
      await sleep(100);
      expect(transport.readableEnded || transport.destroyed).toBe(true);
    }));

  it('holds no connection open after close()', () =>
    play({ authorize: () => never }, async ({ servings }) => {
      const arriving = raw();
      await sleep(100);
      servings.a!.close();
      expect((await arriving).end).toContain('503');
    }));
});

describe('disconnect', () => {
  it('closes the connections of that user on all nodes, also from a node that serves nothing', () =>
    play(
      {},
      async (world) => {
        const { nodes, servings } = world;
        const clients = [
          await raw({ id: 'ben', tab: 1 }),
          await raw('ben', { host: 'b' }),
          await raw({ name: 'cy', team: 7 }, { host: 'b' }),
          await raw('ada'),
        ];
        const feeds = await Promise.all(clients.map((client) => client.follow('1')));
        await servings.a!.disconnect({ id: 'ben' });
        await disconnect(nodes.jobs!, { team: 7, name: 'cy' });
        await clients[3]!.ask('1', 'say', ['secret']);
        await sleep(100);
        expect(clients.map(({ end }) => end)).toEqual([1013, 1013, 1013, undefined]);
        expect(feeds.map((got) => got())).toEqual([[], [], [], ['secret']]);
        for (const wrong of [undefined, null, true, '', 1n, Number.NaN, { id: undefined }, { id: null }])
          await expect(servings.a!.disconnect(wrong)).rejects.toThrow('user: expected what authorize');
      },
      ['a', 'b', 'jobs'],
    ));

  it('reaches a node that drains, and names a silent node instead of waiting for it', () =>
    play(
      {},
      async (world) => {
        const client = await raw('ben', { host: 'b' });
        client.call('1', 'wait', [30_000]);
        await sleep(100);
        void world.nodes.b!.stop({ drain: 60_000 });
        world.cluster.pause('jobs@jobs.sim');
        await sleep(100);
        await expect(world.servings.a!.disconnect('ben')).rejects.toMatchObject({
          code: 'ConnectionError',
          message: expect.stringContaining('no confirmation from jobs@jobs.sim, so'),
        });
        expect(client.end).toBe(1013);
      },
      ['a', 'b', 'jobs'],
    ));

  it('waits until a broken connection is repaired', () =>
    play(
      {},
      async ({ cluster, servings }) => {
        const client = await raw('ben', { host: 'b' });
        cluster.reset('a@a.sim', 'b@b.sim');
        await servings.a!.disconnect('ben');
        await sleep(100);
        expect(client.end).toBe(1013);
      },
      ['a', 'b'],
    ));

  it('rejects while a node that may still run has no connection', () =>
    play(
      {},
      async ({ cluster, servings }) => {
        const client = await raw('ben', { host: 'b' });
        cluster.reset('a@a.sim', 'b@b.sim');
        cluster.partition('a@a.sim', 'b@b.sim');
        await sleep(1_000);
        await expect(servings.a!.disconnect('ben')).rejects.toThrow('no confirmation from b@b.sim');
        cluster.heal();
        await sleep(10_000);
        await servings.a!.disconnect('ben');
        await sleep(100);
        expect(client.end).toBe(1013);
      },
      ['a', 'b'],
    ));

  it('needs no confirmation from a node that stops or is killed', () =>
    play(
      {},
      async ({ cluster, nodes, servings }) => {
        cluster.link('a@a.sim', 'b@b.sim', { latencyMs: 500 });
        const disconnected = servings.a!.disconnect('ben');
        void nodes.b!.stop();
        cluster.crash('jobs@jobs.sim', { silently: false });
        await expect(disconnected).resolves.toBeUndefined();
      },
      ['a', 'b', 'jobs'],
    ));

  it('sends the caller to another node if its own has stopped', () =>
    play(
      {},
      async ({ nodes }) => {
        await nodes.jobs!.stop();
        await expect(disconnect(nodes.jobs!, 'ben')).rejects.toThrow('on a node that runs');
      },
      ['a', 'jobs'],
    ));

  it('does not undo node.disconnect()', () =>
    play(
      {},
      async ({ nodes, servings }) => {
        nodes.a!.disconnect('b@b.sim');
        await servings.a!.disconnect('ben');
        expect(nodes.a!.nodes()).toEqual([]);
      },
      ['a', 'b'],
    ));

  it('also stops a connection whose authorize has begun before', () =>
    play({ authorize: (_request, user) => sleep(500, user) }, async ({ servings }) => {
      const arriving = [raw('ben'), raw('ada')];
      await sleep(100);
      await servings.a!.disconnect('ben');
      arriving.push(raw('ben'));
      expect((await Promise.all(arriving)).map(({ end }) => end)).toEqual([1013, undefined, undefined]);
    }));

  it('lets no waiting call begin, not even one of a connection that has closed', () =>
    play(
      { allow: (...call) => call[4][0] !== 'slow' || sleep(500, true) },
      async ({ servings, noted, started }) => {
        const [stays, left] = [await raw('ben'), await raw('ben')];
        stays.call('busy', 'wait', [500]);
        stays.call('busy', 'note', ['in the mailbox']);
        for (const client of [stays, left])
          for (const value of ['slow', 'behind it']) client.call('1', 'note', [value]);
        left.socket.close();
        await sleep(100);
        await servings.a!.disconnect('ben');
        await sleep(2_000);
        expect([noted, started]).toEqual([[], ['busy']]);
      },
    ));

  it('ends the feed of a client that has lost its rights, and no other', () => {
    const members = new Set(['1', '2']);
    return play({ allow: (_user, _actor, key) => members.has(key) }, async ({ servings }) => {
      const live = connect('ws://a.sim/live', { WebSocket, credentials: () => 'ben' });
      const [kept, lost] = [await live.room!('1').messages(), await live.room!('2').messages()];
      members.delete('2');
      await servings.a!.disconnect('ben');
      await expect(lost.next()).rejects.toMatchObject({ code: 'forbidden' });
      await live.room!('1').say('still here');
      expect((await kept.next()).value).toBe('still here');
    });
  });
});

describe('allow', () => {
  it.each<[string, () => boolean | Promise<boolean>, string]>([
    ['says no', () => false, 'forbidden'],
    ['throws a ReplyError', () => Promise.reject(new ReplyError('banned')), 'ReplyError'],
    ['throws', () => JSON.parse('{'), 'later'],
    ['rejects', () => Promise.reject(new Error('store down')), 'later'],
    ['hangs', () => never, 'later'],
  ])('runs again when the server repeats the call of a feed, and %s', (_, second, outcome) => {
    let checks = 0;
    const allow: Options['allow'] = (...call) => call[3] !== 'messages' || ++checks !== 2 || second();
    return play({ allow }, async (world) => {
      const client = await raw();
      const got = await client.follow('1');
      await client.ask('1', 'restart');
      await sleep(100);
      await client.ask('1', 'say', ['later']);
      await sleep(12_000);
      expect(got()).toEqual([outcome]);
      expect(lines(world, /allow .*room.messages.*BROWSER_CALL_FAILED/)).toHaveLength(
        outcome === 'later' ? 1 : 0,
      );
    });
  });

  it('runs side by side, and only calls to the same key wait for each other', () =>
    play({ allow: (...call) => sleep(call[4][0] as number, call[4][0] !== 200) }, async ({ noted }) => {
      const client = await raw();
      for (const ms of [300, 200, 100]) client.call('1', 'note', [ms]);
      client.call('2', 'note', [150]);
      await sleep(400);
      expect(noted).toEqual([150, 300, 100]);
    }));

  it('holds up later calls only until its call is cancelled or its time is up', () =>
    play({ allow: (...call) => call[4][0] !== 'hang' || never }, async ({ noted }) => {
      const client = await raw();
      const [cancelled, late] = ['1', '2'].map((key) => client.call(key, 'note', ['hang']));
      for (const key of ['2', '1']) client.call(key, 'note', [key]);
      client.send('cancel', cancelled);
      await sleep(100);
      expect(noted).toEqual(['1']);
      await sleep(10_000);
      expect(noted).toEqual(['1', '2']);
      expect(client.of(late!)).toMatchObject([['error', late, { code: 'ExitError', mayHaveRun: false }]]);
    }));

  it('keeps the order of all calls if it is synchronous', () =>
    play({ allow: () => true }, async ({ noted }) => {
      const client = await raw();
      for (const key of ['1', '2']) await client.ask(key, 'who');
      for (const at of [0, 1]) client.call(String(2 - at), 'note', [at]);
      await client.ask('1', 'note', [2]);
      expect(noted).toEqual([0, 1, 2]);
    }));

  it('does not run without bound for a client that cancels its calls', () => {
    let checks = 0;
    return play({ allow: () => ++checks > 0 && never, limits: { callsPerUser: 5 } }, async () => {
      const client = await raw();
      for (let at = 0; at < 300; at += 1) {
        client.send('cancel', client.call('1', 'who'));
        await sleep(1);
      }
      expect(checks).toBe(205);
    });
  });
});

it('a method that is not listed looks like a missing one, and starts no key', () =>
  play({}, async (world) => {
    const client = await raw();
    const unlisted = await client.ask('1', 'restart', [], 'listed');
    expect(world.started).toEqual([]);
    const missing = await client.ask('1', 'typo', [], 'listed');
    expect(missing.code).toBe('unknown');
    expect(unlisted).toEqual({ ...missing, message: missing.message.replace('typo', 'restart') });
    expect(await client.ask('1', 'who', [], 'listed')).toBe('ada');
    expect(lines(world, /listed.typo.*BROWSER_METHOD_MISSING/)).toHaveLength(1);
  }));

describe('limits.callsPerSecond', () => {
  const limits = { callsPerSecond: 3 };

  it('counts for a user over all connections, and admits the pace that hello names', () =>
    play({ limits }, async () => {
      const [first, second] = [await raw(), await raw()];
      expect(first.got[0]![4]).toEqual({ callsPerUser: 200, callsPerSecond: 3 });
      for (const client of [first, second, first]) expect(await client.ask('1', 'who')).toBe('ada');
      for (const { socket } of [first, second]) socket.close();
      await sleep(20);
      const third = await raw();
      const refusal = await third.ask('1', 'who');
      expect(refusal).toMatchObject({ code: 'LimitError', mayHaveRun: false });
      expect(await (await raw('ben')).ask('1', 'who')).toBe('ben');
      await sleep(refusal.retryAfterMs);
      for (let at = 0; at < 20; at += 1) {
        third.call('1', 'who');
        await sleep(334);
      }
      expect(third.got.filter(([kind]) => kind === 'result')).toHaveLength(20);
      await sleep(60_000);
      const burst = await Promise.all([1, 2, 3, 4].map(() => third.ask('1', 'who')));
      expect(burst).toMatchObject(['ada', 'ada', 'ada', { code: 'LimitError' }]);
    }));

  it('remembers a user without connections while the server tidies up', () =>
    play({ limits: { callsPerSecond: 1 } }, async () => {
      // The first tick comes after 15 seconds.
      await sleep(14_700);
      const first = await raw();
      expect(await first.ask('1', 'who')).toBe('ada');
      first.socket.close();
      await sleep(500);
      expect(await (await raw()).ask('1', 'who')).toMatchObject({ code: 'LimitError' });
    }));

  it('does not count what the server repeats', () =>
    play({ limits }, async () => {
      const [client, other] = [await raw(), await raw('ben')];
      const feeds = [await client.follow('1'), await client.follow('1'), await client.follow('1')];
      await other.ask('1', 'restart');
      await other.ask('1', 'say', ['later']);
      await sleep(400);
      expect([feeds.flatMap((got) => got()), await client.ask('1', 'who')]).toEqual([
        ['later', 'later', 'later'],
        'ada',
      ]);
    }));
});

it('origins count with their scheme where the server knows its own', () =>
  play(
    { origins: ['https://App.example:443', 'https://bücher.example/', 'capacitor://localhost'] },
    async () => {
      const cases: [string, object, boolean][] = [
        ['https://a.sim', {}, true],
        ['http://a.sim', {}, true],
        ['https://a.sim', { 'x-forwarded-proto': 'HTTPS, http' }, true],
        ['https://a.sim', { 'x-forwarded-proto': 'wss' }, true],
        ['http://a.sim', { 'x-forwarded-proto': 'https' }, false],
        ['https://a.sim', { 'x-forwarded-proto': 'http' }, false],
        ['http://a.sim', { forwarded: 'for=10.0.0.1;Proto="https", proto=http' }, false],
        ['https://a.sim', { forwarded: 'for=10.0.0.1, proto=http' }, true],
        ['https://a.sim:8443', {}, false],
        ['https://app.example', {}, true],
        ['http://app.example', {}, false],
        ['https://xn--bcher-kva.example', {}, true],
        ['capacitor://localhost', {}, true],
        ['null', {}, false],
      ];
      for (const [origin, headers, isAdmitted] of cases) {
        const { end } = await raw('ada', { headers: { origin, ...headers } });
        expect([origin, headers, end === undefined]).toEqual([origin, headers, isAdmitted]);
      }
    },
  ));

describe('the log', () => {
  it('has each distinct failure once, and a flood hides nothing of another actor', () =>
    play({}, async (world) => {
      const client = await raw();
      for (const key of ['1', '2', '3']) await client.ask(key, 'crash', [key === '3' ? 'no tea' : 'no milk']);
      expect(lines(world, /call of room.crash failed/)).toEqual([
        expect.stringContaining('no milk'),
        expect.stringContaining('no tea'),
      ]);
      for (let at = 0; at < 100; at += 1) await client.ask('', `m${at}`, [], 'mailer');
      await client.ask('', 'print', [], 'printer');
      expect(
        [/mailer\.m\d/, /too many failed calls of mailer/, /printer.print/].map(
          (one) => lines(world, one).length,
        ),
      ).toEqual([30, 1, 1]);
      await sleep(60_000);
      await client.ask('', 'send', [], 'mailer');
      expect(lines(world, /mailer.send.*and 70 more/s)).toHaveLength(1);
    }));

  it('says why a connection was refused or closed', () =>
    play({ limits: { connectionsPerUser: 1, messageBytes: 100 } }, async (world) => {
      for (let at = 0; at < 30; at += 1) await raw('ada', { headers: { origin: `https://${at}.example` } });
      await raw(null);
      (await raw('malformed')).socket.send('{');
      (await raw('long')).socket.send('x'.repeat(101));
      (await raw('silent')).socket.pause();
      await raw('silent');
      await sleep(120_000);
      const reasons = [
        /\d\.example.*BROWSER_ORIGIN_REFUSED/,
        /no user/,
        /malformed message/,
        /messageBytes/,
        /PerUser/,
        /sent nothing/,
      ];
      expect(reasons.map((reason) => lines(world, reason).length)).toEqual([10, 1, 1, 1, 1, 1]);
    }));
});

it.each([
  { pages: 2, drain: 60_000, lastMs: 10 },
  { pages: 40, drain: 60_000, lastMs: 390 },
  { pages: 40, drain: 400, lastMs: 195 },
])('a drain of $drain ms spreads $pages pages over $lastMs ms of virtual time', ({ pages, drain, lastMs }) =>
  play({ authorize: () => true }, async ({ nodes }) => {
    const clients = await Promise.all(Array.from({ length: pages }, () => raw()));
    const closes = clients.map(({ socket }) => once(socket, 'close').then(() => Date.now()));
    void nodes.a!.stop({ drain });
    const times = await Promise.all(closes);
    expect(new Set(clients.map(({ end }) => end))).toEqual(new Set([1012]));
    expect(Math.max(...times) - Math.min(...times)).toBeCloseTo(lastMs, -1);
  }),
);

it('a call with an unknown mark does not run, and its page is told to reload', () =>
  play({}, async ({ noted }) => {
    const client = await raw();
    const nothing = { $: 'undefined' };
    client.send('call', 1, 'room', '1', 'note', [1], nothing, nothing, nothing, { isRepeat: true });
    const [answer] = await once(client.socket, 'message');
    expect([String(answer), noted]).toEqual([expect.stringContaining('Reload the page'), []]);
  }));

it('a feed resumes with the arguments that were sent, also if its method has changed them', () => {
  const seen: unknown[] = [];
  const allow: Options['allow'] = (_user, _actor, _key, method, args) =>
    method !== 'taking' || seen.push(structuredClone(args)) > 0;
  return play({ allow }, async () => {
    const client = await raw();
    await client.ask('1', 'taking', [['tea']], 'plain');
    client.send('more', 1, 8);
    await client.ask('1', 'restart', [], 'plain');
    await sleep(10_000);
    expect(seen).toEqual([[['tea']], [['tea']]]);
  });
});

it('the log names an entity that is served, but that no node hosts', () =>
  play(
    { actors: { poll: { actor: entity('poll', () => ({ vote() {} })), methods: ['vote'] } } },
    async (world) => {
      await sleep(1_000);
      const client = await raw();
      for (const key of ['1', '2']) client.call(key, 'vote', [], 'poll');
      await sleep(1_000);
      expect(lines(world, /poll/)).toEqual([
        expect.stringMatching(/poll.*option entities.*BROWSER_CALL_WITHOUT_HOST/),
      ]);
    },
  ));
