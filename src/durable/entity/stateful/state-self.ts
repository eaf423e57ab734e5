/**
 * The public members that `self` has in an entity with `state`. Each checks its arguments, and passes them on
 * to the key (`SelfParts`), whose `access` decides what a use does in code that is not a handler. The manual
 * is generated from their docstrings. The compiler makes you classify each new member in `gated-self.ts`.
 */
import { types } from 'node:util';
import type { ActorBehaviour } from '../../../core/actor/behaviour.ts';
import { checkFunction, isPlain, show, wrongOption } from '../../../core/checks.ts';
import { OptionsError } from '../../../core/errors.ts';
import type { EntityAddress, Process } from '../../../core/process/index.ts';
import type { TableKey } from '../../storage/formats/key-order.ts';
import type { Sends } from '../../storage/formats/messages.ts';
import { EntitySelf, type SelfOwner } from '../key/self.ts';
import {
  AS_LIMITER,
  type LimiterParts,
  type LimiterSelf,
  type Limits,
  startLimiter,
} from '../limiters/limiter.ts';
import type { Table } from '../state/table.ts';
import type { Synchronous, Task, TaskContext, TaskOptions } from '../tasks/interface.ts';

/** One key in one process. `durable-key.ts` implements this. */
export interface SelfParts extends LimiterParts, SelfOwner {
  /** The readers of `latest()`. Repeated here, because the base interfaces differ in its type. */
  readonly views: LimiterParts['views'];
  latest(select: (state: never) => unknown): AsyncIterableIterator<unknown>;
  table(name: string): unknown;
  task(name: string, body: never, options: TaskOptions | undefined): unknown;
}

/**
 * The `self` of an entity with the option `state`. What it sends leaves only when the changes before it are
 * durable, and is dropped if the handler throws. That holds for replies, stream items, feed events, messages,
 * casts, publishes and exit signals, which leave in order.
 *
 * An outgoing call waits only for earlier commit points, and takes along the messages, casts and exit signals
 * that its handler has queued. No rollback can recall these, so if the handler may still throw, `save()`
 * before the call, or send after it. Published values wait for the commit, so call `save()` after publishing
 * progress.
 *
 * A key can start its next call before the previous call's changes are stored. It has one write in flight,
 * and the next write carries all commit points so far. If a write fails, the key restarts from its stored
 * state. The calls of that write fail with `mayHaveRun: true`, or are repeated if they have idempotency keys.
 *
 * These members bypass the output gate, and are not rolled back: `spawn`, `spawnMonitor`, `link`, `unlink`,
 * `monitor`, `demonitor`, `register`, `unregister`, `groups`, `io`, `groupLeader`, `setGroupLeader`,
 * `subscribe`, `watch`, `presence`, and `global` unless it sends a message.
 */
export class StateSelf<State extends object = object> extends EntitySelf<State> {
  readonly #entity: SelfParts;

  /** @internal */
  constructor(process: Process, behaviour: ActorBehaviour, entity: SelfParts) {
    super(process, behaviour, entity);
    this.#entity = entity;
  }

  /** @internal */
  [AS_LIMITER](limits: Limits): Promise<object> {
    return startLimiter(this as unknown as LimiterSelf, this.#entity, limits);
  }

  /**
   * The state of this key: plain data, which handlers change or replace. The end of a handler stores its
   * changes, and an error undoes them. Code outside of handlers may read it, and changes it with `commit()`.
   * Without `commit()`, such a change throws a `TypeError`.
   */
  get state(): State {
    // While the `select` of `latest()` runs, it sees the snapshot that it selects from.
    return (this.#entity.views?.selecting ?? this.#entity.access.state()) as State;
  }

  set state(state: State) {
    if (!isPlain(state)) throw wrongOption('state', 'a plain object', show(state));
    this.#entity.access.change('replace self.state', () => {
      this.#entity.transaction.value = state;
    });
  }

