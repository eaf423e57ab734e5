/**
 * Connections to other nodes: this folder opens and accepts them, encrypts them with TLS, and sends and
 * receives on them. It knows neither discovery, which only asks for connections, nor the port mapper.
 * `runtime/` creates its parts.
 *
 * **A process sends to a node.** `outbound.ts` writes the message to the connection, if there is one.
 * Otherwise the message waits, and `connections.ts` connects to the node (`dial.ts`). Both nodes prove the
 * cookie (`handshake-driver.ts`), and switch to TLS if both can. Then the waiting messages are sent, and
 * `nodeup` is reported.
 *
 * **Another node connects.** `accept.ts` limits what it can do until it has proven the cookie. From then on,
 * it does not matter which node has opened the connection. `inbound.ts` passes received messages on to the
 * processes.
 *
 * **A connection is lost.** It stays closed until a process sends the next message to that node, or until
 * `connect` is called. Discovery calls `connect` for the nodes that it finds, with a backoff.
 *
 * `peer-machine.ts` has all states of a peer, and decides which connection stays if two nodes connect to each
 * other at the same time.
 *
 * | Task | File |
 * |---|---|
 * | connect, retry, disconnect, stop | `peer-machine.ts` decides, `connections.ts` carries it out |
 * | open a connection | `dial.ts`, and `peer-addresses.ts` for the address |
 * | accept a connection: limits, wrong cookies | `accept.ts`, and `allowed-nodes.ts` for the option `allow` |
 * | one connection | `connection.ts`, with `handshake-driver.ts` until both sides have proven the cookie, then `session.ts` |
 * | send signals of processes to other nodes | `outbound.ts` |
 * | receive signals from other nodes | `inbound.ts` |
 * | send to a node that is not connected yet | `waiting-signals.ts` |
 * | encode a published value once for all nodes | `shared-value.ts` |
 * | batches, buffers, high-water mark, backpressure | `send-buffer.ts`, `backpressure.ts` |
 * | move a connection to a socket that the receiver of long messages opens | `reversals.ts`, `switching-stream.ts` |
 * | the option `tls` | `tls.ts` with certificates, `cookie-tls.ts` with the cookie |
 * | whether a node that a starting node has lost still runs | `lost-nodes.ts` |
 * | how peers have left, for the dashboard | `goodbye.ts`, `departures.ts` |
 * | `nodeup` and `nodedown` | `node-events.ts` |
 */
export { AllowedNodes } from './allowed-nodes.ts';
export type { Connection } from './connection.ts';
export type { ConnectionSettings } from './connection-settings.ts';
export { Connections, type GivenName } from './connections.ts';
export { CookieTls } from './cookie-tls.ts';
export { Cookies, checkOwnCookies, warningFor } from './cookies.ts';
export { type Cause, causeOf, type Departure, Departures } from './departures.ts';
export { DOUBTFUL_CHECKS, isMajority, SILENT_CHECKS } from './detector.ts';
export type { Ending } from './goodbye.ts';
export { Inbound } from './inbound.ts';
export { isListening } from './is-listening.ts';
export { LostNodes } from './lost-nodes.ts';
export { NodeEvents, peerInfo } from './node-events.ts';
export { Outbound } from './outbound.ts';
export { PeerAddresses } from './peer-addresses.ts';
export { CertificateTls } from './tls.ts';
export { Watch } from './watch.ts';
