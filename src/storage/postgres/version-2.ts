/**
 * Version 2 of the schema: the index of fields and tasks (`../term-index.ts`). Databases have
 * it, so a change needs a new version in `schema.ts`.
 *
 * A write stores the signature and the terms in the row of its key. Triggers copy changes of the terms to
 * `index_terms`, so a write that changes none touches no index.
 */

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

/** `write` gets two more parameters. Beside the old function, a call without them would be ambiguous. */
const oldWrite = (schema: string): string => `${schema}.write(bytea[], uuid[], bigint[], bigint[], text[],
  text[], boolean[], bytea[], text[], integer[], double precision[], text[])`;

export const version2 = (schema: string): string => `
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
IF 1 <> ALL (applied) AND to_regprocedure($$${oldWrite(schema)}$$) IS NOT NULL THEN
  DROP FUNCTION ${oldWrite(schema)};
END IF;`;
