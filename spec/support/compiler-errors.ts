/**
 * Mistakes that always fail, and similar programs that work. This file is compiled, and never runs.
 * `npm run check` compiles it against the source. spec/package/compiler-errors.package.spec.ts compiles it
 * against the package, and looks in each error for the text of its directive.
 */
import {
  type Actor,
  actor,
  actorRef,
  at,
  atom,
  type Destination,
  type Entity,
  type EntityOptions,
  type EntitySelf,
  entity,
  global,
  type Node,
  type Pid,
  type Self,
  type StateSelf,
  singleton,
  type TaskContext,
} from 'beamish';
import { connect } from 'beamish/browser';
import type { SimCluster } from 'beamish/testing';
import { type HttpServer, serve } from 'beamish/web';

type Count = { n: number };
const state: Count = { n: 0 };
const Account = entity('account', { state }, () => ({ add: (n: number) => n }));
const Queue = singleton('queue', { state }, () => ({ add: (n: number) => n }));
const Counter = actor('counter', () => ({ add: (n: number) => n }));

// biome-ignore lint/suspicious/noExplicitAny: programs have it
type Any = any;
declare function returning<T>(): () => T;

export function addressesOfOtherActors(node: Node, self: Self, options: Any, untyped: Pid) {
  const Greeter = actor('greeter', () => ({ greet: () => 'hi' }));
  const pid = node.spawn(Counter);
  // @ts-expect-error The address belongs to another actor: counter
  node.client(Greeter, pid);
  // @ts-expect-error The address belongs to another actor: counter
  self.client(Greeter, at<typeof Counter>('a@b', 'c'));
  // @ts-expect-error The address belongs to another actor
  node.client(Greeter, Account('ada'));
  // @ts-expect-error "counter"
  node.client(Greeter, pid, { timeout: 1 });
  // @ts-expect-error 'timeoutt'
  node.client(pid, { timeoutt: 1 });
  // @ts-expect-error The address belongs to another actor: counter
  self.client(Greeter, pid);
  node.client(Greeter, untyped).greet();
  node.client(Counter, options ? pid : untyped).add(1);
  return node.client(pid, options).add(1);
}

export async function definitionsAsAddresses(node: Node, self: Self, cluster: SimCluster) {
  // @ts-expect-error Room('42') for an entity
  node.client(Account);
  // @ts-expect-error Room('42') for an entity
  node.client(Account, 'ada');
  // @ts-expect-error Room('42') for an entity
  self.client(Account, { timeout: 1 });
  // @ts-expect-error Queue() for a singleton
  node.client(Queue);
  // @ts-expect-error Spawn it, and use its pid
  node.client(Counter);
  // @ts-expect-error Room('42') for an entity
  node.call(Account, 'add', 1);
  // @ts-expect-error Room('42') for an entity
  self.call(Account, 'add', 1);
  // @ts-expect-error Queue() for a singleton
  node.cast(Queue, 'add', 1);
  // @ts-expect-error Spawn it, and use its pid
  self.cast(Counter, 'add', 1);
  // @ts-expect-error Room('42') for an entity
  node.send(Account, 1);
  // @ts-expect-error Room('42') for an entity
  self.request(Account, 1);
  // @ts-expect-error Room('42') for an entity
  self.monitor(Account);
  // @ts-expect-error Room('42') for an entity
  node.watch(Account);
  // @ts-expect-error Room('42') for an entity
  actorRef(Account);
  // @ts-expect-error EntityAddress
  node.locate(Queue);
  // @ts-expect-error 'Atom' is not assignable
  self.send(atom('logger'), 1);
  // @ts-expect-error Room('42') for an entity
  (await cluster.start('a@a')).client(Account);

  const live = connect<{ account: typeof Account; queue: typeof Queue }>('/live');
  // @ts-expect-error Expected 1-2 arguments
  live.account();
  // @ts-expect-error 'add' does not exist
  live.queue.add(1);
}

export function addresses<T, To extends Destination>(node: Node, typed: Destination<T>, to: To, any: Any) {
  node.client(typed);
  node.client(to).add(1);
  node.client(any).add(1);
  node.client(Counter, any).add(1);
  node.client(Counter, global('total')).add(1);
  node.client<{ add(n: number): number }>(at('a@a', 'tally')).add(1);
  node.call(Account('ada'), 'add', 1);
  node.cast(Queue(), 'add', 1);
  node.send(global(atom('tally')), 1);
  node.send(typed, 1);
  node.watch(to);
  const entities: Entity<Any, Any>[] = [Account, Queue];
  const actors: Actor<string, Any, Any>[] = [Counter];
  return [entities, actors];
}

export function promises(self: StateSelf<Count>, { update, until }: TaskContext<Count>) {
  // @ts-expect-error Await first
  self.commit(async () => self.state.n++);
  // @ts-expect-error Await first
  self.commit(() => Promise.resolve(1));
  // @ts-expect-error Await first
  self.commit(returning<PromiseLike<Any>>());
  // @ts-expect-error Await first
  self.latest(async ({ n }) => n);
  // @ts-expect-error Await first
  update('add', async (count) => count.n++);
  // @ts-expect-error Await first
  update('add', async (count) => count.n++, { oldRuns: 'skip' });
  // @ts-expect-error Await first
  until('some', async ({ n }) => n > 0);
  // @ts-expect-error Promise<
  entity('a', { state, upgrade: async (saved) => saved }, () => ({}));
  // @ts-expect-error Promise<
  entity('a', { state: {}, upgrade: async (saved) => saved }, () => ({}));
  entity('a', { state: {}, upgrade: (saved) => ({ n: saved.count }) }, () => ({}));
  entity('a', { state: {} as Any, upgrade: (saved) => ({ n: saved.count }) }, () => ({}));
  entity(
    'a',
    { state: {} as Record<string, unknown>, upgrade: returning<Record<string, unknown>>() },
    () => ({}),
  );
  // @ts-expect-error Promise<
  entity('a', { state, merge: async (mine) => mine }, () => ({}));
}

