/**
 * Simulates the machines, the network and the clock below a cluster, so that the same seed gives the same
 * run. `beamish/testing` exports it.
 *
 * Read `cluster.ts` first, the class `SimCluster`.
 *
 * | Simulated | File |
 * |---|---|
 * | time | `virtual-clock.ts` |
 * | the network, and its faults | `network.ts`, `links.ts`, with `sim-streams.ts` for TCP and `sim-datagrams.ts` for UDP |
 * | machines and their programs | `machine.ts`, `process.ts` |
 * | the platform of one node | `sim-env.ts` |
 *
 * `escapes.ts` finds code that uses the real platform. `recorder.ts` and `report.ts` show a run that has
 * failed.
 */
export {};
