/**
 * The handshake that begins each connection. Read `handshake.ts` first, which tells its steps. `initiator.ts`
 * and `acceptor.ts` are the two sides, `messages.ts` has their messages, and `flags.ts` what a node can do.
 */
export {};
