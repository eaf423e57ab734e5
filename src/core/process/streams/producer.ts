/** The side of a stream where its items come from. `index.ts` tells the protocol. */
import { ReplyError } from '../../errors.ts';
import type { FeedPosition } from '../../inbox.ts';
import type { TimerHandle } from '../../platform/clock.ts';
import { Pid } from '../../term/identifiers.ts';
import { toTerm } from '../../term/json.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { abortError } from '../cancel.ts';
import type { OpenStream, Process } from '../process.ts';
import {
  codedReply,
  describeThrown,
  isUnsendable,
  NORMAL,
  reasonAsText,
  reasonForBeam,
  replyErrorOf,
  SHUTDOWN,
  unsendableReason,
} from '../reasons.ts';
import { Down } from '../system-messages.ts';
import {
  AT,
  BROWSER,
  CHANGES,
  CODES,
  DONE,
  ERROR,
  FROM,
  handling,
  ITEM,
  MORE,
  PASS,
  POSITIONS,
  RESUMES,
  type Resumable,
  SHARE,
  type Shareable,
  SKIPPED,
  STOP,
  STREAM,
  TOPIC,
} from './protocol.ts';

/**
 * A producer ends if no reader has named itself after this many steps. Code that blocks the thread also keeps
 * the reader's message out, so it uses up only one step, however long it takes.
 */
const UNREAD_STEPS = 5;
const UNREAD_STEP_MS = 1_000;

/** Each origin of shared streams is named after the first producer that has read it. */
const sources = new WeakMap<object, Pid>();

/** The stream whose code runs now. After an `await`, it is unknown. */
export let runningStream: Producer | undefined;

export interface ProducerOptions {
  /** The process whose method has returned the stream. */
  readonly owner: Process;
  readonly source: AsyncIterable<unknown>;
  /** Aborts `callSignal`. */
  readonly controller: AbortController;
  /** Calls code of the stream with the context and the trace of its call. */
  readonly within: <T>(run: () => T) => T;
  /** Gets each error of the stream's code. Returns the reason for the reader, unless the owner ends. */
  readonly thrown: (error: unknown) => unknown;
  /** Whether a reader on this node gets copies, as one on another node does. */
  readonly copies?: boolean;
  /** Of an entity with `state`. Items are copied, and wait until the changes before them are durable. */
  readonly gate?: {
    copy(item: unknown): unknown;
    pass(send: () => void, drop: (reason: unknown) => void): void;
  };
}

export class Producer implements OpenStream {
  readonly owner: Process;
  readonly resumes: boolean;
  /** The answer to the call. */
  readonly handle: Tuple;
  readonly #options: ProducerOptions;
  readonly #items: AsyncIterator<unknown> & Partial<Resumable>;
  readonly #shared: Shareable | undefined;
  readonly #process: Process;
  #unread: TimerHandle;
  #reader: Pid | undefined;
  #isForBrowser = false;
  /** A reader on an Erlang node may not expect `at`, which would then stay in its mailbox. */
  #wantsPositions = false;
  #wantsCodes = false;
  /** The number of the last event that the reader may take from a relay. Set when the stream ends. */
  #until: number | undefined;
  /** How many items the reader has asked for and not got. */
  #wanted = 0;
  #wake: (() => void) | undefined;
  /** Set when no more items are taken. Resolves when the `finally` of the generator has run. */
  #closed: Promise<void> | undefined;
  /** The last message, while no reader has named itself. */
  #last: Tuple | undefined;

