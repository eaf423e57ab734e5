/** The arbiter in `world.ts`: its table, and the renewals on their way there and back. */
import type { Renewal, Renewed } from '../../../../src/durable/storage/contract/arbiter.ts';
import { ArbiterTable } from '../../../../src/testing/explore/arbiter-table.ts';

/** Then a renewal without an answer fails. */
const TIMEOUT_MS = 2_000;
const LATENCY_MS = 5;

export interface Request {
  readonly renewal: Renewal;
  readonly node: string;
  readonly creation: number;
  /** When it arrives. With an answer: when that arrives. */
  atMs: number;
  answer?: Renewed | 'refused' | 'failed';
}

export class Database {
  readonly table = new ArbiterTable();
  /** The host that cannot reach it, or `all`. */
  lostBy: string | undefined;
  requests: Request[] = [];

  send(node: string, creation: number, renewal: Renewal, nowMs: number): void {
    this.requests.push({ renewal, node, creation, atMs: nowMs + LATENCY_MS });
  }

  /** Returns the first request that can go on. The answer for a paused host waits. */
  next(isPaused: (node: string) => boolean): Request | undefined {
    const able = this.requests.filter(({ node, answer }) => answer === undefined || !isPaused(node));
    return able.sort((one, other) => one.atMs - other.atMs)[0];
  }

  /** Returns true if the request has ended, with its answer. */
  advance(request: Request, entity: string): boolean {
    if (request.answer !== undefined) {
      this.requests = this.requests.filter((one) => one !== request);
      return true;
    }
    const { node, creation, renewal } = request;
    const isLost = this.lostBy === node || this.lostBy === 'all';
    request.answer = isLost
      ? 'failed'
      : this.table.renew({ node, creation, port: 1, entities: [entity] }, renewal);
    request.atMs += isLost ? TIMEOUT_MS : LATENCY_MS;
    return false;
  }
}
