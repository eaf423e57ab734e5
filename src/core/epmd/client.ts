/**
 * Sends requests to the port mapper of this or another machine. Each request needs its own connection. The
 * connection of a registration stays open: the port mapper frees the name when it closes.
 */
import { ConnectionError, DecodeError, LimitError, NameTakenError } from '../errors.ts';
import { foreignPortMapper, silentPortMapper } from '../platform/advice.ts';
import type { Clock } from '../platform/clock.ts';
import type { Stream, StreamConnectOptions, Streams } from '../platform/streams.ts';
import { waitFor } from '../platform/wait.ts';
import {
  decodeAlive2Response,
  decodeNamesResponse,
  decodePort2Response,
  encodeRequest,
  HIGHEST_VERSION,
  LOWEST_VERSION,
  type NameAndPort,
  NODE_TYPE_HIDDEN,
  NODE_TYPE_NORMAL,
  PROTOCOL_TCP,
  type Registration,
} from './messages.ts';

/** OTP waits 10 s. */
export const EPMD_TIMEOUT_MS = 5_000;
/** A node that frees its name waits this long for the port mapper to close the connection, then closes it. */
const UNREGISTER_TIMEOUT_MS = 500;
/** Enough for ten thousand nodes with names of 80 bytes. */
const MAX_RESPONSE_BYTES = 1_048_576;

interface EpmdClientOptions {
  readonly streams: Streams;
  readonly clock: Clock;
  /** Address of this machine's port mapper, where names are registered. */
  readonly host: string;
  /**
   * This address is tried if no program listens at `host`, for example on a machine without IPv4.
   * @default none
   */
  readonly fallbackHost?: string | undefined;
  readonly port: number;
  readonly timeoutMs?: number;
}

export interface NodeToRegister {
  /** The part before the `@`. */
  readonly name: string;
  readonly port: number;
  readonly hidden: boolean;
  /**
   * Addresses at which other nodes ask the port mapper for this node, separated by commas. `*` means all
   * addresses of this machine. @default ""
   */
  readonly askedAt?: string;
}

export interface WaitOptions {
  readonly signal?: AbortSignal;
  /** Called when the port mapper has accepted the connection. */
  readonly accepted?: () => void;
  readonly timeoutMs?: number;
}

/** The port mapper holds the name as long as the connection to it is open. */
export interface EpmdRegistration {
  /** Resolves when the name is free. If the connection failed, it resolves with the error. */
  readonly lost: Promise<Error | undefined>;
  close(): Promise<void>;
}

/** Each request needs its own connection. */
export class EpmdClient {
  readonly #options: EpmdClientOptions;

  constructor(options: EpmdClientOptions) {
    this.#options = options;
  }

