/**
 * One connected page. It checks each message, makes the calls, and passes the items of streams on.
 *
 * A stream has two limits. The page says how many items it wants, and only `AHEAD` of them may be between the
 * producer and the socket. So a page that asks for items and does not read them makes the producer wait.
 */
import type { WebSocket } from 'ws';
import { CLOSE, decode, encode, type Failure, type FromPage, type ToPage } from '../browser/protocol.ts';
import {
  BeamishError,
  EncodeError,
  ExitError,
  MovedError,
  messageOf,
  OptionsError,
  ReplyError,
  stackOf,
} from '../errors.ts';
import { MAX_WINDOW } from '../inbox.ts';
import { type CallContext, inContext } from '../platform/call-context.ts';
import { isMissingMethod } from '../process/call-errors.ts';
import {
  type Caller,
  describeDestination,
  describeThrown,
  EntityAddress,
  IDEMPOTENCY_CONFLICT,
  IDEMPOTENCY_UNSUPPORTED,
  LONGEST_REPEAT_MS,
  Once,
  type ProcessSystem,
} from '../process/index.ts';
import { isHookError, isUnsendableReason } from '../process/reasons.ts';
import { Floor, isHandle, Link, type LinkedCall } from '../process/streams/index.ts';
import type { Tuple } from '../term/tuple.ts';
import type { Settings } from './options.ts';
import type { Tickets } from './tickets.ts';

const AHEAD = 8;
const METHOD = /^[\p{ID_Continue}$]{1,100}$/u;
const MAX_KEY = 1_000;
const NO_STATE = 'only an entity with state takes idempotencyKey and retry';
/** The calls of a page that has left still run, so that its last click is not lost. */
const LEFT_MS = 5_000;

/** What one user has on this node. */
export class Usage {
  connections = 0;
  calls = 0;
  streams = 0;
}

export interface PageOptions {
  readonly system: ProcessSystem;
  readonly settings: Settings;
  readonly socket: WebSocket;
  readonly tickets: Tickets;
  readonly user: unknown;
  /** The same for all connections of a user. Undefined without a user. */
  readonly userId: string | undefined;
  readonly context: CallContext | undefined;
  readonly usage: Usage;
  /** Called when the connection has closed, and again when its last call has ended. */
  readonly changed: () => void;
}

interface Stream {
  readonly link: Link;
  /** Items that the page wants, and that were not asked for. */
  wanted: number;
  /** Items that were asked for, and have not left the socket. */
  ahead: number;
}

type CallMessage = Extract<FromPage, readonly ['call', ...unknown[]]>;

export class Page {
  /** How many ticks have passed since the last message. */
  silentTicks = 0;
  readonly #o: PageOptions;
  /** Not `system.outside`, whose calls a node refuses while it drains. */
  readonly #caller: Caller;
  readonly #calls = new Map<number, AbortController>();
  readonly #streams = new Map<number, Stream>();
  /** Calls begin in their order, also if `allow` is async. */
  #turn: Promise<unknown> = Promise.resolve();
  #phase: 'open' | 'leaving' | 'closed' = 'open';

