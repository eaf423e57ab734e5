/**
 * The one session of PGlite, as each client sees it. `run` passes a request on, message by message, and
 * follows what it does to prepared statements, channels and the transaction.
 *
 * A prepared statement belongs to its client. Before a message uses a name, the session gets the statement
 * that this client means by it. The session listens on the channels of all clients.
 *
 * PGlite cannot wait for input. So the data of COPY FROM STDIN is collected first, and the statement runs
 * when the last of it has come.
 */
import type { Database } from './engine.ts';
import { MUST_WAIT } from './functions.ts';
import {
  errorResponse,
  fieldOf,
  HEADER_BYTES,
  message,
  parametersOf,
  readyForQuery,
  SYNC,
  stringsOf,
  typeOf,
} from './messages.ts';
import { type SessionState, SessionStates } from './session-state.ts';
import { commandOf, identifier, isOpening, readsCopyData, statementsOf } from './sql.ts';

interface Prepared {
  readonly statement: string;
  /** The messages that prepare it. */
  readonly messages: readonly Buffer[];
}

export interface Client extends SessionState {
  prepared: Map<string, Prepared>;
  readonly channels: Set<string>;
  /** As in ReadyForQuery: idle, in a transaction, or in one that has failed. */
  status: 'I' | 'T' | 'E';
  /** The statements of its transaction, as long as they have done nothing but open it. */
  opening: string[] | undefined;
  /** Its next message gets this error, and does not run. */
  failure: Buffer | undefined;
  /** After an error in the extended protocol, messages are dropped until Sync. */
  skips: boolean;
  /** The Query or Execute that waits for its COPY data. */
  copy: Buffer | undefined;
}

export interface Outcome {
  readonly answers: Buffer[];
  /** How many messages of the request have run. None, if it must wait for an advisory lock. */
  readonly count: number;
  readonly notifications: readonly Buffer[];
}

export const newClient = (pid: number, defaults: ReadonlyMap<string, string>): Client => ({
  ...{ pid, defaults, settings: defaults, locks: [], tables: [] },
  ...{ prepared: new Map(), channels: new Set(), status: 'I', skips: false },
  ...{ opening: undefined, failure: undefined, copy: undefined },
});

const OWN = 'beamish';
const COPY_FAIL = message('f', 'pglite() takes the data of only one COPY in a query');
const LOCK_IN_TRANSACTION = errorResponse(
  '40P01',
  'pglite() has one session, so a transaction cannot wait for an advisory lock that another connection holds between its transactions. Take the lock before the transaction begins',
);

const close = (kind: 'S' | 'P', name: string): Buffer => message('C', kind + name);
const isError = (answer: Buffer): boolean => typeOf(answer) === 'E';

export class Session {
  readonly clients = new Set<Client>();
  /** Whose state is in the session. */
  owner: Client | undefined;
  readonly #database: Database;
  readonly #states: SessionStates;
  readonly #prepared = new Map<string, Prepared>();
  readonly #portals = new Map<string, string>();
  /** LISTEN and UNLISTEN take effect at the commit. */
  #listens: (() => void)[] = [];
  /** Whether messages of the extended protocol have run since the last Sync. */
  #awaitsSync = false;
  /** Whether a statement has completed since the session was last idle. */
  #hasWorked = false;
  readonly #undone = new Set<'channels' | 'defaults'>();

  /** Drops all that an earlier server has left in the session. */
  constructor(database: Database) {
    this.#database = database;
    this.#rollBack();
    database.query('discard all');
    this.#states = new SessionStates(database);
  }

