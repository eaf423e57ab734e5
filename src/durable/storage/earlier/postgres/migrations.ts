/**
 * The migrations of the schemas that releases have left: 0.1.0 has version 1 or 2, 0.2.0 one of the versions
 * 3 to 7, and 0.3.0 version 8. A new schema needs none of this (`../../backends/postgres/schema/tables.ts`).
 * A database never repeats a version, so a change needs a new one. That also holds for the imported indexes.
 */
import {
  dueIndex,
  entityIndex,
  expiryIndex,
  inlineExpiryIndex,
  keyIndex,
  PREFIX_LENGTH,
} from '../../backends/postgres/schema/indexes.ts';

/** Gives new tables the privileges of `events`, because the role of a running node needs them at once. */
function grantsOn(schema: string, names: readonly string[]): string {
  const inText = schema.replaceAll("'", "''");
  return `
DECLARE
  g record;
BEGIN
  FOR g IN SELECT * FROM pg_class, aclexplode(relacl) WHERE oid = '${inText}.events'::regclass LOOP
    EXECUTE 'GRANT ' || g.privilege_type || ' ON ${names.map((name) => `${inText}.${name}`).join(', ')} TO '
      || CASE g.grantee WHEN 0 THEN 'PUBLIC' ELSE g.grantee::regrole::text END;
  END LOOP;
END;`;
}

/** `write` gets two more parameters. Beside the old function, a call without them would be ambiguous. */
const oldWrite = (schema: string): string => `${schema}.write(bytea[], uuid[], bigint[], bigint[], text[],
  text[], boolean[], bytea[], text[], integer[], double precision[], text[])`;

/** If `states` has rows, `late-index.ts` builds the new index, and then drops `states_entity_1`. */
const version2 = (schema: string): string => `
ALTER TABLE ${schema}.states ADD signature text COLLATE "C" NOT NULL DEFAULT '', ADD terms uuid[];
IF EXISTS (SELECT FROM ${schema}.states) THEN
  ALTER INDEX ${schema}.states_entity RENAME TO states_entity_1;
ELSE
  DROP INDEX ${schema}.states_entity;
  CREATE INDEX ${entityIndex(schema)};
END IF;
CREATE TABLE ${schema}.index_terms (
  term uuid,
  shard integer NOT NULL,
  times integer NOT NULL,
  prefix text COLLATE "C",
  id bytea,
  PRIMARY KEY (term, prefix, id) INCLUDE (shard, times)
);
IF to_regprocedure($$${oldWrite(schema)}$$) IS NOT NULL THEN
  DROP FUNCTION ${oldWrite(schema)};
END IF;`;

const version3 = (schema: string): string => `
ALTER TABLE ${schema}.beamish_version ADD IF NOT EXISTS salt uuid;
UPDATE ${schema}.beamish_version SET salt = gen_random_uuid() WHERE salt IS NULL;
ALTER TABLE ${schema}.hosts
  ADD IF NOT EXISTS lease_ms integer, ADD IF NOT EXISTS cookies jsonb, ADD IF NOT EXISTS problem text;`;

const version4 = (schema: string): string => `
IF NOT EXISTS (SELECT FROM ${schema}.receipts) THEN
  CREATE INDEX IF NOT EXISTS ${expiryIndex(schema)};
END IF;`;

const version5 = (schema: string): string => `
CREATE TABLE ${schema}.entity_tables (
  number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  id bytea,
  table_id text COLLATE "C" NOT NULL,
  UNIQUE (id, table_id)
);
CREATE TABLE ${schema}.entity_rows (
  number bigint,
  key bytea,
  bytes bytea NOT NULL,
  PRIMARY KEY (number, key)
);${grantsOn(schema, ['entity_tables', 'entity_rows'])}`;

const version6 = (schema: string): string => `
ALTER TABLE ${schema}.states ADD places bytea[];
IF NOT EXISTS (SELECT FROM ${schema}.states) THEN
  CREATE INDEX ${keyIndex(schema)};
END IF;
CREATE TABLE ${schema}.index_places (
  stem bytea,
  id bytea,
  rest bytea NOT NULL,
  PRIMARY KEY (stem, id)
);${grantsOn(schema, ['index_places'])}`;

const version8 = (schema: string): string => `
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

const version9 = (schema: string): string => `
ALTER TABLE ${schema}.states ADD expiry double precision, ADD inline smallint,
  ADD running integer, ADD queued integer, ADD has_slot boolean;
ALTER TABLE ${schema}.absent ADD expiry double precision, ADD inline smallint;
ALTER TABLE ${schema}.hosts ADD version integer;
ALTER TABLE ${schema}.entity_sends ADD marks text[], ADD is_held boolean, ADD needs_force boolean,
  ADD held_back boolean;
CREATE INDEX entity_sends_held_back ON ${schema}.entity_sends (entity, method, number) WHERE held_back;
IF NOT EXISTS (SELECT FROM ${schema}.states) THEN
  CREATE INDEX ${inlineExpiryIndex(schema, 'states')};
  CREATE INDEX ${dueIndex(schema)};
END IF;
IF NOT EXISTS (SELECT FROM ${schema}.absent) THEN
  CREATE INDEX ${inlineExpiryIndex(schema, 'absent')};
END IF;
CREATE SEQUENCE ${schema}.beamish_lastval MINVALUE -9223372036854775808 CYCLE;
GRANT USAGE, UPDATE ON SEQUENCE ${schema}.beamish_lastval TO PUBLIC;
CREATE TABLE ${schema}.beamish_locks (
  resource bytea,
  requester bytea,
  holder bytea,
  token uuid NOT NULL,
  renewed_at timestamptz NOT NULL,
  lease_ms double precision NOT NULL,
  PRIMARY KEY (resource, requester, holder)
) WITH (fillfactor = 50);${grantsOn(schema, ['beamish_locks'])}`;

export const EARLIER_MIGRATIONS = [
  { version: 2, sql: version2, alters: ['states'] },
  { version: 3, sql: version3, alters: ['hosts'] },
  { version: 4, sql: version4, alters: ['receipts'] },
  { version: 5, sql: version5, alters: ['states', 'absent'] },
  { version: 6, sql: version6, alters: ['states'] },
  { version: 7, alters: [] },
  { version: 8, sql: version8, alters: ['hosts'] },
  { version: 9, sql: version9, alters: ['states', 'absent', 'hosts', 'entity_sends'] },
] as const;
