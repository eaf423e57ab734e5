/**
 * What users see of tasks. `index.ts` tells how they run. `definition.ts` and `body/context.ts` have the
 * defaults, and refuse each option that they do not list by name.
 */
import type { EntityAddress, TaskRun } from '../../../core/process/index.ts';
import type { Calls } from '../../storage/formats/messages.ts';

/**
 * Makes the compiler refuse a function whose result `T` is always a promise. It accepts all others, also
 * those that return a type parameter, `any`, `unknown` or a union.
 */
export type Synchronous<T, Hint = 'Await first, and then pass a function that returns no promise'> = {
  readonly [Key in KeysIfPromise<T>]: Hint;
};

/**
 * The keys that `Synchronous<T>` demands of a function. For a promise they are `any`, which makes an index
 * signature that no function satisfies. For other types there are none. The first test lets `any` and `never`
 * pass, which would count as promises.
 *
 * A plain conditional type for the parameter would refuse each caller whose `T` is a type parameter. As keys,
 * TypeScript takes such an undecided condition for its branches other than `any`, so it demands nothing.
 */
type KeysIfPromise<T> = [T] extends [null | undefined]
  ? never
  : [T] extends [PromiseLike<unknown>]
    ? // biome-ignore lint/suspicious/noExplicitAny: with `string`, generic callers would not compile
      any
    : never;

/** The retry policy and the timeout of a step. */
export interface RetryOptions {
  /** How often a failed attempt is repeated. @default 10 */
  readonly retries?: number | undefined;
  /** The milliseconds before the first retry. They double with each further one. @default 1_000 */
  readonly backoff?: number | undefined;
  /** The most milliseconds between two attempts. @default 60_000, or `backoff` if that is longer */
  readonly maxBackoff?: number | undefined;
  /**
   * After this many milliseconds, an attempt has failed, and its `signal` is aborted. A function that ignores
   * the signal can overlap the next attempt, and no scope waits for it. The same holds for an attempt that
   * goes on after its run has become stuck. Such an attempt could book a room after a compensation has
   * released that room, so let the service refuse an id that was released. @default Infinity
   */
  readonly timeout?: number | undefined;
  /**
   * What follows the last failed attempt: the task is `'stuck'`, or the step `'throw'`s a `StepFailedError`,
   * which the body may catch. A result that the storage backend refuses and a crash loop always make the task
   * stuck.
   * @default 'stuck'
   */
  readonly onExhausted?: 'stuck' | 'throw' | undefined;
}

