/**
 * Decides what the port mapper of Beamish answers. `server.ts` passes events in and performs the actions.
 *
 * After a malformed request, the connection is closed without a response, as in OTP.
 *
 * When the node that runs the port mapper stops, another node takes over, and all nodes register again. Until
 * then lookups of unknown names wait, so that no running node seems to have stopped.
 */

import { BeamishError } from '../errors.ts';
import { CallerLimits } from '../platform/caller-limits.ts';
import { Directory } from './directory.ts';
import {
  decodeRequest,
  type EpmdRequest,
  encodeAlive2Response,
  encodeDumpResponse,
  encodeKillRefused,
  encodeNamesResponse,
  encodePort2Response,
  type Registration,
} from './messages.ts';

/** How long a client may take to send its request. The port mapper of OTP 25 has the same limit. */
export const REQUEST_TIMEOUT_MS = 60_000;

/** Each connection has a timer, named by its number. `settle` is the timer for `settleMs`. */
export type EpmdTimer = number | 'settle';

export type EpmdServerEvent =
  | {
      readonly type: 'opened';
      readonly connection: number;
      readonly port: number;
      readonly address: string;
      readonly isLocal: boolean;
      /**
       * Set if the connection comes from another port mapper, which has given all its connections to this
       * one.
       */
      readonly state?: ConnectionState | undefined;
    }
  | { readonly type: 'bytes'; readonly connection: number; readonly bytes: Uint8Array }
  | { readonly type: 'closed'; readonly connection: number }
  | { readonly type: 'timeout'; readonly timer: EpmdTimer };

export type EpmdServerAction =
  | { readonly type: 'send'; readonly connection: number; readonly bytes: Uint8Array }
  /** Close the connection after its queued bytes are sent. */
  | { readonly type: 'close'; readonly connection: number }
  | { readonly type: 'destroy'; readonly connection: number }
  | { readonly type: 'arm'; readonly timer: EpmdTimer; readonly afterMs: number }
  | { readonly type: 'disarm'; readonly timer: EpmdTimer }
  | { readonly type: 'note'; readonly note: EpmdNote };

export type EpmdNote =
  | { readonly type: 'registered'; readonly name: string; readonly port: number }
  | { readonly type: 'unregistered'; readonly name: string }
  | { readonly type: 'refused'; readonly cause: EpmdRefusal; readonly detail: string };

type EpmdRefusal = 'malformed' | 'not_local' | 'name_taken' | 'bad_name' | 'too_many_sockets' | 'timeout';

export interface EpmdServerOptions {
  readonly randomU32: () => number;
  /**
   * Maximum number of connections without a registered name. If there are more, the oldest connection of the
   * address with the most connections is closed.
   */
  readonly maxSockets: number;
  /** For this time after the start, lookups of unknown names wait for a registration. */
  readonly settleMs: number;
}

/**
 * - `reading`: the request is not complete
 * - `waiting`: a lookup that waits until its name is registered
 * - `answered`: a refused registration; the client closes the connection
 * - `registered`: the connection has a registered name
 */
export type ConnectionState =
  | { readonly type: 'reading'; readonly received: Uint8Array }
  | { readonly type: 'waiting'; readonly name: string }
  | { readonly type: 'answered' }
  | { readonly type: 'registered'; readonly registration: Registration; readonly creation: number };

interface Connection {
  readonly number: number;
  readonly port: number;
  readonly isLocal: boolean;
  state: ConnectionState;
}

const NOTHING = new Uint8Array(0);

export class EpmdServerMachine {
  readonly #options: EpmdServerOptions;
  readonly #directory: Directory;
  readonly #connections = new Map<number, Connection>();
  /** Includes answered connections, because a client may keep its socket open after the answer. */
  readonly #limits: CallerLimits<number>;
  #isSettling: boolean;

  constructor(options: EpmdServerOptions) {
    this.#options = options;
    this.#directory = new Directory(options.randomU32);
    this.#limits = new CallerLimits({ sockets: options.maxSockets });
    this.#isSettling = options.settleMs > 0;
  }

  /** Call it once, before `step`. */
  start(): EpmdServerAction[] {
    return this.#isSettling ? [{ type: 'arm', timer: 'settle', afterMs: this.#options.settleMs }] : [];
  }

  registrations(): Registration[] {
    return this.#directory.registrations();
  }

  /** Returns undefined if the machine has closed the connection. */
  stateOf(connection: number): ConnectionState | undefined {
    return this.#connections.get(connection)?.state;
  }

  step(event: EpmdServerEvent): EpmdServerAction[] {
    switch (event.type) {
      case 'opened':
        return this.#opened(event);
      case 'bytes': {
        const connection = this.#connections.get(event.connection);
        return connection === undefined ? [] : this.#bytes(connection, event.bytes);
      }
      case 'closed': {
        this.#limits.closed(event.connection);
        const connection = this.#connections.get(event.connection);
        return connection === undefined ? [] : this.#forget(connection);
      }
      case 'timeout':
        return this.#timeout(event.timer);
      default:
        return event satisfies never;
    }
  }

