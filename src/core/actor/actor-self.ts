import { type Deferred, type Down, type Exit, type Process, Self } from '../process/index.ts';
import type { ActorBehaviour } from './behaviour.ts';

/**
 * The `self` of an actor: all that any process can do, and handlers for messages that are not method calls.
 * Set the handlers in `setup` or later.
 */
export class ActorSelf extends Self {
  readonly #behaviour: ActorBehaviour;

  /** @internal */
  constructor(process: Process, behaviour: ActorBehaviour) {
    super(process);
    this.#behaviour = behaviour;
  }

  /**
   * A signal that is aborted when the caller no longer waits: its timeout is over, its signal is aborted, or
   * it has left the loop of a stream. The end of this process aborts it too. Give it to `fetch` or other work
   * that can stop. After it is aborted, an error of the method does not end the actor.
   *
   * It belongs to the call whose code reads it, also after an `await`. Outside of calls, and after the
   * answer, it is `self.signal`. So pass the signal to helpers: a helper outside the actor that reads it
   * after an `await` may get `self.signal`. A caller that ends or loses its connection cancels nothing, and
   * neither does a caller on an Erlang node.
   */
  get callSignal(): AbortSignal {
    return this.#behaviour.callSignal ?? this.signal;
  }

  /**
   * Adds a handler for messages that are not method calls. With a guard, the handler gets only the messages
   * that the guard accepts. With several handlers, only the first one that accepts a message gets it.
   *
   * ```ts
   * import { actor, startNode } from 'beamish';
   *
   * const Log = actor('log', (self) => {
   *   const lines: string[] = [];
   *   self.onMessage((message) => lines.push(String(message)));
   *   return { lines: () => lines };
   * });
   *
   * const node = await startNode();
   * const log = node.spawn(Log);
   * node.send(log, 'hello');
   * console.log(await node.client(Log, log).lines()); // [ 'hello' ]
   * await node.stop();
   * ```
   */
  onMessage(handler: (message: unknown) => unknown): void;
  onMessage<M>(guard: (message: unknown) => message is M, handler: (message: M) => unknown): void;
  onMessage(...args: readonly ((message: never) => unknown)[]): void {
    const handler = args.at(-1) as (message: unknown) => unknown;
    const guard = args.length > 1 ? (args[0] as (message: unknown) => boolean) : undefined;
    this.#behaviour.onMessage(guard, handler);
  }

  /**
   * Sets the handler for `Down` messages, which `monitor` causes. Without this handler they go to
   * `onMessage`.
   */
  onDown(handler: (down: Down) => unknown): void {
    this.#behaviour.hooks.onDown = handler;
  }

  /**
   * Sets the handler for `Exit` messages, which arrive only if `trapExit` is set. Without this handler they
   * go to `onMessage`.
   */
  onExit(handler: (exit: Exit) => unknown): void {
    this.#behaviour.hooks.onExit = handler;
  }

  /**
   * Adds a handler that runs before the process ends, also after a crash. It receives the exit reason and may
   * be async. With several handlers, the last handler that was added runs first.
   *
   * It does not run when the process is killed, or ends before `setup` is done. For cleanup that must always
   * happen, use `self.signal`.
   */
  onStop(handler: (reason: unknown) => unknown): void {
    this.#behaviour.hooks.onStop.push(handler);
  }

  /**
   * Sets the function that returns the state for `beamish ps` and for Erlang's debugging tools
   * (`sys:get_state/1`, `sys:get_status/1`, observer). By default the state is a map of the properties that
   * `setup` returned and that are not methods. Variables of `setup` are not visible.
   */
  onGetState(read: () => unknown): void {
    this.#behaviour.hooks.onGetState = read;
  }

  /**
   * Sets the function that receives a new state from Erlang's `sys:replace_state/2`. By default, this
   * replaces the properties that `setup` returned and that are not methods. An actor with `onGetState` and
   * without this handler refuses a new state.
   */
  onReplaceState(replace: (state: unknown) => void): void {
    this.#behaviour.hooks.onReplaceState = replace;
  }

  /**
   * Lets a method answer its caller later. Return the object, so that callers see the right type, and call
   * its `reply` or `fail` when the answer is known. Meanwhile the process handles other messages. If the
   * method was called with `cast()`, `reply` and `fail` do nothing. Once the caller has given up or ended,
   * the node forgets the call: no drain waits for it, and that caller gets no later `reply`.
   *
   * ```ts
   * import { actor, type Deferred, startNode } from 'beamish';
   *
   * const Gate = actor('gate', (self) => {
   *   const waiting: Deferred<string>[] = [];
   *   return {
   *     wait: () => {
   *       const deferred = self.deferReply<string>();
   *       waiting.push(deferred);
   *       return deferred;
   *     },
   *     open: () => {
   *       for (const deferred of waiting.splice(0)) deferred.reply('the gate is open');
   *     },
   *   };
   * });
   *
   * const node = await startNode();
   * const gate = node.client(Gate, node.spawn(Gate));
   * const answer = gate.wait();
   * await gate.open();
   * console.log(await answer); // the gate is open
   * await node.stop();
   * ```
   *
   * In an entity, a planned move of the key waits for the reply. The call fails only if the reply outlasts
   * the drain, needs a new call while all hosts stop, or was deferred after the move began and takes over 2
   * seconds (30 while a task works). After such a late reply, the key moves at once, so a step that has begun
   * meanwhile is aborted and repeated if it still runs a second later. To avoid all this, return `task.run()`
   * instead.
   *
   * With an idempotency key, answer also after `callSignal` has aborted, because repetitions wait for that
   * answer.
   */
  deferReply<T = unknown>(): Deferred<T> {
    return this.#behaviour.deferReply() as Deferred<T>;
  }
}