  /**
   * Runs a synchronous function as a handler, for code that runs outside of handlers: generators, timers and
   * callbacks. Resolves with its result when its changes are durable. If it throws, they are undone.
   *
   * ```js
   * for await (const token of model.stream(prompt)) await self.commit(() => tokens.push(token));
   * ```
   *
   * A generator changes the state between its items like this:
   *
   * ```js
   * async *addAll(items) {
   *   for (const item of items) {
   *     await self.commit(() => self.state.items.push(item));
   *     yield `added ${item}`;
   *   }
   * },
   * ```
   *
   * In the running handler, and in work that this handler has started, `commit()` is also a commit point of
   * that handler, like `save()`. Other code waits until the running handler has ended. So if a method awaits
   * a callback with this call in it, wrap that callback in `AsyncResource.bind()`.
   *
   * @throws ExitError if the process ends first. The change may be stored then, or not
   */
  commit<T>(change: (() => T) & Synchronous<T>): Promise<T> {
    this.#entity.views?.refuseInSelect();
    // What an async function does after its first `await` could not be undone.
    if (types.isAsyncFunction(change))
      throw wrongOption(
        'change',
        'a synchronous function. Await first, and then commit the result',
        'an async function',
      );
    return this.#entity.access.commit(checkFunction('change', change));
  }

  /**
   * Returns a live view of a part of the state. If a method returns it, the caller's loop gets the current
   * value, and then the new one after each durable change. The loop resumes after moves, crashes and lost
   * connections: the method is then called again, and the loop fails if that call would change anything.
   * After `self.remove()`, it gets the initial state. A reader stores nothing, but activates the key, so the
   * setup runs.
   *
   * A loop skips values when it is slow, and when changes share a write. With more than 50 readers, a key
   * batches its updates: 1,000 readers get at most ten a second. An equal value, with its keys in the same
   * order, is not sent again.
   *
   * ```ts
   * import { entity, memory, startNode } from 'beamish';
   *
   * const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
   *   add: () => ++self.state.count,
   *   count: () => self.latest((state) => state.count),
   * }));
   *
   * const node = await startNode({ entities: [Counter], storage: memory() });
   * const counter = node.client(Counter('a'));
   * for await (const count of counter.count()) {
   *   console.log(count); // 0, 1, 2
   *   if (count === 2) break;
   *   await counter.add();
   * }
   * await node.stop();
   * ```
   *
   * @param select - returns plain data, and changes nothing. It may also read a feed, a presence, and a
   *   task's `status` and `error`. It runs for each reader after each change of the key's data, but not after
   *   a change of another variable. If it throws or breaks these rules, only that reader's loop ends with a
   *   `ReplyError`. So does a loop in a handler of this key that outlasts its caller's time
   * @throws OptionsError if `select` is no function, or is async
   */
  latest<T>(select: ((state: State) => T) & Synchronous<T>): AsyncIterableIterator<T> {
    const expected = 'a synchronous function, as in self.latest((state) => state.count)';
    if (typeof select !== 'function') throw wrongOption('select', expected, show(select));
    if (types.isAsyncFunction(select)) throw wrongOption('select', expected, 'an async function');
    return this.#entity.latest(select) as AsyncIterableIterator<T>;
  }

  /**
   * Returns the table with this name: sorted rows, for data that is too large for `state`. You cannot query a
   * table with SQL.
   *
   * ```ts
   * import { entity, memory, startNode } from 'beamish';
   *
   * const Shelf = entity('shelf', { state: {} }, (self) => {
   *   const stock = self.table<number>('stock');
   *   return {
   *     add: async (item: string) => stock.set(item, ((await stock.get(item)) ?? 0) + 1),
   *     page: (after?: string) => stock.list({ after, limit: 50 }),
   *   };
   * });
   *
   * const node = await startNode({ entities: [Shelf], storage: memory() });
   * await node.client(Shelf('a')).add('tea');
   * console.log(await node.client(Shelf('a')).page()); // [ { key: 'tea', value: 1 } ]
   * await node.stop();
   * ```
   *
   * With `sqlite()` and `postgres()`, the cost of a call does not depend on the number of rows. `files()`,
   * `copies()`, custom backends and wrappers keep the rows with the state, so a process loads them all.
   * `local()` is one of `sqlite()` and `files()`. A key can have 1,000 tables. A table counts from its first
   * `set` until `clear()`.
   *
   * To load many rows, set about a thousand in each call.
   *
   * @throws OptionsError if the entity has the option `merge`
   */
  table<Value = unknown, Key extends TableKey = string>(name: string): Table<Value, Key> {
    return this.#entity.table(name) as Table<Value, Key>;
  }

