/** Opens one WebSocket, with the address and the credentials that the app gives at that moment. */

/** What the client needs of a WebSocket. The class of the package `ws` has it too. */
export interface WebSocketLike {
  /** The form in which binary frames arrive. Without it, bytes travel as text. */
  binaryType?: string;
  /** Sends a string. With `binaryType`, it must also take a `Uint8Array`. */
  send(text: string): void;
  /** Closes the connection. */
  close(): void;
  /** Adds a listener for `message`, `close` or `error`. */
  // biome-ignore lint/suspicious/noExplicitAny: browsers and `ws` have different types of events
  addEventListener(type: any, listener: (event: any) => void): void;
}

type WebSocketClass = new (url: string, protocols?: string[]) => WebSocketLike;
type Address = string | readonly string[] | (() => string | PromiseLike<string>);

interface Events {
  addEventListener?(type: string, listener: (event: never) => void): void;
  removeEventListener?(type: string, listener: (event: never) => void): void;
}

/** The parts of a browser's `window` that Node.js does not have. */
export const page = globalThis as Events & {
  readonly location?: { readonly href: string };
  readonly document?: Events & { readonly visibilityState?: string };
  readonly WebSocket?: WebSocketClass;
};

/** What the server takes. In base64url, that is 8 KiB. */
const MAX_CREDENTIALS_BYTES = 6_144;

export class OverlongCredentials extends TypeError {}

function resolved(url: unknown, base = page.location?.href): string {
  try {
    if (typeof url === 'string') return new URL(url, base).href.replace(/^http/, 'ws');
  } catch {}
  // The user, the query and the fragment may have a token, and a text without a slash may be one.
  const got =
    typeof url === 'string' && url.includes('/')
      ? `'${url.replace(/\/\/.*@/s, '//').split(/[?#]/)[0]}'`
      : typeof url;
  throw new TypeError(
    `connect: expected an address, or in a browser a path such as '/live', got ${got}. On a server, give a full address, or do not call while it renders`,
  );
}

/** A browser can set no other header than that of the protocols. */
function protocolsOf(credentials: unknown): string[] | undefined {
  if (credentials === undefined) return undefined;
  const bytes = new TextEncoder().encode(JSON.stringify(credentials));
  if (bytes.length > MAX_CREDENTIALS_BYTES)
    throw new OverlongCredentials(
      `connect: the credentials have ${bytes.length} bytes. Send at most ${MAX_CREDENTIALS_BYTES}`,
    );
  const text = btoa(String.fromCharCode(...bytes));
  return ['beamish', `beamish.credentials.${text.replace(/\+/g, '-').replace(/\//g, '_').replace(/=/g, '')}`];
}

export class Dialer {
  /** How many addresses there are. */
  readonly count: number;
  /** Whether the next attempt may have another token. */
  readonly asks: boolean;
  /** Why it cannot connect here, although it could in a browser. */
  readonly mistake: TypeError | undefined;
  readonly #urls: readonly (string | (() => unknown))[];
  readonly #credentials: (() => unknown) | undefined;
  readonly #WebSocket: WebSocketClass;
  #attempts = 0;

  constructor(url: Address, credentials: (() => unknown) | undefined, WebSocket = page.WebSocket) {
    const urls = typeof url === 'function' ? [] : [url].flat();
    for (const one of urls) resolved(one, 'ws://host');
    this.#urls = typeof url === 'function' ? [url] : urls;
    this.count = this.#urls.length;
    if (this.count === 0) throw new TypeError("connect: expected a path such as '/live', got []");
    if (credentials !== undefined && typeof credentials !== 'function')
      throw new TypeError(
        `connect: credentials must be a function, got ${typeof credentials}. Use () => token`,
      );
    try {
      if (typeof url !== 'function') this.#urls = urls.map((one) => resolved(one));
      if (WebSocket === undefined)
        throw new TypeError(
          "connect: this platform has no WebSocket. Give the class of the package 'ws' as the option WebSocket",
        );
    } catch (error) {
      this.mistake = error as TypeError;
    }
    this.asks = typeof url === 'function' || credentials !== undefined;
    this.#credentials = credentials;
    this.#WebSocket = WebSocket!;
  }

  /** @param open - called with a function that opens the socket: at once, unless the app is asked first */
  dial(open: (make: () => WebSocketLike) => void): Promise<void> | undefined {
    const url = this.#urls[this.#attempts++ % this.count]!;
    if (!this.asks) return void open(() => new this.#WebSocket(url as string));
    const ask = async (given: unknown): Promise<unknown> => (typeof given === 'function' ? given() : given);
    // The app's functions may use the result of `connect()`, so they run after it has returned.
    return Promise.resolve()
      .then(() => Promise.all([ask(url), ask(this.#credentials)]))
      .then(([address, credentials]) =>
        open(() => new this.#WebSocket(resolved(address), protocolsOf(credentials))),
      );
  }
}
