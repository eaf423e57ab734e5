/**
 * The command line, `beamish`. Read `main.ts` first, which connects the program to the terminal, and then
 * `program.ts`, which chooses the command. Each command has a file with its name. It gets its arguments and
 * an `Io` (`command.ts`), so tests run it without a terminal.
 */
export {};
