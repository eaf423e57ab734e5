/** The side of a stream where its items arrive. `index.ts` tells the protocol. */
import { CallTimeoutError, ExitError, MovedError, type ReplyError } from '../../errors.ts';
import type { FeedPosition, FeedProgress, Inbox } from '../../inbox.ts';
import { type CallContext, inContext } from '../../platform/call-context.ts';
import type { TimerHandle } from '../../platform/clock.ts';
import { backoffMs } from '../../platform/wait.ts';
import { Pid } from '../../term/identifiers.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { isMissingMethod } from '../call-errors.ts';
import { addressOf } from '../destination.ts';
import { RELAYS } from '../options.ts';
import type { Process } from '../process.ts';
import { describeReason, exitError, NOCONNECTION, NORMAL, replyErrorOf, SHUTDOWN } from '../reasons.ts';
import type { ProcessSystem } from '../system.ts';
import { Down } from '../system-messages.ts';
import { type Floor, numberOf } from './floor.ts';
import {
  AT,
  BROWSER,
  CHANGES,
  DONE,
  ERROR,
  FROM,
  handling,
  ITEM,
  isHandle,
  type ListChange,
  MORE,
  PASS,
  producerOf,
  SHARE,
  SKIPPED,
  STOP,
  TOPIC,
} from './protocol.ts';

/** The pauses before a call is repeated. */
const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 1_000;
/** With these reasons, the process of a key ends because another one takes its place. */
const MOVES: readonly unknown[] = ['moved', 'conflict', 'merge', 'fenced', 'partition'];

/** Gets what a producer sends. */
export type Sink = Pick<Inbox, 'item' | 'moved' | 'done' | 'failed'>;

/** What a link has if it reads for browsers. */
export interface ForBrowser {
  /** Undefined for a relay. */
  readonly floor?: Floor;
  /** The position at which the browser asks to resume. */
  readonly from?: FeedPosition | undefined;
  /** Takes the place of an item that cannot be sent to this node. */
  skipped(): void;
  /** Called when `source` or `isReady` may have changed. */
  changed?(): void;
  /** Gets the answer to `share`. */
  shared?(handle: Tuple): void;
  /**
   * Called before `done`, if the floor has accepted `progress`. The events up to this number came before the
   * end. If it returns false, it is called again soon.
   */
  ending?(until: number): boolean | undefined;
}

/** The call whose answer is the stream. */
export interface LinkedCall {
  /** The called process, for errors. */
  readonly target: string;
  readonly method: string | undefined;
  readonly args: readonly unknown[];
  readonly context: CallContext | undefined;
  /** Repeats the call, for a caller whose rights must be checked again. */
  readonly ask?: () => Promise<unknown>;
}

export class Link {
  /** How far the items have come that the sink has got. Undefined if the stream does not resume. */
  progress: FeedProgress | undefined;
  /** The same for all links that get the same items. Undefined if the items are this link's own. */
  source: Pid | undefined;
  /** If the shared items are lists of users: the id of the reader's own user. */
  userId: string | undefined;
  /** Whether the items are lost that come while the call is repeated. */
  isTopic = false;
  readonly #browser: ForBrowser | undefined;
  readonly #process: Process;
  readonly #call: LinkedCall;
  readonly #sink: Sink;
  readonly #address: string;
  /** Undefined for a trusted reader. */
  readonly #floor: Floor | undefined;
  /** Undefined while the call is repeated. */
  #producer: Pid | undefined;
  /** True until the floor has checked where the producer stands. No item is asked for meanwhile. */
  #isUnchecked = false;
  /** True until the producer has answered the last `from`. */
  #isSeeking = false;
  /** True after the last message of the producer. */
  #isEnding = false;
  /** Whether the producer has yet to learn of `pass`. */
  #hasPassed = false;
  /** Then it enters the list of the next producer too, also if the reader wants no item now. */
  #hasEntered = false;
  /** How many items were asked for and have not arrived. */
  #wanted = 0;
  /** What was missed with earlier producers. */
  #missedBefore = 0;
  /** The last list of users, if the producer may send changes of it. The loop may change the copy it gets. */
  #users: unknown[] | undefined;
  #failures = 0;
  #timer: TimerHandle;
  #unwatchHost: (() => void) | undefined;