  /** Whether the owner is in a transaction. */
  get isHeld(): boolean {
    return this.owner !== undefined && (this.owner.status !== 'I' || this.#awaitsSync);
  }

  /** Whether the transaction of the owner can be rolled back and opened again, without a difference. */
  get canYield(): boolean {
    return this.owner?.status === 'T' && this.owner.opening !== undefined && !this.#awaitsSync;
  }

  /** Takes the session from its owner, and rolls its transaction back. */
  vacate(): void {
    const { owner } = this;
    if (owner === undefined) return;
    if (this.isHeld) this.#rollBack();
    this.#becameIdle(owner);
    this.#states.takeOut(owner);
    this.#prepared.delete('');
    this.owner = undefined;
  }

  /** Takes the session from a transaction. Its client gets the error in answer to its next message. */
  evict(error: Buffer): void {
    const client = this.owner!;
    client.opening = undefined;
    if (!client.skips) client.failure = error;
    this.vacate();
  }

  /** Returns the value of an expression. The session must not be held. */
  select(expression: string): string | null {
    this.#prepared.delete('');
    return this.#database.query(`select ${expression}`)[0]![0]!;
  }

  /** The session must have no other owner. @throws Error if a setting of the client is wrong */
  enter(client: Client): void {
    if (client === this.owner) return;
    this.#states.putBack(client, this.clients);
    this.owner = client;
    if (client.status === 'I') return;
    this.#query(client.opening?.join(';') ?? 'begin');
    if (client.opening === undefined) this.#abort();
  }

  /** Cleans up after a client that has ended. The session must have no owner. */
  remove(client: Client): void {
    this.#states.drop(client);
  }

  /** Lets the statement fail whose answers the client has not got. Returns the answers in their place. */
  interrupt(client: Client, error: Buffer, answers: readonly Buffer[]): Buffer[] {
    if (client === this.owner && this.isHeld) this.#abort();
    if (client.status === 'T') client.status = 'E';
    client.opening = undefined;
    client.skips = typeOf(answers.at(-1) ?? error) !== 'Z';
    const parsed = answers.filter((answer) => '12'.includes(typeOf(answer)));
    return [...parsed, error, ...(client.skips ? [] : [readyForQuery(client.status)])];
  }

  /** Whether a request of the owner may call a function, itself or through what it names. */
  mayCall(name: RegExp, request: readonly Buffer[]): boolean {
    const { prepared } = this.owner!;
    const texts = request.flatMap((sent) => {
      const type = typeOf(sent);
      if (!'QPBE'.includes(type)) return [];
      const [first, second] = stringsOf(sent, 2) as [string, string];
      return this.#statementsOf(this.owner!, type, first, second).map((statement) => {
        const [verb, executed] = commandOf(statement);
        return statement + (verb === 'execute' ? prepared.get(executed!)?.statement : '');
      });
    });
    return [...texts, ...this.#database.definitions].some((text) => name.test(text));
  }

