/**
 * Node.js reads long messages up to twice as fast from a socket that it has opened as from one that it has
 * accepted. So a node that receives much on an accepted socket reverses the connection: it opens another
 * socket to the peer, both prove the cookie again, and the connection goes on there (`switching-stream.ts`).
 * Processes notice nothing. If no socket can be opened, the connection stays as it is.
 *
 * That holds only for plain connections, because TLS reads both kinds of sockets alike.
 */
import { can } from '../wire/handshake/handshake.ts';
import { Capability } from '../wire/handshake/messages.ts';
import { Connection, FULL_READ_BYTES } from './connection.ts';
import { type DialOptions, dial } from './dial.ts';

/** 8 MiB. The number doubles with each reversal, so nodes that send in turns do not reverse too often. */
const FIRST_READS = 128;

interface Traffic {
  reads: number;
  neededReads: number;
  /** What this node had written before the first of these reads. */
  writtenBytes: number;
}

export class Reversals {
  readonly #options: DialOptions;
  readonly #traffic = new WeakMap<Connection, Traffic>();

  constructor(options: DialOptions) {
    this.#options = options;
  }

  /** Call it for each read of `FULL_READ_BYTES` from an accepted socket. */
  readFully(connection: Connection): void {
    if (!can(connection.peer, Capability.REVERSIBLE)) return;
    const traffic = this.#traffic.get(connection) ?? { reads: 0, neededReads: FIRST_READS, writtenBytes: 0 };
    this.#traffic.set(connection, traffic);
    const { reads, neededReads } = traffic;
    if (reads === 0) traffic.writtenBytes = connection.stats.writtenBytes;
    traffic.reads = reads < neededReads ? reads + 1 : 0;
    if (reads < neededReads) return;
    // After a reversal, the peer reads more slowly.
    if (2 * (connection.stats.writtenBytes - traffic.writtenBytes) > reads * FULL_READ_BYTES) return;
    traffic.neededReads = Number.POSITIVE_INFINITY;
    this.#reverse(connection, () => {
      traffic.reads = 0;
      traffic.neededReads = 2 * neededReads;
    });
  }

  #reverse(connection: Connection, reversed: () => void): void {
    const { settings } = this.#options;
    const { peerName: name } = connection;
    const abort = new AbortController();
    let next: Connection | undefined;
    const giveUp = (): void => {
      abort.abort();
      next?.close(undefined, 'abandoned');
    };
    void connection.closed.then(giveUp);
    const up = (opened: Connection): void => {
      if (connection.continueOn(opened)) {
        next = undefined;
        settings.telemetry.count('connection.reversed');
        reversed();
      } else giveUp();
    };
    dial(name, this.#options, {
      signal: abort.signal,
      answered: ignore,
      late: giveUp,
      opened: (stream) => {
        next = new Connection(
          settings,
          stream,
          { decide: () => 'nok', giveName: () => undefined, stillWanted: (decide) => decide(true) },
          { opened: ignore, up, drained: ignore, closed: ignore },
          { name, capabilities: Capability.REVERSIBLE | Capability.REVERSES },
        );
        // The peer has come through a tunnel or a proxy, which the messages must not bypass.
        if (stream.remoteHost !== connection.remoteHost) giveUp();
      },
    }).catch(ignore);
  }
}

function ignore(): void {}
