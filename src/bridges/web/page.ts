/** The connection of one browser. It gives each message to the calls or to a stream, and sends for them. */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { EncodeError, messageOf } from '../../core/errors.ts';
import type { CallContext } from '../../core/platform/call-context.ts';
import type { LinkedCall, ProcessSystem } from '../../core/process/index.ts';
import type { Tuple } from '../../core/term/tuple.ts';
import { CLOSE, encode, type FromPage, type ToPage } from '../browser/protocol.ts';
import { Calls } from './calls.ts';
import { failureOf, tooManyStreams } from './failures.ts';
import { Frame } from './frame.ts';
import type { PageLog } from './log.ts';
import { type CallMessage, mistakeIn, read } from './messages.ts';
import type { Settings } from './options.ts';
import { Outbox } from './outbox.ts';
import { PageStream } from './stream.ts';
import type { Tickets } from './tickets.ts';
import type { Usage } from './users.ts';

/** The lane of the messages that belong to no call. */
const NO_CALL = -1;

export interface PageOptions {
  readonly system: ProcessSystem;
  readonly settings: Settings;
  readonly socket: WebSocket;
  /** What the WebSocket runs on. */
  readonly transport: Partial<Pick<Socket, 'bytesRead'>>;
  readonly tickets: Tickets;
  readonly log: PageLog;
  readonly user: unknown;
  /** The same for all connections of a user. Undefined without a user. */
  readonly userId: string | undefined;
  readonly context: CallContext | undefined;
  readonly usage: Usage;
  /** Called when the connection has closed, and again when its last call has ended. */
  readonly changed: () => void;
}

export class Page {
  readonly options: PageOptions;
  readonly outbox: Outbox;
  readonly #calls: Calls;
  readonly #streams = new Map<number, PageStream>();
  #phase: 'open' | 'leaving' | 'closed' = 'open';
  #hasGreeted = false;
  /** How many ticks have passed since the browser's script has sent something. */
  #silentTicks = 0;
  #heardBytes = 0;
  /** After `leaving`, a browser would repeat the calls of these. */
  #unsentErrors = 0;

