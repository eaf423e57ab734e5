/**
 * The database of the bank: the states, the arbiter, the table of the sends from SQL, and one row of the app
 * itself. It does in memory what `src/durable/storage/backends/postgres/functions/sends.ts` does, because `pglite()` is too
 * slow for many seeds. So all code that runs on a host is the product's own.
 */

import { addressOf } from '../../src/core/process/index.ts';
import type { Arbiter } from '../../src/durable/storage/contract/arbiter.ts';
import {
  EVERY_HOST,
  type InboxChange,
  type InboxListener,
  type InboxSend,
  type InboxTable,
  type SessionWithInbox,
  type Take,
  type TakenSend,
} from '../../src/durable/storage/contract/inbox.ts';
import { shardOfFullKey } from '../../src/durable/storage/contract/shards.ts';
import { memory, states } from '../../src/index.ts';
import { ArbiterTable } from '../../src/testing/explore/arbiter-table.ts';

/** The lane of a send is the address of its receiver. */
type Row = InboxSend & Pick<TakenSend, 'marks'>;

const entityOf = ({ to }: Row): string => addressOf(to).entity;
const isReady = ({ dueMs, stuck }: Row): boolean => dueMs === undefined && stuck === undefined;
const statusOf = (row: Row): string => (row.stuck ? 'stuck' : isReady(row) ? 'running' : 'waiting');

export class BankDatabase {
  readonly states = memory();
  /** The app's own row: the sum that it has paid with sends. */
  paid = 0;
  /** By number, in that order. */
  sends = new Map<number, Row>();
  /** While this is set, each statement with an outcome fails, so a send that has committed keeps its row. */
  refusesOutcomes = false;
  readonly #hosts = new ArbiterTable();
  readonly #wallMs: () => number;
  #numbers = 0;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  /** One transaction of the app. The method gets the id and the amount. */
  pay(to: string, method: string, id: string, amount: number): void {
    const number = ++this.#numbers;
    this.paid += amount;
    this.sends.set(number, { to, lane: to, number, id, method, args: [id, amount], sentMs: this.#wallMs() });
  }

  /** Call this only while no node runs. */
  async backup(): Promise<BankDatabase> {
    const copy = Object.assign(new BankDatabase(this.#wallMs), {
      paid: this.paid,
      sends: new Map(this.sends),
    });
    copy.#numbers = this.#numbers;
    Object.assign(copy.#hosts, structuredClone({ ...this.#hosts }));
    await states(this.states).copy(copy.states);
    return copy;
  }

  /** @param afterWrite - delays the answer to each statement that has changed a send */
  arbiter(afterWrite: () => Promise<void>): Arbiter {
    return (host): SessionWithInbox => {
      let listener: InboxListener;
      let run = '';
      return {
        renew: async (renewal) => {
          run = renewal.run;
          const answer = this.#hosts.renew(host, renewal);
          listener.due([...new Set(this.#heads().map(entityOf))]);
          return answer;
        },
        close: async (run) => this.#hosts.delete(run),
        openInbox: (given) => {
          listener = given;
          return this.#tableFor(() => run, afterWrite);
        },
      };
    };
  }

  #tableFor(run: () => string, afterWrite: () => Promise<void>): InboxTable {
    const failed = (): Row[] => this.#heads().filter(({ failures }) => failures);
    return {
      take: async (take) => {
        if (this.refusesOutcomes && take.outcomes.length > 0) throw new Error('lock timeout');
        if (take.backlog !== undefined) throw new Error('the model holds no sends back');
        const sends = this.#take(take, run());
        if (sends.length + take.outcomes.length + take.marks.length > 0) await afterWrite();
        return { sends, after: undefined };
      },
      attemptedIds: async (places) =>
        places.flatMap(([, , number]) => {
          const row = this.sends.get(number);
          return row?.sinceMs === undefined ? [] : row.id;
        }),
      command: async (change) => this.#settle(change, false),
      failed: async ({ entity, key, statuses, after = '', limit }) =>
        failed()
          .filter((row) => entityOf(row) === entity && statuses.includes(statusOf(row)))
          .filter(({ to }) => (key === undefined ? addressOf(to).key > after : addressOf(to).key === key))
          .slice(0, limit)
          .map((row) => ({ ...row, queued: 0 })),
      counts: async () => [],
      entities: async () => [...new Set(failed().map(entityOf))],
      idleMs: async () =>
        Math.min(...this.#heads().map(({ stuck, dueMs = 0 }) => (stuck ? Infinity : dueMs - this.#wallMs()))),
    };
  }

  /** Returns the first send of each lane, in the order of the lanes. */
  #heads(): Row[] {
    const lanes = Map.groupBy(this.sends.values(), ({ lane }) => lane);
    return [...lanes.keys()].sort().map((lane) => lanes.get(lane)![0]!);
  }

  /** The bank has too few sends to reach a limit of a `Take`, and so a `Take` has no `backlog`. */
  #take({ entity, outcomes, marks, busy, count, nowMs, isHeld, host }: Take, run: string): TakenSend[] {
    for (const outcome of outcomes) this.#settle(outcome, true);
    for (const { number, id, marks: all } of marks) {
      const row = this.sends.get(number);
      if (row?.id === id) this.sends.set(number, { ...row, marks: all.length > 0 ? all : undefined });
    }
    const isDue = ({ dueMs = 0, stuck }: Row): boolean =>
      stuck === undefined ? dueMs <= nowMs : ![undefined, EVERY_HOST, host].includes(stuck.host);
    const isOwn = ({ to }: Row): boolean =>
      (this.#hosts.owners.get(`${entity} ${shardOfFullKey(to)}`) ?? this.#hosts.rows[0]?.run) === run;
    return this.#heads()
      .filter((row) => entityOf(row) === entity && isOwn(row) && isDue(row) && !busy.includes(row.lane))
      .slice(0, count)
      .map(({ dueMs: _, stuck: __, isHeld: wasHeld, ...row }) => {
        const isFirst = row.sinceMs === undefined;
        const taken = {
          ...row,
          sinceMs: row.sinceMs ?? nowMs,
          ...(isHeld && (isFirst || wasHeld) && { isHeld }),
        };
        this.sends.set(row.number, { ...taken, marks: row.marks ?? [host] });
        return { ...taken, isFirst, bytes: 0 };
      });
  }

  /** @param isOutcome - false for an operator's command */
  #settle([{ number, id }, next]: InboxChange, isOutcome: boolean): boolean {
    const row = this.sends.get(number);
    if (row?.id !== id) return false;
    if (next === undefined) return (isOutcome || !isReady(row)) && this.sends.delete(number);
    if (isReady(row) !== isOutcome) return false;
    const { sinceMs, failures, error, dueMs, stuck } = next;
    const changes = { id: next.id, sinceMs, failures, error, dueMs, stuck };
    this.sends.set(number, { ...row, ...changes, marks: isOutcome ? row.marks : undefined } as Row);
    return true;
  }
}
