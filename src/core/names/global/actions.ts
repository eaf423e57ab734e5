/**
 * The state machines in this folder do no I/O. Each step returns a list of actions, which `server.ts`
 * performs in order. Their results, such as the answers to a call, arrive later as events.
 */
import type { GlobalConflict } from '../../process/global-registry.ts';
import type { Pid } from '../../term/identifiers.ts';
import type { Tuple } from '../../term/tuple.ts';

export type Role = 'server' | 'locker';

/** A name that two joining nodes have given to different processes. */
export interface Clash {
  readonly name: unknown;
  readonly ours: Pid;
  readonly theirs: Pid;
  /** Each process was registered with a resolver: a function that decides which process keeps the name. */
  readonly ourResolver: unknown;
  readonly theirResolver: unknown;
}

/** `holder` is the process that had the name before. */
export interface Outcome {
  readonly done: boolean;
  readonly holder: Pid | undefined;
}

export type Action =
  /** Sent to the node's name server as `{'$gen_cast', Message}`. Dropped if the node is not connected. */
  | { readonly type: 'cast'; readonly from: Role; readonly node: string; readonly message: Tuple }
  /** Sent to the name server of the node without `$gen_cast`. Dropped if the node is not connected. */
  | { readonly type: 'send'; readonly node: string; readonly message: Tuple }
  | { readonly type: 'send_pid'; readonly from: Role; readonly to: Pid; readonly message: Tuple }
  /** Call the name servers of the connected `nodes`. The event `replies` returns the answers that arrived. */
  | {
      readonly type: 'call';
      readonly id: number;
      /** The process that holds the lock. The request sets the lock, frees it, or is valid only with it. */
      readonly from: Pid;
      readonly nodes: readonly string[];
      readonly request: Tuple;
    }
  /** End the process that held the lock, which is free now. */
  | { readonly type: 'end_holder'; readonly pid: Pid }
  /** The event `timeout` reports the end of the timer. */
  | { readonly type: 'start_timer'; readonly timer: number; readonly delayMs: number }
  | { readonly type: 'stop_timer'; readonly timer: number }
  | { readonly type: 'monitor'; readonly pid: Pid }
  | { readonly type: 'demonitor'; readonly pid: Pid }
  /** For a member, the event `unreachable` reports a failure. For another node, it is only a repair. */
  | { readonly type: 'connect'; readonly node: string }
  /** Unless it `isFinal`, Beamish nodes repair the connection. */
  | { readonly type: 'disconnect'; readonly node: string; readonly isFinal?: true }
  /** Ask the other nodes whether they reach the node, and which names it has. */
  | { readonly type: 'inquire'; readonly node: string }
  /** `node` has asked this node to disconnect. */
  | { readonly type: 'expelled'; readonly node: string }
  /** The event `clashes_resolved` returns the answers of the resolvers. */
  | {
      readonly type: 'resolve';
      readonly node: string;
      readonly tag: number;
      readonly clashes: readonly Clash[];
    }
  /** Answers a request of this node's own program. */
  | { readonly type: 'settle'; readonly request: number; readonly outcome: Outcome }
  | { readonly type: 'registered'; readonly name: unknown; readonly pid: Pid }
  /** `isLost`: only the node of the process is lost, so the process may still have the name. */
  | { readonly type: 'unregistered'; readonly name: unknown; readonly pid: Pid; readonly isLost?: true }
  | ({ readonly type: 'conflict' } & GlobalConflict)
  | { readonly type: 'count'; readonly counter: string }
  | { readonly type: 'info' | 'warn'; readonly text: string };

export type Replies = readonly (readonly [node: string, reply: unknown])[];

export class Actions {
  readonly #self: string;
  readonly #serve: (request: Tuple, from: Pid) => unknown;
  readonly #isPeer: (node: string) => boolean;
  #list: Action[] = [];
  #lastId = 0;
  readonly #calls = new Map<number, (replies: Replies) => void>();
  readonly #timers = new Map<number, () => void>();
  /** How often `monitor` was called for each process. Only the first call adds an action. */
  readonly #monitors = new Map<Pid, number>();

  /**
   * @param serve - answers a call to this node's own name server
   * @param isPeer - only nodes for which this returns true are called
   */
  constructor(
    self: string,
    serve: (request: Tuple, from: Pid) => unknown,
    isPeer: (node: string) => boolean,
  ) {
    this.#self = self;
    this.#serve = serve;
    this.#isPeer = isPeer;
  }

  add(action: Action): void {
    this.#list.push(action);
  }

  take(): Action[] {
    const list = this.#list;
    this.#list = [];
    return list;
  }

  cast(from: Role, node: string, message: Tuple): void {
    this.add({ type: 'cast', from, node, message });
  }

  count(counter: string): void {
    this.add({ type: 'count', counter });
  }

  /** Passes the name servers' answers to `then`, which runs at once if no other node is asked. */
  call(from: Pid, nodes: readonly string[], request: Tuple, then: (replies: Replies) => void): void {
    const own: Replies = nodes.includes(this.#self) ? [[this.#self, this.#serve(request, from)]] : [];
    const others = nodes.filter((node) => node !== this.#self && this.#isPeer(node));
    if (others.length === 0) {
      then(own);
      return;
    }
    const id = ++this.#lastId;
    this.#calls.set(id, (replies) => then([...own, ...replies]));
    this.add({ type: 'call', id, from, nodes: others, request });
  }

  replied(id: number, replies: Replies): void {
    const then = this.#calls.get(id);
    this.#calls.delete(id);
    then?.(replies);
  }

  startTimer(delayMs: number, then: () => void): number {
    const timer = ++this.#lastId;
    this.#timers.set(timer, then);
    this.add({ type: 'start_timer', timer, delayMs });
    return timer;
  }

  stopTimer(timer: number | undefined): void {
    if (timer !== undefined && this.#timers.delete(timer)) this.add({ type: 'stop_timer', timer });
  }

  timedOut(timer: number): void {
    const then = this.#timers.get(timer);
    this.#timers.delete(timer);
    then?.();
  }

  monitor(pid: Pid): void {
    const count = this.#monitors.get(pid) ?? 0;
    this.#monitors.set(pid, count + 1);
    if (count === 0) this.add({ type: 'monitor', pid });
  }

  demonitor(pid: Pid): void {
    const count = this.#monitors.get(pid);
    if (count === undefined) return;
    if (count > 1) this.#monitors.set(pid, count - 1);
    else {
      this.#monitors.delete(pid);
      this.add({ type: 'demonitor', pid });
    }
  }

  processEnded(pid: Pid): void {
    this.#monitors.delete(pid);
  }
}