  constructor(options: PageOptions) {
    const { socket, system } = options;
    this.options = options;
    this.outbox = new Outbox(socket, system.clock);
    this.#calls = new Calls(this);
    socket.on('message', (data: Buffer, isBinary) =>
      this.#receive(isBinary && this.outbox.takesBinary ? data : String(data)),
    );
    socket.on('ping', () => this.#checkUnsent());
    socket.on('close', () => this.#closed());
  }

  get hasCalls(): boolean {
    return this.#calls.waiting.size > 0;
  }

  /** Closes the connection as soon as the page loses nothing by that. */
  leave(): void {
    if (this.#phase === 'open') this.#phase = 'leaving';
    this.#calls.runs.leave();
    this.#leaveIfIdle();
  }

  close(): void {
    this.options.socket.terminate();
  }

  /** Closes the connection without waiting for the browser, drops what is unsent, and cancels all calls. */
  disconnect(): void {
    this.options.socket.close(CLOSE.later, 'the server checks the rights of this user again');
    this.close();
    this.#calls.cancel();
  }

  /** Returns how many ticks before this one were silent. A message that is still arriving is no silence. */
  countTick(): number {
    const heardBytes = (this.options.transport.bytesRead ?? 0) - this.outbox.pongBytes;
    if (heardBytes > this.#heardBytes) this.#silentTicks = 0;
    this.#heardBytes = heardBytes;
    return this.#silentTicks++;
  }

  /**
   * Returns the size of the message.
   * @param sent - called later, when it has left the socket or was dropped
   * @throws EncodeError
   */
  send(message: ToPage, sent?: () => void): number {
    const [kind, id] = message;
    let frame: Frame;
    try {
      frame = Frame.of(message);
    } catch (error) {
      // The error may come from a getter of the value, so its text is for the log.
      throw new EncodeError(`its result cannot be sent: ${messageOf(error)}`);
    }
    this.outbox.send(kind === 'hello' ? NO_CALL : (id ?? NO_CALL), frame, kind === 'item', sent);
    if (kind === 'hello') this.outbox.ping();
    this.#checkUnsent();
    return frame.bytes;
  }

  /**
   * Sends an item of a stream that resumes. Returns false if too much is unsent: the browser then repeats the
   * call later, and needs no memory meanwhile.
   */
  sendResumable(id: number, frame: Frame, sent: () => void): boolean {
    const fits = this.outbox.unsentWith(frame.bytes) <= this.options.settings.limits.unsentBytes / 2;
    if (fits) this.outbox.send(id, frame, true, sent);
    return fits;
  }

  fail(id: number, what: string, key: string | undefined, error: unknown, sent?: () => void): void {
    const { socket } = this.options;
    const isStream = this.#streams.has(id);
    // Its stream ends with the connection. A node that stops may end it first, which is no failure to log.
    if (socket.readyState !== socket.OPEN && isStream) return;
    // The method of a stream has run, even if the error is the refusal of its repeat.
    const failure = { ...failureOf(this.options, what, key, error), ...(isStream && { mayHaveRun: true }) };
    const left = (): void => {
      this.#unsentErrors -= 1;
      sent?.();
      this.#leaveIfIdle();
    };
    this.#unsentErrors += 1;
    try {
      this.send(['error', id, failure], left);
    } catch {
      this.send(['error', id, { ...failure, data: undefined }], left);
    }
  }

  /** Called when the answer of a call is a stream. */
  open(message: CallMessage, text: string, handle: Tuple, call: LinkedCall): void {
    const [, id, actor, , method] = message;
    const { usage, settings } = this.options;
    const { streamsPerUser } = settings.limits;
    const stream = new PageStream(this, message, text, handle, call);
    this.#streams.set(id, stream);
    usage.streams += 1;
    if (usage.streams > streamsPerUser)
      this.send(['error', id, tooManyStreams(`${actor}.${method}`, streamsPerUser)]);
    else if (this.#phase !== 'closed') {
      stream.begin();
      return;
    }
    this.end(id, stream);
  }

  /** Forgets a stream, unless another one has its id by now. */
  end(id: number, stream: PageStream | undefined): void {
    if (stream === undefined || this.#streams.get(id) !== stream) return;
    this.#streams.delete(id);
    this.options.usage.streams -= 1;
    stream.close();
    this.#calls.streamEnded(id);
    this.#leaveIfIdle();
  }

  /** Called when a call has ended. */
  ended(): void {
    this.#leaveIfIdle();
    if (this.#phase === 'closed') this.options.changed();
  }

  #checkUnsent(): void {
    const { settings, log } = this.options;
    const { unsentBytes } = this.outbox;
    if (unsentBytes <= settings.limits.unsentBytes) return;
    log.closed(`it reads too slowly: ${unsentBytes} bytes unsent (limits.unsentBytes)`, 'BROWSER_TOO_SLOW');
    this.close();
  }

  #leaveIfIdle(): void {
    if (this.#phase !== 'leaving' || this.hasCalls || this.#unsentErrors > 0) return;
    for (const { resumes } of this.#streams.values()) if (!resumes) return;
    this.options.socket.close(CLOSE.leaving, 'the server stops');
  }

  #receive(data: string | Buffer): void {
    const { socket, transport } = this.options;
    // After `leaving`, the page sends its unanswered calls to another node.
    if (socket.readyState !== socket.OPEN) return;
    this.#silentTicks = 0;
    this.#heardBytes = (transport.bytesRead ?? 0) - this.outbox.pongBytes;
    const message = read(data);
    if (message === undefined || (message[0] === 'call' && this.#isInUse(message[1]))) {
      this.options.log.closed('it has sent a malformed message');
      socket.close(CLOSE.malformed, 'this is no message of beamish/browser');
    } else if (!this.#hasGreeted) this.#greet(message);
    else this.#handle(message, () => (typeof data === 'string' ? data : encode(read(data)!)));
  }

  /** After `unauthorized`, a client fails its calls with the reason, and does not connect again by itself. */
  #greet(message: FromPage): void {
    if (message[0] === 'hello') {
      this.#hasGreeted = true;
      this.outbox.takesBinary = message[1].binary === true;
      return;
    }
    this.options.log.closed('it has not begun with hello, so it speaks another protocol');
    this.options.socket.close(
      CLOSE.unauthorized,
      'this client speaks another protocol. Reload the page, or update Beamish in it',
    );
  }

  /** A browser may repeat the call of a stream as soon as it has got its last message. */
  #isInUse(id: number): boolean {
    return this.#calls.waiting.has(id) || this.#streams.get(id)?.hasEnded === false;
  }

  #handle(message: FromPage, text: () => string): void {
    switch (message[0]) {
      case 'call': {
        const mistake = mistakeIn(message);
        this.end(message[1], this.#streams.get(message[1]));
        if (mistake === undefined) void this.#calls.call(message, text);
        else this.send(['error', message[1], mistake]);
        break;
      }
      case 'cancel':
        this.#calls.waiting.get(message[1])?.abort();
        this.outbox.drop(message[1]);
        this.end(message[1], this.#streams.get(message[1]));
        break;
      case 'more':
        this.#streams.get(message[1])?.more(message[2]);
        break;
      case 'ping':
        this.send(['tick']);
    }
  }

  #closed(): void {
    this.#phase = 'closed';
    this.options.usage.connections -= 1;
    for (const [id, stream] of this.#streams) this.end(id, stream);
    this.outbox.closed();
    this.#calls.closed();
    this.options.changed();
  }
}
