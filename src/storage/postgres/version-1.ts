/**
 * Version 1 of the schema. Databases have it, so a change needs a new version in `schema.ts`.
 *
 * A key has a row in `states` if it exists, and in `absent` if it was only opened or has only receipts. It
 * never has both. `id` is the SHA-256 of the key, because an index cannot hold long keys. `token` is that of
 * the last `open`, and `number` counts the writes with it. `bytes` is the stored value, without its events
 * and receipts.
 *
 * `hosts` and `shards` make the database an arbiter (`hosts.ts`).
 */

export const version1 = (schema: string): string => `
CREATE TABLE ${schema}.states (
  entity text COLLATE "C" NOT NULL,
  key text COLLATE "C",
  state jsonb,
  saved_at timestamptz NOT NULL,
  alarm double precision,
  shard integer NOT NULL,
  id bytea PRIMARY KEY,
  token uuid NOT NULL,
  number bigint NOT NULL,
  bytes bytea NOT NULL
) WITH (fillfactor = 70);
COMMENT ON COLUMN ${schema}.states.state IS 'A read-only copy for queries. Beamish loads the column bytes.';
-- The condition is always true. Without it, a plan for a small table may search this whole index for an id.
CREATE INDEX states_entity ON ${schema}.states (entity, id) WHERE entity >= '';
CREATE INDEX states_key ON ${schema}.states USING hash (key);
CREATE INDEX states_alarm ON ${schema}.states (shard, alarm) WHERE alarm IS NOT NULL;
CREATE TABLE ${schema}.absent (
  entity text COLLATE "C",
  key text COLLATE "C",
  opened_at timestamptz,
  alarm double precision,
  shard integer,
  id bytea PRIMARY KEY,
  token uuid NOT NULL,
  number bigint NOT NULL,
  bytes bytea
);
CREATE INDEX absent_unused ON ${schema}.absent (opened_at) WHERE bytes IS NULL;
CREATE INDEX absent_alarm ON ${schema}.absent (shard, alarm) WHERE alarm IS NOT NULL;
CREATE TABLE ${schema}.events (
  id bytea,
  feed integer,
  number bigint,
  bytes bytea NOT NULL,
  PRIMARY KEY (id, feed, number)
);
CREATE TABLE ${schema}.receipts (
  id bytea,
  receipt bytea,
  until double precision NOT NULL,
  bytes bytea NOT NULL,
  PRIMARY KEY (id, receipt)
);
CREATE INDEX receipts_until ON ${schema}.receipts (id, until);
CREATE TABLE IF NOT EXISTS ${schema}.hosts (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  run text NOT NULL UNIQUE,
  node text NOT NULL,
  creation bigint NOT NULL,
  port integer,
  entities jsonb NOT NULL,
  number bigint NOT NULL,
  renewed_at timestamptz NOT NULL
) WITH (fillfactor = 20);
CREATE TABLE IF NOT EXISTS ${schema}.shards (
  entity text COLLATE "C",
  shard smallint,
  host bigint NOT NULL REFERENCES ${schema}.hosts ON DELETE CASCADE,
  PRIMARY KEY (entity, shard)
);
CREATE INDEX IF NOT EXISTS shards_host ON ${schema}.shards (host);`;
