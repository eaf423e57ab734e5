/** `connection/database.ts` must list each option. No type is from `pg`, so programs need no `@types/pg`. */

/** The options of `postgres()`. */
export interface PostgresOptions {
  /**
   * The schema of the tables. Clusters that share a database need one each. If the URL names a schema other
   * than `public`, as in `?schema=staging`, this option is required, and it alone counts.
   *
   * A host whose cookie comes from `BEAMISH_COOKIE` or the option `cookie` stores 16 bits of a salted hash of
   * it in its row. A node that starts while such hosts run, and shares a cookie with none of them, gets no
   * row and no keys until none has run for a minute. So if all production nodes go down, such a node, for
   * example a laptop, takes the keys, and production has to wait for it.
   *
   * @default 'beamish'
   */
  readonly schema?: string | undefined;
  /**
   * The most connections for states. Each node has up to two more, for its lease and its locks. So
   * PostgreSQL's default `max_connections` of 100 is enough for 8 nodes. With a `Pool`, set its `max`
   * instead, and count up to five more. @default 10
   */
  readonly poolSize?: number | undefined;
  /**
   * How long a read or write may wait and run, in milliseconds. The server enforces it too. A write gets it
   * once for each 2 MB, and large feeds load in batches. If a node vanishes while it loads keys, a server on
   * Linux releases their row locks a second after this timeout. @default 3000
   */
  readonly timeout?: number | undefined;
  /** How long it may take to get a connection, in milliseconds. @default 3000 */
  readonly connectTimeout?: number | undefined;
  /**
   * How long a node may run its keys after it has sent a renewal of its lease, in milliseconds, from 2000 to
   * 10000. Keys pause if a commit, or the wait for a connection of PgBouncer, takes over half of it. With a
   * longer lease, the failover after a killed node takes longer: 1.1 times the lease. @default 2000
   */
  readonly lease?: number | undefined;
}

/** A `Pool` of the package `pg`. */
export interface PostgresPool {
  /** Takes a connection from the pool. */
  connect(): Promise<unknown>;
  /** How many connections are idle. */
  readonly idleCount: number;
}
