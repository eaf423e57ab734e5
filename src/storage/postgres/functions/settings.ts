/**
 * The language and settings of a function that looks up rows. PostgreSQL keeps a plan while a table grows, so
 * the plan must use the index even if the table is empty now.
 */
export const settings = (schema: string): string => `LANGUAGE plpgsql SET search_path = ${schema}, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan`;