  /** Follows the database, after the last request of the owner was rewound. */
  rewound(): void {
    this.#send(this.owner!, SYNC, []);
    // A copy differs from what each client has, so it is prepared again at its next use.
    for (const [name, prepared] of this.#prepared) this.#prepared.set(name, { ...prepared });
  }

  /** Runs messages of the owner. */
  run(request: readonly Buffer[]): Outcome {
    const client = this.owner!;
    const before = request.some((one) => typeOf(one) === 'P') ? new Map(client.prepared) : client.prepared;
    const answers: Buffer[] = [];
    const notifications: Buffer[] = [];
    let count = 0;
    while (count < request.length) {
      const { copy } = client;
      const got =
        copy === undefined ? this.#step(client, request[count]!) : this.#finishCopy(client, request);
      count = copy === undefined ? count + 1 : request.length;
      for (const answer of got) {
        if (typeOf(answer) === 'A') notifications.push(answer);
        else if (!isError(answer) || fieldOf(answer, 'C') !== MUST_WAIT) answers.push(answer);
        else if (this.#hasWorked || client.status !== 'I') answers.push(LOCK_IN_TRANSACTION);
        else {
          this.#rollBack();
          Object.assign(client, { prepared: before, skips: false });
          return { answers: [], count: 0, notifications: [] };
        }
      }
      if (client.copy !== undefined) break;
    }
    if (!this.isHeld) this.#becameIdle(client);
    return { answers, count, notifications };
  }

  #step(client: Client, sent: Buffer): Buffer[] {
    const type = typeOf(sent);
    if (type === 'S') {
      // Without BEGIN, this Sync would have committed the transaction that was rolled back.
      const lost = client.status === 'I' && client.failure !== undefined ? [client.failure] : [];
      if (lost.length > 0) client.failure = undefined;
      return [...lost, ...this.#send(client, sent, [])];
    }
    if (client.skips || 'Hdcf'.includes(type)) return [];
    const [first, second] = stringsOf(sent, 2) as [string, string];
    const statements = this.#statementsOf(client, type, first, second);
    if (client.failure !== undefined) return this.#fail(client, sent, statements[0] ?? '');

    const names = statements.flatMap((statement) => {
      const [verb, name] = commandOf(statement);
      return verb === 'prepare' || verb === 'execute' || verb === 'deallocate' ? [name!] : [];
    });
    if (type === 'B') names.push(second);
    if (type === 'P' && first !== '') names.push(first);
    if (type === 'D' && first.startsWith('S')) names.push(first.slice(1));
    for (const name of names) {
      const error = this.#prepare(client, name);
      if (error !== undefined) return this.#refuse(client, sent, error);
    }
    // Otherwise the query would become a part of our pipeline.
    if (type === 'Q' && names.length > 0 && !this.#awaitsSync) this.#database.send(SYNC);

    if (type === 'Q' || type === 'B')
      for (const statement of statements)
        this.#states.notice(
          statement,
          type === 'B' && /set_config/i.test(statement) ? parametersOf(sent) : [],
        );
    if (type === 'B') this.#portals.set(first, statements[0] ?? '');
    if (type === 'C' && first.startsWith('S')) this.#forget(client, first.slice(1));
    if (type === 'Q' || (type === 'P' && first === '')) this.#forget(client, '');
    if ((type === 'Q' || type === 'E') && statements.some(readsCopyData))
      return this.#beginCopy(client, sent, statements);
    const answers = this.#send(client, sent, statements);
    if (type === 'P' && !client.skips) this.#remember(client, first, statements[0] ?? '', [sent]);
    return answers;
  }

  #statementsOf(client: Client, type: string, first: string, second: string): string[] {
    if (type === 'Q' || type === 'P') return statementsOf(type === 'Q' ? first : second);
    if (type === 'B') return [client.prepared.get(second)?.statement ?? ''];
    return type === 'E' ? [this.#portals.get(first) ?? ''] : [];
  }

  #send(client: Client, sent: Buffer, statements: readonly string[]): Buffer[] {
    const isExtended = !'QFS'.includes(typeOf(sent));
    this.#awaitsSync = isExtended;
    if (!isExtended) client.skips = false;
    // Older releases of PGlite send ReadyForQuery too often.
    const answers = this.#database.send(sent).filter((answer) => !isExtended || typeOf(answer) !== 'Z');
    let completed = 0;
    for (const answer of answers) {
      const type = typeOf(answer);
      if (type === 'C') this.#completed(client, statements[completed++] ?? '', stringsOf(answer, 1)[0]!);
      else if (type === 'Z') {
        client.status = answer.toString('latin1', HEADER_BYTES) as Client['status'];
        if (client.status === 'I') this.#commitListens();
      } else if (type === 'E') {
        if (fieldOf(answer, 'V') !== 'ERROR') throw new Error(`PGlite has ended: ${fieldOf(answer, 'M')}`);
        client.skips = isExtended;
        client.opening = undefined;
        if (client.status === 'I') this.#listens = [];
      }
    }
    if (!isExtended && typeOf(answers.findLast((one) => typeOf(one) !== 'A') ?? sent) !== 'Z')
      throw new Error(
        `PGlite has crashed, perhaps of too deep a recursion, in the statement: ${statements.join('; ').slice(0, 200)}`,
      );
    return answers;
  }

  #completed(client: Client, statement: string, tag: string): void {
    if (!isOpening(statement)) client.opening = undefined;
    else if (!this.#hasWorked && client.status === 'I') client.opening = [statement];
    else client.opening?.push(statement);
    this.#hasWorked = true;

    const [verb, name = ''] = commandOf(statement);
    const discards = tag === 'DISCARD ALL';
    if (tag === 'COMMIT') this.#commitListens();
    if (tag === 'ROLLBACK' && !/\bto\b/i.test(statement)) this.#listens = [];
    if (tag === 'RESET' || discards) this.#undone.add('defaults');
    if (verb === 'listen') this.#listens.push(() => client.channels.add(name));
    if (verb === 'unlisten' || discards) {
      this.#listens.push(() =>
        discards || name === '*' ? client.channels.clear() : client.channels.delete(name),
      );
      this.#undone.add('channels');
    }
    if (tag === 'DEALLOCATE') this.#forget(client, name);
    if (tag === 'DEALLOCATE ALL' || discards)
      for (const all of [client.prepared, this.#prepared]) all.clear();
    if (tag === 'PREPARE')
      this.#remember(client, name, statement.replace(/^.*?\bas\b\s*/is, ''), [
        close('S', OWN),
        message('P', OWN, statement, Buffer.alloc(2)),
        message('B', OWN, OWN, Buffer.alloc(6)),
        message('E', OWN, Buffer.alloc(4)),
        close('P', OWN),
      ]);
  }

