/**
 * Accepts connections from other nodes. Any program can connect, so little is allowed until the peer has
 * proven that it knows the cookie:
 *
 * - Its connection counts towards `limits.unauthenticatedSockets`. If there are too many, the oldest one of
 *   the address with most of them is closed.
 * - After `limits.failedHandshakes` failures, its address is refused for a minute.
 * - The node name that it has sent is only a claim, which may be false.
 */
import { type BeamishError, ConnectionError, HandshakeError } from '../errors.ts';
import { reportOtherCookie } from '../platform/advice.ts';
import { CallerLimits } from '../platform/caller-limits.ts';
import type { Logger } from '../platform/logger.ts';
import {
  type Listener,
  OTHER_KEY,
  type Stream,
  type Streams,
  type TlsListenOptions,
} from '../platform/streams.ts';
import type { AllowedNodes } from './allowed-nodes.ts';
import { Connection, type ConnectionOwner } from './connection.ts';
import type { ConnectionSettings } from './connection-settings.ts';
import type { HandshakeQuestions } from './handshake-driver.ts';
import type { PeerMachine } from './peer-machine.ts';

export interface IncomingOptions {
  readonly settings: ConnectionSettings;
  readonly allowed: AllowedNodes;
  readonly streams: Streams;
  readonly logger: Logger;
  /** Whether this node has created its cookie at its start. @default false */
  readonly cookieIsNew?: boolean;
  /**
   * Whether this node uses discovery. Then nodes of other clusters on the network find it, and try to
   * connect. @default false
   */
  readonly hasDiscovery?: boolean;
}

interface IncomingOwner extends ConnectionOwner {
  decide(peerName: string): PeerMachine<Connection>['answer'];
  isDismissed(peerName: string): boolean;
}

type Unauthenticated = Pick<Connection, 'remoteHost' | 'close'>;

export class IncomingConnections {
  readonly #options: IncomingOptions;
  readonly #owner: IncomingOwner;
  readonly #limits: CallerLimits<Unauthenticated>;
  /** Connections whose peer has not proven the cookie yet, each with the node name that the peer has sent. */
  readonly #claims = new Map<Connection, string>();
  #listener: Listener | undefined;
  #isAccepting = false;

  constructor(options: IncomingOptions, owner: IncomingOwner) {
    const { unauthenticatedSockets: sockets, failedHandshakes: failures } = options.settings.limits;
    this.#options = options;
    this.#owner = owner;
    this.#limits = new CallerLimits({ sockets, failures });
  }

