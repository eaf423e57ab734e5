/**
 * The external term format, in which Erlang nodes send values. Other folders import it through
 * `term/index.ts`.
 *
 * Read `tags.ts` first: it lists the types of values. `decode.ts` and `encode.ts` convert them, and
 * `codec.ts` converts a single term. `explain.ts` finds the part of a value that cannot be encoded.
 * `shapes.ts`, `text.ts` and `compile.ts` make frequent values fast, also for the format of Beamish nodes.
 *
 * @see https://www.erlang.org/doc/apps/erts/erl_ext_dist.html
 */
export {};
