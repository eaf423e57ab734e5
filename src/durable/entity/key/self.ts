/**
 * The public members that `self` has in each entity. Each checks its arguments, and passes them on to the
 * state of the key (`SelfOwner`). The manual is generated from their docstrings.
 */
import { ActorSelf } from '../../../core/actor/actor-self.ts';
import type { ActorBehaviour } from '../../../core/actor/behaviour.ts';
import {
  checkDelay,
  checkOptions,
  isTimestamp,
  START_OF_1980_MS,
  show,
  wrongOption,
} from '../../../core/checks.ts';
import type { Process } from '../../../core/process/index.ts';
import { isDate } from '../../../core/term/built-ins.ts';
import type { AlarmTime } from './alarms.ts';
import { checkSchedule, type Schedule } from './cron.ts';
import type { AnyEntity, KeyQuery, OrderByOf, StateQuery, StateRow } from './definition.ts';
import type { Feed, FeedOptions, FeedState } from './feed-interface.ts';
import type { KeyAlarms } from './key-alarms.ts';
import type { Life, StateOwner } from './life.ts';
import { type Presence, type Viewing, Visitors } from './presence.ts';

/** What `self` needs from the state of its key. */
export interface SelfOwner extends Viewing {
  readonly life: Life;
  readonly owner: StateOwner;
  readonly alarms: KeyAlarms;
  feed<T>(savedOrName: never, options: FeedOptions | undefined): Feed<T>;
  onSave?(read: () => unknown): void;
  save(): Promise<void>;
  remove(): Promise<void>;
  alarm(name: string, at: AlarmTime | undefined): Promise<void>;
  /** For a kind whose process does not run `onStop` as a handler by itself. */
  runHandler?<T>(handler: () => T): T;
}

/**
 * The `self` of an entity. It has all that the `self` of an actor has, and also the key, the saved state and
 * the alarms.
 */
export class EntitySelf<State = unknown> extends ActorSelf {
  readonly #entity: SelfOwner;
  readonly #behaviour: ActorBehaviour;

  /** @internal */
  constructor(process: Process, behaviour: ActorBehaviour, entity: SelfOwner) {
    super(process, behaviour);
    this.#entity = entity;
    this.#behaviour = behaviour;
  }

  /** The key: `'42'` for `Room('42')`. Empty for a singleton. */
  get key(): string {
    return this.#entity.life.key;
  }

  /**
   * Sets the function that returns the state to keep. It is called by `save()`, before the process moves to
   * another node, and before it stops because it is idle or because its node stops. The next process of this
   * key gets the state as `saved`. Debugging tools, such as `beamish ps`, show it too, unless `onGetState` is
   * set.
   *
   * A move or stop writes the state only if it has changed since the last save, or since the setup. So a
   * value that the setup generates or changes, such as a random id, needs `self.save()`.
   */
  onSave(read: () => State): void {
    if (typeof read !== 'function')
      throw wrongOption('onSave', 'a function that returns the state', show(read));
    this.#entity.onSave!(read);
    this.#behaviour.hooks.onSave = read;
  }

  /**
   * Writes the state to the `storage`. Resolves when the state is written. Without `storage`, it does
   * nothing.
   *
   * An entity with `state` needs it only for a commit point in the middle of a handler: before a call that
   * reports a change, or to keep a change although the handler throws afterwards. A task's `call()` or an
   * outbox message that gets such an error becomes stuck, because the refusal has had an effect.
   *
   * @throws FencedError if another process of this key has replaced this one. This process then ends. With
   *   `state`, each failed write throws an `ExitError` and ends the process
   * @throws TypeError if the entity has neither `state` nor an `onSave()` whose function returns a value
   */
  save(): Promise<void> {
    return this.#entity.save();
  }

  /**
   * Returns the feed with this name: a numbered list of events that is stored with the state. A reader gets
   * each kept event once and in order, also across lost connections, moves and crashes. The entity needs the
   * option `state`.
   *
   * ```ts
   * import { entity, memory, startNode } from 'beamish';
   *
   * const Room = entity('room', { state: {} }, (self) => {
   *   const messages = self.feed<string>('messages', { keep: 100 });
   *   return { say: (text: string) => messages.push(text), messages: () => messages.since() };
   * });
   *
   * const node = await startNode({ entities: [Room], storage: memory() });
   * const room = node.client(Room('tea'));
   * await room.say('hello');
   * for await (const text of room.messages()) {
   *   console.log(text); // hello
   *   break;
   * }
   * await node.stop();
   * ```
   *
   * In the setup, it takes over what an `onSave` version has stored of the feed: the field of this name, or
   * the whole state if that was only `feed.state()`.
   *
   * @throws OptionsError if an option is wrong
   */
  feed<T>(name: string, options?: FeedOptions): Feed<T>;
  /**
   * Makes a feed for an entity with `onSave`, whose function must return `feed.state()` too.
   *
   * @param saved - what `state()` of this feed has returned for the last save
   * @throws OptionsError if `saved` or an option is wrong
   */
  feed<T>(saved?: FeedState<T>, options?: FeedOptions): Feed<T>;
  feed<T>(savedOrName?: FeedState<T> | string, options?: FeedOptions): Feed<T> {
    return this.#entity.feed(savedOrName as never, options);
  }