  #commitListens(): void {
    for (const change of this.#listens.splice(0)) change();
  }

  #becameIdle(client: Client): void {
    this.#hasWorked = false;
    this.#portals.clear();
    if (this.#undone.delete('defaults')) {
      this.#prepared.delete('');
      this.#states.restoreDefaults(client);
    }
    if (this.#undone.delete('channels')) {
      const channels = [...this.clients].flatMap(({ channels }) => [...channels]);
      this.#query(channels.map((channel) => `listen ${identifier(channel)}`).join(';'));
    }
  }

  #remember(client: Client, name: string, statement: string, messages: readonly Buffer[]): void {
    const prepared = { statement, messages };
    for (const all of [client.prepared, this.#prepared]) all.set(name, prepared);
  }

  #forget(client: Client, name: string): void {
    for (const all of [client.prepared, this.#prepared]) all.delete(name);
  }

  /** Gives a name the meaning that it has for the client. Returns the error, if that fails. */
  #prepare(client: Client, name: string): Buffer | undefined {
    const wanted = client.prepared.get(name);
    if (wanted === this.#prepared.get(name) && (wanted !== undefined || name !== '')) return undefined;
    this.#prepared.delete(name);
    for (const one of [close('S', name), ...(wanted?.messages ?? [])]) {
      const error = this.#database.send(one).find(isError);
      if (error !== undefined) return error;
    }
    if (wanted !== undefined) this.#prepared.set(name, wanted);
    return undefined;
  }

  /** Answers a message with an error. The transaction must have failed already. */
  #refuse(client: Client, sent: Buffer, error: Buffer): Buffer[] {
    client.opening = undefined;
    if ('QF'.includes(typeOf(sent))) return [error, ...this.#send(client, SYNC, [])];
    client.skips = true;
    this.#awaitsSync = true;
    return [error];
  }

  #fail(client: Client, sent: Buffer, statement: string): Buffer[] {
    const error = client.failure!;
    client.failure = undefined;
    if (/^(rollback|abort)\b(?!.*\bto\b)/is.test(statement)) return this.#step(client, sent);
    if (/^(commit|end)\b/i.test(statement)) this.#rollBack();
    else this.#abort();
    return this.#refuse(client, sent, error);
  }

  #beginCopy(client: Client, sent: Buffer, statements: readonly string[]): Buffer[] {
    let response = message('G', Buffer.alloc(3));
    // A trial without data gives the true number of columns, or the error of the statement.
    if (typeOf(sent) === 'Q' && statements.length === 1 && !this.#awaitsSync) {
      const isInside = client.status === 'T';
      const failing = Buffer.concat([sent, COPY_FAIL]);
      if (isInside) this.#query(`savepoint ${OWN}`);
      const found = this.#database.send(failing).find((answer) => typeOf(answer) === 'G');
      if (isInside) this.#query(`rollback to ${OWN}; release ${OWN}`);
      if (found === undefined) return this.#send(client, failing, statements);
      response = found;
    }
    if (typeOf(sent) === 'E') this.#awaitsSync = true;
    client.copy = sent;
    return [response];
  }

  #finishCopy(client: Client, request: readonly Buffer[]): Buffer[] {
    const sent = client.copy!;
    client.copy = undefined;
    const [first] = stringsOf(sent, 1) as [string];
    const statements = this.#statementsOf(client, typeOf(sent), first, '');
    if (client.failure !== undefined) return this.#fail(client, sent, '');
    const data = request.filter((one) => 'dcf'.includes(typeOf(one)));
    const answers = this.#send(client, Buffer.concat([sent, ...data, COPY_FAIL]), statements);
    return answers.filter((answer) => typeOf(answer) !== 'G');
  }

  #query(sql: string): void {
    this.#prepared.delete('');
    this.#database.query(sql);
  }

  /** Lets the open transaction fail. */
  #abort(): void {
    this.#database.send(message('P', OWN, 'not sql', Buffer.alloc(2)));
    this.#database.send(SYNC);
    this.#listens = [];
  }

  /** Sync alone would commit the messages before it. */
  #rollBack(): void {
    this.#abort();
    this.#query('rollback');
    this.#awaitsSync = false;
  }
}