  constructor(options: PageOptions) {
    const { socket, system } = options;
    this.#o = options;
    this.#caller = { pid: system.outside.pid, pendingCalls: undefined };
    socket.on('message', (data) => this.#receive(String(data)));
    socket.on('ping', () => this.#checkUnsent());
    socket.on('close', () => this.#closed());
  }

  /** Closes the connection as soon as the page loses nothing by that. */
  leave(): void {
    if (this.#phase === 'open') this.#phase = 'leaving';
    this.#leaveIfIdle();
  }

  close(): void {
    this.#o.socket.terminate();
  }

  send(message: ToPage, sent?: () => void): void {
    this.#o.socket.send(encode(message), sent);
    this.#checkUnsent();
  }

  #checkUnsent(): void {
    const { socket, settings, system } = this.#o;
    if (socket.bufferedAmount <= settings.limits.unsentBytes) return;
    const line = `a page reads too slowly and loses its connection: ${socket.bufferedAmount} bytes unsent (limits.unsentBytes)`;
    system.logger.oncePerMinute('node', 'slow page', line);
    this.close();
  }

  #leaveIfIdle(): void {
    if (this.#phase !== 'leaving' || this.#calls.size > 0) return;
    for (const { link } of this.#streams.values()) if (link.progress === undefined) return;
    this.#o.socket.close(CLOSE.leaving, 'the server stops');
  }

  #receive(text: string): void {
    const { socket } = this.#o;
    // After `leaving`, the page sends its unanswered calls to another node.
    if (socket.readyState !== socket.OPEN) return;
    this.silentTicks = 0;
    const message = read(text);
    if (
      message === undefined ||
      (message[0] === 'call' && (this.#calls.has(message[1]) || this.#streams.has(message[1])))
    )
      socket.close(CLOSE.malformed, 'this is no message of beamish/browser');
    else if (message[0] === 'call') void this.#call(message, text);
    else if (message[0] === 'cancel') {
      this.#calls.get(message[1])?.abort();
      this.#end(message[1]);
    } else if (message[0] === 'more') {
      const stream = this.#streams.get(message[1]);
      if (stream === undefined) return;
      stream.wanted = Math.min(stream.wanted + message[2], MAX_WINDOW);
      this.#pull(stream);
    }
  }

  async #call(message: CallMessage, text: string): Promise<void> {
    const [, id, actor, , method] = message;
    const { usage, settings, changed } = this.#o;
    const { callsPerUser } = settings.limits;
    if (usage.calls >= callsPerUser) {
      this.send([
        'error',
        id,
        tooMany(`${actor}.${method}`, `${callsPerUser} calls that wait`, 'callsPerUser'),
      ]);
      return;
    }
    const controller = new AbortController();
    this.#calls.set(id, controller);
    usage.calls += 1;
    try {
      await this.#run(message, text, controller.signal);
    } catch (error) {
      if (!controller.signal.aborted) this.#fail(id, `${actor}.${method}`, error);
    }
    this.#calls.delete(id);
    usage.calls -= 1;
    this.#leaveIfIdle();
    if (this.#phase === 'closed') changed();
  }

  async #run(message: CallMessage, text: string, signal: AbortSignal): Promise<void> {
    const [, id, actor, key, method, args, , , given] = message;
    const { system, settings, user, userId, context } = this.#o;
    const addressOf = settings.actors.get(actor);
    const to = addressOf?.(key);
    if (to === undefined) {
      const why =
        addressOf === undefined
          ? 'the server lists no such actor'
          : key === ''
            ? 'it needs a key'
            : 'it has no keys';
      throw new Refusal('unknown', why);
    }
    if (given !== undefined && !(to instanceof EntityAddress)) throw new Refusal('OptionsError', NO_STATE);
    // With keys of its own, a user can neither read the answers of others, nor use up their keys.
    const once = given && Once.of(`page ${JSON.stringify([userId])}`, ...given, system.clock.nowMs());
    const options = { signal, timeout: Number.POSITIVE_INFINITY, relays: true, once };
    const begun = this.#turn.then(async () => {
      const isAllowed =
        settings.allow === undefined || (await settings.allow(user, actor, key, method)) === true;
      if (!isAllowed) throw new Refusal('forbidden', 'the server does not allow it');
      return { answer: inContext(context, () => system.ask(this.#caller, to, method, args, options)) };
    });
    this.#turn = begun.catch(() => {});
    const value = await (await begun).answer;
    if (isHandle(value))
      this.#open(message, text, value, { target: describeDestination(to), method, args, context });
    // The call counts until its answer has left, so a page that does not read cannot make more.
    else await new Promise<void>((resolve) => this.#sendValue(['result', id, value], () => resolve()));
  }

  #open(message: CallMessage, text: string, handle: Tuple, call: LinkedCall): void {
    const [, id, actor, , method, , from, ticket] = message;
    const { system, usage, settings, tickets, userId } = this.#o;
    const what = `${actor}.${method}`;
    // The call as it was sent, because the method may have changed its arguments.
    const subject = JSON.stringify([userId, call.target, JSON.parse(text).slice(2, 6)]);
    const floor = new Floor(tickets.verify(subject, ticket));
    const issue = (): string | undefined => floor.first && tickets.issue(subject, floor.first);
    const guarded = (send: () => void): void => {
      try {
        send();
      } catch (error) {
        this.#fail(id, what, error);
      }
    };
    const sent = (): void => {
      stream.ahead -= 1;
      this.#pull(stream);
    };
    const link = new Link(
      system,
      handle,
      call,
      {
        item: (value, progress) => guarded(() => this.#sendValue(['item', id, value, progress], sent)),
        moved: (progress) => this.send(['at', id, progress, issue()]),
        done: (value) =>
          guarded(() => {
            this.#sendValue(['done', id, value]);
            this.#end(id);
          }),
        failed: (error) => this.#fail(id, what, error),
      },
      { floor, from },
    );
    const stream: Stream = { link, wanted: 0, ahead: 0 };
    this.#streams.set(id, stream);
    usage.streams += 1;
    const { streamsPerUser } = settings.limits;
    if (usage.streams > streamsPerUser)
      this.send(['error', id, tooMany(what, `${streamsPerUser} streams`, 'streamsPerUser')]);
    else if (this.#phase !== 'closed') {
      this.send(['stream', id, link.progress, issue()]);
      return;
    }
    this.#end(id);
  }

  #pull(stream: Stream): void {
    const count = Math.min(stream.wanted, AHEAD - stream.ahead);
    if (count <= 0 || stream.ahead > AHEAD / 2) return;
    stream.wanted -= count;
    stream.ahead += count;
    stream.link.more(count);
  }

  #sendValue(message: ToPage, sent?: () => void): void {
    try {
      this.send(message, sent);
    } catch (error) {
      // The error may come from a getter of the value, so its text is for the log.
      throw new EncodeError(`its result cannot be sent: ${messageOf(error)}`);
    }
  }

  #fail(id: number, what: string, error: unknown): void {
    const failure = this.#failureOf(what, error);
    try {
      this.send(['error', id, failure]);
    } catch {
      this.send(['error', id, { ...failure, data: undefined }]);
    }
    this.#end(id);
  }

  /** A page learns only what a method wants to tell it. Names of nodes and stacks go to the log. */
  #failureOf(what: string, error: unknown): Failure {
    const hasNotRun = error instanceof Refusal || (error instanceof BeamishError && !error.mayHaveRun);
    const failed = (code: Failure['code'], why: string): Failure => ({
      code,
      message: `the call of ${what} failed: ${why}`,
      ...(hasNotRun && { mayHaveRun: false }),
    });
    if (error instanceof Refusal) return failed(error.code, error.message);
    const { logger } = this.#o.system;
    if (isHookError(error)) {
      const line = `aroundCall failed in a browser's call of ${what}: ${describeThrown(error.cause ?? error.message)}`;
      logger.oncePerMinute('node', `aroundCall of ${what.slice(0, what.lastIndexOf('.'))}`, line);
      // After this code, a browser repeats the call of a feed.
      return failed('ExitError', 'the log of the server says why');
    }
    if (error instanceof ReplyError) return { code: 'ReplyError', message: error.message, data: error.data };
    if (error instanceof MovedError)
      return failed('moved', 'its key has moved to another server. Call it again');
    if (error instanceof ExitError && isMissingMethod(error.reason))
      return failed('unknown', 'there is no such method');
    const reason = error instanceof OptionsError ? error.cause : undefined;
    if (reason === IDEMPOTENCY_UNSUPPORTED) return failed('OptionsError', NO_STATE);
    if (reason === IDEMPOTENCY_CONFLICT)
      return failed('OptionsError', 'its idempotencyKey belongs to another call');
    const text = error instanceof BeamishError ? error.message : stackOf(error);
    logger.oncePerMinute('node', 'call of a page', `a page's call of ${what} failed: ${text}`);
    const isUnsendable =
      error instanceof ExitError ? isUnsendableReason(error.reason) : error instanceof EncodeError;
    const failure = failed(isUnsendable ? 'EncodeError' : 'ExitError', 'the log of the server says why');
    return this.#o.system.stopping ? { ...failure, isPassing: true } : failure;
  }

  #end(id: number): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#streams.delete(id);
    this.#o.usage.streams -= 1;
    stream.link.close();
    this.#leaveIfIdle();
  }

  #closed(): void {
    const { system, usage, changed } = this.#o;
    this.#phase = 'closed';
    usage.connections -= 1;
    for (const id of this.#streams.keys()) this.#end(id);
    const cancel = (): void => {
      for (const controller of this.#calls.values()) controller.abort();
    };
    // Not the node's clock: its timers would keep the program running after `node.stop()`.
    if (this.#calls.size > 0) setTimeout(cancel, system.stopping ? 0 : LEFT_MS).unref();
    changed();
  }
}

class Refusal extends Error {
  readonly code: Failure['code'];

  constructor(code: Failure['code'], why: string) {
    super(why);
    this.code = code;
  }
}

const tooMany = (what: string, count: string, limit: string): Failure => ({
  code: 'LimitError',
  message: `the call of ${what} was refused: this user has ${count} already (limits.${limit}). Retry when one has ended`,
  mayHaveRun: false,
});

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
const isShort = (value: unknown): boolean => typeof value === 'string' && value.length <= MAX_KEY;

const isOnce = (once: unknown): boolean =>
  Array.isArray(once) &&
  once.length === 3 &&
  isShort(once[0]) &&
  typeof once[1] === 'boolean' &&
  typeof once[2] === 'number' &&
  once[2] >= 0 &&
  once[2] <= LONGEST_REPEAT_MS;

/** Returns undefined for a malformed message. */
function read(text: string): FromPage | undefined {
  let message: unknown;
  try {
    message = decode(text);
  } catch {
    return undefined;
  }
  if (!Array.isArray(message)) return undefined;
  const [what, id, ...rest] = message as unknown[];
  const [actor, key, method, args, from, ticket, once] = rest;
  const isCall = () =>
    isShort(actor) &&
    isShort(key) &&
    typeof method === 'string' &&
    METHOD.test(method) &&
    Array.isArray(args) &&
    args.length <= 255 &&
    [from, ticket].every((part) => part === undefined || isShort(part)) &&
    (once === undefined || isOnce(once));
  const isRight =
    what === 'tick' ||
    (isCount(id) &&
      (what === 'cancel' || (what === 'more' && isCount(rest[0])) || (what === 'call' && isCall())));
  return isRight ? (message as unknown as FromPage) : undefined;
}