  /** Returns the keys of an entity that have a saved state, as `node.entityKeys()` does. */
  entityKeys<E extends AnyEntity>(entity: E, options?: KeyQuery<NoInfer<E>>): Promise<readonly string[]> {
    return this.#entity.owner.search.entityKeys(entity, options as never);
  }

  /** Returns stored states of an entity, as `node.entityStates()` does. A change shows when it is durable. */
  entityStates<E extends AnyEntity, Field extends OrderByOf<E> = never>(
    entity: E,
    options?: StateQuery<NoInfer<E>, Field>,
  ): Promise<readonly StateRow<E>[]> {
    return this.#entity.owner.search.entityStates(entity, options as never) as never;
  }

  /**
   * Tracks who is online. A method returns `enter(user)`, and the user is in the list as long as the
   * caller reads that stream. The list is not saved: after a move, the callers enter again by themselves.
   */
  presence<User>(): Presence<User> {
    return new Visitors(this.#entity.life.fullKey, this.#entity);
  }

  /**
   * Deletes the state, feeds, tables, alarms and tasks, and ends the process after the running handler. The
   * bodies of the tasks do not run, even after `cancel()`, and queued runs are dropped. But a run cannot drop
   * those of its own task: the removal throws then.
   *
   * With `state`, it takes effect when the handler commits. The handler fails if it has started a task
   * before, or if it then adds data, saves, commits, sets an alarm or starts a task. In other code, the
   * removal waits for the running handler. To reset a key instead, assign a new `self.state`, and `clear()`
   * its tables:
   *
   * ```js
   * reset(round) {
   *   self.state = { round };
   *   self.table('scores').clear();
   * },
   * ```
   *
   * Without `state`, a later save or alarm of the same handler creates the key again. Other code stores
   * nothing after the removal, and neither does `onStop`.
   *
   * Idempotency keys and their replies stay until they expire. A built-in backend then deletes them within
   * minutes, `files()` with many keys within a day, unless you wrap the backend. The rows of tables and paged
   * feeds may stay as long. The backends also retain:
   *
   * - `files()`: the key's name, for 30 days.
   * - `sqlite()`: its name and state in `file.db-wal`, for about a minute, or until a long reader ends.
   * - `copies()`: its name, in memory, for about an hour.
   * - `postgres()`: a hash of its name for a day, its dead rows until `VACUUM FULL`, and the write-ahead log.
   *
   * A read of a key without a state leaves the key's name in the backend until its process stops, or for a
   * day after a crash. `postgres()` keeps only a hash.
   */
  remove(): Promise<void> {
    return this.#entity.remove();
  }

  /**
   * Calls the `onAlarm` handler at the given time. If the process does not run then, it is started. An alarm
   * that was missed is handled as soon as a node can run the key. Resolves when the alarm is saved. With
   * `state`, a handler need not await it: the alarm is a part of its commit point.
   *
   * The new time replaces the old one of this name, even if that is overdue. Only the setup and the alarm's
   * own handler set the next alarm without cancelling the one that is due. The setup runs at each start, so
   * its `{ in }` never postpones a pending single alarm: the earlier time holds. It does replace a schedule.
   * The setup runs even for a read, so an alarm that it sets stores a mistyped key, and creates a removed key
   * again.
   *
   * If this method rejects, either time may hold. After downtime, an overdue alarm may fire before the first
   * call arrives. Alarms that are due together fire as fast as the storage backend can write, and calls go
   * first. An alarm waits behind the messages in the mailbox, so calls that keep crashing the process delay
   * it until they stop.
   *
   * A cron expression has five fields, or six with seconds first, in the syntax of
   * [Croner](https://github.com/Hexagon/croner). When the clocks go back, a time that occurs twice fires the
   * first time. When they go forward, the skipped times fire together, once, at the end of the gap. But a
   * schedule for every hour, such as `15 * * * *`, fires in both repeated hours, and makes up for no gap. To
   * keep another schedule evenly spaced, such as one for every two hours, omit `timeZone`.
   *
   * Without `storage`, an alarm is kept only when a dev server swaps the code, or when the process moves
   * because a node joins or drains, and no handler of the key outlasts the drain. A crash of the process or a
   * stop loses such alarms. Without `storage`, a process that has an alarm does not stop when it is idle.
   *
   * @param at - a date, milliseconds since 1970, or `{ in: 60_000 }` for the milliseconds from now. A time in
   *   the past and a negative `in` are due at once. For a `Temporal.Instant`, pass its `epochMilliseconds`.
   *   `{ cron: '0 3 * * *', timeZone: 'Europe/Berlin' }` repeats, by default in UTC. Setting the same
   *   schedule again changes nothing, and missed times fire once. Undefined removes the alarm.
   * @param name - any string. One key can have several alarms, each with its own name. A running key has
   *   all of them in memory, so keep very many times in a table
   * @throws OptionsError if `at` is not a valid time, or is in the wrong unit: a time in the 1970s other than
   *   0, unless the clock is there too; microseconds or nanoseconds; or a timestamp as `in`
   */
  async alarm(
    at:
      | Date
      | number
      | { readonly in: number }
      | { readonly cron: string; readonly timeZone?: string }
      | undefined,
    name = 'alarm',
  ): Promise<void> {
    await this.#entity.alarm(String(name), this.timeOf(at));
  }

  /** @internal */
  protected timeOf(at: Parameters<EntitySelf['alarm']>[0]): AlarmTime | undefined {
    if (at === undefined) return undefined;
    const { clock } = this.#entity.life;
    if (typeof at === 'object' && at !== null && Object.hasOwn(at, 'cron'))
      return checkSchedule(at as Schedule, clock.wallMs());
    if (typeof at === 'object' && at !== null && Object.hasOwn(at, 'in')) {
      const { in: ms } = checkOptions('at', at as { readonly in: number }, ['in']);
      // A negative delay is often the difference of two dates.
      const delayMs = typeof ms === 'number' && ms < 0 ? 0 : ms;
      return { delayEndsMs: clock.wallMs() + checkDelay('at.in', delayMs, clock, 'Write self.alarm(time)') };
    }
    if ((isDate(at) || typeof at === 'number') && Number.isFinite(Number(at)))
      return checkUnit(Number(at), clock.wallMs());
    throw wrongOption(
      'at',
      'a valid Date, milliseconds since 1970, { in: milliseconds }, { cron } or undefined',
      show(at),
    );
  }

  /**
   * Sends a message to this process after `ms` milliseconds, unless the process ends or moves to another node
   * before. For anything that must happen, use `alarm({ in: ms })`.
   * @returns a function that cancels the message. It returns false if the message was sent already
   */
  override sendAfter(ms: number, message: unknown): () => boolean {
    this.#entity.owner.usesTimer();
    return super.sendAfter(ms, message);
  }

  /**
   * Sets the handler of alarms. A handler that fails is retried forever, even if it has set the next alarm,
   * with exponential backoff from 1 second to 1 minute. It fails no waiting call, and `node.locate()` shows
   * it. With `state`, its changes are undone. With `onSave` and a `storage`, the key restarts from its last
   * save, which ends its streams.
   *
   * A key has one handler for all its alarms, so a second call in the setup throws. An alarm without a
   * handler fails.
   *
   * The command line, the dashboard and the metrics show failing alarms too. An alarm that cannot ring
   * because the setup crashes is not among them: the log has those crashes. With `storage`, each but the
   * first delays the alarm by a minute.
   *
   * @param handler - `attempt` counts from 1, and again from 1 on another node
   */
  onAlarm(handler: (name: string, details: { readonly attempt: number }) => unknown): void {
    this.#entity.alarms.onAlarm(handler);
  }

  /**
   * Adds a handler that runs before the process ends, as for an actor. With `onSave`, the state is saved
   * before it runs, so a change needs its own `await self.save()`.
   *
   * Besides exit reasons, it gets `'idle'`, `'moved'`, `'removed'` or `'shutdown'`; `'conflict'` or
   * `'fenced'` if another process has the key; `'partition'` if its node may no longer run it; and `'merge'`
   * if the key restarts to read another process's state. With `copies()`, keys restart so about 10 s after a
   * silent host is heard again.
   */
  override onStop(handler: (reason: unknown) => unknown): void {
    const entity = this.#entity;
    super.onStop(entity.runHandler ? (reason) => entity.runHandler!(() => handler(reason)) : handler);
  }
}

/** Refuses the time of an alarm that is not in milliseconds. The clock of a test may begin in 1970. */
function checkUnit(atMs: number, nowMs: number): number {
  const wrong = (why: string): Error => wrongOption('at', 'milliseconds since 1970', `${atMs}, which ${why}`);
  if (atMs > 0 && atMs < START_OF_1980_MS && nowMs >= START_OF_1980_MS) {
    const cures = [
      `For a delay, write self.alarm({ in: ${atMs} })`,
      'If it counts seconds since 1970, multiply it by 1000',
    ];
    // The present time in seconds looks like three weeks, but a delay is mostly whole minutes.
    if (isTimestamp(atMs * 1_000, nowMs) && atMs % 60_000 !== 0) cures.reverse();
    throw wrong(`is the time ${new Date(atMs).toJSON()}. ${cures.join('. ')}`);
  }
  if (isTimestamp(atMs / 1e3, nowMs)) throw wrong('counts microseconds. Divide it by 1000');
  if (isTimestamp(atMs / 1e6, nowMs)) throw wrong('counts nanoseconds. Divide it by 1000000');
  return atMs;
}