/** The options of `self.task()`. Those of retries are the defaults of its steps. */
export interface TaskOptions extends RetryOptions {
  /**
   * What `start()` and `run()` do while a run has not ended:
   *
   * - `'skip'`: `start()` returns false, and `run()` throws a `ReplyError` with the code `TaskBusy`.
   * - `'queue'`: the runs begin in order. A process holds the waiting ones in memory. With 10,000 of them,
   *   the next start throws a `LimitError`.
   * - `'replace'`: the run is cancelled, and the new one begins when it has ended. A run that still waits for
   *   that counts as cancelled too. So a debounce never fires while new starts keep arriving. To limit that
   *   delay, keep the time of the first start in the state, and shorten the `sleep`.
   *
   * The default is like `'skip'`, but a `start()` throws `TaskBusy` too if the open run has other arguments
   * or is cancelled, except in the setup and in a cron alarm.
   */
  readonly overlap?: 'skip' | 'queue' | 'replace' | undefined;
  /**
   * How many ended runs stay for `runs()` and the tools, from 0 to 1,000. Put data that must last into the
   * entity's state.
   * @default 10
   */
  readonly keep?: number | undefined;
  /**
   * Whether the history keeps the arguments of a failed run, so that the tools can show them and `rerun` it.
   * With the option `context`, it also keeps the run's context, which no tool shows. Both stay until `keep`
   * later runs have ended, or until `self.remove()`. `keep` must not be 0. @default false
   */
  readonly keepInput?: boolean | undefined;
  /**
   * How many functions of `step()` this task may run at a time on each node, over all keys of the entity.
   * Further steps wait in the order of their arrival, and keys take turns. The wait uses no attempt, no
   * `timeout` and no process. This option is cheaper than a limiter: it sends no messages, and only a step
   * that has waited costs one more write. Set it if steps compute after they have awaited I/O: many can
   * resume together and block the event loop, and after 11 seconds the node loses its keys.
   *
   * A function holds its slot until it ends, even after its timeout. Calls, sleeps and pauses between retries
   * hold none. Nor does a step that waits for a limiter: with its permit, that step takes the next slot. A
   * compensation waits behind other jobs too. The wait for a slot or a limiter counts towards the `timeout`
   * of a scope, but a shield's `timeout` begins anew after that wait.
   *
   * Waiting steps lose their order in a move or a restart, and each host reads the names of all its waiting
   * keys from the storage once a minute. A limiter keeps the order, and needs no such reads, so use one if
   * very many jobs wait for hours.
   * @default no limit
   */
  readonly perNode?: number | undefined;
  /**
   * Whether a run keeps the context in which `start()` was called. Its steps, updates and calls then have it
   * on every node. Otherwise they have no context, so middleware may refuse their calls. A deploy that
   * changes this affects only new runs.
   *
   * The context is stored unencrypted until the run ends (but see `keepInput`), so keep tokens out of it. The
   * tools do not show it.
   * @default false
   */
  readonly context?: boolean | undefined;
}

declare const LIMITS: unique symbol;

/** One key of a `limiter()`, such as `Model('acme')`. */
export interface LimiterKey {
  /** Never set. The compiler tells limiters from other entities by it. */
  readonly [LIMITS]: true;
}

/** The options of a step. */
export interface StepOptions extends RetryOptions {
  /**
   * Each attempt first waits for a permit of this key of a `limiter()`, and holds it until its function ends.
   * The wait uses no attempt, no `timeout` and no process.
   */
  readonly limiter?: LimiterKey | undefined;
}

/** For a step that a deploy has added. */
export interface AddedOptions {
  /**
   * What a run does that has already passed this place: `'skip'` the step, whose result is then undefined, or
   * `'run'` it now. Without it, such a run is stuck. A skipped `until` returns false.
   *
   * While an old run waits at an added step, its parallel branches pause too, so add steps outside of them
   * where you can. A cancellation skips added steps that have not begun, and so does a scope that has already
   * thrown. After a rollback that removes the step, runs that skipped it continue, and runs that ran it
   * become stuck.
   *
   * Never use `'run'` to rename steps: an open run repeats their effects, and then becomes stuck.
   */
  readonly oldRuns?: 'skip' | 'run' | undefined;
}

