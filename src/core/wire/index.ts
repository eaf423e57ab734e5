/**
 * The bytes that nodes send each other. This folder uses no sockets, clocks or randomness: `cluster/` and
 * `discovery/` do that.
 *
 * - `gossip/`: the datagrams with which nodes find each other
 * - `handshake/`: the first messages of a connection, which prove the cookie
 * - `control/`: all later messages, each with the operation and the processes that it is for
 * - `payload/`: the value that a control message carries
 */
export {};