  /** @throws ExitError while the node stops */
  constructor(options: ProducerOptions) {
    const { owner, source } = options;
    const { system } = owner;
    this.#options = options;
    this.owner = owner;
    this.#items = options.within(() => iteratorOf(source));
    const { [RESUMES]: address, position, missed = 0 } = this.#items;
    this.resumes = address !== undefined;
    const process = system.start(
      handling('stream', (message) => this.#receive(message)),
      [],
    );
    this.#process = process;
    const shared = this.#items as Partial<Shareable>;
    if (shared.forRelay !== undefined && shared.isOver === false) this.#shared = shared as Shareable;
    this.handle = this.resumes
      ? tuple(STREAM, process.pid, address, position, missed, ...this.#offerSharing())
      : tuple(STREAM, process.pid);
    // A drain waits for processes that still owe an answer.
    if (!this.resumes) process.extra.deferredReplies = 1;
    this.#awaitReader(UNREAD_STEPS);
    system.whenEnded(process, () => {
      system.clock.clearTimeout(this.#unread);
      this.#close();
    });
    owner.extra.streams ??= new Set();
    owner.extra.streams.add(this);
  }

  #awaitReader(steps: number): void {
    const { system, extras } = this.#process;
    // A parent, such as a pool, either reads the stream or ends it.
    if (extras?.parent !== undefined) return;
    if (steps === 0) this.#exit(NORMAL);
    else this.#unread = system.clock.setTimeout(() => this.#awaitReader(steps - 1), UNREAD_STEP_MS);
  }

  /** Returns the last elements of the handle. */
  #offerSharing(): unknown[] {
    const shared = this.#shared;
    if (shared === undefined) return this.#items.isTopic ? [TOPIC] : [];
    const { origin, userId } = shared;
    shared.onClose = () => {
      this.#until ??= shared.newest;
      if (this.#closed === undefined && this.#wanted === 0) this.#end(DONE, undefined);
    };
    if (!sources.has(origin)) sources.set(origin, this.#process.pid);
    return userId === undefined ? [sources.get(origin)] : [sources.get(origin), userId];
  }

  /** Node.js makes the signal when it is first read, which most feeds never do. It takes a kilobyte. */
  get signal(): AbortSignal {
    return this.#options.controller.signal;
  }

  reads(iterator: object): boolean {
    return iterator === this.#items;
  }

  /** Begins to take items. A generator runs up to its first `await` or `yield` before this returns. */
  start(): void {
    void this.#options.within(() => this.#produce());
  }

  /** Tells the reader that it has come further without an item. */
  tellPosition(): void {
    const { pid, system } = this.#process;
    if (system.isBeam(this.#reader!) && !this.#wantsPositions) return;
    const message = tuple(AT, pid, this.#items.position, this.#items.missed);
    const send = (): void => void (this.#process.alive && this.#send(message));
    if (this.#options.gate === undefined || !this.#items.runsUserCode) send();
    else this.#options.gate.pass(send, ignore);
  }

  stop(reason: unknown): Promise<void> {
    if (this.#closed !== undefined) return this.#closed;
    if (!this.resumes) this.#finish(ERROR, reason);
    else if (this.#endsFor(reason)) this.#finish(DONE, undefined);
    else this.#exit(reason);
    return this.#close();
  }

  /** A reader that repeats its call would start a removed key again. */
  #endsFor(reason: unknown): boolean {
    const isRemoved = reason instanceof Tuple && reason.at(0) === SHUTDOWN && reason.at(1) === 'removed';
    return isRemoved ? !this.#items.outlivesRemoval : reason === NORMAL && this.#items[RESUMES] === '';
  }

  async #produce(): Promise<void> {
    const { gate } = this.#options;
    try {
      // The reader may still give a position.
      if (this.resumes) await this.#demand();
      while (this.#closed === undefined) {
        // It takes no item in advance, because the reader may get that one from a relay.
        if (this.#shared?.isOver === false && this.#wanted === 0) await this.#demand();
        const { done, value: made } = await this.#next();
        const value = gate === undefined ? made : gate.copy(made);
        if (done !== true && this.#wanted === 0) await this.#demand();
        if (this.#closed !== undefined) return;
        if (done === true) {
          this.#end(DONE, value);
          return;
        }
        this.#wanted -= 1;
        let hasRoom = true;
        const { position, missed = 0, runsUserCode } = this.#items;
        // A feed has only durable events.
        if (gate === undefined || (this.resumes && !runsUserCode))
          hasRoom = this.#sendItem(value, position, missed);
        else
          gate.pass(() => (hasRoom = this.#process.alive && this.#sendItem(value, position, missed)), ignore);
        if (!hasRoom) await this.#drained();
      }
    } catch (error) {
      const isOpen = this.#closed === undefined;
      const reason = this.#options.thrown(this.#items.runsUserCode ? this.#answerFor(error) : error);
      if (!isOpen || reason === undefined) return;
      this.#end(ERROR, reason);
    }
  }

  /** Any other error would end the actor, or make a browser repeat its call and meet the same item again. */
  #answerFor(error: unknown): ReplyError {
    if (error instanceof ReplyError) return error;
    this.#logFailure('has ended a stream', error);
    return new ReplyError('a function of filter() or map() has failed: the log of the server says why', {
      cause: error,
    });
  }

  /** Whether the item is skipped after this error of `filter` or `map`. Each reload would meet it again. */
  skipsAfter(error: unknown): boolean {
    if (!this.#isForBrowser || error instanceof ReplyError) return false;
    this.#logFailure('has failed, so a browser misses an item', error);
    return true;
  }

  #logFailure(what: string, error: unknown): void {
    const { system, label } = this.owner;
    const line = `a function of filter() or map() ${what} of ${label}: ${describeThrown(error)}`;
    system.logger.report('STREAM_CALLBACK_FAILED', line, {
      key: this.owner.fullKey,
      per: String(label).split('/', 1)[0],
      thrown: error,
    });
  }

  #end(what: typeof DONE, content: unknown): void {
    const { gate } = this.#options;
    this.#forget();
    if (gate === undefined) this.#finish(what, content);
    else
      gate.pass(
        () => this.#finish(what, content),
        // The error may never have been stored, so a reader that resumes asks the next process.
        (reason) => (this.resumes && what === ERROR ? this.#exit(reason) : this.#finish(ERROR, reason)),
      );
  }

  #next(): Promise<IteratorResult<unknown>> {
    const outer = runningStream;
    runningStream = this;
    try {
      return this.#items.next();
    } finally {
      runningStream = outer;
    }
  }

  /** Resolves when the reader wants an item, or the stream has ended. */
  #demand(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  async #drained(): Promise<void> {
    if (this.#closed !== undefined) return;
    await this.owner.system.sink.drained?.(this.#reader!.node, this.signal, undefined);
  }

  /** Returns false if the connection has too much unsent data. */
  #sendItem(item: unknown, position: FeedPosition | undefined, missed: number): boolean {
    const { pid, system } = this.#process;
    try {
      const value = this.owner.fromBeam !== undefined && system.isBeam(this.#reader!) ? toTerm(item) : item;
      if (!this.resumes) return this.#send(tuple(ITEM, pid, value));
      return this.#send(tuple(ITEM, pid, value, position, missed));
    } catch (error) {
      if (!isUnsendable(error)) throw error;
      if (this.#isForBrowser) this.#skip(item, error, tuple(SKIPPED, pid, position, missed));
      else this.#finish(ERROR, unsendableReason(error));
      return true;
    }
  }

  /** After an error, a browser would come back and meet the same item again. */
  #skip(item: unknown, error: Error, message: Tuple): void {
    const { system, label } = this.owner;
    const line = `browsers miss an item of ${label}, which cannot be sent to ${this.#reader!.node}: ${error.message}`;
    system.logger.report('MESSAGE_NOT_SERIALIZABLE', line, { key: this.owner.fullKey, per: 'item' });
    if (this.#items.takeBack === undefined) this.#send(message);
    else {
      this.#items.takeBack(item);
      this.#wanted += 1;
    }
  }

  #share(shared: Shareable): void {
    if (this.#closed !== undefined || this.owner.system.stopping) return;
    const source = shared.forRelay();
    const producer = new Producer({ ...this.#options, source, controller: new AbortController() });
    this.#send(tuple(SHARE, this.#process.pid, producer.handle));
    producer.start();
  }

  #send(message: Tuple): boolean {
    const { system } = this.#process;
    // The copy of a reason would lack its error.
    return this.#options.copies === true && message.elements[0] !== ERROR
      ? system.messages.sendCopy(this.#process, this.#reader!, message)
      : system.send(this.#reader!, message, this.#process);
  }

  #receive(message: unknown): void {
    if (message === STOP || message instanceof Down) {
      this.#exit(NORMAL);
      return;
    }
    const [what, first, count, kind] = message instanceof Tuple ? message.elements : [];
    if (kind === BROWSER) this.#isForBrowser = true;
    if (kind === POSITIONS) this.#wantsPositions = true;
    if (kind === CHANGES) this.#shared?.giveChanges?.();
    if (kind === CODES) this.#wantsCodes = true;
    if (what === MORE && first instanceof Pid && typeof count === 'number') this.#more(first, count);
    else if (what === PASS && this.#closed === undefined) this.#shared?.pass(first as number);
    else if (message === SHARE && this.#isForBrowser && this.#shared !== undefined) this.#share(this.#shared);
    else if (what === FROM && this.#reader !== undefined && this.#items.seek !== undefined) {
      this.#items.seek(first as FeedPosition);
      this.#send(tuple(AT, this.#process.pid, this.#items.position, this.#items.missed));
    }
  }

  #more(reader: Pid, count: number): void {
    if (this.#reader === undefined) {
      const { signals, clock } = this.#process.system;
      this.#reader = reader;
      clock.clearTimeout(this.#unread);
      this.#unread = undefined;
      signals.monitor(this.#process, reader);
      if (this.#last !== undefined) this.#sendLast(this.#last);
    }
    if (reader !== this.#reader || !(count > 0)) return;
    this.#wanted += count;
    this.#wake?.();
  }

  #finish(what: typeof DONE, content: unknown): void {
    const until = this.#isForBrowser && what === DONE ? (this.#until ?? this.#shared?.newest) : undefined;
    const last = tuple(what, this.#process.pid, content, ...(until === undefined ? [] : [until]));
    if (this.#reader === undefined) this.#last = last;
    else this.#sendLast(last);
  }

  #sendLast(last: Tuple): void {
    if (!this.#process.alive) return;
    try {
      const isError = last.elements[0] === ERROR && this.#process.system.isBeam(this.#reader!);
      this.#send(isError ? tuple(ERROR, this.#process.pid, this.#forBeam(last.elements[2])) : last);
    } catch (error) {
      if (!isUnsendable(error)) throw error;
      const [what, pid, content] = last.elements;
      this.#send(tuple(ERROR, pid, what === DONE ? unsendableReason(error) : reasonAsText(content)));
    }
    this.#exit(NORMAL);
  }

  #forBeam(reason: unknown): unknown {
    const convert = this.owner.fromBeam && toTerm;
    const error = this.#wantsCodes ? replyErrorOf(reason) : undefined;
    return error === undefined ? reasonForBeam(reason, convert) : codedReply(error, convert);
  }

  #exit(reason: unknown): void {
    this.#process.system.end(this.#process, reason, undefined);
  }

  /** The source has ended by itself. */
  #forget(): void {
    this.#closed = Promise.resolve();
    this.owner.extras!.streams!.delete(this);
  }

  /** Aborts `callSignal`, and then lets the generator return. */
  #close(): Promise<void> {
    if (this.#closed !== undefined) return this.#closed;
    this.#forget();
    const { controller, source, within, thrown } = this.#options;
    this.#wake?.();
    this.#closed = within(async () => {
      controller.abort(abortError());
      // A stream of Node.js would go on until its next chunk arrives.
      (source as { destroy?: () => void }).destroy?.();
      await this.#items.return?.();
    }).catch((error) => void thrown(error));
    return this.#closed;
  }
}

/** The own iterator of a web stream cancels it only after its next chunk has arrived. */
function iteratorOf(source: AsyncIterable<unknown>): AsyncIterator<unknown> {
  if (typeof (source as Partial<ReadableStream>).getReader !== 'function')
    return source[Symbol.asyncIterator]();
  const reader = (source as ReadableStream).getReader();
  return {
    next: () => reader.read() as Promise<IteratorResult<unknown>>,
    return: () => reader.cancel().then(() => ({ done: true, value: undefined })),
  };
}

function ignore(): void {}
