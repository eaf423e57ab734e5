/**
 * Returns the language and settings of a function that looks up rows.
 *
 * - `search_path`: the body can name tables without their schema, and a temporary table cannot hide them.
 * - `force_generic_plan`: a session plans each statement once, and not for each call.
 * - `enable_seqscan`, `enable_bitmapscan`: PostgreSQL keeps that plan while a table grows, so the plan must
 *   use an index scan even if the table is empty now.
 * - `jit`: compiling takes far longer than a lookup. PostgreSQL compiles a plan with a high estimated cost,
 *   and a disabled scan that it cannot avoid can make that estimate huge.
 */
export const settings = (schema: string): string => `LANGUAGE plpgsql SET search_path = ${schema}, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan`;
