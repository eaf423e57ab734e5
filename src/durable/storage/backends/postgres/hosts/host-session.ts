/** The row of one node in the table `hosts`, and the connection on which it is renewed. */
import {
  type HostInfo,
  type HostRow,
  type OwnCookies,
  type Renewal,
  type Renewed,
  renewalLimitMs,
  type Session,
  type ShardLists,
} from '../../../contract/arbiter.ts';
import type { InboxListener, InboxTable } from '../../../contract/inbox.ts';
import type { Database, OwnConnection } from '../connection/database.ts';
import { Failure, isSlow } from '../connection/failure.ts';
import type { Health } from '../connection/health.ts';
import { listOfHosts } from '../functions/renew.ts';
import { VERSION } from '../schema/schema.ts';
import { type Look, SendsTable } from '../sends/inbox.ts';
import { fromText, toText } from '../states/columns.ts';
import { CookieMarks } from './cookie-marks.ts';

/** A row as JSON. NULL columns are absent. */
interface StoredRow extends Omit<HostRow, 'leaseMs' | 'sharesCookie'> {
  readonly lease_ms?: number;
  readonly cookies?: readonly number[];
  readonly problem?: string;
}

/** The result of the SQL function `renew`. */
interface Answer {
  readonly hosts: readonly StoredRow[];
  readonly claimed: ShardLists;
  readonly sends?: Look | null;
}

const SLOW =
  'The server is slow or unreachable. Check its load, its synchronous replica and the network. If its commits take over a second, raise the option lease';

const renamed = (lists: ShardLists, rename: (entity: string) => string): ShardLists =>
  lists.map(([entity, shards]) => [rename(entity), shards]);

export class HostSession implements Session {
  readonly leaseMs: number;
  readonly #database: Database;
  readonly #connection: OwnConnection;
  readonly #host: HostInfo;
  readonly #cookies: OwnCookies | undefined;
  readonly #health: Health | undefined;
  readonly #marks: CookieMarks;
  #sends: SendsTable | undefined;
  #salt = '';
  /** The last run whose renewal was answered. */
  #joinedRun: string | undefined;

  /** @param health - only for a node that loads and saves */
  constructor(database: Database, host: HostInfo, cookies?: OwnCookies, health?: Health) {
    this.leaseMs = database.leaseMs;
    this.#database = database;
    this.#connection = database.ownConnection();
    this.#host = host;
    this.#cookies = cookies;
    this.#health = health;
    this.#marks = new CookieMarks(database.isSimulated);
  }

  async renew({ joins, ...renewal }: Renewal): Promise<Renewed | 'refused'> {
    const isFirst = this.#joinedRun !== renewal.run;
    if (isFirst && this.#cookies !== undefined) {
      const hosts = await this.#look();
      if (!(joins ?? hosts.every(({ sharesCookie }) => sharesCookie !== false)))
        return { hosts, claimed: [], isOutside: true };
      // A host that cannot load or save must not take keys from others, not even for a moment.
      await this.#health?.check(false);
    }
    return await this.#renew(renewal);
  }

  openInbox(listener: InboxListener): InboxTable {
    this.#sends = new SendsTable(this.#database, listener);
    return this.#sends;
  }

  async close(run: string): Promise<void> {
    const sql = `DELETE FROM ${this.#database.schema}.hosts WHERE run = $1`;
    // If this fails, other hosts delete the row.
    if (this.#joinedRun !== undefined) await this.#query(sql, run).catch(() => {});
    await this.#connection.close();
  }

  /** Reads the rows, and the salt, which a restore may have changed. */
  async #look(): Promise<HostRow[]> {
    const { schema } = this.#database;
    const found = await this.#query<{ salt: string; hosts: StoredRow[] | null } | undefined>(
      `SELECT salt, ${listOfHosts(schema)} AS hosts FROM ${schema}.beamish_version`,
    );
    if (found === undefined)
      throw new Error(`the table ${schema}.beamish_version is empty. Restore its row, or a backup`);
    const { salt, hosts } = found;
    this.#salt = salt;
    // To compare takes time, and without a mark there is nothing to compare.
    const marks = hosts?.some(({ cookies }) => cookies) ? await this.#ownMarks() : undefined;
    return (hosts ?? []).map((row) => rowOf(row, marks));
  }

  async #renew({ change, ...renewal }: Renewal): Promise<Renewed | 'refused'> {
    const host = this.#host;
    const showsCookies = this.#cookies?.isConfigured && host.entities.length > 0;
    // `../functions/renew.ts` reads these fields by name.
    const request = {
      ...renewal,
      ...change,
      ...(change && 'shards' in change && { shards: renamed(change.shards, toText) }),
      ...(renewal.after === 0 && { host: { ...host, entities: host.entities.map(toText) } }),
      ...this.#sends?.beforeRenewal(renewal.run, change?.type === 'claim'),
      leaseMs: this.leaseMs,
      version: VERSION,
      cookies: showsCookies ? await this.#ownMarks() : undefined,
      problem: this.#health?.problem && toText(this.#health.problem),
    };
    const sql = `SELECT ${this.#database.schema}.renew($1) AS answer`;
    const { answer } = await this.#query<{ answer: string | null }>(sql, JSON.stringify(request));
    this.#joinedRun = renewal.run;
    if (answer === null) return 'refused';
    const { hosts, claimed, sends = null } = JSON.parse(answer) as Answer;
    this.#sends?.renewed(sends);
    // The lease must not wait for the probe, which needs the pool.
    void this.#health?.check(hosts.some(({ problem }) => problem !== undefined));
    return {
      hosts: hosts.map((row) => rowOf(row)),
      claimed: renamed(claimed, fromText),
      problem: this.#health?.problem,
    };
  }

  #ownMarks(): Promise<number[]> {
    return this.#marks.of(this.#cookies!.all(), this.#salt);
  }

  async #query<R>(sql: string, ...values: readonly unknown[]): Promise<R> {
    try {
      return (await this.#connection.query<R>(sql, values, renewalLimitMs(this.leaseMs)))[0]!;
    } catch (error) {
      const isOfLease = isSlow(error) && this.#database.isMigrated;
      throw isOfLease ? new Failure(this.#database.place, error.cause, error.code, SLOW) : error;
    }
  }
}

/** Uses only the columns that each version of the schema has. */
export async function hostRows(database: Database): Promise<HostRow[]> {
  const rows = await database.look<{ host: StoredRow }>(
    `SELECT jsonb_strip_nulls(to_jsonb(h)) || jsonb_build_object('ageMs', 1000 * extract(epoch FROM now() - renewed_at)) AS host
      FROM ${database.schema}.hosts h`,
  );
  return rows.map(({ host }) => rowOf(host));
}

/** @param marks - of this node, if they are to be compared */
function rowOf({ lease_ms, cookies, ...row }: StoredRow, marks?: readonly number[]): HostRow {
  return {
    ...row,
    entities: row.entities.map(fromText),
    leaseMs: lease_ms,
    sharesCookie: marks && cookies?.some((mark) => marks.includes(mark)),
  };
}
