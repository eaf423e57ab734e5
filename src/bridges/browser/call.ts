/**
 * One call of a page, and its stream if it has one.
 *
 * A call that may have run is sent again in three cases: its stream has opened and resumes, it waits for a
 * run (`web/runs.ts`), or it has an idempotency key. A repeat with a key tells its age, and the entity
 * refuses it if it may have forgotten the key. Only a stream that has opened and resumes goes on as another
 * user.
 */
import { type FeedProgress, Inbox, isIterated, iterable, OPENING_MS } from '../../core/inbox.ts';
import { LiveError } from './error.ts';
import type { Failure, FromPage, ToPage } from './protocol.ts';
import type { Phase, Queue, Queued } from './queue.ts';
import { blobsIn, copyOf, type Request, withoutBlobs } from './request.ts';
import { pauseMs, type Socket } from './socket.ts';

/** Options of the calls of a page. */
export interface LiveCallOptions {
  /**
   * How many milliseconds to wait for the answer, including the time to connect. A loop over a stream waits
   * for the connection and for its items without a limit, unless this is given. Without it, a backlog of
   * calls also waits for as long as it makes progress, and a call for as long as its task runs.
   * @default 15_000
   */
  readonly timeout?: number;
  /** Cancels the call or its stream when it is aborted: it throws the signal's reason. */
  readonly signal?: AbortSignal;
  /**
   * For an entity with `state`: the call commits at most once, and is repeated after a lost connection until
   * its `timeout`. The key also holds after a reload, and is scoped to the user. At most 1,000 characters.
   * The timeout may stand still while a laptop sleeps. If the entity has forgotten the key by then (see
   * `idempotencyTtl`), or has none after a day, the call fails with a `ConnectionError`, unless it already
   * waits for a run. A new call with that key could commit again. The repeat of a generator that has begun
   * fails with an `ExitError`. A feed that has opened resumes without the key, so its method runs again.
   */
  readonly idempotencyKey?: string | undefined;
  /**
   * For an entity with `state`: gives each call a new idempotency key, and a loop at least 20 s for its
   * stream to open. Without a key, a call that may have run is never sent again, until its stream has opened
   * as a feed, a latest value, a presence or a subscription. With a key, the call that opens such a stream is
   * repeated after a lost connection. If its method has already committed a change, the repeat fails with an
   * `ExitError`.
   *
   * Other actors refuse `retry`, so catch their `ConnectionError`, and call again if the method is safe to
   * repeat.
   *
   * A key expires a minute after the call's `timeout`, for example while a laptop sleeps. A call that may
   * have run then fails with a `ConnectionError`. @default false
   */
  readonly retry?: boolean | undefined;
}

/** What the calls of one `connect()` share. */
export interface Session {
  readonly socket: Socket;
  readonly queue: Queue;
  /** The calls that have not ended. */
  readonly calls: Map<number, Call>;
  /** The default of `timeout`. */
  readonly timeout: number | undefined;
  /** Why no call can be sent. */
  readonly mistake: Error | undefined;
  /** How often the user has changed, or `reconnect()` was called. */
  reconnects: number;
  /** Called when a call has ended. */
  ended(): void;
}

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

/** The longest timeout that a key may have. */
const LONGEST_REPEAT_MS = 86_400_000;
/**
 * An entity remembers a key of `retry` for two minutes beyond the timeout (`process/once.ts`). A repeat
 * leaves this much of the key's time for its way, and for clocks that differ.
 */
const MARGIN_MS = 60_000;

/**
 * `randomUUID` is missing on pages without HTTPS, and React Native has no `crypto` at all. The time keeps two
 * clients apart whose `Math.random` has the same seed.
 */
const newKey = (): string =>
  (
    globalThis.crypto?.getRandomValues?.(new Uint32Array(4)) ?? [Date.now(), Math.random(), Math.random()]
  ).join();

/** The server closes the connection after a call with any other idempotency key. */
const isKey = (key: unknown): boolean => typeof key === 'string' && key !== '' && key.length <= 1_000;

let lastId = 0;

