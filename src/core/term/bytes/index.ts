/**
 * Reads and writes numbers and bytes in buffers (`reader.ts`, `writer.ts`), reuses the buffers
 * (`buffer-pool.ts`), and finds the frames in a stream (`framer.ts`). Other folders import these through
 * `term/index.ts`, or one file if they need no terms.
 */
export {};
