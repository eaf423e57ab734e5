/**
 * Runs JavaScript for Elixir: the program that the Elixir package in `elixir/` starts, and the plugin
 * `beamish/vite`, which builds the user's modules for it.
 *
 * Read `main.ts` first, the program itself. `pipe.ts` and `protocol.ts` read and write its messages,
 * `modules.ts` loads the modules of the user, and `calls.ts` runs their functions.
 */
export {};
