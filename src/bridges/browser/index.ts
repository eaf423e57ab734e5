/**
 * `beamish/browser`: a client calls actors and entities over one WebSocket. `web/` is the other end. This
 * folder uses nothing of Node.js, and no package.
 *
 * `demand.ts` decides when there is a connection. `socket.ts` keeps it, which `dial.ts` opens and
 * `watchdog.ts` tests. `call.ts` is one call: it waits in `queue.ts` while there is no connection, and fails
 * if the connection is lost before its answer. The call of an open feed is repeated instead, with its
 * position, and so is a call with an idempotency key. The user of a client changes with `reconnect()`, or
 * when a connection comes back and the server's `hello` tells of another one.
 */
import type { EntityAddress } from '../../core/process/destination.ts';
import type { Client } from '../../core/process/types.ts';
import { Call, type LiveCallOptions, type Session } from './call.ts';
import { demandOf } from './demand.ts';
import { Dialer, type WebSocketLike } from './dial.ts';
import { LiveError } from './error.ts';
import { Queue } from './queue.ts';
import { type LiveStatus, Socket } from './socket.ts';
import { type CallStatus, STATUS } from './status.ts';

export type { LiveCallOptions } from './call.ts';
export type { WebSocketLike } from './dial.ts';
export { LiveError } from './error.ts';
export type { LiveErrorCode } from './protocol.ts';
export type { LiveStatus } from './socket.ts';

/** Options of `connect()`. */
export interface LiveOptions {
  /**
   * Returns a JSON value, such as a token, that the server's `authorize` gets. It may be async, and is called
   * before each attempt to connect. The result travels in a header. If it has more than 6,144 bytes, the
   * client counts as refused, and its calls fail with the code `unauthorized`.
   */
  readonly credentials?: () => unknown;
  /** The default of `timeout` for all calls. It does not limit a loop's wait for a connection or an item. */
  readonly timeout?: number;
  /** The default of `retry` for all calls. */
  readonly retry?: boolean;
  /** Called when the connection opens or is lost. With it, the client connects at once where it can. */
  readonly onStatus?: (status: LiveStatus) => void;
  /**
   * Called when the function for the credentials or the address throws or takes over 10 seconds, or when
   * the server speaks another protocol. The client then tries again. @default console.error
   */
  readonly onError?: (error: unknown) => void;
  /** The WebSocket class. @default that of the platform */
  readonly WebSocket?: new (
    url: string,
    protocols?: string[],
  ) => WebSocketLike;
}

/** For each actor that the server lists, a function that returns its client. An entity needs its key. */
export type Live<Actors> = {
  readonly [Name in keyof Actors]: Actors[Name] extends {
    readonly actor: infer To;
    readonly methods: infer Methods;
  }
    ? Opener<To, Methods>
    : Opener<Actors[Name], string[]>;
} & {
  /**
   * Connects anew, and so passes `authorize` again. Call it after a login or logout, when the cookie or the
   * credentials have changed. From then on, nothing is sent as, or received for, the former user.
   *
   * - Feeds, latest values, presences and subscriptions that have opened drop their unread items, and begin
   *   again at their start, in the same loop. With an `idempotencyKey`, they fail.
   * - Generators and all unanswered calls fail, also those that were not sent, and also with `retry`.
   * - A stream that the server has ended fails if it has unread items.
   * - Each hook is emptied, and makes a new call unless it reads a generator.
   *
   * What fails gets a `ConnectionError`. The same happens if a lost connection comes back as another user,
   * except that a loop over a feed resumes after its last item.
   *
   * Every other call runs as the user of the connection that carries it. That includes a call that waits for
   * the first connection, or for the one after `reconnect()` or `close()`.
   */
  reconnect(): void;
  /**
   * Closes the connection. Calls that wait, and open streams, end with a `ConnectionError`. Mounted hooks
   * keep their data, so call `reconnect()` at a logout.
   */
  close(): void;
};