  async listen(host: string | undefined, port: number): Promise<Listener> {
    const { settings, streams } = this.#options;
    const tls = settings.tls?.server(this.#tlsCallers());
    this.#listener = await streams.listen(
      { ...(host === undefined ? {} : { host }), port, ...(tls === undefined ? {} : { tls }) },
      (stream) => {
        if (this.#mayConnect(stream.remoteHost)) this.#accept(stream);
        else {
          stream.start({ data: () => {}, closed: () => {} });
          stream.destroy();
        }
      },
    );
    return this.#listener;
  }

  get isListening(): boolean {
    return this.#listener !== undefined;
  }

  async stopListening(): Promise<void> {
    await this.#listener?.close();
  }

  /** A new node accepts no connections until its start has finished. */
  setAccepting(isAccepting: boolean): void {
    this.#isAccepting = isAccepting;
  }

  closeUnauthenticated(error: BeamishError): void {
    for (const socket of [...this.#limits.open]) socket.close(error, 'stopping');
  }

  /** Whether a peer has connected that has not proven the cookie yet. */
  get hasVisitors(): boolean {
    return [...this.#limits.open].length > 0;
  }

  /** Whether a peer has connected that calls itself `peerName`, and has not proven the cookie yet. */
  isConnecting(peerName: string): boolean {
    return [...this.#claims.values()].includes(peerName);
  }

  /** Whether `peerName` has proven the cookie on a connection that now switches to TLS. */
  isStartingTls(peerName: string): boolean {
    return [...this.#claims].some(
      ([connection, claimed]) => claimed === peerName && connection.isStartingTls,
    );
  }

  /** Stops reading from connections whose peer calls itself `peerName`, until the promise resolves. */
  hold(peerName: string, until: Promise<void>): void {
    for (const [connection, claimed] of this.#claims) if (claimed === peerName) connection.holdUntil(until);
  }

  /** Closes the connections whose peer calls itself `peerName`, and has not proven the cookie yet. */
  abandon(peerName: string): void {
    for (const [connection, claimed] of this.#claims)
      if (claimed === peerName) connection.close(undefined, 'abandoned');
  }

  /** Must be called when the peer has proven the cookie. */
  proven(connection: Connection): void {
    this.#limits.trust(connection.remoteHost);
    this.#limits.closed(connection);
    this.#claims.delete(connection);
  }

  /** Must be called when an incoming connection has closed. Returns the node name that the peer has sent. */
  closed(connection: Connection, error: BeamishError | undefined, reason: string): string {
    const claimed = this.#claims.get(connection) ?? connection.peerName;
    this.#claims.delete(connection);
    this.#handshakeFailed(connection, error, reason);
    return claimed;
  }

  #tlsCallers(): TlsListenOptions {
    const { settings, logger } = this.#options;
    return {
      timeoutMs: settings.limits.setupMs,
      enter: (host, close) => {
        if (!this.#mayConnect(host)) return undefined;
        const socket = { remoteHost: host, close };
        this.#count(socket);
        return () => this.#limits.closed(socket);
      },
      failed: (caller, error) => {
        const peer = caller === undefined ? 'a peer that has disconnected' : `${caller.host}:${caller.port}`;
        const code = (error.cause as NodeJS.ErrnoException | undefined)?.code;
        settings.telemetry.emit('handshake.failed', () => ({ stage: 'tls', peer, error }));
        // The peer has closed the connection. If something is wrong, the peer logs it itself.
        if (code === 'ECONNRESET') return;
        if (caller !== undefined) this.#limits.failed(caller.host, settings.clock.nowMs());
        if (code === OTHER_KEY) this.#reportOtherCookie(`the node at ${peer}`);
        else logger.report('HANDSHAKE_FAILED', `${peer} failed at tls: ${error.message}`, { per: 'tls' });
      },
    };
  }

  #mayConnect(address: string): boolean {
    const { settings, logger } = this.#options;
    const { limits, telemetry, clock } = settings;
    if (!this.#isAccepting) {
      telemetry.count('connection.refused.not_running');
      return false;
    }
    if (this.#limits.isBlocked(address, clock.nowMs())) {
      telemetry.count('connection.refused.failures');
      logger.report(
        'ADDRESS_BLOCKED',
        `refusing connections from ${address} for a minute: ${limits.failedHandshakes} of its handshakes failed (limits.failedHandshakes); check the cookie of the nodes there`,
      );
      return false;
    }
    return true;
  }

  /** If too many sockets have not proven the cookie yet, one of them is closed. */
  #count(socket: Unauthenticated): void {
    const { settings, logger } = this.#options;
    const closed = this.#limits.opened(socket, socket.remoteHost);
    if (closed === undefined) return;
    settings.telemetry.count('connection.refused.unauthenticated');
    const problem = `more than ${settings.limits.unauthenticatedSockets} sockets have not proven the cookie yet (limits.unauthenticatedSockets)`;
    logger.report(
      'TOO_MANY_HANDSHAKES',
      `closing connections from ${closed.remoteHost}: ${problem}, and most come from there`,
    );
    closed.close(new ConnectionError(problem), 'unauthenticated');
  }

  #accept(stream: Stream): void {
    const { settings, allowed } = this.#options;
    const questions: HandshakeQuestions = {
      decide: (peerName) => {
        if (!allowed.includes(peerName) || !this.#hasCertificateFor(connection, peerName))
          return 'not_allowed';
        const answer = this.#owner.decide(peerName);
        if (answer !== 'nok') this.#claims.set(connection, peerName);
        return answer;
      },
      giveName: (host) => {
        const given = allowed.makeName(host, settings.random);
        if (given === undefined || !this.#hasCertificateFor(connection, given.name)) return undefined;
        this.#claims.set(connection, given.name);
        return given;
      },
      isDismissed: (peerName) => this.#owner.isDismissed(peerName),
      stillWanted: (decide) => decide(true),
    };
    const connection: Connection = new Connection(settings, stream, questions, this.#owner);
    // A refused connection is counted until its socket is closed, because the peer may keep the socket open.
    this.#count(connection);
    void connection.closed.then(() => this.#limits.closed(connection));
  }

  #hasCertificateFor(connection: Connection, peerName: string): boolean {
    const { settings, logger } = this.#options;
    const mismatch = settings.tls?.mismatch(peerName, connection.tlsPeer);
    if (mismatch === undefined) return true;
    logger.report(
      'HANDSHAKE_FAILED',
      `${peerName} at ${connection.remoteAddress} is not allowed: ${mismatch}`,
      { per: 'certificate' },
    );
    return false;
  }

  #handshakeFailed(connection: Connection, error: BeamishError | undefined, reason: string): void {
    // With `nok` and `alive`, the two nodes keep another connection.
    if (!(error instanceof HandshakeError) || reason === 'nok' || reason === 'alive') return;
    // The peer has closed the connection, because it keeps another connection or stops. If it has another
    // reason, it logs that reason itself.
    if (reason === 'peer_closed') return;
    this.#limits.failed(connection.remoteHost, this.#options.settings.clock.nowMs());
    if (error.why === 'other cookie') this.#reportOtherCookie(error.peer);
    else {
      const message = error.message.replace(/^handshake with /, '');
      this.#options.logger.report('HANDSHAKE_FAILED', message, { per: error.stage });
    }
  }

  #reportOtherCookie(peer: string): void {
    const { logger, cookieIsNew = false, hasDiscovery = false } = this.#options;
    reportOtherCookie(logger, 'handshake', peer, cookieIsNew, !hasDiscovery);
  }
}
