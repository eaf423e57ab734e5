/**
 * Process groups, `node.groups`, by the protocol of Erlang's module `pg`.
 *
 * Read `groups.ts` first. Each scope is a process (`scope.ts`). `scope-machine.ts` decides what it does,
 * without I/O.
 */
export {};
