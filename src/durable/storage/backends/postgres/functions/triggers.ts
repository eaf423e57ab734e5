/**
 * The trigger functions, each with its triggers. They keep the other tables consistent with `states` and
 * `absent` if a person, a tool or a reindex changes those two. `write` does the same for a whole batch.
 *
 * `events`, `receipts` and `entity_tables` refer to a key by its `id`. Setting `entity_tables.id` to NULL
 * *drops* that table of the key: a periodic sweep (`../states/sweep.ts`) then deletes its rows in batches.
 *
 * Each text here becomes part of the migration's PL/pgSQL block (`../schema/schema.ts`), whose variable
 * `applied` lists the schema versions that this migration has applied.
 *
 * - A migration that applies any version replaces all function bodies. So a changed body reaches existing
 *   databases only if you add a version to `MIGRATIONS` there.
 * - CREATE TRIGGER blocks writes to its table. So it runs only with the version that introduces the trigger,
 *   as in `IF 2 = ANY (applied)`. That version must name the table in its `alters`.
 */
import { addPlaces, addTerms, deletePlaces, deleteTerms } from './index-entries.ts';
import { settings } from './settings.ts';

/**
 * A setting that is `on` while `write` changes rows. Triggers for whole statements would need none, but they
 * get a copy of each state, and would slow down the writes that change no index.
 */
export const IN_WRITE = 'beamish.in_write';

/** At a greater depth, a trigger of the app has changed the row, and `write` does not know that. */
const LEAVE_TO_WRITE = `IF current_setting('${IN_WRITE}', true) = 'on' AND pg_trigger_depth() = 1 THEN
    RETURN NULL;
  END IF;`;

/** The `changes` of `index-entries.ts` for the row of a trigger. */
const changeOf = (column: string): string => `
        SELECT coalesce(NEW.id, OLD.id) AS id, coalesce(NEW.key, OLD.key) AS key, NEW.shard,
          OLD.${column} AS had, NEW.${column} AS has`;

/**
 * Refuses a change by hand to `entity`, `key` and `state`, which are only readable copies. A write of a node
 * passes, because it changes `number`, the count of writes.
 */
export const refuseUpdate = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.refuse_update() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE 'entity, key and state are read-only copies: Beamish would not see this change'
  USING HINT = 'Change a state with "npx beamish states put".';
END
$$;
IF 1 = ANY (applied) THEN
  CREATE TRIGGER refuse_update AFTER UPDATE ON ${schema}.states FOR EACH ROW
  WHEN (OLD.number = NEW.number AND OLD.bytes = NEW.bytes
    AND (OLD.entity, OLD.key, OLD.state) IS DISTINCT FROM (NEW.entity, NEW.key, NEW.state))
  EXECUTE FUNCTION ${schema}.refuse_update();
END IF;
`;

/**
 * Deletes the events and receipts of a removed key, and drops its tables. A key that has only moved between
 * `states` and `absent` keeps them, so a move must insert the new row before it deletes the old one.
 *
 * The function leaves a blank row. The next `open` of the key waits for the disk and the standby only if it
 * finds a row, and that wait makes the removal durable (`open.ts`).
 */
export const deleteLists = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.delete_lists() RETURNS trigger ${settings(schema)} AS $$
BEGIN
  ${LEAVE_TO_WRITE}
  IF NOT EXISTS (SELECT FROM states WHERE id = OLD.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = OLD.id) THEN
    DELETE FROM events WHERE id = OLD.id;
    DELETE FROM receipts WHERE id = OLD.id;
    INSERT INTO absent (id, token, number, opened_at) VALUES (OLD.id, gen_random_uuid(), 0, now())
    ON CONFLICT (id) DO NOTHING;
    UPDATE entity_tables SET id = NULL WHERE id = OLD.id;
  END IF;
  RETURN NULL;
END
$$;
IF 1 = ANY (applied) THEN
  CREATE TRIGGER delete_lists AFTER DELETE ON ${schema}.states FOR EACH ROW
  EXECUTE FUNCTION ${schema}.delete_lists();
  CREATE TRIGGER delete_lists AFTER DELETE ON ${schema}.absent FOR EACH ROW WHEN (OLD.bytes IS NOT NULL)
  EXECUTE FUNCTION ${schema}.delete_lists();
END IF;
`;

/**
 * Deletes the events and receipts, and drops the tables, of all keys that have no stored value after a
 * TRUNCATE. A TRUNCATE fires no row triggers, so `delete_lists` does not run.
 */
