/**
 * Accepts connections, and decides which of them has the session. Requests run in the order in which they
 * have come, but a transaction keeps the session until it ends.
 */
import { createServer } from 'node:net';
import type { Guest } from '../simulation/functions/index.ts';
import { Connection, type Listener } from './connection.ts';
import type { Database, Rewind } from './engine.ts';
import { NEXT_XID } from './functions.ts';
import { errorResponse, HEADER_BYTES, stringsOf, typeOf } from './messages.ts';
import { type Client, type Outcome, Session } from './session.ts';

const PORT = 5_432;
const FIRST_PID = 100;
/**
 * A transaction may be idle for this long while others wait. Its client may have vanished, or may itself wait
 * for one of the others.
 */
const IDLE_MS = 5_000;
const ROLLED_BACK = `pglite() has rolled back a transaction that was idle for ${IDLE_MS / 1_000} s while another connection waited. PGlite has one session, so a transaction must not wait for a query on another connection`;
const CANCELED = errorResponse('57014', 'canceling statement due to user request');

/** A line that a function of `functions.ts` has written. */
type Told = readonly string[];

const isSleep = ([what, ms]: Told): boolean => what === 'sleep' && Number(ms) > 0;

/** A request that has called `pg_sleep`. It has run, and its answers and effects are held back. */
interface Sleep {
  readonly timer: unknown;
  readonly answers: readonly Buffer[];
  /** Only if others could see what it has done. They wait, until it ends or is rewound to the present. */
  readonly rewind: (() => Buffer[]) | undefined;
}

export class Server implements Listener {
  readonly reported: ReadonlyMap<string, string>;
  readonly #guest: Guest;
  readonly #database: Database;
  readonly #session: Session;
  readonly #connections = new Map<number, Connection>();
  /** Those with a whole request, the oldest first. */
  readonly #waiting = new Set<Connection>();
  /** Those whose request waits for an advisory lock, each with the locks of all clients at that time. */
  readonly #blocked = new Map<Connection, string>();
  readonly #sleeping = new Map<Connection, Sleep>();
  /** Clients that have ended, and are cleaned up when the session is free. */
  readonly #ended: Client[] = [];
  /** What the running request has written to the device. */
  #told: Told[] = [];
  #nextPid = FIRST_PID;
  #idleTimer: unknown;
  #isServing = false;

