/** One call of a page, and its stream if it has one. */
import { type FeedProgress, Inbox, isIterated, iterable } from '../inbox.ts';
import { LiveError } from './error.ts';
import { encode, type Failure, type ToPage } from './protocol.ts';
import { pauseMs, type Socket } from './socket.ts';

/** Options of the calls of a page. */
export interface LiveCallOptions {
  /**
   * How many milliseconds to wait for the answer, including the time to connect. A loop over a stream waits
   * for the connection and for its items without a limit, unless this is given. @default 15_000
   */
  readonly timeout?: number;
  /** Cancels the call or its stream when it is aborted: it throws the signal's reason. */
  readonly signal?: AbortSignal;
  /**
   * For an entity with `state`: the call commits at most once, and is repeated after a lost connection until
   * its `timeout`. Each user has keys of their own. At most 1,000 characters.
   */
  readonly idempotencyKey?: string | undefined;
  /** Gives each call a new idempotency key. @default false */
  readonly retry?: boolean | undefined;
}

export type Request = readonly [actor: string, key: string, method: string, args: readonly unknown[]];

/** Longer than the cluster needs to replace a silent node. */
const TIMEOUT_MS = 15_000;
/** After these errors, repeating the call of a feed may help. */
const PASSING: readonly string[] = [
  'ExitError',
  'CallTimeoutError',
  'LimitError',
  'ConnectionError',
  'moved',
];

/** A server remembers a call of `retry` at most this long. */
const LONGEST_REPEAT_MS = 86_400_000;

let lastId = 0;

/** `randomUUID` is missing on pages without HTTPS. */
const newKey = (): string => crypto.getRandomValues(new Uint32Array(4)).join();

export class Call {
  readonly answer: Promise<unknown>;
  readonly #id = ++lastId;
  readonly #socket: Socket;
  readonly #calls: Map<number, Call>;
  readonly #request: Request;
  readonly #options: LiveCallOptions;
  readonly #key: string | undefined;
  readonly #sinceMs = Date.now();
  /** `unsent`: it waits for a connection. `sent`: it waits for the answer. `open`: items arrive. */
  #phase: 'unsent' | 'sent' | 'open' = 'unsent';
  #resolve!: (value: unknown) => void;
  #reject!: (error: unknown) => void;
  #inbox: Inbox | undefined;
  /** How far the items have come that have arrived. Undefined if the stream does not resume. */
  #progress: FeedProgress | undefined;
  #ticket: string | undefined;
  #missedBefore = 0;
  /** How many items were asked for and have not arrived. */
  #wanted = 0;
  #failures = 0;
  #wasSent = false;
  /** Whether an earlier attempt with the same key may have run. */
  #mayHaveRun = false;
  #limit: ReturnType<typeof setTimeout> | undefined;
  #pause: ReturnType<typeof setTimeout> | undefined;

