/**
 * Version 8 of the schema: sends from SQL, and a stamp that keeps the nodes on a copy of the database away
 * from the nodes of the original.
 *
 * A dump, a snapshot and replication copy the table `hosts`. So each renewal stamps its row with the place
 * where it ran, and only a row with the present stamp shows its `port`. The server does both, so they also
 * protect nodes of earlier releases.
 *
 * A restart or a failover changes the stamp too, and the migration leaves it NULL. Running nodes keep their
 * connections and leases through that, and their next renewals make their ports visible again.
 */
import { PREFIX_LENGTH } from './version-2.ts';
import { grantsOn } from './version-5.ts';

/**
 * An SQL expression for a row of `hosts`. The server's start tells snapshots and replicas apart, which share
 * all identifiers. A `CREATE DATABASE … TEMPLATE` differs only in the database, and a dump that is restored
 * under another schema's name only in the table.
 */
export const STAMP =
  "concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), tableoid)";

/** The columns of `entity_sends` that a sender may set. */
export const SENT_COLUMNS = 'entity, key, method, args, context';

/**
 * `stamp` has no default, which would put a subscriber's own stamp on the rows of its publisher.
 *
 * `entity_sends` has a row for each send until its receiver has committed it. `lane` is the shard of its key
 * in two bytes, and then a hash of the entity and the key. `number` gives the order in a lane. `id` is the
 * idempotency key, and `since` is the time of the first attempt that may have committed, on a node's clock.
 *
 * | The send | `turn` | `due` | `stuck_at` |
 * |---|---|---|---|
 * | is *ready*, or under way | its `lane` | | |
 * | is *held* behind a send that has failed | | | |
 * | waits for a retry | | the time | |
 * | has no retries left. `stuck_by` names the start of the node | | infinity | set |
 * | was refused | | | set |
 *
 * `turn` is a column of its own, so that no plan can search for ready sends by the primary key.
 */
export const version8 = (schema: string): string => `
ALTER TABLE ${schema}.hosts ADD IF NOT EXISTS stamp text, ADD IF NOT EXISTS delivers boolean;
CREATE TABLE ${schema}.entity_sends (
  entity text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  method text NOT NULL,
  args jsonb NOT NULL DEFAULT '[]',
  context jsonb NOT NULL DEFAULT '{}',
  sent_at timestamptz NOT NULL DEFAULT now(),
  lane bytea,
  number bigint GENERATED ALWAYS AS IDENTITY,
  id text NOT NULL DEFAULT gen_random_uuid(),
  turn bytea,
  since double precision,
  failures integer NOT NULL DEFAULT 0,
  error text,
  due timestamptz,
  stuck_at timestamptz,
  stuck_by text,
  PRIMARY KEY (lane, number)
);
CREATE INDEX entity_sends_ready ON ${schema}.entity_sends (entity, turn) WHERE turn IS NOT NULL;
CREATE INDEX entity_sends_due ON ${schema}.entity_sends (due, entity) WHERE due IS NOT NULL;
CREATE INDEX entity_sends_failed ON ${schema}.entity_sends (entity, left(key, ${PREFIX_LENGTH}))
WHERE failures > 0;${grantsOn(schema, ['entity_sends'])}`;
