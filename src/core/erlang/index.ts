/**
 * Does what Erlang nodes and their tools expect of a node. It answers calls of functions (`rpc` and `erpc`),
 * prints output (the I/O protocol), starts processes for other nodes, and shows the processes as a tree. It
 * does not know how messages travel; `cluster/` delivers them. `runtime/` creates its parts.
 *
 * Read `exports.ts` first: it knows the functions that other nodes may call. `rex.ts` and `spawn-request.ts`
 * receive the calls, and `rpc.ts` sends them. `beamish.ts` has the functions that the tools of Beamish call,
 * and `tools/` those for tools of Erlang.
 */
export { type ExportedModules, type ExportOptions, type JsonFunctions, json } from './exports.ts';
export { type PhoenixPubSub, type PubSubNode, phoenixPubSub } from './phoenix-pubsub.ts';
