import type { Clock } from '../platform/clock.ts';
import type { Host } from '../platform/index.ts';
import type { Process, ProcessSystem } from '../process/index.ts';

const PERIOD_MS = 5_000;
const POINTS = 120;
/** In each period, the mailboxes of at most this many processes are read. This takes under a millisecond. */
const READ_PROCESSES = 20_000;

interface Point {
  readonly atMs: number;
  /** The longest time for which code has blocked the event loop. */
  readonly delayMs: number;
  /** Messages in all mailboxes. */
  readonly waiting: number;
  /** To and from all other nodes. */
  readonly bytesPerSecond: number;
  readonly processes: number;
  readonly memoryBytes: number;
  /** Connected nodes, without hidden nodes. */
  readonly peers: number;
}

interface NodeRecordOptions {
  readonly host: Host;
  readonly clock: Clock;
  readonly processes: Pick<ProcessSystem, 'each' | 'count'>;
  connections(): Iterable<{
    readonly peer: { readonly hidden: boolean };
    readonly stats: { readonly writtenBytes: number; readonly readBytes: number };
  }>;
}

/**
 * Measurements of one node from the last ten minutes. The dashboard asks for them when it opens, so that it
 * also shows what happened before. A simulated node has no record.
 */
export class NodeRecord {
  readonly #options: NodeRecordOptions;
  #points: readonly Point[] = [];
  /** The bytes of each connection at the last measurement. */
  readonly #bytes = new WeakMap<object, number>();
  #atMs: number;
  /** With very many processes, reading all mailboxes takes several periods. */
  #unread: Iterator<Process> | undefined;
  #waitingSoFar = 0;
  #waiting = 0;
  readonly stop: () => void;

  constructor(options: NodeRecordOptions) {
    const { host, clock } = options;
    this.#options = options;
    this.#atMs = clock.nowMs();
    this.stop = host.watchLoop?.(PERIOD_MS, (delayMs) => this.#add(delayMs)) ?? (() => {});
  }

  #add(delayMs: number): void {
    const { host, clock, processes, connections } = this.#options;
    const atMs = clock.nowMs();
    let bytes = 0;
    let peers = 0;
    for (const connection of connections()) {
      const { writtenBytes, readBytes } = connection.stats;
      bytes += writtenBytes + readBytes - (this.#bytes.get(connection) ?? 0);
      this.#bytes.set(connection, writtenBytes + readBytes);
      if (!connection.peer.hidden) peers += 1;
    }
    this.#readMailboxes();
    const point = {
      atMs,
      delayMs: Math.round(delayMs * 10) / 10,
      waiting: this.#waiting,
      bytesPerSecond: Math.round((bytes * 1_000) / Math.max(1, atMs - this.#atMs)),
      processes: processes.count,
      memoryBytes: host.memory().residentBytes,
      peers,
    };
    this.#atMs = atMs;
    this.#points = [...this.#points, point].slice(-POINTS);
  }

  #readMailboxes(): void {
    this.#unread ??= this.#options.processes.each();
    for (let i = 0; i < READ_PROCESSES; i += 1) {
      const { value, done } = this.#unread.next();
      if (done === true) {
        this.#waiting = this.#waitingSoFar;
        this.#waitingSoFar = 0;
        this.#unread = undefined;
        return;
      }
      this.#waitingSoFar += value.mailbox?.length ?? 0;
    }
  }

  /**
   * Returns one list for each kind of number, the oldest number first. This takes fewer bytes than one object
   * for each point. `agoMs` says how long ago a point was measured, and not at which time, because the clocks
   * of two machines can differ.
   */
  read() {
    const nowMs = this.#options.clock.nowMs();
    const list = (numberOf: (point: Point) => number): readonly number[] => this.#points.map(numberOf);
    return {
      agoMs: list(({ atMs }) => Math.round(nowMs - atMs)),
      delayMs: list(({ delayMs }) => delayMs),
      waiting: list(({ waiting }) => waiting),
      bytesPerSecond: list(({ bytesPerSecond }) => bytesPerSecond),
      processes: list(({ processes }) => processes),
      memoryBytes: list(({ memoryBytes }) => memoryBytes),
      peers: list(({ peers }) => peers),
    };
  }
}