  /**
   * @throws NameTakenError if another node of this name runs on this machine
   * @throws ConnectionError if no port mapper answers
   */
  async register(
    node: NodeToRegister,
    options: WaitOptions = {},
  ): Promise<{ readonly creation: number; readonly registration: EpmdRegistration }> {
    const { clock } = this.#options;
    const request = encodeRequest({
      type: 'ALIVE2_REQ',
      registration: {
        name: node.name,
        port: node.port,
        nodeType: node.hidden ? NODE_TYPE_HIDDEN : NODE_TYPE_NORMAL,
        protocol: PROTOCOL_TCP,
        highestVersion: HIGHEST_VERSION,
        lowestVersion: LOWEST_VERSION,
        // OTP's port mapper stores this, but does not use it.
        extra: Buffer.from(node.askedAt ?? ''),
      },
    });
    const { answer, where, stream, closed } = await this.#ask(
      undefined,
      request,
      decodeAlive2Response,
      options,
    );
    if (answer.result !== 0) {
      // The port mapper refuses the name, but keeps the connection open.
      stream.destroy();
      throw new NameTakenError(
        node.name,
        `the name "${node.name}" is already registered with ${where}: ` +
          'another node of this name runs on this machine',
      );
    }
    return {
      creation: answer.creation,
      registration: {
        lost: closed,
        close: async () => {
          stream.end();
          const timer = clock.setTimeout(() => stream.destroy(), UNREGISTER_TIMEOUT_MS);
          await closed;
          clock.clearTimeout(timer);
        },
      },
    };
  }

  /**
   * Asks the port mapper of a host on which port a node listens.
   *
   * @param name - the part of the node name before the `@`
   * @param host - undefined for this machine
   * @returns undefined if no such node is registered
   * @throws ConnectionError if no port mapper answers
   */
  async lookup(
    name: string,
    host: string | undefined,
    options: WaitOptions = {},
  ): Promise<Registration | undefined> {
    const request = encodeRequest({ type: 'PORT_PLEASE2_REQ', name });
    const { answer, stream } = await this.#ask(host, request, decodePort2Response, options);
    stream.destroy();
    return answer.registration;
  }

  /** @throws ConnectionError if no port mapper answers */
  async names(host?: string, options: WaitOptions = {}): Promise<readonly NameAndPort[]> {
    const request = encodeRequest({ type: 'NAMES_REQ' });
    const whole = (bytes: Uint8Array, isWhole: boolean) => (isWhole ? decodeNamesResponse(bytes) : undefined);
    const { answer } = await this.#ask(host, request, whole, options);
    return answer;
  }

  /** For this machine (`host` is undefined), it also tries the fallback address. */
  async #connect(host: string | undefined, options: Omit<StreamConnectOptions, 'host' | 'port'>) {
    const { streams, port, host: own, fallbackHost = own } = this.#options;
    let failure: unknown;
    for (const at of new Set(host === undefined ? [own, fallbackHost] : [host])) {
      try {
        return { at, stream: await streams.connect({ ...options, host: at, port }) };
      } catch (error) {
        if (!isAbsent(error)) throw error;
        // If both fail, a refused connection explains more than a missing address.
        if (failure === undefined || causeCode(error) === 'ECONNREFUSED') failure = error;
      }
    }
    throw failure;
  }

  async #ask<T>(
    host: string | undefined,
    request: Uint8Array,
    decode: (bytes: Uint8Array, isWhole: boolean) => T | undefined,
    options: WaitOptions,
  ): Promise<{ answer: T; where: string; stream: Stream; closed: Promise<Error | undefined> }> {
    const { clock, port } = this.#options;
    const { signal } = options;
    const timeoutMs = options.timeoutMs ?? this.#options.timeoutMs ?? EPMD_TIMEOUT_MS;
    const startedMs = clock.nowMs();
    const { at, stream } = await this.#connect(host, { timeoutMs, ...(signal ? { signal } : {}) });
    options.accepted?.();
    const where = `EPMD at ${at}, port ${port}`;

    const { promise: closed, resolve: reportClosed } = Promise.withResolvers<Error | undefined>();
    const begin = (resolve: (answer: T) => void, reject: (error: unknown) => void) => {
      let received: Buffer = Buffer.alloc(0);
      let isDone = false;
      const read = (isWhole: boolean): void => {
        try {
          if (received.length > MAX_RESPONSE_BYTES)
            throw new LimitError('responseBytes', `${where} sent more than ${MAX_RESPONSE_BYTES} bytes`);
          const decoded = decode(received, isWhole);
          if (decoded !== undefined) resolve(decoded);
          else if (isWhole) throw new ConnectionError(`${where} closed the connection without a response`);
        } catch (error) {
          const isForeign = error instanceof DecodeError;
          reject(
            isForeign ? new ConnectionError(foreignPortMapper(port, received), { cause: error }) : error,
          );
        }
      };
      stream.start({
        // Ignores bytes after the response. The connection stays open, because it may hold a registration.
        data: (chunk) => {
          if (isDone) return;
          received = Buffer.concat([received, chunk]);
          read(false);
        },
        closed: (error) => {
          if (!isDone) {
            if (error === undefined) read(true);
            else reject(error);
          }
          reportClosed(error);
        },
      });
      stream.write(request);
      return () => {
        isDone = true;
      };
    };
    const late = () => new ConnectionError(silentPortMapper(at, port, timeoutMs));
    const leftMs = Math.max(0, timeoutMs - (clock.nowMs() - startedMs));
    try {
      const answer = await waitFor([signal], begin, { clock, timeoutMs: leftMs, late });
      return { answer, where, stream, closed };
    } catch (error) {
      stream.destroy();
      throw error;
    }
  }
}

function isAbsent(error: unknown): boolean {
  const code = causeCode(error);
  return code === 'ECONNREFUSED' || isNoAddress(code);
}

/** Whether this machine does not have the address, or has no IPv4 or no IPv6 at all. */
export function isNoAddress(code: unknown): boolean {
  return ['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'ENETUNREACH', 'EHOSTUNREACH', 'EINVAL'].includes(code as string);
}

export function causeCode(error: unknown): unknown {
  const cause = error instanceof Error ? (error.cause as { code?: unknown } | undefined) : undefined;
  return cause?.code;
}
