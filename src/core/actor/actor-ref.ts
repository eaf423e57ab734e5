import type { ActorRef, AnyEventObject, EventObject, Snapshot, Subscribable } from 'xstate';
import { recognise } from '../copies.ts';
import {
  type AnyDestination,
  type Destination,
  describeDestination,
  type MethodArgs,
} from '../process/index.ts';

/** An object that can send messages: a node, or the `self` of a process. */
export interface EventSender {
  /** Sends a message to a process of any node. */
  send(to: AnyDestination, message: unknown): unknown;
}

/**
 * The event types that a `Destination<T>` accepts: the events of its statechart, or any event if `T` is not a
 * statechart.
 */
export type EventsAt<T> = unknown extends T
  ? AnyEventObject
  : MethodArgs<T, 'send'> extends readonly [infer Event extends EventObject]
    ? Event
    : AnyEventObject;

/**
 * XState's `ActorRef`. Where the types of its versions differ, it has `any`, because the program may have
 * another version than this package.
 */
type ProcessActorRef<Event extends EventObject> = {
  [Key in keyof ActorRef<Snapshot<unknown>, Event>]: Key extends '_parent' | 'src' | 'system'
    ? // biome-ignore lint/suspicious/noExplicitAny: only `any` is compatible with the types of all versions
      any
    : ActorRef<Snapshot<unknown>, Event>[Key];
} & {
  /** New versions of XState require this method. Older ones do not have it. */
  select<T>(selector: (snapshot: Snapshot<unknown>) => T): Subscribable<T> & { get(): T };
};

/**
 * Makes a process on any node a target for XState's `sendTo`.
 *
 * ```ts
 * import { actorRef, startNode, statechart } from 'beamish';
 * import { createMachine, sendTo } from 'xstate';
 *
 * const light = createMachine({ initial: 'off', states: { off: { on: { press: 'on' } }, on: {} } });
 * const button = createMachine({ entry: sendTo(actorRef('light'), { type: 'press' }) });
 *
 * const node = await startNode();
 * const pid = node.spawn(statechart('light', light), [], { name: 'light' });
 * node.spawn(statechart('button', button));
 * for await (const { value } of node.watch(pid)) if (value === 'on') break;
 * await node.stop();
 * ```
 *
 * Inside a `statechart()`, the process of the statechart sends the events. In other XState actors, pass a
 * `sender`.
 *
 * The reference only sends. Its snapshot is always active and empty; use `node.watch` to see the real state.
 *
 * @param sender - a node, or the `self` of a process
 */
export function actorRef<T = unknown>(
  to: Destination<T>,
  sender?: EventSender,
): ProcessActorRef<EventsAt<T>> {
  return new ProcessRef(to, sender) as unknown as ProcessActorRef<EventsAt<T>>;
}

const SNAPSHOT: Snapshot<unknown> = Object.freeze({ status: 'active', output: undefined, error: undefined });
const SUBSCRIPTION = Object.freeze({ unsubscribe(): void {} });

/** @internal */
export class ProcessRef {
  readonly to: AnyDestination;
  readonly id: string;
  readonly sessionId: string;
  readonly #sender: EventSender | undefined;
  #route: ((to: AnyDestination, event: AnyEventObject) => void) | undefined = undefined;

  constructor(to: AnyDestination, sender: EventSender | undefined) {
    this.to = to;
    this.id = describeDestination(to);
    this.sessionId = this.id;
    this.#sender = sender;
  }

  /**
   * Sets how the next call of `_send` sends its event. Later calls do not use `route`, because statecharts of
   * several nodes may share this reference.
   */
  routeNext(route: (to: AnyDestination, event: AnyEventObject) => void): void {
    this.#route = route;
  }

  /** XState's `sendTo` calls this method. */
  _send(event: AnyEventObject): void {
    const route = this.#route;
    this.#route = undefined;
    if (this.#sender === undefined && route !== undefined) route(this.to, event);
    else this.send(event);
  }

  send(event: AnyEventObject): void {
    if (this.#sender === undefined) {
      throw new Error(
        `actorRef of ${this.id} has no sender: use it with sendTo in a statechart(), or pass a node or self as second argument`,
      );
    }
    this.#sender.send(this.to, event);
  }

  getSnapshot(): Snapshot<unknown> {
    return SNAPSHOT;
  }

  getPersistedSnapshot(): Snapshot<unknown> {
    return SNAPSHOT;
  }

  start(): void {}

  stop(): void {}

  subscribe(): typeof SUBSCRIPTION {
    return SUBSCRIPTION;
  }

  on(): typeof SUBSCRIPTION {
    return SUBSCRIPTION;
  }

  select<T>(selector: (snapshot: Snapshot<unknown>) => T): { get(): T; subscribe(): typeof SUBSCRIPTION } {
    return { get: () => selector(SNAPSHOT), subscribe: () => SUBSCRIPTION };
  }

  toJSON(): { readonly id: string } {
    return { id: this.id };
  }
}

recognise(ProcessRef, 'ProcessRef');