export class Call implements Queued {
  readonly answer: Promise<unknown>;
  phase: Phase = 'unsent';
  readonly #id = ++lastId;
  readonly #session: Session;
  readonly #socket: Socket;
  readonly #options: LiveCallOptions;
  readonly #sinceMs = Date.now();
  readonly #timeoutMs: number;
  readonly #key: string | undefined;
  #request: Request;
  #isReadingBlobs = false;
  #resolve!: (value: unknown) => void;
  #reject!: (error: unknown) => void;
  #inbox: Inbox | undefined;
  /** The last item, if the stream is a list of users. The loop may change the copy that it gets. */
  #users: readonly unknown[] = [];
  #resumes = false;
  /** How far the items have come that have arrived. Undefined unless a stream goes on from there. */
  #progress: FeedProgress | undefined;
  #ticket: string | undefined;
  #missedBefore = 0;
  /** How many items were asked for and have not arrived. */
  #wanted = 0;
  #failures = 0;
  /** That of the session, when the call has ended. */
  #reconnects = 0;
  /** Whether an earlier attempt may have run. */
  #mayHaveRun = false;
  /** When the first such attempt was sent. Wall time, because timers stand still in a suspended machine. */
  #sentMs = 0;
  /** Whether each attempt went to a server that keeps the receipt of the app's own key for a day. */
  #lingers = false;
  /** Why the last attempt has failed, while the call waits for the next. */
  #setback: Failure | undefined;
  #limit: ReturnType<typeof setTimeout> | undefined;
  #pause: ReturnType<typeof setTimeout> | undefined;

