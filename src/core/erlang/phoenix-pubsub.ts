import { actor } from '../actor/actor.ts';
import { child } from '../actor/child.ts';
import { supervisor } from '../actor/supervisor.ts';
import { checkInteger, checkText } from '../checks.ts';
import { OptionsError } from '../errors.ts';
import type { Groups, Scope } from '../process/groups.ts';
import { type AnyActor, type AnyDestination, asService, at, type SpawnOptions } from '../process/index.ts';
import { Atom, atom } from '../term/atom.ts';
import { text } from '../term/binary.ts';
import { Tuple, tuple } from '../term/tuple.ts';

const FORWARD = atom('forward_to_local');
const MAX_POOL_SIZE = 1_024;
const MAX_BACKOFF_MS = 1_000;
/** After this many broadcasts, a sender waits for one turn of the event loop, so that it blocks nothing. */
const BROADCASTS_PER_TURN = 256;

/** As in Elixir, `Elixir.MyApp` is the same module as `MyApp`. */
const moduleOf = (name: string): string => (name.startsWith('Elixir.') ? name : `Elixir.${name}`);

/** The parts of a `Node` that `phoenixPubSub()` uses. */
export interface PubSubNode {
  /** The name of the node. */
  readonly name: string;
  /** The process groups of the node. */
  readonly groups: Groups;
  /** Spawns a process. */
  spawn(program: AnyActor | (() => unknown), args: readonly [], options: SpawnOptions): unknown;
  /** Sends a message. */
  send(to: AnyDestination, message: unknown): boolean;
  /** Waits until the send buffer for a node has room. Without it, broadcasts never pause. */
  drained?(node: string): Promise<void>;
  /** Describes the node. */
  inspect(): { readonly hidden: boolean };
}

/** The topics of a Phoenix.PubSub. */
export interface PhoenixPubSub {
  /**
   * Calls `listener` with each message of the topic, from any node. If the listener throws, the error is
   * logged, and other listeners still get the message. A function is subscribed to a topic at most once.
   * @returns a function that unsubscribes
   */
  subscribe<M = unknown>(topic: string, listener: (message: M) => unknown): () => void;
  /**
   * Sends a message to the subscribers on all nodes, this node included.
   * @param dispatcher - the Elixir module that dispatches the message to the subscribers on each node. For
   *   Phoenix Channels, it is `Phoenix.Channel.Server`. @default "Phoenix.PubSub"
   * @returns a promise for backpressure: it resolves when each node can take more, or is lost. It never
   *   rejects, and does not confirm delivery
   */
  broadcast(topic: string, message: unknown, dispatcher?: string): Promise<void>;
  /** Like `broadcast`, but only to the subscribers on one node. */
  directBroadcast(node: string, topic: string, message: unknown, dispatcher?: string): Promise<void>;
  /** Returns the nodes of the PubSub, this node included. */
  nodes(): string[];
}

/**
 * Makes a node a member of the Phoenix.PubSub of an Elixir application (2.0 and later), with its default
 * adapter `Phoenix.PubSub.PG2`:
 *
 * ```js
 * const pubsub = phoenixPubSub(node, 'MyApp.PubSub');
 * pubsub.subscribe('orders', (order) => console.log(order.id));
 * pubsub.broadcast('mails', atoms({ order: 7, status: 'sent' }));
 * ```
 *
 * @param name - the name in `{Phoenix.PubSub, name: MyApp.PubSub}`
 * @param poolSize - the option `pool_size` there. The pool grows to the size that other nodes have, but may
 *   miss their broadcasts while it grows. @default 1
 * @throws OptionsError if an argument is wrong, or if the node is hidden
 */