  /** @param calls - has this call until it has ended */
  constructor(socket: Socket, calls: Map<number, Call>, request: Request, options: LiveCallOptions) {
    this.#socket = socket;
    this.#calls = calls;
    this.#options = options;
    this.#key = options.idempotencyKey ?? (options.retry ? newKey() : undefined);
    this.answer = iterable(
      new Promise((resolve, reject) => {
        this.#resolve = resolve;
        this.#reject = reject;
      }),
    );
    this.#request = request;
    calls.set(this.#id, this);
    this.#limitAnswer();
    options.signal?.addEventListener('abort', this.#aborted);
    if (options.signal?.aborted) this.#aborted();
    else this.send();
  }

  readonly #aborted = (): void => this.cancel(this.#options.signal!.reason);

  /** Sends the call, if it waits and there is a connection. */
  send(): void {
    if (this.#phase !== 'unsent' || this.#socket.status !== 'open') return;
    const key = this.#key;
    const { idempotencyKey, timeout = TIMEOUT_MS } = this.#options;
    const problem =
      key === undefined
        ? undefined
        : !this.#socket.knowsOnce
          ? 'the server does not know idempotencyKey and retry. Update it'
          : typeof key !== 'string' || key === '' || key.length > 1_000
            ? 'idempotencyKey must be a string of 1 to 1,000 characters'
            : undefined;
    if (problem !== undefined) {
      this.#fail({ code: 'OptionsError', message: `${this.#what} failed: ${problem}` });
      return;
    }
    const once =
      key === undefined
        ? key
        : ([key, idempotencyKey !== undefined, Math.min(timeout, LONGEST_REPEAT_MS)] as const);
    let text: string;
    try {
      text = encode(['call', this.#id, ...this.#request, this.#progress?.position, this.#ticket, once]);
    } catch (error) {
      this.#fail({ code: 'EncodeError', message: `${this.#what}: ${(error as Error).message}` });
      return;
    }
    const { messageBytes } = this.#socket;
    if (3 * text.length > messageBytes && new TextEncoder().encode(text).length > messageBytes) {
      const message = `${this.#what} is longer than ${messageBytes} bytes (limits.messageBytes). Send less at once`;
      this.#fail({ code: 'LimitError', message });
      return;
    }
    this.#phase = 'sent';
    this.#mayHaveRun = this.#wasSent && key !== undefined;
    this.#wasSent = true;
    this.#socket.send(text);
  }

  received(message: ToPage): void {
    switch (message[0]) {
      case 'stream':
        this.#ticket = message[3] ?? this.#ticket;
        this.#opened(message[2]);
        break;
      case 'item':
        this.#wanted -= 1;
        this.#failures = 0;
        this.#inbox!.item(message[2], this.#reached(message[3]));
        break;
      case 'at':
        this.#ticket = message[3] ?? this.#ticket;
        this.#inbox!.moved(this.#reached(message[2])!);
        break;
      case 'result':
      case 'done':
        this.#forget();
        this.#resolve(message[2]);
        this.#inbox?.done(message[2]);
        break;
      case 'error':
        if (this.#progress !== undefined && PASSING.includes(message[2].code)) this.#repeatSoon();
        else if (message[2].isPassing && this.#mayRepeat) this.#repeatSoon();
        else this.#fail(this.#mayHaveRun ? { ...message[2], mayHaveRun: true } : message[2]);
    }
  }

  /** The connection is lost: see `SocketOwner`. */
  lost(isClean: boolean, refusal: Failure | undefined): void {
    const resumes = this.#progress !== undefined;
    if (refusal !== undefined && !(resumes && PASSING.includes(refusal.code))) this.#fail(refusal);
    else if (resumes || this.#phase === 'unsent' || (isClean && this.#phase === 'sent'))
      this.#phase = 'unsent';
    else if (this.#mayRepeat) this.#phase = 'unsent';
    else this.#fail({ code: 'ConnectionError', message: `the connection was lost during ${this.#what}` });
  }

  get #mayRepeat(): boolean {
    return (
      this.#key !== undefined && this.#phase === 'sent' && Date.now() - this.#sinceMs < LONGEST_REPEAT_MS
    );
  }

  /** Ends the call or its stream with an error, and tells the server. */
  cancel(error: unknown): void {
    this.#leave();
    this.#reject(error);
    this.#inbox?.abort(error);
  }

  #opened(progress: FeedProgress | undefined): void {
    this.#phase = 'open';
    this.#missedBefore = this.#progress?.missed ?? 0;
    this.#reached(progress);
    if (this.#inbox !== undefined) {
      this.#socket.send(encode(['more', this.#id, this.#wanted]));
      return;
    }
    const { timeout, signal } = this.#options;
    const more = (count: number): void => {
      this.#wanted += count;
      if (this.#phase === 'open') this.#socket.send(encode(['more', this.#id, count]));
    };
    const waits = (isWaiting: boolean): void =>
      this.#limitTime(isWaiting ? timeout : undefined, 'had no item');
    this.#inbox = new Inbox({ more, waits, signal, close: () => this.#leave() });
    if (progress !== undefined) this.#inbox.moved(progress);
    this.#limitTime(timeout ?? TIMEOUT_MS, 'was not read');
    this.#resolve(this.#inbox.reader);
  }

  #reached(progress: FeedProgress | undefined): FeedProgress | undefined {
    this.#progress = progress && {
      position: progress.position,
      missed: this.#missedBefore + progress.missed,
    };
    return this.#progress;
  }

  #repeatSoon(): void {
    this.#phase = 'unsent';
    clearTimeout(this.#pause);
    this.#pause = setTimeout(() => this.send(), pauseMs(this.#failures++));
  }

  #limitAnswer(): void {
    const { timeout } = this.#options;
    this.#limitTime(timeout ?? TIMEOUT_MS, 'had no answer', () => {
      const waitsOn = timeout === undefined && this.#phase === 'unsent' && isIterated(this.answer);
      if (waitsOn) this.#limitAnswer();
      return waitsOn;
    });
  }

  #limitTime(limitMs: number | undefined, what: string, waitsOn?: () => boolean): void {
    clearTimeout(this.#limit);
    if (limitMs === undefined || limitMs >= 2 ** 31) return;
    this.#limit = setTimeout(() => {
      if (waitsOn?.()) return;
      const why = this.#socket.status === 'open' ? '' : ': there is no connection to the server';
      this.cancel(
        new LiveError({
          code: 'CallTimeoutError',
          message: `${this.#what} ${what} within ${limitMs} ms${why}`,
          mayHaveRun: this.#wasSent,
        }),
      );
    }, limitMs);
  }

  get #what(): string {
    return `the call of ${this.#request[0]}.${this.#request[2]}`;
  }

  #fail(failure: Failure): void {
    const error = new LiveError(this.#wasSent ? failure : { ...failure, mayHaveRun: false });
    this.#forget();
    this.#reject(error);
    this.#inbox?.failed(error);
  }

  #leave(): void {
    if (this.#calls.has(this.#id) && this.#phase !== 'unsent')
      this.#socket.send(encode(['cancel', this.#id]));
    this.#forget();
  }

  #forget(): void {
    this.#calls.delete(this.#id);
    clearTimeout(this.#limit);
    clearTimeout(this.#pause);
    this.#options.signal?.removeEventListener('abort', this.#aborted);
  }
}