export const dropTables = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.drop_tables() RETURNS trigger
LANGUAGE plpgsql SET search_path = ${schema}, pg_temp AS $$
BEGIN
  UPDATE entity_tables t SET id = NULL WHERE id IS NOT NULL
    AND NOT EXISTS (SELECT FROM states WHERE id = t.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = t.id AND bytes IS NOT NULL);
  DELETE FROM events t WHERE NOT EXISTS (SELECT FROM states WHERE id = t.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = t.id AND bytes IS NOT NULL);
  DELETE FROM receipts t WHERE NOT EXISTS (SELECT FROM states WHERE id = t.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = t.id AND bytes IS NOT NULL);
  RETURN NULL;
END
$$;
IF 5 = ANY (applied) THEN
  CREATE TRIGGER drop_tables AFTER TRUNCATE ON ${schema}.states EXECUTE FUNCTION ${schema}.drop_tables();
  CREATE TRIGGER drop_tables AFTER TRUNCATE ON ${schema}.absent EXECUTE FUNCTION ${schema}.drop_tables();
END IF;
`;

/** Copies the changes of `states.terms` to `index_terms`, where queries look keys up. */
export const copyTerms = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.copy_terms() RETURNS trigger ${settings(schema)} AS $$
BEGIN
  ${LEAVE_TO_WRITE}
  IF OLD.terms IS NOT NULL THEN ${deleteTerms(changeOf('terms'))};
  END IF;
  IF NEW.terms IS NOT NULL THEN ${addTerms(changeOf('terms'))};
  END IF;
  RETURN NULL;
END
$$;
IF 2 = ANY (applied) THEN
  CREATE TRIGGER add_terms AFTER INSERT ON ${schema}.states FOR EACH ROW WHEN (NEW.terms IS NOT NULL)
  EXECUTE FUNCTION ${schema}.copy_terms();
  CREATE TRIGGER change_terms AFTER UPDATE OF terms ON ${schema}.states FOR EACH ROW
  WHEN (OLD.terms IS DISTINCT FROM NEW.terms) EXECUTE FUNCTION ${schema}.copy_terms();
  CREATE TRIGGER delete_terms AFTER DELETE ON ${schema}.states FOR EACH ROW WHEN (OLD.terms IS NOT NULL)
  EXECUTE FUNCTION ${schema}.copy_terms();
END IF;
`;

/** Empties `index_terms` after a TRUNCATE. */
export const clearTerms = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.clear_terms() RETURNS trigger
LANGUAGE plpgsql SET search_path = ${schema}, pg_temp AS $$
BEGIN
  DELETE FROM index_terms;
  RETURN NULL;
END
$$;
IF 2 = ANY (applied) THEN
  CREATE TRIGGER clear_terms AFTER TRUNCATE ON ${schema}.states EXECUTE FUNCTION ${schema}.clear_terms();
END IF;
`;

/** Copies the changes of `states.places` to `index_places`, from which queries list keys in order. */
export const copyPlaces = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.copy_places() RETURNS trigger ${settings(schema)} AS $$
BEGIN
  IF TG_OP = 'TRUNCATE' THEN
    DELETE FROM index_places;
    RETURN NULL;
  END IF;
  ${LEAVE_TO_WRITE}
  IF OLD.places IS NOT NULL THEN ${deletePlaces(changeOf('places'))};
  END IF;
  IF NEW.places IS NOT NULL THEN ${addPlaces(changeOf('places'))};
  END IF;
  RETURN NULL;
END
$$;
IF 6 = ANY (applied) THEN
  CREATE TRIGGER add_places AFTER INSERT ON ${schema}.states FOR EACH ROW WHEN (NEW.places IS NOT NULL)
  EXECUTE FUNCTION ${schema}.copy_places();
  CREATE TRIGGER change_places AFTER UPDATE OF places ON ${schema}.states FOR EACH ROW
  WHEN (OLD.places IS DISTINCT FROM NEW.places) EXECUTE FUNCTION ${schema}.copy_places();
  CREATE TRIGGER delete_places AFTER DELETE ON ${schema}.states FOR EACH ROW WHEN (OLD.places IS NOT NULL)
  EXECUTE FUNCTION ${schema}.copy_places();
  CREATE TRIGGER clear_places AFTER TRUNCATE ON ${schema}.states EXECUTE FUNCTION ${schema}.copy_places();
END IF;
`;
