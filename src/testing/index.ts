/**
 * `beamish/testing`: runs whole clusters in one Node.js process, on virtual time, a simulated network and
 * seeded randomness. The same seed and the same calls give the same events in the same order, so a failure
 * can be run again.
 *
 * - `SimCluster` is the place to start. It runs real nodes and injects faults: partitions, crashes, pauses,
 *   slow links.
 * - `converged`, `namesAgree`, `groupsAgree` and `noOrphans` are statements about a cluster that a test can
 *   wait for.
 * - `oneProcessPerKey`, `SimStorage` and `CallOrder` check the guarantees of entities.
 * - `faultPlan` and `checkConvergence` test a cluster with random faults, and shrink a failing plan to a few
 *   steps.
 * - `explore` tests ordinary programs with random faults under many seeds, on all cores, and tasks with a
 *   crash before and after each write. `remote` makes a fake service for it.
 * - `checkShapes` fails if stored states or open runs would no longer fit the code.
 * - `pglite` is a PostgreSQL server for a simulated machine.
 * - `linearizable` checks the answers that concurrent clients got.
 * - `storageCases` tests a storage backend of your own.
 * - `SimNetwork` and `simEnv` simulate only the network and the operating system, to test code that needs no
 *   whole node.
 *
 * No other folder imports this folder. It uses no real timers and no real sockets.
 */

export {
  type ClusterCommand,
  type ClusterCommandsOptions,
  type ClusterModel,
  clusterCommands,
  clusterModel,
} from './arbitrary/commands.ts';
export { anyDatagram, anyNodeName, type GossipDatagram } from './arbitrary/gossip.ts';
export { faultPlan } from './arbitrary/plans.ts';
export { anySchedule, type Moment, type ScheduleOptions } from './arbitrary/schedules.ts';
export { anyTerm } from './arbitrary/terms.ts';
export { type CheckOptions, checkConvergence, describePlan } from './check.ts';
export {
  CallOrder,
  oneProcessPerKey,
  onlyInMajority,
  SimStorage,
  type SimStorageOptions,
} from './entities.ts';
export type { Explored } from './explore/crash-points.ts';
export { ExploreError } from './explore/failure.ts';
export { type ExploreOptions, explore } from './explore/index.ts';
export type { EntityExploration, Exploration, ExploredProgram } from './explore/worlds.ts';
export {
  LinearizableError,
  type LinearizableOptions,
  linearizable,
  type RecordedCall,
  type SequentialModel,
} from './linearizable.ts';
export { type PgliteOptions, pglite } from './pglite/index.ts';
export {
  FAULT_KINDS,
  type Fault,
  type FaultKind,
  type FaultPlan,
  type FaultPlanOptions,
  type FaultStep,
  type Range,
  randomPlan,
  shrinkPlan,
} from './plan.ts';
export { remote } from './remote.ts';
export { checkShapes } from './shapes/index.ts';
export { SimCluster, type SimClusterOptions } from './simulation/cluster.ts';
export { ConvergenceError } from './simulation/convergence-error.ts';
export { EscapeError } from './simulation/escapes.ts';
export type { Latency, LinkSettings } from './simulation/links.ts';
export type { SimNodeOptions } from './simulation/member.ts';
export { SimNetwork, type SimNetworkOptions } from './simulation/network.ts';
export {
  all,
  converged,
  groupsAgree,
  namesAgree,
  noOrphans,
  type Predicate,
} from './simulation/predicates.ts';
export type { ClockSkew } from './simulation/process.ts';
export type { ProgramOptions, ProgramSource } from './simulation/program.ts';
export { mermaid } from './simulation/report.ts';
export { SeededRandom } from './simulation/seeded-random.ts';
export { type SimEnv, type SimEnvOptions, simEnv } from './simulation/sim-env.ts';
export { Timeline, type TimelineEvent } from './simulation/timeline.ts';
export { VirtualClock } from './simulation/virtual-clock.ts';
export { type StorageCase, storageCases } from './storage-cases.ts';

// Inferred types: as in `../index.ts`.

export type { CrashOptions } from './simulation/cluster-options.ts';
export type { Dial, Link } from './simulation/links.ts';
export type { Machine } from './simulation/machine.ts';
export type { SimProcess } from './simulation/process.ts';
export type { SimLog } from './simulation/sim-log.ts';
