/**
 * A simulated cluster in which every built-in process runs, and the messages that these processes get.
 *
 * Nothing here lists the services: they are the processes that run after `use()`, and their well-formed
 * messages are recorded meanwhile. `REQUESTS` adds those that only Erlang nodes and tools send.
 */
import { expect, vi } from 'vitest';
import { createMachine } from 'xstate';
import { Outbound } from '../../src/core/cluster/outbound.ts';
import { Exports } from '../../src/core/erlang/exports.ts';
import { Answers } from '../../src/core/process/answers.ts';
import { Messages } from '../../src/core/process/messages.ts';
import type { Process } from '../../src/core/process/process.ts';
import { describeThrown } from '../../src/core/process/reasons.ts';
import { isHandle } from '../../src/core/process/streams/index.ts';
import { ERROR, STOP } from '../../src/core/process/streams/protocol.ts';
import { ProcessSystem } from '../../src/core/process/system.ts';
import { Followers } from '../../src/durable/entity/host/routing/followers.ts';
import {
  actor,
  at,
  atom,
  atoms,
  child,
  copies,
  EncodeError,
  type EntitySelf,
  entity,
  ImproperList,
  mfa,
  type Node,
  type PhoenixPubSub,
  type Pid,
  phoenixPubSub,
  statechart,
  supervisor,
  Tuple,
  topic,
  tuple,
} from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { type Change, kindOf } from './odd-terms.ts';

const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
/** The nodes that send odd terms. The others take the first one for an Erlang node. */
export const SENDERS = ['erlang@x.sim', 'beamish@x.sim'] as const;
export type Sender = (typeof SENDERS)[number];

const keys = (prefix: string): string[] => [1, 2, 3, 4].map((number) => `${prefix}${number}`);
const news = topic<unknown>('news');

const Counter = entity(
  'counter',
  (self: EntitySelf<number>, _key: string, saved = 0) => {
    let count = saved;
    const visitors = self.presence<unknown>();
    const events = self.feed<number>();
    self.onSave(() => count);
    return {
      next: async () => {
        events.push(++count);
        await self.alarm(Date.now() + 86_400_000);
        await self.save();
        return count;
      },
      enter: (user: unknown) => visitors.enter(user),
      events: () => events.since(),
    };
  },
  { storage: copies(2) },
);
const Plain = entity('plain', () => ({ echo: (value: unknown) => value }), { values: 'json' });
const Echo = actor('echo', () => ({ echo: (value: unknown) => value }));
const Json = actor('json', () => ({ echo: (value: unknown) => value }), { values: 'json' });
const Chart = statechart('chart', createMachine({ initial: 'on', states: { on: { on: { flip: 'on' } } } }));
const Top = supervisor('top', () =>
  [Echo, Json, Chart].map((one) => child(one as typeof Echo, [], { name: one.name })),
);

const a = atom;
const chars = (text: string) => [...text].map((char) => char.codePointAt(0));

