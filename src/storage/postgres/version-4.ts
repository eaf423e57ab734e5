/**
 * Version 4 of the schema: expired receipts can be found. Databases have it, so a change needs a new version
 * in `schema.ts`.
 */

/** The condition is always true. Without it, the plan of `write` may use this index for one key. */
export const IS_IN_EXPIRY_INDEX = 'until >= 0';

export const expiryIndex = (schema: string): string =>
  `receipts_expiry ON ${schema}.receipts (until) WHERE ${IS_IN_EXPIRY_INDEX}`;

export const version4 = (schema: string): string => `
IF NOT EXISTS (SELECT FROM ${schema}.receipts) THEN
  CREATE INDEX IF NOT EXISTS ${expiryIndex(schema)};
END IF;`;
