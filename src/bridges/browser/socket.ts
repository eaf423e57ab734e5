/**
 * The connection of a page. It reconnects with a backoff, and gives up a connection that has become silent.
 * While the page is in the back/forward cache, it has no connection.
 */
import { type Dialer, OverlongCredentials, page, type WebSocketLike } from './dial.ts';
import {
  Assembler,
  type CallLimits,
  CLOSE,
  encode,
  type Failure,
  type FromPage,
  pack,
  type ToPage,
} from './protocol.ts';
import { Watchdog } from './watchdog.ts';

/** Whether a client is connected. After `closed`, it does not try again by itself. */
export type LiveStatus = 'connecting' | 'open' | 'closed';

export interface SocketOwner {
  /** @param user - stands for the user of the connection. @param mark - see `markOf` */
  opened(user: string, mark: string | undefined): void;
  received(message: ToPage): void;
  /** The page goes into the back/forward cache. */
  left(): void;
  /**
   * @param isClean - whether the server has not begun the calls that it has not answered
   * @param refusal - set if the server has refused the page
   */
  lost(isClean: boolean, refusal: Failure | undefined): void;
  status(status: LiveStatus): void;
  /** An attempt to connect has failed in the app's own code, or at a server that the client cannot use. */
  failed(error: unknown): void;
}

const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 5_000;
/** The idle pages of a server that has crashed come back within this time. */
const SPREAD_MS = 1_400;
/** An attempt has this time for the app's functions, and again until the server says hello. */
const HELLO_MS = 10_000;
/** A connection that has lasted this many seconds resets the backoff. So does a result or an item. */
const STEADY_BEATS = 5;

/** A pause that doubles with each failure. It is random, so that pages do not come together. */
export const pauseMs = (failures: number): number =>
  Math.min(FIRST_PAUSE_MS * 2 ** failures, LONGEST_PAUSE_MS) * (0.5 + Math.random() / 2);