  /** @throws ExitError while the node stops */
  constructor(system: ProcessSystem, handle: Tuple, call: LinkedCall, sink: Sink, browser?: ForBrowser) {
    const [, , address, position, missed] = handle.elements;
    const from = browser?.from;
    this.#browser = browser;
    this.#floor = browser?.floor;
    this.#call = call;
    this.#sink = sink;
    this.#address = typeof address === 'string' && call.method !== undefined ? address : '';
    const process = system.start(
      handling('stream reader', (message) => this.#receive(message)),
      [],
    );
    this.#process = process;
    if (address === undefined) process.extra.deferredReplies = 1;
    else
      this.progress = from === undefined ? this.#progressOf(position, missed) : { position: from, missed: 0 };
    system.whenEnded(process, (reason) => {
      system.clock.clearTimeout(this.#timer);
      this.#unwatchHost?.();
      if (reason !== NORMAL) sink.failed(this.#errorOf(reason));
    });
    this.#attach(handle, from);
  }

  get wanted(): number {
    return this.#wanted;
  }

  /** Whether the floor has accepted `progress`, and no message of the producer waits, such as its last. */
  get isReady(): boolean {
    return this.#producer !== undefined && !this.#isSeeking && !this.#isEnding && !this.hasMessages;
  }

  get hasMessages(): boolean {
    return Boolean(this.#process.mailbox?.length);
  }

  get isLost(): boolean {
    return this.#producer === undefined;
  }

  /** Asks for a stream that a relay can read. */
  share(): void {
    this.#send(SHARE);
  }

  /** Puts the reader's user into the list, without asking for an item. */
  enter(): void {
    this.#hasEntered = true;
    this.#send(tuple(PASS, 0));
  }

  /** Counts one more item as missed. */
  miss(): FeedProgress {
    this.#missedBefore += 1;
    this.progress = { position: this.progress!.position, missed: this.progress!.missed + 1 };
    return this.progress;
  }

  /** The reader has come to this position without this link, and has missed that many more items. */
  pass(to: FeedProgress, more = 0): void {
    const missed = this.progress!.missed + more;
    this.#missedBefore += more;
    this.#hasPassed = to.position !== undefined;
    // Most readers have missed nothing, and can keep the same object.
    this.progress = missed === to.missed ? to : { position: to.position, missed };
  }

  more(count: number): void {
    if (this.#hasPassed) this.#send(tuple(PASS, numberOf(this.progress!.position)));
    this.#hasPassed = false;
    this.#wanted += count;
    if (!this.#isUnchecked) this.#send(tuple(MORE, this.#process.pid, count));
  }

  /** The producer stops, because it monitors this process. */
  close(): void {
    this.#process.system.end(this.#process, NORMAL, undefined);
  }

  whenClosed(listener: () => void): void {
    this.#process.system.whenEnded(this.#process, listener);
  }

  #attach(handle: Tuple, from: FeedPosition | undefined): void {
    const { pid, system } = this.#process;
    const request = this.#floor === undefined ? from : this.#floor.request(handle.elements[3], from);
    if (this.#floor?.needsSecondCall === true) {
      system.send(producerOf(handle), STOP, this.#process);
      void this.#repeat();
      return;
    }
    this.#producer = producerOf(handle);
    this.#watch(this.#producer);
    const [, , address, , , source, userId] = handle.elements;
    this.source = source instanceof Pid ? source : undefined;
    this.isTopic = source === TOPIC;
    this.userId = userId as string | undefined;
    this.#hasPassed = false;
    this.#isSeeking = request !== undefined;
    const isForBrowser = this.#browser !== undefined && address !== undefined;
    this.#users = userId === undefined || isForBrowser ? undefined : [];
    const kind = isForBrowser ? [BROWSER] : this.#users ? [CHANGES] : [];
    this.#send(tuple(MORE, pid, 0, ...kind));
    if (this.#hasEntered && userId !== undefined) this.enter();
    if (request !== undefined) this.#send(tuple(FROM, request));
    this.#isUnchecked = this.#floor !== undefined && request !== undefined;
    if (!this.#isUnchecked) this.#askForWanted();
  }

  #watch(producer: Pid): void {
    const process = this.#process;
    const { signals, router, node } = process.system;
    const monitor = signals.monitor(process, producer);
    if (this.#address === '' || producer.node === node) return;
    this.#unwatchHost = router?.whenReplaced(addressOf(this.#address), producer.node, () => {
      if (!signals.demonitor(process, monitor)) return;
      // Its node may wake up.
      this.#send(STOP);
      process.post(new Down(monitor, producer, NOCONNECTION));
    });
  }

  #askForWanted(): void {
    if (this.#wanted > 0) this.#send(tuple(MORE, this.#process.pid, this.#wanted));
  }

  /** The producer has answered `from`. */
  #at(position: unknown, missed: unknown): void {
    if (this.#isUnchecked) {
      this.#isUnchecked = false;
      const correction = this.#floor!.correction(position, missed);
      if (correction !== undefined) this.#send(tuple(FROM, correction.from));
      this.#askForWanted();
      this.#missedBefore += correction?.missed ?? 0;
      if (correction !== undefined) return;
    }
    this.#isSeeking = false;
    this.progress = this.#progressOf(position, missed);
    this.#sink.moved(this.progress);
  }

  #send(message: unknown): void {
    const process = this.#process;
    if (this.#producer !== undefined && process.alive) process.system.send(this.#producer, message, process);
  }

  #receive(message: unknown): void {
    if (!(message instanceof Tuple)) {
      if (message instanceof Down && !this.#isEnding) this.#lost(message.reason);
    } else if (message.elements[1] === this.#producer) this.#handle(message.elements);
    if (this.#process.alive) this.#browser?.changed?.();
  }

  #handle(elements: readonly unknown[]): void {
    const what = elements[0];
    if (what === ITEM) {
      this.#wanted -= 1;
      this.#failures = 0;
      if (this.progress !== undefined) this.progress = this.#progressOf(elements[3], elements[4]);
      this.#sink.item(this.#users ? this.#usersAfter(elements[2] as never) : elements[2], this.progress);
    } else if (what === SKIPPED) {
      this.#wanted -= 1;
      this.progress = this.#progressOf(elements[2], elements[3]);
      this.#browser?.skipped();
    } else if (what === AT) this.#at(elements[2], elements[3]);
    else if (what === SHARE) this.#browser?.shared?.(elements[2] as Tuple);
    else if (what === DONE) this.#end(elements[2], elements[3]);
    else if (what === ERROR) this.#fail(this.#errorOf(elements[2]));
  }

  #usersAfter(item: unknown[] | ListChange<unknown>): unknown[] {
    if (Array.isArray(item)) this.#users = item;
    else {
      const left = new Set(item.left);
      if (left.size > 0) this.#users = this.#users!.filter((_, at) => !left.has(at));
      for (const user of item.came) this.#users!.push(user);
    }
    return this.#users!.slice();
  }

  #end(value: unknown, until: unknown): void {
    const process = this.#process;
    this.#isEnding = true;
    const waits = typeof until === 'number' && !this.#isSeeking && this.#browser?.ending?.(until) === false;
    if (!process.alive) return;
    if (waits) this.#timer = process.system.clock.setTimeout(() => this.#end(value, until), 1);
    else {
      this.close();
      this.#sink.done(value);
    }
  }

  #progressOf(position: unknown, missed: unknown): FeedProgress {
    return {
      position: typeof position === 'string' ? position : undefined,
      missed: this.#missedBefore + (typeof missed === 'number' ? missed : 0),
    };
  }

  #fail(error: unknown): void {
    this.close();
    this.#sink.failed(error);
  }

  #lost(reason: unknown): void {
    this.#producer = undefined;
    this.#unwatchHost?.();
    if (this.#address === '') this.#fail(this.#errorOf(reason));
    else this.#repeatSoon();
  }

  #repeatSoon(): void {
    this.#failures += 1;
    const pauseMs = backoffMs(this.#failures, FIRST_PAUSE_MS, LONGEST_PAUSE_MS);
    this.#timer = this.#process.system.clock.setTimeout(() => void this.#repeat(), pauseMs);
  }

  async #repeat(): Promise<void> {
    const process = this.#process;
    const { method, args, context, ask } = this.#call;
    const to = addressOf(this.#address);
    try {
      const handle = await (ask?.() ??
        inContext(context, () =>
          process.system.ask(process, to, method!, args, { ...RELAYS, isResume: true }),
        ));
      if (!process.alive) return;
      if (!isHandle(handle))
        throw new TypeError(`${this.#what} cannot go on: the method now returns a value`);
      this.#missedBefore = this.progress!.missed;
      this.#attach(handle, this.progress!.position);
      if (this.isTopic) this.#sink.moved(this.miss());
      this.#browser?.changed?.();
    } catch (error) {
      if (!process.alive) return;
      const mayPass =
        error instanceof CallTimeoutError || (error instanceof ExitError && !isMissingMethod(error.reason));
      if (mayPass) this.#repeatSoon();
      else this.#fail(error);
    }
  }

  get #what(): string {
    return describeStream(this.#call);
  }

  #errorOf(reason: unknown): ExitError | ReplyError | MovedError {
    const { target } = this.#call;
    if (reason instanceof Tuple && reason.at(0) === SHUTDOWN && MOVES.includes(reason.at(1)))
      return new MovedError(
        `${this.#what} has ended, because the key has moved to another process. Call it again`,
      );
    const why =
      reason === NOCONNECTION ? 'the connection to its node was lost' : 'it has failed or was stopped';
    const text = `${this.#what} has ended early: ${why} (${describeReason(reason)})`;
    return replyErrorOf(reason) ?? exitError(reason, target, text);
  }
}

export const describeStream = ({ method, target }: LinkedCall): string =>
  `the stream of ${method ?? 'a request'} from ${target}`;