/** The options of a scope. A scope that has begun keeps them, even if a deploy changes them. */
export interface ScopeOptions {
  /**
   * After this many milliseconds, the scope cancels what is open inside. In a shield, the time begins anew
   * when a restart, a move or a queue has delayed a step. In other scopes it keeps running.
   *
   * The error comes late while the receiver of a `call()` is down, a child is stuck, or the run is stuck for
   * another cause than a step of this scope without retries left. A step that began outside is not cancelled.
   * While a run is stuck, all its branches and shields pause, but their timeouts keep counting, and its
   * children keep running. Retry or cancel such a run.
   *
   * Prefer this option to a race with a `sleep`. After an outage, the `sleep` can win against a scope that
   * was due first, if that scope must still cancel the loser of its own race.
   * @default Infinity
   */
  readonly timeout?: number | undefined;
  /**
   * Whether the scope is safe from `cancel()` and from the scopes around it, which then wait for its end. Use
   * this for cleanup, and to keep steps together:
   *
   * ```js
   * const transfer = async () => {
   *   await step('debit', debit);
   *   await step('credit', credit);
   * };
   * await scope('transfer', transfer, { shield: true });
   * ```
   *
   * After the shield has ended, the next wait outside of it throws the cancellation. So a shield must not
   * wait for the cleanup of a parallel branch: move that wait out of the shield, or give its `until` a
   * `timeout`. A loop of only shields never ends, so give it a step or a `sleep` outside of them.
   *
   * After the error of a step, or the body's own `ReplyError`, a shield first waits for the other steps and
   * calls of the run. The tools show that wait as `(other steps)`. If one of those steps uses up its retries,
   * it throws or makes the run stuck, as its `onExhausted` says. A branch that takes 10,000 steps in a row
   * meanwhile makes the run stuck too. The shield does not wait for the next attempt of a step with
   * `retries: Infinity`. If other waits were open at the error, all later shields wait too, so put a step
   * that runs until it is aborted into a scope that ends earlier.
   *
   * After any other error of the body, the shield does not wait, and another branch can act after the
   * cleanup. So put a `Promise.all` into a scope.
   * @default false
   */
  readonly shield?: boolean | undefined;
}

/** What the function of a step gets. */
export interface StepContext {
  /** Counts from 1. An attempt that a crash or a deploy has interrupted is repeated with the same number. */
  readonly attempt: number;
  /**
   * Is aborted by `cancel()`, at the `timeout`, and when the step's scope or run ends. A drain or a rebalance
   * waits for the step. When the drain time is over, and in a `stop()` without a drain, the step gets one
   * more second before the abort. If a cancelled step was interrupted, it is repeated with a signal that is
   * already aborted.
   */
  readonly signal: AbortSignal;
  /**
   * The same in each attempt, and another for each step and run. A rerun keeps it if the step's outcome is
   * unknown. It has under 50 ASCII characters. It depends only on the run, the step's name, and how often the
   * run has used that name.
   *
   * A step has only one key, so give each request its own step:
   *
   * ```js
   * await step('pay seller', ({ idempotencyKey }) => bank.pay(seller, 90, idempotencyKey));
   * await step('pay courier', ({ idempotencyKey }) => bank.pay(courier, 10, idempotencyKey));
   * ```
   *
   * To change your own tables once, insert the key into a unique column in the same transaction. That works
   * with `pg`, Kysely and Drizzle alike. A retry or a deploy can resume a stuck step weeks later, so let your
   * own services remember the key for that long.
   *
   * Beamish derives the id of a run, message or alarm from its arguments and its cause. That cause can be a
   * message from an outbox or from SQL, a parent's `call()`, an `update` or an alarm. So if such work is
   * repeated after the restore of a backup, its steps get the same idempotency keys, also after an alarm with
   * a delay such as `{ in: HOUR }`. Parallel branches may then reach their steps in another order, so give
   * these steps different names.
   */
  readonly idempotencyKey: string;
}

/**
 * What the body of a task gets. Each call is recorded under its name, and a repeated name is numbered. A new
 * process runs the body again, and gets the recorded results.
 */