  /**
   * Defines a task: a durable workflow, which resumes after crashes, moves and deploys. Use it for workflows
   * and background jobs that last from seconds to months. It is unrelated to Elixir's `Task`. Call this in
   * the setup, and `start()` of the result in a handler.
   *
   * ```ts
   * import { entity, memory, startNode } from 'beamish';
   *
   * const Order = entity('order', { state: { isPaid: false, status: 'new' } }, (self) => {
   *   const fulfil = self.task('fulfil', async ({ step, update, until }) => {
   *     if (!(await until('payment', (order) => order.isPaid, { timeout: 86_400_000 }))) return;
   *     await step('ship', ({ idempotencyKey }) => idempotencyKey);
   *     update('shipped', (order) => (order.status = 'shipped'));
   *   });
   *   return { place: () => fulfil.start(), status: () => fulfil.status };
   * });
   *
   * const node = await startNode({ entities: [Order], storage: memory() });
   * await node.client(Order('42')).place();
   * console.log(await node.client(Order('42')).status()); // waiting
   * await node.stop();
   * ```
   *
   * A new process replays the body with the recorded results. So the body uses the entity only in `update`,
   * and awaits only `step`, `call`, `sleep` and `until`. Otherwise the task is stuck. Each replay repeats an
   * effect outside a step, such as `mailer.send(text)` without `await`. An outer variable or a kept reference
   * into the state can differ in a replay, so read a field of the state in an `update` instead. Retries and
   * restarts throw nothing into the body.
   *
   * When a run ends, its arguments and the results of its steps are deleted. The option `keepInput` keeps the
   * arguments of a failed run.
   *
   * The end of the body aborts its open steps. The run waits only for steps that the body began just before
   * it returned or whose promise it never used, and for all steps after a cancellation. An async helper that
   * fails before it is awaited causes no unhandled rejection, except before Bun 1.5.
   *
   * Background work begins in short time slices between ordinary calls, and goes on however many such calls
   * arrive. This covers steps, alarms, a task's `call()`, and messages from SQL and outboxes. Entities take
   * turns in these slices. The steps of a run for which a caller waits skip their entity's backlog.
   *
   * **Crash loops.** When a Node.js process dies, Beamish counts a crash against each unfinished step,
   * `call()`, alarm and send from SQL that began in the minute before. The count is cleared when that work
   * succeeds, or runs for a minute without a crash. The crash count decides how the work begins again:
   *
   * - Two crashes: of n such steps and alarms, √n begin together. The next group follows when they have
   *   succeeded, or after a minute.
   * - Three crashes: such steps and alarms begin one at a time.
   * - Four crashes: the step or alarm runs in isolation, so that a fifth crash does not count against other
   *   work. The isolated attempt begins when the node's other steps have succeeded or run for a minute. New
   *   steps and alarms of that node wait until the isolated attempt has done the same, for two minutes at
   *   most.
   * - Five crashes: the step or alarm is stuck until `beamish tasks retry`.
   *
   * The crash count has these limits:
   *
   * - The next process cannot tell a crash from another end without `node.stop()`, such as Ctrl+C, `kill -9`,
   *   `process.exit()` in a signal handler, or a lost machine. Graceful shutdowns add nothing.
   * - Work that ends the process after its first minute, or after it has returned, never becomes stuck. The
   *   crash loop goes on until you fix that code.
   * - Methods, setups and the timers of statecharts are not counted or held back, and nothing waits for an
   *   alarm whose crash count is zero. If such code ends the process during an isolated attempt, the isolated
   *   step or alarm becomes stuck.
   * - A move leaves the code of a step running on the old node. If the step has a crash already, the end of
   *   that node can count as one more, but never as the fifth. So a step that takes long to crash its node
   *   can end more than five nodes while restarted nodes take its key.
   * - An alarm that is overdue when a node gets its key starts with a crash count of one, and costs one more
   *   write, because it may have fired before.
   *
   * `beamish tasks` and the dashboard say which tasks wait for their turn, and show a stuck alarm as the task
   * `alarm:NAME`. `cancel` skips it, and a cron schedule goes on at its next time. A stuck alarm stays stuck
   * if you give it a new time. After a restart or move, it is listed again when that time comes or its key
   * starts.
   *
   * @param body - also gets the arguments of `start()` or `run()`. If it throws a `ReplyError`, the run has
   *   failed. Other errors make it stuck
   * @throws OptionsError if the name is taken, or an option is wrong
   */
  task<Args extends readonly unknown[] = [], Result = unknown>(
    name: string,
    body: (context: TaskContext<State>, ...args: Args) => Result,
    options?: TaskOptions,
  ): Task<Args, Awaited<Result>> {
    return this.#entity.task(name, body as never, options) as Task<Args, Awaited<Result>>;
  }