/** Requests of Erlang's modules, by the process that gets them. `*` stands for each process. */
const REQUESTS = (me: Pid, call: (request: unknown) => Tuple, sys: (request: unknown) => Tuple) => ({
  '*': [
    call(tuple(a('no_such_method'), 1)),
    tuple(a('$gen_cast'), tuple(a('no_such_method'), 1)),
    sys(a('get_state')),
    sys(a('get_status')),
    sys(a('resume')),
    sys(tuple(a('replace_state'), 1)),
    sys(tuple(a('debug'), tuple(a('statistics'), a('get')))),
    sys(tuple(a('debug'), tuple(a('log'), tuple(true, 3)))),
    sys(tuple(a('debug'), tuple(a('install'), tuple(1, 2)))),
  ],
  'Elixir.App.PubSub.Adapter': [
    tuple(a('forward_to_local'), 'news', atoms({ id: 1 }), a('Elixir.Phoenix.PubSub')),
  ],
  rex: [
    call(tuple(a('call'), a('math'), a('same'), [1], me)),
    call(tuple(a('block_call'), a('math'), a('same'), [1], me)),
    tuple(a('$gen_cast'), tuple(a('cast'), a('math'), a('same'), [1], me)),
    tuple(me, tuple(a('call'), a('math'), a('same'), [1], a('send_stdout_to_caller'))),
    tuple(me, tuple(a('call'), a('math'), a('same'), [1], me)),
    tuple(me, tuple(a('sbcast'), a('echo'), 1)),
    tuple(me, tuple(a('send'), me, 1)),
    tuple(me, a('features_request')),
    call(tuple(a('call'), a('beamish'), a('trace'), ['json', me], me)),
  ],
  user: [
    tuple(a('put_chars'), a('unicode'), ['', []]),
    tuple(a('put_chars'), a('latin1'), ['', []]),
    tuple(a('put_chars'), a('unicode'), a('io_lib'), a('format'), [chars('~p~s~w~.*f'), [1, 'x', 2, 3, 0.5]]),
    tuple(a('requests'), [tuple(a('setopts'), [tuple(a('binary'), false)])]),
  ].map((request) => tuple(a('io_request'), me, 1, request)),
  logger: [
    tuple(a('log'), a('debug'), chars('~p ~ts ~b ~c'), [1, 'x', 2, 65], atoms({ pid: me })),
    tuple(a('log'), a('debug'), tuple(a('string'), 'x'), atoms({ pid: me })),
  ],
  pg: [
    tuple(a('update'), me, [tuple('group', [me], [me])]),
    tuple(a('$gen_cast'), tuple(a('local_data'), me, 1, new Map([[1, [me]]]))),
  ],
  beamish: [call(tuple(a('debug'), a('otp'), false))],
  top: [
    call(
      tuple(
        a('start_child'),
        atoms({ id: 1, start: tuple(a('json'), a('start_link'), [1]), restart: a('temporary'), shutdown: 1 }),
      ),
    ),
    call(
      tuple(
        a('start_child'),
        tuple(2, tuple(a('echo'), a('start_link'), []), a('temporary'), 1, a('worker'), []),
      ),
    ),
  ],
  'Elixir.Beamish.Tasks': [
    call(
      tuple(
        a('start_task'),
        [tuple(a(me.node), me, me), [me], tuple(a('math'), a('same'), [1])],
        a('temporary'),
        1,
      ),
    ),
  ],
  plain: [
    call(tuple(chars('k'), tuple(a('echo'), 1))),
    tuple(a('$gen_cast'), tuple('k', tuple(a('echo'), 1))),
    tuple('k', 1),
  ],
  chart: [atoms({ type: a('flip') }), tuple(a('flip'), { by: 1 })],
});

export interface Message {
  /** Where the message goes and which form it has, for the report of a failure. */
  readonly title: string;
  readonly term: unknown;
  send(from: Node, term: unknown): unknown;
}

export class World {
  readonly cluster = new SimCluster({ seed: 1, latencyMs: 1, record: false, encodeLocal: false });
  /** Well-formed messages. */
  readonly messages: Message[] = [];
  /** Those messages that go to each process. */
  readonly common: Message[] = [];
  readonly #pubsubs = new Map<string, PhoenixPubSub>();
  readonly #functions = new Map<string, readonly [string, string, number]>();
  readonly #lost: string[] = [];
  readonly #counts = new Map<string, number>();
  #services: Process[] = [];
  #news!: AsyncIterator<unknown>;
  #round = 0;
  /** The producers that their readers have told to stop, because the key has failed over. */
  readonly #replaced = new Set<unknown>();
  #mayFail = false;
  /** They change after the recording, because a recorded call that is sent again changes its key. */
  #keys = keys('k');

  static async open(): Promise<World> {
    const world = new World();
    await world.#start();
    return world;
  }

  close(): void {
    this.cluster.dispose();
    vi.restoreAllMocks();
  }

  get a(): Node {
    return this.cluster.node(A);
  }

  get b(): Node {
    return this.cluster.node(B);
  }

  system(node: Node): ProcessSystem {
    return (node.whereis('rex')!.process as Process).system;
  }

