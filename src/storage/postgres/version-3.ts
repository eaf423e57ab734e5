/**
 * Version 3 of the schema: what a host declares in its row. Databases have it, so a change needs a new
 * version in `schema.ts`.
 *
 * Each renewal writes `lease_ms`, the length of the host's lease; `cookies`, the marks of `cookie-marks.ts`;
 * and `problem`, why it cannot load or save. Earlier releases leave them NULL.
 */

export const version3 = (schema: string): string => `
ALTER TABLE ${schema}.beamish_version ADD IF NOT EXISTS salt uuid;
UPDATE ${schema}.beamish_version SET salt = gen_random_uuid() WHERE salt IS NULL;
ALTER TABLE ${schema}.hosts
  ADD IF NOT EXISTS lease_ms integer, ADD IF NOT EXISTS cookies jsonb, ADD IF NOT EXISTS problem text;`;
