/** Topics: values for all subscribers on all nodes. A topic is a group, and each subscriber is a member. */
import { checkInteger, checkOptions, checkSignal, checkText, show, wrongOption } from '../checks.ts';
import type { Clock } from '../platform/clock.ts';
import { atom } from '../term/atom.ts';
import { copyAgain } from '../term/copy.ts';
import { Mailbox } from './mailbox.ts';
import type { Caller } from './pending-calls.ts';
import { Process } from './process.ts';
import { NORMAL } from './reasons.ts';
import { type Producer, runningStream } from './streams/producer.ts';
import { handling, RESUMES } from './streams/protocol.ts';
import { Selectable } from './streams/selection.ts';
import type { ProcessSystem } from './system.ts';
import { type Backlog, BUFFER_BYTES, isNotice, SLOT_BYTES, Waiting } from './topic-delivery.ts';

const WAKE = atom('wake');
const TOO_SLOW = 'its loop is too slow. Read faster, raise the option keep, or end it if nobody reads it';
const STOPPED = 'the node has stopped before its loop had read them';
const NODE_FULL =
  'the subscriptions of this node take too much memory. Read faster, or end those that nobody reads';

/** The name of a topic, with the type of its values. Made by `topic()`. */
export interface Topic<T = unknown> {
  /** Also the name of the group that has the subscribers. */
  readonly name: string;
  /** Never set. Holds the type. */
  readonly __answers?: (value: T) => T;
}

/** Options of `subscribe()`. */
export interface SubscribeOptions {
  /**
   * How many values, of any size, may wait for a slow loop. Then the oldest are dropped. All subscriptions of
   * a node together keep at most a quarter of its heap, and 512 MiB. Beyond that, the largest buffers are
   * cut.
   * @default as many as fit into 32 MiB, which is enough for a burst of 100,000 small values
   */
  readonly keep?: number;
  /** Ends the loop when it is aborted, without an error. */
  readonly signal?: AbortSignal;
}

/**
 * The values of a topic, from `subscribe()` on. Leaving the loop, or `using`, ends the subscription.
 *
 * If the method of an entity returns it, the caller's loop resumes after moves, crashes and lost connections:
 * the method is then called again. Values that are published meanwhile are lost, which `missed` shows.
 */
export interface Subscription<T> extends AsyncIterableIterator<T>, Disposable {
  /**
   * How many values were dropped, for example because the loop was too slow. It also grows by one when values
   * may have been lost: if a caller's loop resumes, and if this node loses its connection to another one,
   * unless that one has stopped. If the loop begins or goes on meanwhile, it grows when that node is back.
   * The count also works after `filter()` and `map()`, and on the stream that a caller or a browser reads.
   *
   * Values are also dropped if the publisher is 48 MiB ahead of a connection, so await `drained()`. While 32
   * MiB wait for a pool's blocked worker, the newest values are dropped. A node that stops drops the unread
   * values, because a drain does not wait for the loop.
   */
  readonly missed: number;
  /**
   * Returns a subscription with the values that pass a type guard. It takes the place of this one.
   * @throws OptionsError if `test` is no function
   */
  filter<S extends T>(test: (value: T) => value is S): Subscription<S>;
  /**
   * Returns a subscription with the values for which `test` gives a truthy value, as `filter` of a feed does.
   * @throws OptionsError if `test` is no function
   */
  filter(test: (value: T) => unknown): Subscription<T>;
  /**
   * Returns a subscription with what `change` makes of each value, as `map` of a feed does.
   * @throws OptionsError if `change` is no function
   */
  map<U>(change: (value: T) => U): Subscription<Awaited<U>>;
}

/**
 * Names a pub/sub topic. Any code can publish to it, and each subscriber on a connected node gets its own
 * copy of the value once. Nothing is stored: for events that must not be lost, use a feed.
 *
 * A value travels to a Beamish node once, and its subscribers there share the memory until each reads its
 * copy. So a new subscription can also get a value that was already on its way.
 *
 * A topic is the process group of the same name, so an Erlang process can join that group to subscribe.
 *
 * ```ts
 * import { startNode, topic } from 'beamish';
 *
 * const scores = topic<{ player: string; points: number }>('game/42');
 * const node = await startNode();
 * const subscription = node.subscribe(scores);
 * node.publish(scores, { player: 'Ada', points: 3 });
 * for await (const { player, points } of subscription) {
 *   console.log(player, points); // Ada 3
 *   break;
 * }
 * await node.stop();
 * ```
 *
 * @throws OptionsError if the name is empty
 */
export function topic<T = unknown>(name: string): Topic<T> {
  return Object.freeze({ name: checkText('name', name, 'the name of a topic') });
}

export function nameOfTopic(given: Pick<Topic, 'name'>): string {
  if (typeof given === 'object' && typeof given?.name === 'string') return given.name;
  throw wrongOption('topic', "the result of topic('name')", show(given));
}