export interface TaskContext<State> {
  /**
   * Runs a function with side effects at least once, when all earlier changes are durable. It runs
   * concurrently with the handlers, and may read `self.state`. To report progress, it calls
   * `await self.commit(() => …)`; such changes stay if the attempt fails.
   *
   * Only plain data is stored as its result. An instance of a class is not plain data, and neither is an
   * object that contains one, such as a `Decimal`. The result objects of `pg`, Kysely, Drizzle and `fetch`
   * can be such instances. Of such a result, the own fields that are plain data are stored, such as `rows`,
   * but of those that begin with `_` only `_id`. So `rows` is missing if a column becomes an instance of a
   * class, as an `interval` of `pg` does. Return only what you need:
   *
   * ```js
   * const id = await step('find customer', async () => (await db.query(sql, [email])).rows[0].id);
   * ```
   *
   * A step with such an instance as its result is done, but a use of anything except the stored fields makes
   * the run stuck. Only `typeof`, `===` and `if` go unnoticed: they see an object that equals no other. If
   * that use is inside a later step, the step's function runs up to it, and runs again on each newly started
   * node.
   *
   * To free such a run, let its code read only the stored fields. Or let the step return plain data, and
   * repeat it with `beamish tasks retry --force`. The run then stays stuck until a repeat succeeds, even if
   * it is cancelled, unless you cancel it with `--force`.
   *
   * A `Response` with a status of 400 or more is a failed attempt, even inside an array. If the storage
   * backend refuses a result twice in a row, for example for its size, the attempt has failed.
   *
   * If a step has failed and the body returns without having awaited it, the run is stuck. If the error does
   * not matter, write `step(…).catch(() => {})`, with `onExhausted: 'throw'`. The run still waits for that
   * step.
   *
   * @throws ReplyError if the function throws one, with its `name`, `code` and `data`, but never its
   *   subclass. Other errors are retried, and reach the body only through `onExhausted`
   * @throws TaskCancelledError after `cancel()`
   */
  step<T>(
    name: string,
    run: (context: StepContext) => T | PromiseLike<T>,
    options?: StepOptions & { readonly oldRuns?: 'run' | undefined },
  ): Promise<T>;
  /** The result is undefined in a run that skips the step. */
  step<T>(
    name: string,
    run: (context: StepContext) => T | PromiseLike<T>,
    options: StepOptions & AddedOptions,
  ): Promise<T | undefined>;
  /**
   * Returns the methods of an entity with `state`. The call of one is a step, which commits once there. If
   * the method returns `task.run()`, that run is a *child*: the step ends with its outcome, and needs no
   * process meanwhile.
   *
   * ```js
   * const notes = await Promise.all(topics.map((topic) => call('research', Researcher(topic)).research()));
   * ```
   *
   * `cancel()` cancels the children, and waits for their ends. `self.remove()` cancels them too. The end of
   * the body cancels the children that have lost a race. A child that catches its cancellation and returns
   * still counts as cancelled for the parent that has cancelled it. If the child throws another `ReplyError`
   * instead, the parent gets that error. A child that finishes without getting the cancellation gives its
   * result.
   *
   * A child that is stuck keeps its parent waiting. A parent checks that its children still exist after an
   * hour, and then at least daily. The parent is stuck if a child is gone, or cannot deliver its result. A
   * call is stuck if its run would be queued behind one that waits for it, or if its method has called
   * `self.save()` and then thrown, even a `ReplyError`. A run does not end before it knows whether its calls
   * have committed.
   *
   * A call that gives up with `onExhausted: 'throw'` first asks its receiver. If the call has committed after
   * all, it returns the result. So an `instanceof StepFailedError` means that the method has not committed,
   * or that its child is cancelled. The error of a child is a `ReplyError`, and its method has committed. If
   * the method starts no child, a refund is therefore safe:
   *
   * ```js
   * try {
   *   await call('deposit', Account(to), { retries: 3, onExhausted: 'throw' }).deposit(amount);
   * } catch (error) {
   *   await scope('undo', () => call('refund', Account(from)).deposit(amount), { shield: true });
   *   throw error;
   * }
   * ```
   *
   * A run makes up to 1,000 calls at a time, fewer while messages wait for its key, and further ones wait.
   * A child that has started does not count.
   * A replay that calls another key than the recorded one is stuck.
   *
   * When the body ends, the run waits for the children that it has never awaited, and is stuck if one of them
   * fails and the body catches nothing. A child that has given up throws the code `StepFailedError`.
   *
   * If the children are keys of the task's own entity, give the body a return type, as in
   * `async ({ call }): Promise<number> => …`.
   *
   * A deploy can turn a step into a call of the same name, or the reverse. A run in which it has begun but
   * not ended becomes stuck.
   *
   * `beamish tasks` and the dashboard show which child a parent waits for.
   *
   * A parent replays its steps whenever a child ends after its `idleTimeout`, so raise that for many slow
   * children, or divide them among several parents. Two unrelated runs that call each other's task with
   * `overlap: 'queue'` deadlock undetected. Let one parent make both calls, or put the calls into a scope
   * with a `timeout` of several minutes.
   *
   * @param options - `timeout` limits one attempt to reach the method, 20 s by default, and never a child.
   *   While the receiver is busy with other calls, the attempt goes on waiting, unless the call has its own
   *   `timeout` and `onExhausted: 'throw'`. A receiver that answers no call counts as hung, and each timeout
   *   then uses a retry, as for `self.outbox()`
   * @throws ReplyError if the method or the child throws one. For a child that was cancelled or removed, its
   *   code is `TaskCancelledError`. Other failures are retried, also refusals by `aroundCall`
   * @throws TaskCancelledError after `cancel()`
   */
  call<T>(
    name: string,
    to: EntityAddress<T>,
    options?: RetryOptions & { readonly oldRuns?: 'run' | undefined },
  ): Calls<T>;
  /** The result is undefined in a run that skips the call. */
  call<T>(name: string, to: EntityAddress<T>, options: RetryOptions & AddedOptions): Calls<T, undefined>;
  /**
   * Runs a synchronous function once, as a handler, and returns a copy of its result. The body reads and
   * changes the entity only here. Use it for the time and for random numbers, too. The function may also push
   * to feeds, cast, set alarms, start other tasks, or call `self.remove()`.
   *
   * If the function puts objects of the body into the state, the state gets copies. A replay skips the
   * function, so the function must not assign to the body's variables.
   *
   * @throws ReplyError if the function throws one. Its changes are undone
   */
  update<T>(
    name: string,
    change: ((state: State) => T) & Synchronous<T>,
    options?: { readonly oldRuns?: 'run' | undefined },
  ): T;
  /** The result is undefined in a run that skips the update. */
  update<T>(
    name: string,
    change: ((state: State) => T) & Synchronous<T>,
    options: AddedOptions,
  ): T | undefined;
  /**
   * Waits for this many milliseconds. It needs no process meanwhile. A negative time counts as 0, and a
   * timestamp makes the run stuck. To wait until a fixed time, store what is left:
   * `await sleep('end', update('left', (state) => state.endsAt - Date.now()))`.
   *
   * @throws TaskCancelledError after `cancel()`
   */
  sleep(name: string, ms: number, options?: AddedOptions): Promise<void>;
  /**
   * Waits until a condition on the state holds, and needs no process meanwhile. The condition is checked at
   * once and at each commit point. Passing time causes no check, so use `timeout` instead of `Date.now()`.
   * Resolves with false after `timeout` milliseconds, and in a run that skips it.
   *
   * @throws TaskCancelledError after `cancel()`
   */
  until<T>(
    name: string,
    condition: ((state: State) => T) & Synchronous<T>,
    options?: AddedOptions & { readonly timeout?: number | undefined },
  ): Promise<boolean>;
  /**
   * Runs a part of the body, and returns its result. Each step, call, wait and scope that begins in the async
   * context of `run` belongs to the scope. When `run` returns, throws or times out, the scope cancels what is
   * still open inside, and awaits that. After a return, steps that were never awaited finish first, such as
   * `void step(…)` and `step(…).catch(…)`.
   *
   * ```js
   * await scope('book', () => Promise.all([step('room', bookRoom), step('car', bookCar)]), { timeout: HOUR });
   * ```
   *
   * The loser of a race is not cancelled if the winner had ended before the race began, so do not race a step
   * that has already ended. A step of an async function that nobody awaits, as in `forEach(async …)`, can
   * look like a loser, and is then cancelled. Outside of a scope, a loser is retried until the body ends, and
   * can make the run stuck.
   *
   * A scope throws its timeout or a cancellation from outside even if `run` has swallowed it, unless `run`
   * then throws a `ReplyError` or a `StepFailedError`. If no wait was cancelled, the scope returns its
   * result, however late.
   *
   * Any unexpected error that leaves `run` makes the task stuck, and cancels nothing. That includes an error
   * whose `cause` is a cancellation, so rethrow a cancellation unchanged. Until you deploy a fix, even
   * `cancel()` cannot make the run compensate.
   *
   * A cancelled step that succeeds anyway counts as done, and so does a cancelled `call()` that the receiver
   * has committed. If the receiver cannot tell the outcome of that call, the run is stuck. A cancelled step
   * that waits for a retry, a limiter or a slot of `perNode` makes no further attempt, unless a crash or a
   * deploy has interrupted its last attempt. Such a step runs once more, with an aborted `signal`, and the
   * scope waits for that, even at a paused limiter. If the body ends while scopes are open, the run cancels
   * all steps outside of shields, and waits for them.
   *
   * If a promise was created outside the scope, await it before the scope begins. The scope cannot wait for a
   * branch that awaits such a promise. After the scope's end, that branch's updates still run, but its steps
   * throw, even in a shield, so its cleanup is skipped.
   *
   * A shared `p-queue` starts each job in the async context of the previous job, so a step can join the wrong
   * scope. Give each scope its own queue, or use a limiter.
   *
   * The result is not stored, and need not be plain data. Step names get no prefix, and a scope may have the
   * name of a step.
   *
   * @throws ReplyError with the code `ScopeTimeout`, and the name in `data.scope`
   * @throws TaskCancelledError after `cancel()`, or if a scope around this one is cancelled
   */
  scope<T>(name: string, run: () => T | PromiseLike<T>, options?: ScopeOptions): Promise<T>;
}

