/**
 * The connection of one client: its startup, and its messages. They are handed on as requests: all messages
 * up to the next one that needs an answer. So a client that sends slowly does not hold the session.
 */
import type { Socket } from 'node:net';
import { errorResponse, HEADER_BYTES, int32, message, readyForQuery, typeOf } from './messages.ts';
import { type Client, newClient } from './session.ts';

const CANCEL_REQUEST = 80_877_102;
/** SSLRequest and GSSENCRequest. */
const ENCRYPTION_REQUESTS = [80_877_103, 80_877_104];
/** The limits of PostgreSQL. */
const MAX_STARTUP_BYTES = 10_000;
const MAX_MESSAGE_BYTES = 2 ** 30;
/** Query, FunctionCall, Sync, Flush and Terminate. */
const ENDS_REQUEST = 'QFSHX';
const KNOWN = `${ENDS_REQUEST}PBDECdcf`;
/** PGlite has other defaults. */
const DEFAULTS = { search_path: '"$user", public', timezone: 'UTC', client_encoding: 'UTF8' };

export interface Listener {
  /** The settings to report, with their defaults. */
  readonly reported: ReadonlyMap<string, string>;
  received(connection: Connection): void;
  closed(connection: Connection): void;
  cancel(pid: number, secret: number): void;
}

export class Connection {
  readonly pid: number;
  readonly secret: number;
  /** Undefined until the startup message has come. */
  client: Client | undefined;
  /** Messages that have not run. */
  readonly inbox: Buffer[] = [];
  readonly #socket: Socket;
  readonly #listener: Listener;
  #chunks: Buffer[] = [];
  #buffered = 0;
  /** How many bytes must be there before it is worth looking at them. */
  #needed = 0;
  /** So many messages at the start of the inbox are known not to end a request. */
  #scanned = 0;
  #isClosed = false;

  constructor(socket: Socket, pid: number, secret: number, listener: Listener) {
    this.#socket = socket;
    this.pid = pid;
    this.secret = secret;
    this.#listener = listener;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    // What the client has sent before its end still runs.
    socket.on('end', () => this.#take([message('X')]));
    socket.on('error', () => this.close());
    socket.on('close', () => this.close());
  }

  /** Returns the next request, if all of it has come. It stays in the inbox until `consume`. */
  request(): Buffer[] | undefined {
    const ends = this.client?.copy === undefined ? ENDS_REQUEST : 'QFXPBDECcf';
    for (; this.#scanned < this.inbox.length; this.#scanned++)
      if (ends.includes(typeOf(this.inbox[this.#scanned]!))) return this.inbox.slice(0, this.#scanned + 1);
    return undefined;
  }

  consume(count: number): void {
    this.inbox.splice(0, count);
    this.#scanned = 0;
  }

  send(messages: readonly Buffer[]): void {
    if (!this.#isClosed && messages.length > 0) this.#socket.write(Buffer.concat(messages));
  }

  fail(code: string, text: string): void {
    this.send([errorResponse(code, text, 'FATAL')]);
    this.close();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.end();
    this.#listener.closed(this);
  }

  #take(messages: readonly Buffer[]): void {
    if (this.#isClosed || messages.length === 0) return;
    if (this.client === undefined) {
      this.close();
      return;
    }
    for (const one of messages) this.inbox.push(one);
    this.#listener.received(this);
  }

  #read(chunk: Buffer): void {
    if (this.#isClosed) return;
    this.#chunks.push(chunk);
    this.#buffered += chunk.length;
    if (this.#buffered < this.#needed) return;
    let bytes = Buffer.concat(this.#chunks);
    const messages: Buffer[] = [];
    let violation: string | undefined;
    while (!this.#isClosed) {
      this.#needed = HEADER_BYTES;
      if (bytes.length < HEADER_BYTES) break;
      const isStartup = this.client === undefined;
      const length = bytes.readUInt32BE(isStartup ? 0 : 1);
      if (isStartup ? length < 8 || length > MAX_STARTUP_BYTES : length < 4 || length > MAX_MESSAGE_BYTES)
        violation = 'invalid message length';
      if (!isStartup && !KNOWN.includes(typeOf(bytes)))
        violation = `invalid frontend message type ${bytes[0]}`;
      this.#needed = isStartup ? length : length + 1;
      if (violation !== undefined || bytes.length < this.#needed) break;
      if (isStartup) this.#start(bytes.subarray(0, length));
      else messages.push(bytes.subarray(0, this.#needed));
      bytes = bytes.subarray(this.#needed);
    }
    this.#chunks = [bytes];
    this.#buffered = bytes.length;
    this.#take(messages);
    if (violation !== undefined) this.fail('08P01', violation);
  }

  #start(packet: Buffer): void {
    const code = packet.readUInt32BE(4);
    if (ENCRYPTION_REQUESTS.includes(code)) this.send([Buffer.from('N')]);
    else if (code === CANCEL_REQUEST) {
      if (packet.length === 16) this.#listener.cancel(packet.readInt32BE(8), packet.readInt32BE(12));
      this.close();
    } else if (code >>> 16 !== 3) this.fail('0A000', `unsupported frontend protocol ${code >>> 16}`);
    else {
      const settings = settingsIn(packet);
      this.client = newClient(this.pid, settings);
      this.send([
        ...(code === 3 << 16 ? [] : [message('v', int32(3 << 16), int32(0))]),
        message('R', int32(0)),
        ...[...this.#listener.reported].map(([name, value]) =>
          message('S', name, settings.get(name.toLowerCase()) ?? value),
        ),
        message('K', int32(this.pid), int32(this.secret)),
        readyForQuery('I'),
      ]);
    }
  }
}

function settingsIn(startup: Buffer): Map<string, string> {
  const settings = new Map(Object.entries(DEFAULTS));
  for (const [, name, value] of startup.toString('utf8', 8).matchAll(/([^\0]+)\0([^\0]*)\0/g)) {
    if (name === 'options')
      for (const [, option, given] of value!.matchAll(/(?:-c\s*|--)([\w.-]+)=((?:\\.|\S)*)/g))
        settings.set(option!.replaceAll('-', '_').toLowerCase(), given!.replace(/\\(.)/g, '$1'));
    else if (name !== 'user' && name !== 'database') settings.set(name!.toLowerCase(), value!);
  }
  return settings;
}