export class Subscriber<T> extends Selectable<T> implements Subscription<T>, Backlog {
  readonly [RESUMES]: string;
  readonly clock: Clock;
  override readonly isTopic = true;
  missed = 0;
  #bytes = 0;
  readonly #name: string;
  readonly #keep: number | undefined;
  readonly #values = new Mailbox<Waiting>();
  /**
   * How many values the loop may take before the process has its next turn. So loops that publish to each
   * other cannot block the event loop.
   */
  #released = 0;
  readonly #process: Process;
  /** Set if a stream reads this subscription. */
  #stream: Producer | undefined;
  #toldMissed = 0;
  #isRead = false;
  /** Whether the loop may have started afresh since `missed` last grew: it is new, or has taken a value. */
  #hasGoneOn = true;

  constructor(system: ProcessSystem, caller: Caller, to: Topic<T>, options: SubscribeOptions = {}) {
    const { keep, signal } = checkOptions('', options, ['keep', 'signal']);
    if (keep !== undefined) checkInteger('keep', keep, 1, Number.MAX_SAFE_INTEGER);
    checkSignal('signal', signal);
    const name = nameOfTopic(to);
    // Throws if the node has no groups.
    void system.registry.groups;
    super();
    this[RESUMES] = caller instanceof Process && caller.behaviour?.key !== undefined ? caller.label : '';
    this.clock = system.clock;
    this.#name = name;
    this.#keep = keep;
    const release = (): void => {
      this.#released = this.#values.length;
      this.wake();
    };
    const process = system.start(handling('subscriber', release), []);
    this.#process = process;
    process.extra.intake = (message) => this.#receive(message);
    system.topics.backlogs.add(this);
    system.subscribe(process, name).catch((error) => system.fail(process, error));
    const forget = caller instanceof Process ? system.whenEnded(caller, () => this.close()) : undefined;
    system.whenEnded(process, () => {
      // The reader of a stream would take that for the end, and not resume. The caller ends soon, too.
      if (system.stopping && this.#stream !== undefined && forget !== undefined && !this.isOver) return;
      if (!this.isOver && this.#values.length > 0)
        this.#miss(this.#values.length, system.stopping && this.#isRead ? STOPPED : undefined);
      forget?.();
      this.close();
    });
    this.endWith(signal);
  }

  #receive(message: unknown): void {
    if (!isNotice(message)) this.#add(Waiting.of(message));
    else if (message.elements[1] !== 0)
      this.#miss(message.elements[1] as number, message.elements[2] as string | undefined);
    else if (this.#hasGoneOn) this.#miss(1, undefined);
    if (this.isStarved) this.#askForTurn();
  }

  #askForTurn(): void {
    if (this.#process.alive && !this.#process.mailbox?.length) this.#process.post(WAKE);
  }

  #add(waiting: Waiting): void {
    const { topics } = this.#process.system;
    this.#values.push(waiting);
    waiting.holders += 1;
    this.#bytes += SLOT_BYTES + waiting.bytes;
    topics.bytes += SLOT_BYTES + (waiting.holders === 1 ? waiting.bytes : 0);
    while (this.#isOverfull) {
      this.#shift();
      this.#miss(1, TOO_SLOW);
    }
    topics.limitMemory();
  }

  get #isOverfull(): boolean {
    const { length } = this.#values;
    return this.#keep === undefined ? this.#bytes > BUFFER_BYTES && length > 1 : length > this.#keep;
  }

  /** A loop that waits is about to take its only value. */
  get spareBytes(): number {
    return this.isStarved && this.#values.length === 1 ? 0 : this.#bytes;
  }

  trim(bytes: number): void {
    let count = 0;
    for (; this.spareBytes > bytes; count += 1) this.#shift();
    if (count === 0) return;
    this.#miss(count, NODE_FULL);
    this.#values.shrink();
  }

  #shift(): Waiting {
    const waiting = this.#values.shift();
    waiting.holders -= 1;
    this.#bytes -= SLOT_BYTES + waiting.bytes;
    this.#process.system.topics.bytes -= SLOT_BYTES + (waiting.holders === 0 ? waiting.bytes : 0);
    return waiting;
  }

  #miss(count: number, why: string | undefined): void {
    this.missed += count;
    this.#hasGoneOn = false;
    if (why === undefined) return;
    this.#process.system.logger.report(
      'TOPIC_VALUES_DROPPED',
      `a subscription of the topic ${this.#name} has missed values (${this.missed} so far): ${why}`,
      // Names often end with an id.
      { per: /^[a-z]*/i.exec(this.#name)![0] },
    );
  }

  override pull(): Promise<IteratorResult<T>> {
    this.#isRead = true;
    this.#stream ??= runningStream;
    return super.pull();
  }

  protected take(): IteratorResult<T> | undefined {
    if (this.#values.length > 0) {
      if (this.#released > 0) {
        this.#released -= 1;
        this.#hasGoneOn = true;
        const { value, holders } = this.#shift();
        return { value: (holders === 0 ? value : copyAgain(value)) as T };
      }
      this.#askForTurn();
      return undefined;
    }
    // No item will tell the stream's reader of this loss.
    if (this.missed > this.#toldMissed && this.#stream?.resumes === true) this.#stream.tellPosition();
    this.#toldMissed = this.missed;
    return undefined;
  }

  protected closed(): void {
    const { system } = this.#process;
    while (this.#values.length > 0) this.#shift();
    system.topics.backlogs.delete(this);
    system.end(this.#process, NORMAL, undefined);
  }
}
