/**
 * Version 2 of the schema: the index of fields and tasks (`../term-index.ts`). Databases have
 * it, so a change needs a new version in `schema.ts`.
 *
 * A write stores the signature and the terms in the row of its key. Triggers copy changes of the terms to
 * `index_terms`, so a write that changes none touches no index. Releases of version 1 call `write` without
 * the last two arguments, which empties both.
 */
import { settings, write } from './version-1.ts';

/** An index cannot hold long keys, so keys that agree in so many characters are sorted by their `id`. */
export const PREFIX_LENGTH = 200;

const index = (schema: string): string =>
  `states_entity ON ${schema}.states (entity, signature, id) WHERE entity >= ''`;

/**
 * What is left to do if `states` had rows (`late-index.ts`). A build that has failed leaves an invalid index.
 */
export const lateIndexSteps = (schema: string): readonly string[] => [
  `DROP INDEX CONCURRENTLY IF EXISTS ${schema}.states_entity`,
  `CREATE INDEX CONCURRENTLY ${index(schema)}`,
  `DROP INDEX CONCURRENTLY IF EXISTS ${schema}.states_entity_1`,
];

const tables = (schema: string): string => `
ALTER TABLE ${schema}.states ADD signature text COLLATE "C" NOT NULL DEFAULT '', ADD terms uuid[];
IF EXISTS (SELECT FROM ${schema}.states) THEN
  ALTER INDEX ${schema}.states_entity RENAME TO states_entity_1;
ELSE
  DROP INDEX ${schema}.states_entity;
  CREATE INDEX ${index(schema)};
END IF;
CREATE TABLE ${schema}.index_terms (
  term uuid,
  shard integer NOT NULL,
  times integer NOT NULL,
  prefix text COLLATE "C",
  id bytea,
  PRIMARY KEY (term, prefix, id) INCLUDE (shard, times)
);
`;

const triggers = (schema: string): string => `
CREATE FUNCTION ${schema}.copy_terms() RETURNS trigger ${settings(schema)} AS $$
BEGIN
  IF OLD.terms IS NOT NULL THEN
    DELETE FROM index_terms WHERE term = ANY (OLD.terms) AND term <> ALL (coalesce(NEW.terms, '{}'))
      AND prefix = coalesce(left(OLD.key, ${PREFIX_LENGTH}), '') AND id = OLD.id;
  END IF;
  IF NEW.terms IS NOT NULL THEN
    INSERT INTO index_terms (term, shard, times, prefix, id)
    SELECT t, NEW.shard, count(*), coalesce(left(NEW.key, ${PREFIX_LENGTH}), ''), NEW.id FROM unnest(NEW.terms) t
    GROUP BY t HAVING count(*) IS DISTINCT FROM cardinality(array_positions(OLD.terms, t))
    ON CONFLICT (term, prefix, id) DO UPDATE SET times = excluded.times;
  END IF;
  RETURN NULL;
END
$$;
CREATE TRIGGER add_terms AFTER INSERT ON ${schema}.states FOR EACH ROW WHEN (NEW.terms IS NOT NULL)
EXECUTE FUNCTION ${schema}.copy_terms();
CREATE TRIGGER change_terms AFTER UPDATE OF terms ON ${schema}.states FOR EACH ROW
WHEN (OLD.terms IS DISTINCT FROM NEW.terms) EXECUTE FUNCTION ${schema}.copy_terms();
CREATE TRIGGER delete_terms AFTER DELETE ON ${schema}.states FOR EACH ROW WHEN (OLD.terms IS NOT NULL)
EXECUTE FUNCTION ${schema}.copy_terms();
CREATE FUNCTION ${schema}.clear_terms() RETURNS trigger LANGUAGE plpgsql SET search_path = ${schema}, pg_temp AS $$
BEGIN
  DELETE FROM index_terms;
  RETURN NULL;
END
$$;
CREATE TRIGGER clear_terms AFTER TRUNCATE ON ${schema}.states EXECUTE FUNCTION ${schema}.clear_terms();
`;

export const WITH_TERMS = {
  parameters: ',\n  signatures text[] DEFAULT NULL, term_lists text[] DEFAULT NULL',
  arrays: ', signatures, term_lists',
  columns: ', signature, terms',
  set: ",\n      signature = coalesce(u.signature, ''), terms = u.terms::uuid[]",
  values: ",\n          coalesce(w.signature, ''), w.terms::uuid[]",
};

const writeWithTerms = (schema: string): string => `
DROP FUNCTION ${schema}.write;${write(schema, WITH_TERMS)}`;

export const version2 = (schema: string): string =>
  [tables, triggers, writeWithTerms].map((part) => part(schema)).join('');