/** A run that has ended. Times are milliseconds since 1970. */
export interface PastRun {
  /** The idempotency keys of its steps begin with it, except those that a rerun has kept. */
  readonly id: string;
  /** An uncaught cancellation is a failure. */
  readonly status: 'done' | 'failed';
  /** When it began, which may be after a time in the queue. */
  readonly startedAt: number;
  /** When its body returned or threw. */
  readonly endedAt: number;
  /** Why it has failed. */
  readonly error: string | undefined;
  /** The last 50, in the order in which they began. Updates, waits and scopes have no attempts. */
  readonly steps: readonly {
    readonly name: string;
    readonly startedAt: number;
    readonly endedAt: number;
    readonly attempts: number;
  }[];
}

/** A task of one key, from `self.task()`. Its changes belong to the commit point of the running handler. */
export interface Task<Args extends readonly unknown[] = [], Result = unknown> {
  /**
   * Begins or queues a run, as the option `overlap` says. Returns false if it skips the run. To let the new
   * run wait instead, use `overlap: 'queue'`.
   *
   * A cancelled run cannot start its successor: `start()` returns false in its own code, and in all messages
   * and runs that it causes within its key. Those runs can start the task again once a later run of it has
   * ended without being cancelled. An alarm or another key can always start the task.
   *
   * @throws ReplyError with the code `TaskBusy` if the task has no `overlap`, and its open run has other
   *   arguments or is cancelled. Where no caller waits, it is an ordinary error: a stored message or an alarm
   *   is retried, and an `update` makes its run stuck
   * @throws EncodeError if an argument is not plain data
   */
  start(...args: Args): boolean;
  /**
   * As `start()`, for a method whose caller wants the result. The method must return this value, which is not
   * a promise. An `aroundCall` must return the value, too. The key answers other calls meanwhile.
   *
   * ```js
   * return { write: (topics) => write.run(topics) };
   * ```
   *
   * The caller gets the result of the body, or its `ReplyError`. A cancellation is a `ReplyError` with the
   * code `TaskCancelledError`. If the task becomes stuck, the call fails with an `ExitError`, and the run
   * stays.
   *
   * Once the run has started, the wait outlasts moves and crashes, and never runs the method again. A caller
   * that leaves cancels nothing. A repetition with the same `idempotencyKey` waits for the same run, and the
   * key ages from its end. Without a key, the result stays for ten minutes.
   *
   * ```js
   * const report = node.client(Report('q3'), { idempotencyKey: 'tea report', timeout: 60_000 });
   * const text = await report.write('tea').catch(() => report.write('tea')); // one run, two waits
   * ```
   *
   * While a caller waits, the run keeps beginning steps in a drain. It moves between two steps, when no other
   * step of its shard runs. So the drain's end can abort a step if the shard has several such runs, or if
   * there is no other node. For work that outlasts a drain, use `start()`, and let callers ask for the result
   * later.
   *
   * In a drain or a rebalance, a child keeps beginning steps for a minute after its `call()`. A run with
   * parallel branches keeps beginning steps until its caller has waited for ten seconds. Such a run then
   * pauses until its key has moved, so add the drain time to a call's `timeout`.
   *
   * An open stream or a deferred reply of the key also keeps its runs going in a drain, but a feed or
   * `self.latest()` does not. So a step that follows another key's task through a feed or the outbox can wait
   * until the drain's end aborts it, and a deferred reply that waits in this way can time out. Wait for that
   * task with `call()` instead.
   *
   * If the body calls `self.remove()` while steps, children or scopes are open, the call fails as cancelled.
   *
   * @throws TypeError outside of a method. A change after an `await` of this value fails the method too
   */
  run(...args: Args): TaskRun<Result>;
  /**
   * Resolves with the last ended runs, the oldest first: see the option `keep`. They have no arguments or
   * results.
   *
   * To remove a job a week after its end, even if it has failed, set an alarm when you start its task `send`,
   * and handle the alarm like this:
   *
   * ```js
   * self.onAlarm(async () => {
   *   const hasEnded = send.status === 'done' || send.status === 'failed';
   *   const leftMs = hasEnded ? (await send.runs()).at(-1).endedAt + WEEK - Date.now() : WEEK;
   *   await (leftMs > 0 ? self.alarm({ in: leftMs }) : self.remove());
   * });
   * ```
   */
  runs(): Promise<PastRun[]>;
  /**
   * Aborts the `signal` of the running steps, and lets them and all shields end. Then the waits of the body
   * throw a `TaskCancelledError`. The open scopes stay cancelled, and later steps outside of them run.
   * Returns false if there is no run, or it was cancelled before. Queued runs go on, but one that waits to
   * replace it does not.
   *
   * An uncaught cancellation ends the run as `'failed'`. If the last step succeeds and no wait is left to
   * throw, the run is `'done'`. A `sleep` that the body awaits together with that step, as in `Promise.all`,
   * still throws.
   *
   * Outside of scopes, the cancellation throws only once. So a `catch` must rethrow the error, or test for
   * the code `TaskCancelledError` and return. `Promise.any` wraps the error in an `AggregateError`. If
   * stopping is an ordinary outcome, wait for a state field with `until` instead of cancelling.
   */
  cancel(): boolean;
  /**
   * - `idle`: it was never started.
   * - `running`: a step runs, or is about to.
   * - `waiting`: for a time, a condition, a retry, a limiter, or a slot of `perNode`.
   * - `stuck`: it resumes after `beamish tasks retry`, or with new code.
   * - `done`: the body has returned.
   * - `failed`: the body has thrown a `ReplyError`, a `TaskCancelledError` or a `StepFailedError`.
   */
  readonly status: 'idle' | 'running' | 'waiting' | 'stuck' | 'done' | 'failed';
  /** Why it is stuck, or has failed. */
  readonly error: string | undefined;
}
