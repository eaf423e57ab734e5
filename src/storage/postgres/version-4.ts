/**
 * Version 4 of the schema: a new key costs one sync, and expired receipts can be found. Databases have it, so
 * a change needs a new version in `schema.ts`.
 *
 * A commit is visible before a standby has it, if its wait for the standby was cut off. The sync of `open`
 * makes durable what it has read, so `open` skips it only if none of its keys had a row. For the same reason,
 * a removal leaves a blank row until the sweep, also one by an earlier release. A crash may lose the row of
 * an `open` without a sync, which makes its token invalid. A second `open` finds that row and syncs, so the
 * last opener still wins.
 */
import { deleteLists, open } from './version-1.ts';

/** The condition is always true. Without it, the plan of `write` may use this index for one key. */
export const IS_IN_EXPIRY_INDEX = 'until >= 0';

export const expiryIndex = (schema: string): string =>
  `receipts_expiry ON ${schema}.receipts (until) WHERE ${IS_IN_EXPIRY_INDEX}`;

export const replacing = (sql: string): string =>
  sql.replace('CREATE FUNCTION', 'CREATE OR REPLACE FUNCTION');

export const LEAVES_A_ROW = `
    INSERT INTO absent (id, token, number, opened_at) VALUES (OLD.id, gen_random_uuid(), 0, now())
    ON CONFLICT (id) DO NOTHING;`;

/** `xmax` is 0 in a row that was inserted, and not updated. */
const SKIPS_ITS_SYNC = {
  variables: '\n  is_new boolean;\n  new_keys integer := 0;',
  inserted: ', xmax = 0 INTO head, is_new;\n      IF is_new THEN new_keys := new_keys + 1; END IF',
  end: '\n  IF new_keys = cardinality(ids) AND new_keys > 0 THEN SET LOCAL synchronous_commit = off; END IF;',
};

export const version4 = (schema: string): string => `
IF NOT EXISTS (SELECT FROM ${schema}.receipts) THEN
  CREATE INDEX IF NOT EXISTS ${expiryIndex(schema)};
END IF;
${replacing(deleteLists(schema, LEAVES_A_ROW))}${replacing(open(schema, SKIPS_ITS_SYNC))}`;
