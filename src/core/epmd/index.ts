/**
 * The port mapper (EPMD) of a machine, which tells other nodes on which port a node listens. Nodes of Erlang
 * and Beamish use the same one.
 *
 * Read `keeper.ts` first: it keeps a node registered, and starts a port mapper if there is none. `client.ts`
 * sends the requests. `mapper.ts` decides what our own port mapper answers, and `server.ts` carries it out.
 * `messages.ts` has the protocol.
 */
export {};
