/**
 * Accepts connections, and decides which of them has the session. Requests run in the order in which they
 * have come, but a transaction keeps the session until it ends.
 */
import { createServer } from 'node:net';
import type { Guest } from '../../simulation/functions/index.ts';
import { Connection, type Listener } from './connection.ts';
import type { Database } from './engine.ts';
import { NEXT_XID } from './functions.ts';
import { errorResponse, HEADER_BYTES, stringsOf, typeOf } from './messages.ts';
import { type Client, Session } from './session.ts';

const PORT = 5_432;
const FIRST_PID = 100;
/**
 * A transaction may be idle for this long while others wait. Its client may have vanished, or may itself wait
 * for one of the others.
 */
const IDLE_MS = 5_000;
const ROLLED_BACK = `pglite() has rolled back a transaction that was idle for ${IDLE_MS / 1_000} s while another connection waited. PGlite has one session, so a transaction must not wait for a query on another connection`;
const CANCELED = errorResponse('57014', 'canceling statement due to user request');

/** The answers of a statement that has called `pg_sleep`. It has run, and they are held back. */
interface Sleep {
  readonly timer: unknown;
  readonly answers: readonly Buffer[];
  readonly hasCommitted: boolean;
}

export class Server implements Listener {
  readonly reported: ReadonlyMap<string, string>;
  readonly #guest: Guest;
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
  #told: (readonly string[])[] = [];
  #nextPid = FIRST_PID;
  #idleTimer: unknown;
  #isServing = false;

  constructor(guest: Guest, database: Database) {
    this.#guest = guest;
    this.reported = database.reported;
    guest.onEnd(
      database.serve({
        wallMs: () => guest.env.clock.wallMs(),
        randomBytes: (count) => guest.random.bytes(count),
        told: (words) => void this.#told.push(words),
      }),
    );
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
    this.#guest.env.clock.clearTimeout(this.#sleeping.get(connection)?.timer);
    for (const all of [this.#waiting, this.#blocked, this.#sleeping]) all.delete(connection);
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
    } else if (!sleep.hasCommitted)
      this.#wake(connection, this.#session.interrupt(client, CANCELED, sleep.answers));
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
    const { answers, count, notifications } = session.run(request);
    const told = this.#told;
    connection.consume(count);
    if (count === 0) {
      session.vacate();
      this.#blocked.set(connection, this.#locks());
      return;
    }
    for (const notification of notifications) this.#notify(connection, notification, answers);
    for (const [what, pid] of told) {
      if (what === 'cancel') this.cancel(Number(pid));
      if (what === 'terminate')
        this.#connections
          .get(Number(pid))
          ?.fail('57P01', 'terminating connection due to administrator command');
    }
    const sleeps = told.filter(([what, ms]) => what === 'sleep' && Number(ms) > 0);
    if (sleeps.length > 0) this.#sleep(connection, sleeps, answers);
    else connection.send(answers);
    this.#enqueue(connection);
  }

  /** The sender gets it among its `answers`, before ReadyForQuery. */
  #notify(sender: Connection, notification: Buffer, answers: Buffer[]): void {
    const [channel] = stringsOf(notification, 1, HEADER_BYTES + 4);
    notification.writeInt32BE(sender.pid, HEADER_BYTES);
    for (const connection of this.#connections.values()) {
      if (!connection.client?.channels.has(channel!)) continue;
      if (connection === sender) answers.splice(-1, 0, notification);
      else connection.send([notification]);
    }
  }

  #sleep(connection: Connection, sleeps: readonly (readonly string[])[], answers: readonly Buffer[]): void {
    const ms = sleeps.reduce((sum, [, one]) => sum + Number(one), 0);
    this.#sleeping.set(connection, {
      answers,
      hasCommitted: !this.#session.isHeld && this.#session.select(NEXT_XID) !== sleeps[0]![2],
      timer: this.#guest.env.clock.setTimeout(() => this.#wake(connection, answers), ms),
    });
  }

  #wake(connection: Connection, answers: readonly Buffer[]): void {
    this.#guest.env.clock.clearTimeout(this.#sleeping.get(connection)?.timer);
    this.#sleeping.delete(connection);
    connection.send(answers);
    this.#enqueue(connection);
    this.#serve();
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