type Opener<To, Methods> = To extends () => EntityAddress<infer A>
  ? (options?: LiveCallOptions) => Only<Client<A>, Methods>
  : To extends (key: string) => EntityAddress<infer A>
    ? (key: string, options?: LiveCallOptions) => Only<Client<A>, Methods>
    : (options?: LiveCallOptions) => Only<Client<Answering<To>>, Methods>;

/** Without `as const`, the names of the listed methods are not known. */
type Only<All, Methods> = WithBlobs<
  Methods extends readonly (infer Method)[]
    ? string extends Method
      ? All
      : Pick<All, Method & keyof All>
    : string extends keyof Methods
      ? All
      : { readonly [Name in keyof Methods & keyof All]: Taking<All[Name], Methods[Name]> }
>;

/** A browser passes what the schemas take, which may differ from what they give to the method. */
type Taking<Method, Schemas> = (
  ...args: Inputs<Schemas>
) => Method extends (...args: never) => infer Result ? Result : never;

/** The last arguments are optional if their schemas take `undefined`. */
type Inputs<Schemas> = Schemas extends readonly []
  ? []
  : Schemas extends readonly [infer First, ...infer Rest]
    ? [undefined, []] extends [Input<First>, Inputs<Rest>]
      ? [Input<First>?, ...Inputs<Rest>]
      : [Input<First>, ...Inputs<Rest>]
    : unknown[];

type Input<Schema> = Schema extends {
  readonly '~standard': { readonly types?: { readonly input: infer Value } | undefined };
}
  ? Value
  : unknown;

/** Where a method takes a `Uint8Array`, a browser may give any bytes. */
type WithBlobs<All> = string extends keyof All
  ? All
  : {
      [Name in keyof All]: All[Name] extends (...args: infer Args) => infer Result
        ? (...args: OrBlobs<Args>) => Result
        : never;
    };
type OrBlobs<Args> = Extract<
  { [At in keyof Args]: Args[At] | (Bytes extends Args[At] ? Blob | ArrayBuffer : never) },
  unknown[]
>;

/** `Uint8Array<ArrayBuffer>`, which TypeScript before 5.7 cannot write. */
type Bytes = ReturnType<Uint8Array['slice']>;

type Answering<To> = To extends { readonly __answers?: (type: never) => infer T } ? T : unknown;

/** Code that looks at any object calls these, so they are no names of actors or methods. */
const isName = (key: string | symbol): key is string =>
  typeof key === 'string' && key !== 'then' && key !== 'toJSON' && key[0] !== '$' && !(key in {});

/**
 * Returns a client for the actors that a server exposes with `serve()` of `beamish/web`. The first call opens
 * the WebSocket, so server rendering can load the module. The client detects dead connections and reconnects
 * with backoff, and feeds resume. Queued calls are then sent in order, within the server's limits.
 *
 * ```js
 * const live = connect('/live'); // in TypeScript: connect<typeof actors>('/live')
 * await live.room('tea').say('hello');
 * for await (const message of live.room('tea').messages()) console.log(message);
 * ```
 *
 * Import only the type of `actors` from your server's code, so that no server code gets into the bundle.
 *
 * Arguments and results are plain data: see `node_modules/beamish/docs/erlang-elixir/serialization.md`. A
 * feed skips an event that a browser cannot get, and counts it in `missed`.
 *
 * An actor without keys takes none: `live.counter().add(1)`. With `as const` on `actors`, the types have only
 * the listed methods. After a hot reload, older clients of the same address close their idle connections,
 * and reconnect when called.
 *
 * On a slow link, a reply can overtake an event that its method has pushed.
 *
 * @param url - a path or an address. Of several, it tries one after the other. A function is called
 *   before each attempt
 * @throws TypeError if the address is malformed. Outside a browser, a path or a missing class for WebSockets
 *   fails each call with the code `OptionsError`
 */
