/** Rooms on simulated hosts, and browsers that speak the protocol by hand, so that tests set their pace. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { WebSocket } from 'ws';
import { type ServedActors, type Serving, serve } from '../../../src/bridges/web/index.ts';
import { entity, hosts, memory, type Node, startNode } from '../../../src/index.ts';
import { simulate } from '../../properties/common.ts';

/** What an event or a user carries besides. Browsers cannot get `deep`, and other nodes cannot get `code`. */
export type Load = 'deep' | 'code' | number;
const loadOf = (load: Load): unknown =>
  load === 'code'
    ? () => {}
    : load === 'deep'
      ? JSON.parse('['.repeat(70) + ']'.repeat(70))
      : 'x'.repeat(load);

export interface Event {
  /** Its number in its feed. */
  readonly n: number;
  readonly feed: string;
}

function entitiesOf(keep: number) {
  const state = { counts: { red: 0, blue: 0 }, joined: {} as Record<string, string> };
  const Room = entity('room', { state }, (self) => {
    const feeds = { red: self.feed<object>('red', { keep }), blue: self.feed<object>('blue', { keep }) };
    type Name = keyof typeof feeds;
    const people = self.presence<unknown>();
    const kicks = new Map<unknown, AbortController>();
    const say = (feed: Name, count: number, load: Load = 0): void => {
      for (let at = 0; at < count; at += 1)
        feeds[feed].push({ n: ++self.state.counts[feed], feed, load: loadOf(load) });
    };
    return {
      say,
      all: (feed: Name) => feeds[feed].since(),
      fresh: (feed: Name) => feeds[feed].since(feeds[feed].position),
      join(feed: Name, id: string) {
        self.state.joined[id] ??= feeds[feed].position;
        return self.state.counts[feed];
      },
      sinceJoin: (feed: Name, id: string) => feeds[feed].since(self.state.joined[id]),
      untilKick(feed: Name) {
        kicks.set(self.context.user, new AbortController());
        return feeds[feed].since(null, { signal: kicks.get(self.context.user)!.signal });
      },
      kick(user: string) {
        kicks.get(user)!.abort();
        say('red', 1);
      },
      people: (load?: Load) => people.enter(load ? [self.context.user, loadOf(load)] : self.context.user),
      list: () => people.list(),
      counts: () => ({ ...self.state.counts }),
      restart: () => self.exit('shutdown'),
      remove: () => self.remove(),
      async sayAndRemove(load: Load) {
        say('red', 3, load);
        await self.save();
        await self.remove();
      },
    };
  });
  /** It stores nothing, so its events can be any value. */
  const Hall = entity('hall', (self) => {
    const feed = self.feed<object>();
    const people = self.presence<unknown>();
    let n = 0;
    return {
      say(_feed: string, count: number, load: Load = 0) {
        for (let at = 0; at < count; at += 1) feed.push({ n: ++n, load: loadOf(load) });
      },
      all: () => feed.since(),
      people: (load?: Load) => people.enter(load ? [self.context.user, loadOf(load)] : self.context.user),
    };
  });
  return { room: Room, hall: Hall };
}

export interface ReadOptions {
  readonly user?: string;
  readonly at?: string;
  readonly actor?: 'room' | 'hall';
  /** How many items it asks for at first. Without it, it asks for more as they arrive. */
  readonly wants?: number | undefined;
  readonly from?: string;
}

/** One connection with one stream. */
export class Reader {
  readonly socket: WebSocket;
  /** The events, or the lists of users. */
  readonly items: unknown[] = [];
  /** What `missed` was with each item. */
  readonly missedAt: number[] = [];
  readonly kinds = new Set<string>();
  progress: { position?: string; missed: number } = { missed: 0 };
  /** `done`, the code of an error, or `closed`. */
  end: string | undefined;
  bytes = 0;
  /** How many items it has asked for and not got. */
  wanted = 0;
  #isEager = false;

  constructor(method: string, args: unknown[], options: ReadOptions) {
    const { user = 'ada', at = 'web', actor = 'room', wants, from } = options;
    this.socket = new WebSocket(`ws://${at}.sim/live?${user}`);
    this.socket.on('error', () => {});
    this.socket.on('close', () => (this.end ??= 'closed'));
    this.socket.on('message', (data: Buffer) => {
      const [kind, , ...rest] = JSON.parse(String(data));
      this.bytes += data.length;
      this.kinds.add(kind);
      if (kind === 'tick') this.#send('tick');
      else if (kind === 'hello') {
        this.#send('hello', { binary: false });
        this.#send('call', 7 + user.length, actor, 'tea', method, args, ...(from ? [from] : []));
        this.#id = 7 + user.length;
      } else if (kind === 'stream' || kind === 'at') {
        this.progress = rest[0];
        if (kind === 'stream') this.more(wants);
      } else if (kind === 'item') this.#add(rest[0], rest[1]);
      else if (kind === 'users') {
        const stay = rest[0] === null ? [] : this.list.filter((_, index) => !rest[0].includes(index));
        this.#add([...stay, ...rest[1]], rest[2]);
      } else this.end = kind === 'error' ? rest[0].code : kind;
    });
  }