export class Socket {
  status: LiveStatus = 'closed';
  /** The longest message that the server takes. */
  messageBytes = 0;
  limits: CallLimits = { callsPerUser: 0 };
  /** Whether the server keeps the receipt of the app's own idempotency key for at least a day. */
  lingers: boolean | undefined;
  /** Why the last attempt has failed, unless the network is to blame. */
  problem: unknown;
  readonly #dialer: Dialer;
  readonly #owner: SocketOwner;
  /** Stands for the current attempt and its connection. Undefined during a pause. */
  #attempt: object | undefined;
  #socket: WebSocketLike | undefined;
  #watchdog: Watchdog | undefined;
  #isBinary = false;
  #lastCall: number | undefined;
  #failures = 0;
  /** Whether the pause is long only to spread the pages of a server. */
  #isSpread = false;
  #hasSpread = false;
  #wasRefused = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(dialer: Dialer, owner: SocketOwner) {
    this.#dialer = dialer;
    this.#owner = owner;
  }

  /** Whether there is no connection, or no sign of life since a call. */
  get isInDoubt(): boolean {
    return this.#watchdog?.isInDoubt ?? true;
  }

  /** Somebody waits for a connection. */
  open(): void {
    if (this.#isSpread) this.#pause(pauseMs(0));
    if (this.status !== 'closed') return;
    this.#listen('addEventListener');
    this.#connect();
    this.status = 'connecting';
    this.#owner.status('connecting');
  }

  /** The owner is not told. */
  close(): void {
    this.#listen('removeEventListener');
    this.#drop();
    this.status = 'closed';
    this.#failures = 0;
    this.#wasRefused = false;
  }

  /** @throws TypeError if a value cannot be sent */
  frameOf(message: FromPage): string | Uint8Array {
    return this.#isBinary ? pack(message) : encode(message);
  }

  send(message: FromPage, frame = this.frameOf(message)): void {
    const watchdog = this.#watchdog;
    if (watchdog === undefined) return;
    watchdog.sentBytes += frame.length;
    if (message[0] === 'call') {
      this.#lastCall = message[1];
      watchdog.called();
    }
    this.#socket!.send(frame as string);
  }

  #listen(how: 'addEventListener' | 'removeEventListener'): void {
    for (const type of ['online', 'pageshow', 'visibilitychange']) page[how]?.(type, this.#woken);
    page.document?.[how]?.('visibilitychange', this.#woken);
    page[how]?.('pagehide', this.#left);
  }

  readonly #woken = ({ type }: { readonly type: string }): void => {
    if (type === 'visibilitychange' && page.document?.visibilityState === 'hidden') return;
    if (this.#attempt === undefined) this.#connect();
    else this.#watchdog?.probe();
  };

  /** A browser closes the connections of a page that it does not keep. */
  readonly #left = ({ persisted }: { readonly persisted?: boolean }): void => {
    if (persisted === false) return;
    this.#owner.left();
    this.#lost();
    this.#drop();
  };

  #connect(): void {
    this.#drop();
    const attempt = {};
    this.#attempt = attempt;
    const failed = (error: unknown): void => {
      if (this.#attempt !== attempt) return;
      this.problem = error;
      const isOverlong = error instanceof OverlongCredentials;
      if (isOverlong) {
        // The server would refuse them in this way, and a second try would not make them shorter.
        this.#wasRefused = true;
        this.#lost(CLOSE.unauthorized, error.message);
      } else this.#lost();
      // A console would print the minified name of the class.
      this.#owner.failed(isOverlong ? new TypeError(error.message) : error);
    };
    const open = (make: () => WebSocketLike): void => {
      if (this.#attempt === attempt) this.#attach(make());
    };
    const asked = this.#dialer.dial(open)?.catch(failed);
    const late = `connect: the function for the credentials or the address took over ${HELLO_MS} ms`;
    if (asked) this.#after(HELLO_MS, () => failed(new Error(late)));
  }

  #attach(socket: WebSocketLike): void {
    const assembler = new Assembler();
    const takesBinary = 'binaryType' in socket;
    if (takesBinary) socket.binaryType = 'arraybuffer';
    this.#socket = socket;
    this.problem = undefined;
    let silentMs = HELLO_MS;
    let heardMs = 0;
    this.#after(silentMs, () => this.#lost());
    socket.addEventListener('error', () => {});
    socket.addEventListener(
      'close',
      ({ code, reason }) => this.#socket === socket && this.#lost(code, reason),
    );
    socket.addEventListener('message', ({ data }) => {
      if (this.#socket !== socket) return;
      const message = assembler.add(data);
      if (message?.[0] === 'hello') {
        if (message[6] === undefined) return this.#refuseServer();
        [, silentMs, this.messageBytes, , this.limits, , , , this.lingers] = message;
      }
      // In a burst, a new timer for each frame would cost a browser more than the frame's decoding.
      if (Date.now() !== heardMs || message?.[0] === 'hello') this.#after(silentMs, () => this.#lost());
      heardMs = Date.now();
      this.#watchdog?.heard();
      if (message === undefined) return;
      if (message[0] === 'hello') this.#opened(takesBinary, message[6], message[7]);
      else if (message[0] === 'tick') this.send(message);
      else {
        if (message[0] === 'result' || message[0] === 'item') this.#failures = 0;
        if (message[0] === 'result' && message[1] === this.#lastCall) this.#watchdog!.sentBytes = 0;
        this.#owner.received(message);
      }
    });
  }

  /** The next attempt may reach another server. */
  #refuseServer(): void {
    this.problem = new Error('connect: the server speaks another protocol. Update Beamish on the server');
    this.#lost();
    this.#owner.failed(this.problem);
  }

  #opened(takesBinary: boolean, user: string, mark: string | undefined): void {
    this.#wasRefused = false;
    this.#isBinary = takesBinary;
    this.#watchdog ??= new Watchdog({
      // Stays the last listener, so that the app's own ones can still make calls.
      beat: () => {
        page.removeEventListener?.('pagehide', this.#left);
        page.addEventListener?.('pagehide', this.#left);
      },
      probe: () => this.send(['ping']),
      dead: () => {
        this.#lost();
        if (this.#isSpread) this.open();
      },
    });
    this.status = 'open';
    this.send(['hello', { binary: takesBinary }]);
    this.#owner.opened(user, mark);
    this.#owner.status('open');
  }

  #lost(code?: number, message = ''): void {
    const wasOpen = this.status === 'open';
    if (code === CLOSE.unauthorized) {
      // A token may have expired on its way, so fresh credentials get one more try.
      this.#wasRefused = this.#dialer.asks && !this.#wasRefused;
      if (!this.#wasRefused) {
        this.close();
        this.#owner.lost(true, { code: 'unauthorized', message });
        this.#owner.status('closed');
        return;
      }
    }
    if ((this.#watchdog?.beats ?? 0) >= STEADY_BEATS) {
      this.#failures = 0;
      this.#hasSpread = false;
    }
    this.#drop();
    // Each address gets a try before the pause grows.
    const backoffMs = pauseMs(Math.floor(this.#failures++ / this.#dialer.count));
    const isClean = code === CLOSE.leaving;
    // A server that drains spreads its pages itself.
    const spreads = wasOpen && !this.#hasSpread && !isClean;
    this.#pause(backoffMs + (spreads ? Math.random() * SPREAD_MS : 0));
    this.#isSpread = spreads;
    this.#hasSpread ||= spreads;
    this.status = 'connecting';
    this.#owner.lost(isClean, code === CLOSE.tooMany ? { code: 'LimitError', message } : undefined);
    if (wasOpen) this.#owner.status('connecting');
  }

  #pause(delayMs: number): void {
    this.#isSpread = false;
    this.#after(delayMs, () => this.#connect());
  }

  #drop(): void {
    const socket = this.#socket;
    this.#watchdog?.stop();
    this.#attempt = this.#socket = this.#watchdog = undefined;
    this.#isSpread = false;
    clearTimeout(this.#timer);
    socket?.close();
  }

  #after(delayMs: number, run: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(run, delayMs);
  }
}
