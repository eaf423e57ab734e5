/** The WebSocket of a page. It reconnects with a backoff, and notices a connection that has become silent. */
import { CLOSE, decode, encode, type Failure, type ToPage } from './protocol.ts';

/** What a page needs of a WebSocket. The class of the package `ws` has it too. */
export interface WebSocketLike {
  /** Sends a text. */
  send(text: string): void;
  /** Closes the connection. */
  close(): void;
  /** Adds a listener for `message`, `close` or `error`. */
  // biome-ignore lint/suspicious/noExplicitAny: browsers and `ws` have different types of events
  addEventListener(type: any, listener: (event: any) => void): void;
}

/** Whether a page is connected. After `closed`, it does not try again by itself. */
export type LiveStatus = 'connecting' | 'open' | 'closed';

export interface SocketOwner {
  opened(): void;
  received(message: ToPage): void;
  /**
   * @param isClean - whether the server has not begun the calls that it has not answered
   * @param refusal - set if the server has refused the page
   */
  lost(isClean: boolean, refusal: Failure | undefined): void;
  status(status: LiveStatus): void;
}

const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 5_000;
/** A server that has not said hello after this time counts as lost. */
const HELLO_MS = 10_000;

/**
 * A pause that doubles with each failure. It is random, so that the pages of a lost node do not come
 * together.
 */
export const pauseMs = (failures: number): number =>
  Math.min(FIRST_PAUSE_MS * 2 ** failures, LONGEST_PAUSE_MS) * (0.5 + Math.random() / 2);

/** The parts of a browser's `window` that Node.js does not have. */
const page = globalThis as {
  readonly location?: { readonly href: string };
  readonly WebSocket?: new (url: string) => WebSocketLike;
  addEventListener?(type: string, listener: () => void): void;
  removeEventListener?(type: string, listener: () => void): void;
};

export class Socket {
  status: LiveStatus = 'closed';
  /** The longest message that the server takes. */
  messageBytes = 0;
  knowsOnce: boolean | undefined;
  readonly #urls: readonly string[];
  readonly #WebSocket: typeof page.WebSocket;
  readonly #owner: SocketOwner;
  #socket: WebSocketLike | undefined;
  #attempts = 0;
  #failures = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(urls: readonly string[], given: typeof page.WebSocket, owner: SocketOwner) {
    this.#urls = urls.map((url) => new URL(url, page.location?.href).href.replace(/^http/, 'ws'));
    this.#WebSocket = given ?? page.WebSocket;
    this.#owner = owner;
    if (this.#WebSocket === undefined)
      throw new TypeError(
        "connect: this platform has no WebSocket. Give the class of the package 'ws' as the option WebSocket",
      );
  }

  open(): void {
    if (this.status !== 'closed') return;
    page.addEventListener?.('online', this.#online);
    this.#setStatus('connecting');
    this.#connect();
  }

  close(): void {
    page.removeEventListener?.('online', this.#online);
    this.#drop();
    this.#setStatus('closed');
  }

  send(text: string): void {
    if (this.status === 'open') this.#socket!.send(text);
  }

  /** The network is back, so the pause ends. */
  readonly #online = (): void => {
    if (this.#socket === undefined) this.#connect();
  };

  #connect(): void {
    const socket = new this.#WebSocket!(this.#urls[this.#attempts++ % this.#urls.length]!);
    this.#socket = socket;
    let silentMs = HELLO_MS;
    this.#after(silentMs, () => this.#lost());
    socket.addEventListener('error', () => {});
    socket.addEventListener(
      'close',
      ({ code, reason }) => this.#socket === socket && this.#lost(code, reason),
    );
    socket.addEventListener('message', ({ data }) => {
      if (this.#socket !== socket) return;
      const message = decode(data) as ToPage;
      if (message[0] === 'hello') [, silentMs, this.messageBytes, this.knowsOnce] = message;
      this.#after(silentMs, () => this.#lost());
      if (message[0] === 'hello') this.#opened();
      else if (message[0] === 'tick') this.send(encode(message));
      else this.#owner.received(message);
    });
  }

  #opened(): void {
    this.#failures = 0;
    this.status = 'open';
    this.#owner.opened();
    this.#owner.status('open');
  }

  #lost(code?: number, message = ''): void {
    if (code === CLOSE.unauthorized) {
      this.close();
      this.#owner.lost(true, { code: 'unauthorized', message });
      return;
    }
    this.#drop();
    // Each address gets a try before the pause grows.
    this.#after(pauseMs(Math.floor(this.#failures++ / this.#urls.length)), () => this.#connect());
    const wasOpen = this.status === 'open';
    this.status = 'connecting';
    this.#owner.lost(
      code === CLOSE.leaving,
      code === CLOSE.tooMany ? { code: 'LimitError', message } : undefined,
    );
    if (wasOpen) this.#owner.status('connecting');
  }

  #drop(): void {
    const socket = this.#socket;
    this.#socket = undefined;
    clearTimeout(this.#timer);
    socket?.close();
  }

  #after(delayMs: number, run: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(run, delayMs);
  }

  #setStatus(status: LiveStatus): void {
    if (status === this.status) return;
    this.status = status;
    this.#owner.status(status);
  }
}