  constructor(session: Session, request: Request, options: LiveCallOptions) {
    this.#session = session;
    this.#socket = session.socket;
    this.#options = options;
    this.#key = options.idempotencyKey ?? (options.retry ? newKey() : undefined);
    this.#timeoutMs = options.timeout ?? session.timeout ?? TIMEOUT_MS;
    this.answer = iterable(
      new Promise((resolve, reject) => {
        this.#resolve = resolve;
        this.#reject = reject;
      }),
    );
    this.#leaveAtReturn(this.answer as never);
    this.#request = request;
    session.calls.set(this.#id, this);
    this.#limitAnswer();
    options.signal?.addEventListener('abort', this.#aborted);
    let unsendable: Error | undefined;
    try {
      this.#request = copyOf(request);
    } catch (error) {
      unsendable = error as Error;
    }
    if (options.signal?.aborted) this.#aborted();
    else if (session.mistake) this.#refuse('OptionsError', session.mistake.message);
    else if (this.#key !== undefined && !isKey(this.#key))
      this.#refuse('OptionsError', 'idempotencyKey must be a string of 1 to 1,000 characters');
    else if (unsendable) this.#refuse('EncodeError', unsendable.message);
    else session.queue.add(this);
  }

  /** A loop that ends before its stream has opened cancels the call, which may not be sent yet. */
  #leaveAtReturn(answer: AsyncIterable<unknown>): void {
    const iterate = answer[Symbol.asyncIterator].bind(answer);
    answer[Symbol.asyncIterator] = () => {
      const items = iterate();
      return {
        ...items,
        return: (value) => {
          if (this.isAwaited) this.#leave();
          this.#resolve((async function* () {})());
          return items.return!(value);
        },
      };
    };
  }

  readonly #aborted = (): void => this.cancel(this.#options.signal!.reason);

  /** Whether the app waits for an answer, and not only for more items. */
  get isAwaited(): boolean {
    return this.#inbox === undefined;
  }

  /** Whether it waits for the result of a run. */
  get #hasRun(): boolean {
    return this.isAwaited && this.#ticket !== undefined;
  }

  /** Whether it has opened a stream that does not resume. */
  get isGenerator(): boolean {
    return !this.isAwaited && !this.#resumes;
  }

  send(round: number | undefined, isBacklog: boolean): boolean {
    if (this.#isReadingBlobs) return false;
    const isExplicit = this.#options.idempotencyKey !== undefined;
    const repeatMs = Math.min(this.#timeoutMs, LONGEST_REPEAT_MS);
    if (!this.#mayHaveRun) this.#sentMs = Date.now();
    this.#lingers = !!this.#socket.lingers && (this.#lingers || !this.#mayHaveRun);
    const ageMs = Math.max(0, Math.ceil(Date.now() - this.#sentMs));
    const isExpired = !isExplicit && ageMs > repeatMs + MARGIN_MS;
    // A resume runs the method again, which the receipt of its key would refuse.
    const key = this.isAwaited ? this.#key : undefined;
    // With the ticket of a run, the key only names that run.
    if (isExpired && key !== undefined && !this.#hasRun) return this.#failAsLost();
    const hasAge = this.#mayHaveRun && key !== undefined;
    const leftMs = Math.ceil(this.#sinceMs + this.#timeoutMs - Date.now());
    // These calls may wait beyond their timeout: see `#limitAnswer`.
    const mayWaitOn = !this.isAwaited || this.#isLoop || this.#hasRun || (isBacklog && !this.#hasLimit);
    const message: FromPage = [
      'call',
      this.#id,
      ...this.#request,
      this.#progress?.position,
      this.#ticket,
      key === undefined ? key : [key, isExplicit, repeatMs],
      {
        ...(round !== undefined && { round }),
        ...(this.#progress && { isResume: true }),
        ...(hasAge && { ageMs, lingers: this.#lingers }),
        ...(!mayWaitOn && leftMs > 0 && { leftMs }),
      },
    ];
    let frame: string | Uint8Array;
    try {
      frame = this.#socket.frameOf(message);
    } catch (error) {
      return this.#readBlobs(error as Error);
    }
    const { messageBytes } = this.#socket;
    const isLong = typeof frame === 'string' && 3 * frame.length > messageBytes;
    if ((isLong ? new TextEncoder().encode(frame as string) : frame).length > messageBytes)
      return this.#refuseAsLong();
    this.phase = 'sent';
    this.#setback = undefined;
    this.#socket.send(message, frame);
    if (this.#isEndless && this.#failures === 0) this.#limitAnswer();
    return true;
  }

  /** Returns like `send`. @param error - why the arguments cannot be sent as they are */
  #readBlobs(error: Error): boolean {
    const failed = ({ message }: Error): true => this.#refuse('EncodeError', message);
    const blobs = blobsIn(this.#request);
    if (blobs.length === 0) return failed(error);
    if (blobs.reduce((sum, { size }) => sum + size, 0) > this.#socket.messageBytes)
      return this.#refuseAsLong();
    this.#isReadingBlobs = true;
    withoutBlobs(this.#request, blobs)
      .then((request) => {
        this.#request = request;
        this.#isReadingBlobs = false;
        this.#session.queue.pump();
      })
      .catch(failed);
    return false;
  }

  received(message: ToPage): void {
    switch (message[0]) {
      case 'started':
        this.#ticket = message[2];
        this.#mayHaveRun = true;
        if (this.#options.timeout === undefined) clearTimeout(this.#limit);
        this.#session.queue.settled(this, true);
        break;
      case 'stream':
        this.#ticket = message[3] ?? this.#ticket;
        this.#opened(message[2], message[4]);
        this.#session.queue.settled(this, true);
        break;
      case 'item':
        this.#wanted -= 1;
        this.#failures = 0;
        this.#inbox!.item(message[2], this.#reached(message[3]));
        break;
      case 'users': {
        const left = message[2] && new Set(message[2]);
        this.#users = [...(left ? this.#users.filter((_, at) => !left.has(at)) : []), ...message[3]];
        this.received(['item', this.#id, [...this.#users], message[4]]);
        break;
      }
      case 'at':
        this.#ticket = message[3] ?? this.#ticket;
        this.#inbox!.moved(this.#reached(message[2])!);
        break;
      case 'result':
      case 'done':
        this.#forget(true);
        this.#resolve(message[2]);
        this.#inbox?.done(message[2]);
        break;
      case 'error':
        this.#failed(message[2]);
    }
  }

  #failed(failure: Failure): void {
    const { queue } = this.#session;
    const mayPass = ['moved', 'CallTimeoutError'].includes(failure.code) || 'retryAfterMs' in failure;
    const isPassing = failure.isPassing || (this.#isLoop && mayPass);
    const repeats = this.#resumes
      ? PASSING.includes(failure.code)
      : isPassing && (this.#mayRepeat || (this.#isLoop && failure.mayHaveRun === false));
    this.#mayHaveRun ||= failure.mayHaveRun ?? true;
    this.phase = 'unsent';
    if (queue.takesBack(this, failure)) {
      this.#setback = failure;
      queue.pump();
    } else if (repeats) {
      if (this.#key === undefined) this.#setback = failure;
      this.phase = 'paused';
      this.#pause = setTimeout(
        () => {
          this.phase = 'unsent';
          queue.add(this);
        },
        Math.max(pauseMs(this.#failures++), failure.retryAfterMs ?? 0),
      );
      queue.settled(this, true);
    } else this.#fail({ ...failure, isPassing: !!isPassing }, true);
  }

  /** The connection is lost: see `SocketOwner`. */
  lost(isClean: boolean, refusal: Failure | undefined): void {
    const resumes = this.#resumes;
    const isCut = this.phase === 'open' || (this.phase === 'sent' && !isClean);
    this.#mayHaveRun ||= isCut;
    if (refusal !== undefined && !(resumes && PASSING.includes(refusal.code))) this.#fail(refusal);
    else if (isCut && !resumes && !this.#mayRepeat) this.#failAsLost();
    else {
      clearTimeout(this.#pause);
      this.phase = 'unsent';
    }
  }

  /**
   * The next calls are those of another user. A stream that resumes drops what it has of the former one, and
   * all else fails. The app's own key promises one commit, but the server keeps the keys of users apart.
   */
  userChanged(isAutomatic: boolean): void {
    if (!this.#resumes || this.#options.idempotencyKey !== undefined) {
      this.#cancelForUser(isAutomatic);
      return;
    }
    const inbox = this.#inbox!;
    const { position, missed } = inbox.reader;
    this.#progress = undefined;
    inbox.restart();
    if (this.#isAtServer) this.#socket.send(['cancel', this.#id]);
    clearTimeout(this.#pause);
    this.#failures = 0;
    this.phase = 'unsent';
    if (isAutomatic) {
      this.#progress = { position, missed };
      inbox.moved(this.#progress);
    } else {
      this.#ticket = undefined;
      this.#users = [];
    }
  }

  /** What is left of a stream that has ended belongs to the user of that time. */
  #takesRest(): void {
    if (this.#inbox!.hasUnread && this.#reconnects !== this.#session.reconnects) this.#cancelForUser();
  }

  #cancelForUser(isAutomatic = false): void {
    const advice = isAutomatic
      ? 'If it is the same user, let authorize return a stable id: { id }'
      : 'Call again, if the new user wants it';
    const message = `${this.#what} was cancelled, because the client has reconnected as another user. ${advice}`;
    const mayHaveRun = this.#mayHaveRun || this.#isAtServer;
    this.cancel(new LiveError({ code: 'ConnectionError', message, mayHaveRun }));
  }

  #failAsLost(): true {
    const message = `the connection was lost during ${this.#what}`;
    this.#fail({ code: 'ConnectionError', message, isPassing: true });
    return true;
  }

  /** Whether a loop waits for the stream to open. */
  get #isLoop(): boolean {
    return this.isAwaited && isIterated(this.answer);
  }

  /** Whether it waits for a connection without a limit. */
  get #isEndless(): boolean {
    return this.#isLoop && this.#options.timeout === undefined;
  }

  /** Whether the app has set a timeout. */
  get #hasLimit(): boolean {
    return (this.#options.timeout ?? this.#session.timeout) !== undefined;
  }

  get #mayRepeat(): boolean {
    return this.phase === 'sent' && (this.#hasRun || this.#key !== undefined);
  }

  /** Ends the call or its stream with an error, and tells the server. */
  cancel(error: unknown): void {
    this.#leave();
    this.#reject(error);
    this.#inbox?.abort(error);
  }

  #opened(progress: FeedProgress | undefined, isTopic = false): void {
    this.phase = 'open';
    this.#mayHaveRun = true;
    const begins = this.#progress?.position === undefined;
    this.#resumes = progress !== undefined;
    this.#missedBefore = this.#progress ? this.#progress.missed + Number(isTopic) : 0;
    this.#reached(progress);
    if (this.#inbox === undefined) this.#makeInbox();
    else this.#socket.send(['more', this.#id, this.#wanted]);
    if (begins && progress !== undefined) this.#inbox!.moved(this.#progress!);
  }

  #makeInbox(): void {
    const { timeout, signal } = this.#options;
    const more = (count: number): void => {
      this.#wanted += count;
      if (this.phase === 'open') this.#socket.send(['more', this.#id, count]);
    };
    const waits = (isWaiting: boolean): void =>
      this.#limitTime(isWaiting ? timeout : undefined, 'had no item');
    this.#inbox = new Inbox({
      more,
      waits,
      signal,
      close: () => this.#leave(),
      takesRest: () => this.#takesRest(),
    });
    this.#limitTime(this.#timeoutMs, 'was not read');
    this.#resolve(this.#inbox.reader);
  }

  #reached(progress: FeedProgress | undefined): FeedProgress | undefined {
    this.#progress = progress && {
      position: progress.position,
      missed: this.#missedBefore + progress.missed,
    };
    return this.#progress;
  }

  #limitAnswer(): void {
    this.#limitTime(this.#timeoutMs, 'had no answer', () => {
      // A backlog that moves takes the time that it needs, unless the app has set a limit.
      const isPaced = !this.#hasLimit && this.#session.queue.hasMoved(this, TIMEOUT_MS);
      const isUnheard = this.#socket.isInDoubt || (this.phase === 'unsent' && !this.#setback);
      const isOpening = this.#isLoop && this.#key !== undefined && Date.now() - this.#sinceMs < OPENING_MS;
      const waitsOn = isPaced || isOpening || (this.#isEndless && isUnheard);
      if (waitsOn) this.#limitAnswer();
      return waitsOn;
    });
  }

  #limitTime(limitMs: number | undefined, what: string, waitsOn?: () => boolean): void {
    clearTimeout(this.#limit);
    if (limitMs === undefined || limitMs >= 2 ** 31) return;
    this.#limit = setTimeout(() => {
      if (waitsOn?.()) return;
      const { status, problem } = this.#socket;
      const why =
        status === 'open'
          ? this.#setback?.message
          : `there is no connection to the server${problem instanceof Error ? ` (${problem.message})` : ''}`;
      this.cancel(
        new LiveError({
          code: 'CallTimeoutError',
          message: `${this.#what} ${what} within ${limitMs} ms${why ? `: ${why}` : ''}`,
          mayHaveRun: this.#mayHaveRun || this.#isAtServer,
        }),
      );
    }, limitMs);
  }

  get #isAtServer(): boolean {
    return this.phase === 'sent' || this.phase === 'open';
  }

  get #what(): string {
    return `the call of ${this.#request[0].slice(0, 100)}.${this.#request[2].slice(0, 100)}`;
  }

  #refuseAsLong(): true {
    const why = `it is longer than ${this.#socket.messageBytes} bytes (limits.messageBytes). Send less at once`;
    return this.#refuse('LimitError', why);
  }

  #refuse(code: Failure['code'], why: string): true {
    this.#fail({ code, message: `${this.#what} failed: ${why}` });
    return true;
  }

  #fail(failure: Failure, isAnswered = false): void {
    const isPassing = this.isAwaited && !!failure.isPassing;
    const error = new LiveError({ ...failure, isPassing, mayHaveRun: this.#mayHaveRun });
    this.#forget(isAnswered);
    this.#reject(error);
    this.#inbox?.failed(error);
  }

  #leave(): void {
    if (this.#isAtServer) this.#socket.send(['cancel', this.#id]);
    this.#forget(false);
  }

  #forget(isAnswered: boolean): void {
    this.phase = 'ended';
    this.#reconnects = this.#session.reconnects;
    this.#session.calls.delete(this.#id);
    clearTimeout(this.#limit);
    clearTimeout(this.#pause);
    this.#options.signal?.removeEventListener('abort', this.#aborted);
    this.#session.queue.settled(this, isAnswered);
    this.#session.ended();
  }
}