export function phoenixPubSub(node: PubSubNode, name: string, poolSize = 1): PhoenixPubSub {
  checkText('name', name, 'the name of a Phoenix.PubSub, such as "MyApp.PubSub"');
  checkInteger('poolSize', poolSize, 1, MAX_POOL_SIZE);
  if (node.inspect().hidden)
    throw new OptionsError(
      'hidden',
      `${node.name} is hidden, so it takes no part in a Phoenix.PubSub: start it with hidden: false`,
    );
  // The adapter has `poolSize` processes on each node, and each process is in a group of its own, which has
  // the same name as the process. A broadcast takes one of the groups, and sends
  // `{:forward_to_local, Topic, Message, Dispatcher}` to its members on other nodes.
  const scope = node.groups.scope('Elixir.Phoenix.PubSub');
  const adapter = `${moduleOf(name)}.Adapter`;
  const subscribers = new Map<string, Set<(message: never) => unknown>>();
  const deliver = (topic: string, message: unknown): void => {
    // Each listener runs in a process of its own, so that it can fail alone.
    for (const listener of subscribers.get(topic) ?? []) node.spawn(() => listener(message as never), [], {});
  };

  const worker = actor('phoenix_pubsub', async (self, group: string) => {
    self.onMessage((message) => {
      if (!(message instanceof Tuple) || message.at(0) !== FORWARD || message.length !== 4)
        throw new TypeError('expected {forward_to_local, Topic, Message, Dispatcher}');
      deliver(text(message.at(1)), message.at(2));
    });
    await scope.join(atom(group), self.pid);
    return {};
  });
  startPool(node, scope, adapter, asService(receivesInDrain(worker)), poolSize);
  const pace = pacer(node);

  const forward = (topic: string, message: unknown, dispatcher = 'Phoenix.PubSub') =>
    tuple(FORWARD, topic, message, atom(moduleOf(dispatcher)));
  return {
    subscribe(topic, listener) {
      const listeners = subscribers.get(topic) ?? new Set();
      subscribers.set(topic, listeners.add(listener));
      return () => {
        // On a second call, the topic may have a new set of listeners.
        if (listeners.delete(listener) && listeners.size === 0) subscribers.delete(topic);
      };
    },
    broadcast(topic, message, dispatcher) {
      // Each node is in the first group, whatever its `pool_size` and `broadcast_pool_size` are.
      const full: string[] = [];
      for (const pid of scope.members(atom(adapter)))
        if (pid.node !== node.name && !node.send(pid, forward(topic, message, dispatcher)))
          full.push(pid.node);
      deliver(topic, message);
      return pace(full);
    },
    directBroadcast(to, topic, message, dispatcher) {
      if (to === node.name) deliver(topic, message);
      else if (!node.send(at(to, adapter), forward(topic, message, dispatcher))) return pace([to]);
      return pace([]);
    },
    nodes: () => scope.members(atom(adapter)).map((pid) => pid.node),
  };
}

function receivesInDrain(program: AnyActor): AnyActor {
  const behave: AnyActor['behave'] = (process, args) => {
    process.extra.staysInGroups = true;
    return program.behave(process, args);
  };
  return { ...program, behave };
}

/** Starts a worker for each group of the pool, and later for each further group that another node joins. */
function startPool(node: PubSubNode, scope: Scope, adapter: string, worker: AnyActor, size: number): void {
  const groupAt = (number: number): string => (number === 1 ? adapter : `${adapter}_${number}`);
  const started = new Set<string>();
  const start = (groups: readonly string[]): void => {
    const name = `${groups[0]}_supervisor`;
    // Nothing would start this supervisor again, so it never gives up.
    const workers = supervisor(name, { maxBackoff: MAX_BACKOFF_MS }, () =>
      groups.map((group) => child(worker, [group], { id: group, name: group })),
    );
    node.spawn(workers, [], { name });
    for (const group of groups) started.add(group);
  };
  const follow = (group: unknown): void => {
    if (!(group instanceof Atom) || started.has(group.name)) return;
    const number = Math.trunc(Number(group.name.slice(adapter.length + 1)));
    if (number > 1 && number <= MAX_POOL_SIZE && group.name === groupAt(number)) start([group.name]);
  };
  start(Array.from({ length: size }, (_, i) => groupAt(i + 1)));
  scope.on('join', follow);
  for (const group of scope.which()) follow(group);
}

/** Returns a function that waits until the given nodes can take more messages. */
function pacer(node: PubSubNode): (full: readonly string[]) => Promise<void> {
  /** All broadcasts share one wait for each node, because their callers may not await them. */
  const waits = new Map<string, Promise<unknown>>();
  let count = 0;
  const drained = (name: string): Promise<unknown> => {
    const forget = () => waits.delete(name);
    // The wait fails if this node stops. Then there is nothing left to wait for.
    const wait = waits.get(name) ?? Promise.resolve(node.drained?.(name)).then(forget, forget);
    waits.set(name, wait);
    return wait;
  };
  return async (full) => {
    if (full.length > 0) await Promise.all(full.map(drained));
    else if (++count % BROADCASTS_PER_TURN === 0) await drained(node.name);
  };
}
