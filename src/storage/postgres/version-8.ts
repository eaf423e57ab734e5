/**
 * Version 8 of the schema: a copy of the database does not lead its nodes to the nodes of the original.
 *
 * A dump, a snapshot and replication copy the table `hosts`. So each renewal stamps its row with the place
 * where it ran, and only a row with the present stamp shows its `port`. The server does both, so they also
 * protect nodes of earlier releases.
 *
 * A restart or a failover changes the stamp too, and the migration leaves it NULL. Running nodes keep their
 * connections and leases through that, and their next renewals make their ports visible again.
 */

/**
 * An SQL expression for a row of `hosts`. The server's start tells snapshots and replicas apart, which share
 * all identifiers. A `CREATE DATABASE … TEMPLATE` differs only in the database, and a dump that is restored
 * under another schema's name only in the table.
 */
export const STAMP =
  "concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), tableoid)";

/** The column has no default, which would put a subscriber's own stamp on the rows of its publisher. */
export const version8 = (schema: string): string => `
ALTER TABLE ${schema}.hosts ADD IF NOT EXISTS stamp text;`;