  async #host(name: string): Promise<Node> {
    const node = await this.cluster.start(name, {
      entities: [Counter, Plain],
      actors: [Echo, Json],
      exports: { tools: true, math: { same: (value: unknown) => value } },
    });
    node.spawn(Top, [], { name: 'top' });
    this.#pubsubs.set(name, phoenixPubSub(node, 'App.PubSub'));
    return node;
  }

  async #start(): Promise<void> {
    const { cluster } = this;
    const recorded = this.#record();
    vi.spyOn(Outbound.prototype, 'isBeam').mockImplementation((node) => node === SENDERS[0]);
    this.#watchFailovers();
    await Promise.all([this.#host(A), this.#host(B)]);
    for (const name of SENDERS) {
      const node = await cluster.start(name, {
        hidden: true,
        discovery: {},
        ...(name === SENDERS[0] && { payload: 'etf' }),
      });
      await cluster.run(Promise.all([node.connect(A), node.connect(B)]));
    }
    await cluster.advance(3_000);
    await this.joinAndLeave();
    this.#news = this.a.subscribe(news);
    for (const node of [this.a, this.b])
      for (const key of this.#keys) {
        const counter = node.client(Counter(key));
        for (const stream of [counter.events(), counter.enter('ada')]) void readAll(stream);
      }
    await cluster.advance(100);
    // A published value does not pass `deliver`, but the messages of other members of the group do.
    for (const message of ['hello', tuple(atom('beamish_missed'), 1, 'why')])
      this.b.send(this.b.groups.members(news.name)[0], message);
    await this.use();
    await cluster.advance(3_000);
    this.messages.push(...recorded());
    this.#keys = keys('later');
    this.#services = [this.a, this.b].flatMap((node) => this.system(node).all());
    this.#addRequests();
    for (const node of [this.a, this.b])
      node.on(
        'nodedown',
        (name, reason) => name !== C && this.#lost.push(`the connection to ${name} was lost: ${reason}`),
      );
  }

  #watchFailovers(): void {
    const { add } = Followers.prototype;
    const producers = this.#replaced;
    vi.spyOn(Followers.prototype, 'add').mockImplementation(function (this: Followers, to, node, replaced) {
      return add.call(this, to, node, () => {
        const send = vi.spyOn(ProcessSystem.prototype, 'send');
        replaced();
        for (const [pid, message] of send.mock.calls) if (message === STOP) producers.add(pid);
        send.mockRestore();
      });
    });
  }

  /** Returns a function that ends the recording, and returns one message of each kind. */
  #record(): () => Message[] {
    const found = new Map<string, Message>();
    const { deliver, deliverName } = Messages.prototype;
    const { add } = Exports.prototype;
    const note = (messages: Messages, to: Pid | string, term: unknown, from?: Pid): void => {
      const node = this.cluster
        .nodes()
        .find((one) => one.whereis('rex') && this.system(one).messages === messages);
      if (node === undefined || ![A, B].includes(node.name as never)) return;
      const process = typeof to === 'string' ? this.system(node).named(to) : this.system(node).lookup(to);
      if (process === undefined) return;
      const method =
        term instanceof Tuple && term.at(-1) instanceof Tuple ? (term.at(-1) as Tuple).at(1) : '';
      const title = `${process.label} on ${node.name}: ${kindOf(term)} ${method === String(method) && /^[a-z]+$/.test(method) ? method : ''}`;
      // A changed message may be well-formed and untrue. Then it should tell of a host that has left.
      if (!found.has(title) || from?.node === C)
        found.set(title, { title, term, send: (from, odd) => from.send(process.pid, odd) });
    };
    const functions = this.#functions;
    const spies = [
      vi.spyOn(Messages.prototype, 'deliver').mockImplementation(function (this: Messages, to, term, from) {
        note(this, to, term, from);
        deliver.call(this, to, term, from);
      }),
      vi.spyOn(Messages.prototype, 'deliverName').mockImplementation(function (
        this: Messages,
        to,
        term,
        from,
      ) {
        note(this, to.name, term, from);
        deliverName.call(this, to, term, from);
      }),
      vi.spyOn(Exports.prototype, 'add').mockImplementation(function (this: Exports, source) {
        for (const [module, all] of Object.entries(source))
          for (const [name, run] of Object.entries(all))
            functions.set(`${module}:${name}`, [module, name, run.arities?.at(-1) ?? run.length]);
        add.call(this, source);
      }),
    ];
    return () => {
      for (const spy of spies) spy.mockRestore();
      return [...found.values()];
    };
  }

  #addRequests(): void {
    const erlang = this.cluster.node(SENDERS[0]);
    const me = erlang.spawn((self) => readAll(self));
    const from = tuple(me, new ImproperList([a('alias')], this.system(erlang).makeRef()));
    const call = (request: unknown) => tuple(a('$gen_call'), from, request);
    const { '*': common, ...requests } = REQUESTS(me, call, (request) => tuple(a('system'), from, request));
    const to = (process: Process, term: unknown): Message => ({
      title: `${process.label} on ${A}: ${kindOf(term)}`,
      term,
      send: (node, odd) => node.send(process.pid, odd),
    });
    for (const [name, terms] of Object.entries(requests))
      for (const term of terms) this.messages.push(to(this.system(this.a).named(name)!, term));
    const kinds = new Map(
      this.system(this.a)
        .all()
        .map((process) => [process.label, process]),
    );
    for (const process of kinds.values()) {
      for (const term of common) this.common.push(to(process, term));
      for (const method of process.behaviour?.methods ?? [])
        this.common.push(to(process, call(tuple(a(method), 'plain key', 'k1'))));
    }
    // These are orders that take the node out of the cluster.
    for (const order of ['beamish:stop', 'erlang:set_cookie', 'Elixir.Node:set_cookie'])
      this.#functions.delete(order);
    for (const [title, [module, name, arity]] of this.#functions)
      this.common.push({
        title: `a spawn of ${title}`,
        term: new Array(arity).fill(me),
        send: (node, args) => Array.isArray(args) && node.spawnOn(A, mfa(module, name, args)).catch(() => {}),
      });
  }

  /** A third host takes keys, and gives them back. */
  async joinAndLeave(): Promise<void> {
    await this.use();
    const c = await this.#host(C);
    await this.cluster.advance(3_000);
    await this.#run(c.global.register('c', c.whereis('echo')!));
    await this.cluster.run(c.groups.join('c', c.whereis('echo')!));
    await this.use();
    await this.cluster.run(c.stop({ drain: 10_000 }));
    await this.cluster.stop(C);
  }

  /** Sends nothing if the term cannot be encoded, or if it tells a reader that its producer has failed. */
  send(sender: Sender, message: Message, term: unknown): void {
    if (endsStream(message, term)) return;
    try {
      message.send(this.cluster.node(sender), term);
    } catch (error) {
      if (!(error instanceof EncodeError)) throw error;
    }
  }

  /** Each process has the pid that it had at the start, and no connection was lost. */
  expectUnharmed(after = () => 'the last messages'): void {
    const ended = this.#services.filter(
      (process) => !process.alive && !hasMoved(process) && !this.#wasLeft(process),
    );
    const harm = [
      ...ended.map(({ label, exit }) => `${label} has ended: ${describeThrown(exit!.error ?? exit!.reason)}`),
      ...this.#lost,
    ];
    if (harm.length > 0) expect.fail(`after ${after()}:\n${harm.join('\n')}`);
  }

  /** An old heartbeat can make a key fail over. Its readers then stop their producers, and resume on the new host. */
  #wasLeft({ pid, exit }: Process): boolean {
    return this.#replaced.has(pid) && exit!.reason === a('normal');
  }

  /** Sends good requests to the services, and checks the answers. */
  async use(): Promise<void> {
    await this.#run(this.#use(this.a, this.b, ++this.#round));
  }

  async #run(request: Promise<unknown>): Promise<void> {
    await this.cluster.run(this.#mayFail ? request.catch(() => {}) : request);
  }

  /** Changes the answers of built-in processes to other nodes, while a host joins and leaves. */
  async changeAnswers(change: Change): Promise<void> {
    const { sendAnswer } = Answers.prototype;
    const spy = vi.spyOn(Answers.prototype, 'sendAnswer').mockImplementation(function (
      this: Answers,
      from,
      to,
      tag,
      value,
    ) {
      const isBuiltIn = (from as Process).extras?.parent === (from as Process).system?.whereis('beamish_sup');
      const isChanged = isBuiltIn && from.pid.node !== to.node && !isHandle(value);
      sendAnswer.call(this, from, to, tag, isChanged ? change(value) : value);
    });
    this.#mayFail = true;
    await this.joinAndLeave();
    this.#mayFail = false;
    spy.mockRestore();
    // Untrue answers may have changed the states of these keys.
    this.#keys = keys(`after round ${this.#round} `);
  }

  async #use(here: Node, there: Node, round: number): Promise<void> {
    expect(await there.ping(A)).toBe('pong');
    expect(await there.rpc(A, 'math', 'same', [round])).toBe(round);
    expect(
      await there.request(at(A, 'rex'), tuple(a('call'), a('math'), a('same'), [round], a('user'))),
    ).toBe(round);
    for (const name of ['echo', 'json']) expect(await there.call(at(A, name), 'echo', round)).toBe(round);
    expect(await there.call(at(A, 'chart'), 'snapshot')).toMatchObject({ value: 'on' });
    for (const [node, other] of [
      [here, there],
      [there, here],
    ] as const) {
      const pid = node.whereis('echo')!;
      await node.global.register(`name ${round}`, pid);
      await node.groups.join(`group ${round}`, pid);
      await node.ping(other.name);
      // A recorded `in_sync` that is sent again makes the nodes exchange their names anew.
      for (let waits = 0; waits < 30 && other.global.whereis(`name ${round}`) === undefined; waits += 1)
        await new Promise<void>((resolve) => this.cluster.clock.setTimeout(resolve, 1_000));
      expect(other.global.whereis(`name ${round}`)).toBe(pid);
      expect(other.groups.members(`group ${round}`)).toEqual([pid]);
      await node.global.unregister(`name ${round}`);
      await node.groups.leave(`group ${round}`, pid);
      await node.ping(other.name);
      for (const key of this.#keys) {
        const count = (this.#counts.get(key) ?? 0) + 1;
        this.#counts.set(key, count);
        expect(await node.call(Counter(key), 'next')).toBe(count);
        expect(await node.call(Plain(key), 'echo', round)).toBe(round);
      }
      expect(await node.entityKeys(Counter)).toEqual(expect.arrayContaining(this.#keys));
      const hosts = [A, B, C].filter((name) => this.cluster.isRunning(name));
      expect(hosts).toContain((await node.locate(Counter(this.#keys[0]!))).node);
    }
    const broadcast = new Promise((resolve) => this.#pubsubs.get(A)!.subscribe(`round ${round}`, resolve));
    this.#pubsubs.get(B)!.broadcast(`round ${round}`, round);
    expect(await broadcast).toBe(round);
    if (this.#news === undefined) return;
    there.publish(news, `round ${round}`);
    while ((await this.#news.next()).value !== `round ${round}`);
  }
}

/** `anyTerm()` makes the atom `error`, which turns an item into the message of a producer that has failed. */
function endsStream({ title }: Message, term: unknown): boolean {
  return title.startsWith('stream reader on') && term instanceof Tuple && term.at(0) === ERROR;
}

/** The process of a key ends with its streams if a well-formed message says that another host runs the key. */
function hasMoved({ label, exit }: Process): boolean {
  return /^stream$|\//.test(label) && exit!.reason instanceof Tuple && exit!.reason.at(0) === a('shutdown');
}

async function readAll(items: AsyncIterable<unknown>): Promise<void> {
  try {
    for await (const _ of items);
  } catch {
    // The processes of a stream are among the services, so a test notices its end.
  }
}
