/** Topics: values for all subscribers on all nodes. A topic is a group, and each subscriber is a member. */
import { checkInteger, checkOptions, checkSignal, checkText, show, wrongOption } from '../checks.ts';
import { Mailbox } from './mailbox.ts';
import type { Caller } from './pending-calls.ts';
import { Process } from './process.ts';
import { NORMAL } from './reasons.ts';
import { Follower } from './streams/follower.ts';
import { handling } from './streams/protocol.ts';
import type { ProcessSystem } from './system.ts';

/** The name of a topic, with the type of its values. Made by `topic()`. */
export interface Topic<T = unknown> {
  /** Also the name of the group that has the subscribers. */
  readonly name: string;
  /** Never set. Holds the type. */
  readonly __answers?: (value: T) => T;
}

/** Options of `subscribe()`. */
export interface SubscribeOptions {
  /** How many values may wait for a slow loop. Then the oldest are dropped. @default 1_000 */
  readonly keep?: number;
  /** Ends the loop when it is aborted, without an error. */
  readonly signal?: AbortSignal;
}

/** The values of a topic, from `subscribe()` on. Leaving the loop, or `using`, ends the subscription. */
export interface Subscription<T> extends AsyncIterableIterator<T>, Disposable {
  /** How many values were dropped, because the loop was too slow. */
  readonly missed: number;
}

/**
 * Names a topic. Any code can publish to it, and each subscriber on a connected node gets the value once.
 * Nothing is stored: for events that must not be lost, use a feed.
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

export class Subscriber<T> extends Follower<T> implements Subscription<T> {
  missed = 0;
  readonly #values = new Mailbox<T>();
  readonly #process: Process;

  constructor(system: ProcessSystem, caller: Caller, to: Topic<T>, options: SubscribeOptions = {}) {
    const { keep = 1_000, signal } = checkOptions('', options, ['keep', 'signal']);
    checkInteger('keep', keep, 1, Number.MAX_SAFE_INTEGER);
    checkSignal('signal', signal);
    const name = nameOfTopic(to);
    const { groups } = system.registry;
    super();
    const receive = (value: unknown): void => {
      this.#values.push(value as T);
      if (this.#values.length > keep) {
        this.#values.shift();
        this.missed += 1;
      }
      this.wake();
    };
    const process = system.start(handling('subscriber', receive), []);
    this.#process = process;
    groups.join(name, process.pid).catch((error) => system.fail(process, error));
    const forget = caller instanceof Process ? system.whenEnded(caller, () => this.close()) : undefined;
    system.whenEnded(process, () => {
      forget?.();
      this.close();
    });
    this.endWith(signal);
  }

  protected take(): IteratorResult<T> | undefined {
    return this.#values.length === 0 ? undefined : { value: this.#values.shift() };
  }

  protected closed(): void {
    this.#process.system.end(this.#process, NORMAL, undefined);
  }
}