  #opened(event: EpmdServerEvent & { readonly type: 'opened' }): EpmdServerAction[] {
    const {
      connection: number,
      port,
      address,
      isLocal,
      state = { type: 'reading', received: NOTHING },
    } = event;
    const connection: Connection = { number, port, isLocal, state };
    this.#connections.set(number, connection);
    if (state.type === 'registered') {
      const { registration, creation } = state;
      if (this.#directory.register(number, registration, creation) !== undefined)
        return this.#answerWaiting(registration);
      return this.#reject(connection, 'name_taken', `the name ${registration.name} is taken`);
    }
    const arm: EpmdServerAction = { type: 'arm', timer: number, afterMs: REQUEST_TIMEOUT_MS };
    const excess = this.#limits.opened(number, isLocal ? '127.0.0.1' : address);
    if (excess === undefined) return [arm];
    const closed = this.#connections.get(excess);
    return [
      arm,
      refused(
        'too_many_sockets',
        `more than ${this.#options.maxSockets} connections have no registered name`,
      ),
      ...(closed === undefined ? [] : this.#forget(closed)),
      { type: 'destroy', connection: excess },
    ];
  }

  #bytes(connection: Connection, bytes: Uint8Array): EpmdServerAction[] {
    const { state } = connection;
    switch (state.type) {
      case 'reading': {
        const received = state.received.length === 0 ? bytes : Buffer.concat([state.received, bytes]);
        let request: EpmdRequest | undefined;
        try {
          request = decodeRequest(received);
        } catch (error) {
          if (!(error instanceof BeamishError)) throw error;
          return this.#reject(connection, 'malformed', error.message);
        }
        if (request !== undefined) return this.#request(connection, request);
        // Copies the bytes, because they may be a small part of a large buffer, which would stay in memory
        // for up to a minute.
        connection.state = { type: 'reading', received: Uint8Array.from(received) };
        return [];
      }
      case 'waiting':
      case 'answered':
      case 'registered':
        return this.#reject(connection, 'malformed', 'bytes follow the request');
      default:
        return state satisfies never;
    }
  }

  #request(connection: Connection, request: EpmdRequest): EpmdServerAction[] {
    switch (request.type) {
      case 'ALIVE2_REQ':
        return this.#register(connection, request.registration);
      case 'bad_alive2':
        if (!connection.isLocal) return this.#notLocal(connection);
        connection.state = { type: 'answered' };
        return [
          send(connection, encodeAlive2Response(request.highestVersion, undefined)),
          refused('bad_name', request.problem),
        ];
      case 'PORT_PLEASE2_REQ': {
        const registration = this.#directory.find(request.name);
        if (registration === undefined && this.#isSettling) {
          connection.state = { type: 'waiting', name: request.name };
          return [];
        }
        return this.#answer(connection, encodePort2Response(registration));
      }
      case 'NAMES_REQ':
        return this.#answer(
          connection,
          encodeNamesResponse(connection.port, this.#directory.registrations()),
        );
      case 'DUMP_REQ':
        if (!connection.isLocal) return this.#notLocal(connection);
        return this.#answer(connection, encodeDumpResponse(connection.port, this.#directory.dump()));
      case 'KILL_REQ':
        if (!connection.isLocal) return this.#notLocal(connection);
        return this.#answer(connection, encodeKillRefused());
      case 'STOP_REQ':
        // OTP's port mapper obeys this request only if it was started with `-relaxed_command_check`.
        return this.#reject(connection, 'malformed', 'STOP_REQ is not supported');
      default:
        return request satisfies never;
    }
  }

  #register(connection: Connection, registration: Registration): EpmdServerAction[] {
    if (!connection.isLocal) return this.#notLocal(connection);
    const { name, port, highestVersion } = registration;
    const creation = this.#directory.register(connection.number, registration);
    const response = send(connection, encodeAlive2Response(highestVersion, creation));
    if (creation === undefined) {
      connection.state = { type: 'answered' };
      return [response, refused('name_taken', `the name ${name} is taken, or too many names are registered`)];
    }
    connection.state = { type: 'registered', registration, creation };
    this.#limits.closed(connection.number);
    return [
      { type: 'disarm', timer: connection.number },
      response,
      { type: 'note', note: { type: 'registered', name, port } },
      ...this.#answerWaiting(registration),
    ];
  }

  #answerWaiting(node: Registration): EpmdServerAction[] {
    const waiting = [...this.#connections.values()].filter(
      ({ state }) => state.type === 'waiting' && state.name === node.name,
    );
    return waiting.flatMap((lookup) => this.#answer(lookup, encodePort2Response(node)));
  }

  #timeout(timer: EpmdTimer): EpmdServerAction[] {
    if (timer === 'settle') {
      this.#isSettling = false;
      const waiting = [...this.#connections.values()].filter(({ state }) => state.type === 'waiting');
      return waiting.flatMap((lookup) => this.#answer(lookup, encodePort2Response(undefined)));
    }
    const connection = this.#connections.get(timer);
    if (connection === undefined || connection.state.type === 'registered') return [];
    return this.#reject(
      connection,
      'timeout',
      `the connection was open for ${REQUEST_TIMEOUT_MS} ms without a registration`,
    );
  }

  #answer(connection: Connection, bytes: Uint8Array): EpmdServerAction[] {
    return [send(connection, bytes), ...this.#close(connection)];
  }

  #notLocal(connection: Connection): EpmdServerAction[] {
    return this.#reject(connection, 'not_local', 'other machines may only look up names');
  }

  #reject(connection: Connection, cause: EpmdRefusal, detail: string): EpmdServerAction[] {
    return [refused(cause, detail), ...this.#close(connection)];
  }

  #close(connection: Connection): EpmdServerAction[] {
    return [...this.#forget(connection), { type: 'close', connection: connection.number }];
  }

  #forget({ number }: Connection): EpmdServerAction[] {
    this.#connections.delete(number);
    const name = this.#directory.unregister(number);
    return [
      { type: 'disarm', timer: number },
      ...(name === undefined
        ? []
        : [{ type: 'note' as const, note: { type: 'unregistered' as const, name } }]),
    ];
  }
}

function send(connection: Connection, bytes: Uint8Array): EpmdServerAction {
  return { type: 'send', connection: connection.number, bytes };
}

function refused(cause: EpmdRefusal, detail: string): EpmdServerAction {
  return { type: 'note', note: { type: 'refused', cause, detail } };
}