export function results(self: StateSelf<Count>, { update, until }: TaskContext<Count>) {
  self.commit(returning<Any>());
  self.commit(returning<unknown>());
  self.commit(returning<never>());
  self.commit(returning<void>());
  self.commit(returning<undefined>());
  self.commit(returning<number | Promise<number>>());
  self.commit(returning<Promise<number>[]>());
  self.commit(returning<{ then: string }>());
  self.commit(null as Any);
  self.commit<number>(() => 1);
  const literal: Promise<'a' | 'b'> = self.commit(() => 'a');
  const pair: [number, string] = update('pair', ({ n }) => [n, 'a']);
  const counts: AsyncIterable<number> = self.latest(({ n }) => n);
  return [literal, pair, counts, until('some', ({ n }) => n)];
}

export const helpers = (self: StateSelf<Count>, context: TaskContext<Count>) => [
  <T>(change: () => T): Promise<T> => self.commit(change),
  <T>(change: () => T): Promise<T> => self.commit<T>(() => change()),
  <T>(change: () => T | Promise<T>) => self.commit(change),
  <T>(change: () => Awaited<T>) => self.commit(change),
  <F extends () => Any>(change: F): Promise<ReturnType<F>> => self.commit(change),
  <T, F extends () => T>(change: F): Promise<T> => self.commit(change),
  <S extends object, K extends keyof S>(other: StateSelf<S>, key: K) => other.latest((all) => all[key]),
  <T>(change: (count: Count) => T): T => context.update('change', change),
  <T>(holds: (count: Count) => T) => context.until('holds', (count) => holds(count)),
  self.commit.bind(self) satisfies <T>(change: () => T) => Promise<T>,
  self satisfies { commit<T>(change: () => T): Promise<T> },
  context satisfies { until(name: string, holds: (count: Count) => unknown): Promise<boolean> },
  { update: (_name: string, change: (count: Count) => Any) => change(state) } satisfies Partial<
    typeof context
  >,
];

export function onSave(self: StateSelf<Count>, older: EntitySelf<Count>) {
  // @ts-expect-error Remove one of the two
  self.onSave(() => self.state);
  older.onSave(() => state);
  return [
    self satisfies EntitySelf,
    self satisfies EntitySelf<Count>,
    self satisfies EntitySelf<Count & { more: string }>,
    self satisfies StateSelf,
  ];
}

export function order<Options extends EntityOptions>(generic: Options, typed: EntityOptions<Count>) {
  const options = { state, version: 2 };
  // @ts-expect-error Write the options before the setup: (name, { state }, (self) => …)
  entity('a', () => ({}), { state });
  // @ts-expect-error Write the options before the setup
  entity('a', () => ({}), options);
  // @ts-expect-error Write the options before the setup
  singleton('a', () => ({}), { state });
  // @ts-expect-error Write the options before the setup
  singleton('a', () => ({}), options);
  // @ts-expect-error Did you mean to write 'idleTimeout'?
  entity('a', { state, idleTimout: 1 }, () => ({}));

  entity('a', () => ({}), { idleTimeout: 1 });
  entity('a', () => ({}), generic);
  entity('a', (_self: EntitySelf<Count>) => ({}), typed);
  entity('a', Counter, generic);
  entity<'a', Count, object>('a', options, () => ({}));
  singleton('a', () => ({}), undefined);
  singleton('a', Counter, typed);
  return <S extends object>(initial: S) =>
    entity('a', { state: initial }, (self) => ({ get: () => self.state }));
}

export function omissionsOfServe(node: Node, server: HttpServer) {
  const authorize = () => ({ id: 'ada' });
  const allow = () => true;
  const actors = { account: { actor: Account, methods: ['add'] } } as const;
  // @ts-expect-error Property 'authorize' is missing
  serve(node, server, { actors, allow });
  // @ts-expect-error Property 'allow' is missing
  serve(node, server, { actors, authorize });
  // @ts-expect-error Property 'allow' is missing
  serve(node, server, { actors, authorize: (request) => request.url });
  // @ts-expect-error Property 'methods' is missing
  serve(node, server, { actors: { account: { actor: Account } }, authorize, allow });
  // @ts-expect-error actor, methods
  serve(node, server, { actors: { account: Account }, authorize, allow });
  // @ts-expect-error actor, methods
  serve(node, server, { actors: { counter: node.spawn(Counter) }, authorize, allow });
  // @ts-expect-error 'boolean | PromiseLike<boolean>'
  serve(node, server, { actors, authorize, allow: () => {} });
  serve(node, server, { actors, authorize, allow: (user, _actor, key) => key === user.id });
  serve(node, server, {
    actors,
    authorize: ({ url = '' }) => Promise.resolve(url).then((id) => id && { id }),
    allow: (user, _actor, key) => key === user.id,
  });
}