  /**
   * Returns the methods of another entity with `state`, to send it a message that must not be lost.
   *
   * ```js
   * self.state.balance -= amount;
   * self.outbox(Account(to)).deposit(amount);
   * ```
   *
   * The send is stored in one commit with the handler's changes, and repeated until the receiver has
   * committed it, once. It has the handler's context, and stays after `self.remove()`. Nobody gets the
   * method's result.
   *
   * A receiver with the option `merge` holds no receipts, so a send to it is stuck if its delivery is
   * interrupted for longer than `idempotencyTtl`. After a crash of the sender, that can hit up to 32 sends,
   * even some that had not left.
   *
   * Sends to one receiver arrive in order, one at a time, but an ordinary call can overtake them. A send to a
   * removed key creates that key again. A send to a busy receiver waits in line, and uses no retry for as
   * long as the receiver answers other calls. If the receiver has answered none since the first attempt, or
   * for two minutes, each timeout of 20 seconds uses a retry. So let a slow method start a task.
   *
   * A send is stuck if the receiver throws a `ReplyError`, or after ten retries. It then holds back the later
   * sends to that receiver, until `beamish tasks` retries or drops it. A process holds all its waiting sends
   * in memory. Each 1,000 receivers that do not answer delay the key's other sends once, by up to 20 seconds.
   *
   * In `beamish tasks`, `outbox:*` stands for the sends that are under way, and for failing receivers beyond
   * the first 20. That list and the metrics include the sends of a removed key only if they are stuck.
   *
   * @throws OptionsError if `to` is no entity, or this one has the option `merge`. The methods throw an
   *   `EncodeError` for an argument that is not plain data, and a `LimitError` while 10,000 sends to this
   *   receiver wait
   */
  outbox<T>(to: EntityAddress<T>): Sends<T> {
    this.#entity.refuseMerge('an outbox');
    return this.#entity.outbox.to(to) as Sends<T>;
  }

  /** An entity has either `state` or `onSave`. @throws OptionsError */
  override onSave(
    // No function fits this type, so the compiler refuses each call, and shows the text in its error.
    // biome-ignore lint/suspicious/noExplicitAny: helpers that take any `EntitySelf` must accept this class
    _read: 'The option state is stored without onSave. Remove one of the two' & (() => any),
  ): never {
    throw new OptionsError(
      'onSave',
      `onSave: ${this.#entity.fullKey} has the option state, which is stored without it. Remove one of the two`,
    );
  }
}