export function connect<Actors = Record<string, (key: string) => EntityAddress>>(
  url: string | readonly string[] | (() => string | PromiseLike<string>),
  { credentials, onStatus, onError = console.error, WebSocket, timeout, ...defaults }: LiveOptions = {},
): Live<Actors> {
  const calls = new Map<number, Call>();
  const dialer = new Dialer(url, credentials, WebSocket);
  /** Stands for the user of the last connection. */
  let user: string | undefined;
  /** Whether a call has since found the client closed, so that no call of that user is left. */
  let wasClosed = false;
  const socket: Socket = new Socket(dialer, {
    opened: (next, mark) => {
      const isOther = user !== undefined && user !== next;
      // After `close()`, the calls are those of the new user, but hooks may still have data of the former.
      if (isOther && !wasClosed) userChanged(true);
      user = next;
      wasClosed = false;
      demand.tellUser({ mark: mark ?? null, isAway: false }, isOther);
      queue.opened([...calls.values()]);
    },
    received: (message) => calls.get(message[1]!)?.received(message),
    left: () => demand.tellUser({ isAway: demand.mark !== '' }),
    lost: (isClean, refusal) => {
      queue.lost();
      for (const call of calls.values()) call.lost(isClean, refusal);
      if (refusal?.code === 'unauthorized') forgetUser(user !== undefined);
      if ([...calls.values()].some((call) => call.isAwaited)) socket.open();
    },
    status: (status) => demand.tell(status),
    failed: (error) => onError(error),
  });
  const queue = new Queue(socket);
  const parts = { socket, queue, calls, timeout, mistake: dialer.mistake };
  const demand = demandOf(parts, String(url), onStatus, onError);
  const session: Session = { ...parts, reconnects: 0, ended: demand.ended };
  const userChanged = (isAutomatic: boolean): void => {
    session.reconnects += 1;
    for (const call of calls.values()) call.userChanged(isAutomatic);
  };
  const forgetUser = (hasChanged: boolean): void => {
    user = undefined;
    demand.tellUser({ mark: null, isAway: false }, hasChanged);
  };
  const reconnect = (): void => {
    // First, or each call that ends would let a queued one go out.
    queue.lost();
    for (const call of calls.values()) call.answer.catch(() => {});
    userChanged(false);
    forgetUser(true);
    socket.close();
    demand.open();
  };
  const close = (): void => {
    queue.lost();
    for (const call of calls.values()) {
      call.answer.catch(() => {});
      call.cancel(new LiveError({ code: 'ConnectionError', message: 'the client closed the connection' }));
    }
    socket.close();
    // Anybody may log in before the next call. Only a client that is known to have no user keeps its mark.
    demand.tellUser({ closing: {}, ...(demand.mark !== '' && { mark: null }) });
    if (demand.status) demand.tell('closed');
  };
  const client = (actor: string, ...given: readonly unknown[]): object => {
    const hasKey = typeof given[0] === 'string' || Number.isFinite(given[0]);
    const [key, options] = hasKey ? given : ['', ...given];
    const method =
      (name: string) =>
      (...args: unknown[]) => {
        // After `close` or a refusal, the next call connects again.
        wasClosed ||= socket.status === 'closed';
        demand.open();
        const call = new Call(session, [actor, String(key), name, args], {
          ...defaults,
          ...(options as object),
        });
        return Object.defineProperty(call.answer, STATUS, {
          value: { client: demand, call } satisfies CallStatus,
        });
      };
    return new Proxy({}, { get: (plain, name) => (isName(name) ? method(name) : Reflect.get(plain, name)) });
  };
  if (onStatus) demand.open();
  return new Proxy({ close, reconnect, [STATUS]: demand } as unknown as Live<Actors>, {
    get: (plain, name) =>
      isName(name) && !(name in plain) ? client.bind(undefined, name) : Reflect.get(plain, name),
  });
}