  constructor(guest: Guest, database: Database) {
    this.#guest = guest;
    this.reported = database.reported;
    this.#database = database;
    const release = database.serve({
      wallMs: () => guest.env.clock.wallMs(),
      randomBytes: (count) => guest.random.bytes(count),
      told: (words) => void this.#told.push(words),
    });
    guest.onEnd(() => {
      for (const { rewind } of this.#sleeping.values()) rewind?.();
      release();
    });
    this.#session = new Session(database);
    database.query(`select setseed(${guest.random.fraction()})`);
  }

  listen(): Promise<void> {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      const pid = this.#nextPid++;
      this.#connections.set(
        pid,
        new Connection(socket, pid, this.#guest.random.between(0, 2 ** 31 - 1), this),
      );
    });
    return new Promise((resolve, reject) => server.once('error', reject).listen(PORT, resolve));
  }

  received(connection: Connection): void {
    this.#session.clients.add(connection.client!);
    this.#enqueue(connection);
    this.#serve();
  }

  closed(connection: Connection): void {
    const { client, pid } = connection;
    // PostgreSQL does not notice the end of a client in a statement, which goes on and may commit.
    if (this.#sleeping.get(connection)?.rewind === undefined) this.#endSleep(connection);
    for (const all of [this.#waiting, this.#blocked]) all.delete(connection);
    this.#connections.delete(pid);
    if (client === undefined || !this.#guest.isAlive()) return;
    this.#session.clients.delete(client);
    this.#ended.push(client);
    this.#serve();
  }

  cancel(pid: number, secret?: number): void {
    const connection = this.#connections.get(pid);
    const client = connection?.client;
    if (
      connection === undefined ||
      client === undefined ||
      (secret ?? connection.secret) !== connection.secret
    )
      return;
    const sleep = this.#sleeping.get(connection);
    if (sleep === undefined) {
      if (!this.#blocked.delete(connection) && !this.#waiting.has(connection)) return;
      client.failure ??= CANCELED;
      this.#enqueue(connection);
      this.#serve();
    } else {
      this.#interrupt(connection);
      this.#answer(connection, this.#session.interrupt(client, CANCELED, sleep.answers));
    }
  }

  #enqueue(connection: Connection): void {
    const isBusy = this.#sleeping.has(connection) || this.#blocked.has(connection);
    if (!isBusy && this.#connections.has(connection.pid) && connection.request() !== undefined)
      this.#waiting.add(connection);
  }

  #serve(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    try {
      for (let next = this.#next(); next !== undefined; next = this.#next()) this.#run(next);
    } finally {
      this.#isServing = false;
    }
    const holder = this.#session.isHeld ? this.#connections.get(this.#session.owner!.pid) : undefined;
    if (holder === undefined || this.#waiting.size === 0 || this.#sleeping.has(holder)) this.#stopIdleTimer();
    else this.#idleTimer ??= this.#guest.env.clock.setTimeout(() => this.#evict(), IDLE_MS);
  }

  #next(): Connection | undefined {
    const session = this.#session;
    if ([...this.#sleeping.values()].some(({ rewind }) => rewind !== undefined)) return undefined;
    if (this.#ended.includes(session.owner!)) session.vacate();
    const owner = this.#connections.get(session.owner?.pid ?? 0);
    if (session.isHeld) {
      if (this.#waiting.has(owner!)) return owner;
      // Without this, each BEGIN of a client that has vanished would stop the others for IDLE_MS.
      if (!session.canYield || this.#waiting.size === 0) return undefined;
      session.vacate();
    }
    if (this.#ended.length > 0 || this.#blocked.size > 0) session.vacate();
    for (const client of this.#ended.splice(0)) session.remove(client);
    for (const [connection, locks] of this.#blocked)
      if (locks !== this.#locks() && this.#blocked.delete(connection)) this.#enqueue(connection);
    return this.#waiting.values().next().value;
  }

  #locks(): string {
    return JSON.stringify([...this.#session.clients].flatMap(({ locks }) => locks));
  }

  #run(connection: Connection): void {
    const session = this.#session;
    const client = connection.client!;
    const request = connection.request()!;
    this.#waiting.delete(connection);
    this.#stopIdleTimer();
    if (typeOf(request.at(-1)!) === 'X') {
      connection.close();
      return;
    }
    if (session.owner !== client) session.vacate();
    try {
      session.enter(client);
    } catch (error) {
      const { code, message } = error as Error & { code?: string };
      if (code === undefined) throw error;
      connection.fail(code, message);
      return;
    }
    this.#told = [];
    const maySleep = session.mayCall(/pg_sleep/i, request);
    const mayLock = maySleep && session.mayCall(/advisory/i, request);
    const run = (): Outcome => session.run(request);
    const [outcome, rewind] = maySleep ? this.#database.record(run) : [run()];
    const { answers, count, notifications } = outcome;
    const told = this.#told;
    connection.consume(count);
    if (count === 0) {
      session.vacate();
      this.#blocked.set(connection, this.#locks());
      return;
    }
    const at = told.findIndex(isSleep);
    if (at < 0) {
      this.#notify(connection, notifications, answers);
      this.#signal(told);
      this.#answer(connection, answers);
      return;
    }
    const hasEffects = session.isHeld
      ? answers.some((answer) => typeOf(answer) === 'C' && stringsOf(answer, 1)[0] === 'COMMIT')
      : mayLock || session.select(NEXT_XID) !== told[at]![2];
    this.#sleep(connection, outcome, told.slice(at), hasEffects ? rewind : undefined);
    this.#signal(told.slice(0, at));
  }

  #answer(connection: Connection, answers: readonly Buffer[]): void {
    connection.send(answers);
    this.#enqueue(connection);
    this.#serve();
  }

  #signal(told: readonly Told[]): void {
    for (const [what, pid] of told) {
      if (what === 'cancel') this.cancel(Number(pid));
      const connection = this.#connections.get(Number(pid));
      if (what !== 'terminate' || connection === undefined) continue;
      this.#interrupt(connection);
      connection.fail('57P01', 'terminating connection due to administrator command');
    }
  }

  /** The sender gets them among its `answers`, before ReadyForQuery. */
  #notify(sender: Connection, notifications: readonly Buffer[], answers: Buffer[]): void {
    for (const notification of notifications) {
      const [channel] = stringsOf(notification, 1, HEADER_BYTES + 4);
      notification.writeInt32BE(sender.pid, HEADER_BYTES);
      for (const connection of this.#connections.values()) {
        if (!connection.client?.channels.has(channel!)) continue;
        if (connection === sender) answers.splice(-1, 0, notification);
        else connection.send([notification]);
      }
    }
  }

  #sleep(connection: Connection, outcome: Outcome, told: readonly Told[], rewind: Rewind | undefined): void {
    const { clock } = this.#guest.env;
    const { answers, notifications } = outcome;
    const ms = told.filter(isSleep).reduce((sum, [, one]) => sum + Number(one), 0);
    const startMs = clock.nowMs();
    if (rewind === undefined) this.#notify(connection, notifications, answers);
    const wake = (): void => {
      this.#endSleep(connection);
      if (rewind !== undefined) this.#notify(connection, notifications, answers);
      this.#signal(told);
      this.#answer(connection, answers);
    };
    this.#sleeping.set(connection, {
      answers,
      rewind: rewind && (() => rewind(Math.min(clock.nowMs() - startMs, ms))),
      timer: clock.setTimeout(wake, ms),
    });
  }

  /** Ends a sleep early. What the request would have done after this moment is undone. */
  #interrupt(connection: Connection): void {
    const repeated = this.#sleeping.get(connection)?.rewind?.();
    this.#endSleep(connection);
    if (repeated === undefined) return;
    this.#session.rewound();
    const notifications = repeated.filter((answer) => typeOf(answer) === 'A');
    this.#notify(connection, notifications, []);
  }

  #endSleep(connection: Connection): void {
    this.#guest.env.clock.clearTimeout(this.#sleeping.get(connection)?.timer);
    this.#sleeping.delete(connection);
  }

  #evict(): void {
    this.#idleTimer = undefined;
    this.#guest.process!.output(ROLLED_BACK);
    this.#session.evict(errorResponse('40P01', ROLLED_BACK));
    this.#serve();
  }

  #stopIdleTimer(): void {
    this.#guest.env.clock.clearTimeout(this.#idleTimer);
    this.#idleTimer = undefined;
  }
}