  #id = 0;

  get numbers(): number[] {
    return (this.items as Event[]).map(({ n }) => n);
  }

  get list(): unknown[] {
    return this.items.at(-1) as unknown[];
  }

  /** Without a count, it reads on by itself. */
  more(count?: number): void {
    this.#isEager ||= count === undefined;
    this.wanted += count ?? 64;
    this.#send('more', this.#id, count ?? 64);
  }

  cancel(): void {
    this.end ??= 'cancelled';
    this.#send('cancel', this.#id);
  }

  #add(item: unknown, progress: Reader['progress']): void {
    this.items.push(item);
    this.missedAt.push(progress.missed);
    this.progress = progress;
    if (--this.wanted < 0) this.end = 'too many items';
    if (this.#isEager && this.wanted <= 32) this.more(32);
  }

  #send(...message: unknown[]): void {
    if (this.socket.readyState === WebSocket.OPEN) this.socket.send(JSON.stringify(message));
  }
}

/** How long hosts may take to agree on an owner, as `locate()` says in `unavailable`. */
const OWNER_KNOWN_MS = 15_000;

/** Nodes whose name begins with `web` serve. The others host the rooms, and so does `webhost`. */
export async function worldOf(seed: number, names: readonly string[], keep = 10_000, netTickTime = 8_000) {
  const cluster = simulate(seed, { latencyMs: 2, record: false });
  const actors = entitiesOf(keep);
  const served = {
    room: {
      actor: actors.room,
      methods: [
        'say',
        'all',
        'fresh',
        'join',
        'sinceJoin',
        'untilKick',
        'kick',
        'people',
        'list',
        'counts',
        'restart',
        'remove',
        'sayAndRemove',
      ],
    },
    hall: { actor: actors.hall, methods: ['say', 'all', 'people'] },
  };
  const storage = memory();
  const nodes: Record<string, Node> = {};
  const servings: Record<string, Serving> = {};
  const banned = new Set<unknown>();
  const log: string[] = [];
  const write = (line: unknown): void => void log.push(String(line));
  const start = (name: string): Promise<void> =>
    cluster.program(name, async () => {
      const node = await startNode({
        name: `${name}@${name}.sim`,
        cookie: 'tea',
        discovery: hosts(names.map((other) => `${other}@${other}.sim`)),
        entities: name.includes('host') ? [actors.room.with({ storage }), actors.hall] : [],
        netTickTime,
        stopOnSignals: { drain: 1_000 },
        log: { debug() {}, info() {}, warn: write, error: write },
      });
      nodes[name] = node;
      if (name.startsWith('web'))
        servings[name] = serve<ServedActors, unknown>(node, createServer().listen(80), {
          actors: served,
          authorize: ({ url }) => url!.split('?')[1],
          allow: (user) => !banned.has(user),
        });
    });
  for (const name of names) await start(name);
  await cluster.advance(3_000);
  const web = names.find((name) => name.startsWith('web'))!;
  const act = <T>(run: () => T | Promise<T>): Promise<T> => cluster.as('phone', run);
  return {
    actors,
    cluster,
    nodes,
    servings,
    banned,
    log,
    start,
    act,
    /** The name of the node that has the room. Waits while none of the hosts that `locate()` asks knows the owner. */
    async host(): Promise<string> {
      for (let waitedMs = 0; ; waitedMs += 100) {
        const place = await cluster.as(web, () => nodes[web]!.locate(actors.room('tea')));
        if (place.node !== undefined) return place.node.split('@')[0]!;
        if (waitedMs >= OWNER_KNOWN_MS) throw new Error(`the room has no host: ${JSON.stringify(place)}`);
        await cluster.advance(100);
      }
    },
    call: (method: string, args: unknown[] = [], actor: 'room' | 'hall' = 'room') =>
      cluster.as(web, () =>
        nodes[web]!.call(actors[actor]('tea') as never, method as never, ...(args as never)),
      ) as Promise<unknown>,
    /** Resolves when the server has answered the call. */
    read: (method: string, args: unknown[] = [], options: ReadOptions = {}): Promise<Reader> =>
      act(async () => {
        const reader = new Reader(method, args, { at: web, ...options });
        while (!reader.kinds.has('stream') && reader.end === undefined) await once(reader.socket, 'message');
        return reader;
      }),
    [Symbol.dispose]: () => cluster.dispose(),
  };
}

export type World = Awaited<ReturnType<typeof worldOf>>;
