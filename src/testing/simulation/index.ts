/**
 * Deterministic simulation of machines, their network and their clocks: the same seed gives the same run. The
 * machines run Beamish nodes, or ordinary Node.js programs that know nothing of Beamish. `beamish/testing`
 * exports it.
 *
 * Read `cluster.ts` first, the class `SimCluster`.
 *
 * | Simulated | File |
 * |---|---|
 * | time | `virtual-clock.ts` |
 * | the network, and its faults | `network.ts`, `links.ts`, with `sim-streams.ts` and `socket-end.ts` for TCP, and `sim-datagrams.ts` for UDP |
 * | machines and their OS processes | `machine.ts`, `process.ts` |
 * | the platform of one node | `sim-env.ts` |
 * | an ordinary program, and the loading of its modules | `program.ts`, `loader/` |
 * | the APIs of Node.js that programs and actors call, such as `Date.now()`, `node:net` and `node:fs` | `functions/` |
 *
 * `escapes.ts` reports code that uses what is not simulated. `recorder.ts` and `report.ts` show a
 * run that has failed.
 */
export {};
