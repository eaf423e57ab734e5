/** The steps before a search, and bugs that the search must find. `find` must occur exactly once in `file`. */

export const RUNNING = ['start a', 'start b', 'wait 12000', 'call a', 'call b'];
export const WITHOUT_A = ['start b', 'start c', 'wait 12000', 'call b'];
/** The network is split, and both parts have handled calls since. */
export const SPLIT = [
  'start a',
  'start b',
  'wait 12000',
  'call a',
  'cut a',
  'wait 12000',
  'call a',
  'call b',
  'call b',
];

/** `a` has given the key to `b`, and still runs a long method. `b` awaits the state. */
export const MOVING = [
  'start a',
  'wait 12000',
  'call a',
  'block a',
  'start b',
  'wait 12000',
  'leave a',
  'wait 1500',
];

/** With a latency of 5 ms, `b` runs the key. With 500 ms, the coordinator `a` does. */
export const THREE = ['start a', 'start b', 'start c', 'wait 12000', 'call a', 'call b'];
/** The other side has a new coordinator or a new proposal, and the owner has not released the key yet. */
export const OUTNUMBERED = [...RUNNING, 'start c', 'wait 12000', 'cut a', 'wait 12000'];

/** With a latency of 500 ms: the network splits when the hosts have connected, and no heartbeat has arrived. */
export const STALLED = [
  'start a',
  'start b',
  'wait 100',
  'stall a',
  'wait 12000',
  'wait 12000',
  'call a',
  'call b',
];

const arbitrated = (depth: number, before: readonly string[], latencyMs = 5) => ({
  depth,
  hasStorage: true,
  hasArbiter: true,
  latencyMs,
  before,
});

export const BUGS = [
  {
    bug: 'a process that crashes while it leaves starts again on its old host',
    file: 'durable/entity/key/key-machine.ts',
    find: 'return this.end(ONLY_IF_STORED, this.hasOtherState, around);',
    replace: 'this.order = undefined;\nthis.hasOpened = false;\nreturn this.start(NONE, around);',
    foundBy: { depth: 1, hasStorage: true, latencyMs: 5, before: MOVING },
  },
  {
    bug: 'if a process crashes while it awaits its state, no other one awaits it',
    file: 'durable/entity/key/key-machine.ts',
    find: 'return this.end(ONLY_IF_STORED, this.hasOtherState, around);',
    replace: 'return this.end(ONLY_IF_STORED, false, around);',
    foundBy: { depth: 1, hasStorage: false, latencyMs: 5, before: MOVING },
  },
  {
    bug: 'a host takes free keys before each node that it finds has answered',
    file: 'durable/entity/placement/coordinator.ts',
    find: '      !mayGrow &&\n',
    replace: '',
    foundBy: { depth: 2, hasStorage: false, latencyMs: 5, before: RUNNING },
  },
  {
    bug: 'if two parts were never one cluster, the part with the smaller name keeps the key, not the older one',
    file: 'durable/entity/placement/coordinator.ts',
    find: 'return this.startOf(host) < this.startOf(owner);',
    replace: 'return host < owner;',
    foundBy: { depth: 3, hasStorage: false, latencyMs: 500, before: WITHOUT_A },
  },
  {
    bug: 'after a split, processes go on with older states than the saved ones',
    file: 'durable/entity/placement/contacts.ts',
    find: "actions.push({ type: 'check states' });",
    replace: '',
    foundBy: { depth: 2, hasStorage: true, latencyMs: 5, before: SPLIT },
  },
  {
    bug: 'if two hosts run the same key, none of them gives it up',
    file: 'durable/entity/placement/owners.ts',
    find: 'else lost.push([shard, owner]);',
    replace: '',
    foundBy: { depth: 1, hasStorage: false, latencyMs: 5, before: SPLIT },
  },
  {
    bug: 'after a split, a host never learns that a host of the other part has ended',
    file: 'durable/entity/placement/contacts.ts',
    find: "if (port !== undefined) actions.push({ type: 'probe', node, creation, port });",
    replace: 'continue;',
    foundBy: { depth: 2, hasStorage: true, latencyMs: 5, before: SPLIT },
  },
  {
    bug: 'a host reports only once',
    file: 'durable/entity/placement/host-machine.ts',
    find: "this.reporting = this.reporting === 'must repeat' ? 'repeats after moves' : 'idle';",
    replace: '',
    foundBy: { depth: 1, hasStorage: false, latencyMs: 5, before: RUNNING },
  },
  {
    bug: 'hosts pass on when others have lost a node, and the time becomes later with each heartbeat',
    file: 'durable/entity/placement/failure-detector.ts',
    find: 'Number.isFinite(this.noticedMs) ? nowMs - this.noticedMs : -1',
    replace: 'Number.isFinite(this.lostAtMs) ? nowMs - this.lostAtMs : -1',
    foundBy: { depth: 3, hasStorage: false, latencyMs: 500, before: RUNNING },
  },
  {
    bug: 'a host that has sent no heartbeat yet is taken for a node without entities',
    file: 'durable/entity/placement/peer-states.ts',
    find: "state !== 'no host' && state !== 'leaving' && nowMs - signMs > SILENT_MS",
    replace: "state !== 'no host' && nowMs - signMs > SILENT_MS && nowMs - signMs < LOST_MS",
    foundBy: { depth: 1, hasStorage: false, latencyMs: 500, before: STALLED },
  },
  {
    bug: 'a key opens where the coordinator has proposed it, without a claim',
    file: 'durable/entity/key/keys.ts',
    find: '((claims ?? seat)?.held.has(this.shardOf(key)) ?? true)',
    replace: 'true',
    foundBy: arbitrated(2, OUTNUMBERED),
  },
  {
    bug: 'a row is deleted before its lease has ended',
    file: 'durable/entity/placement/other-hosts.ts',
    find: 'leaseMs + leaseMs / 10',
    replace: 'leaseMs / 10',
    foundBy: arbitrated(2, [...THREE, 'lose b', 'reject b']),
  },
  {
    bug: 'processes go on after the run of their host has ended',
    file: 'durable/entity/host/driver.ts',
    find: "keys.stepAll(keys.live(), { type: 'order', why: 'fenced' }, around)",
    replace: '[]',
    foundBy: arbitrated(2, [...THREE, 'pause b']),
  },
  {
    bug: 'the coordinator gives leases although there is an arbiter',
    file: 'durable/entity/placement/host-machine.ts',
    find: ' && holdings.claims === undefined) {',
    replace: ') {',
    foundBy: arbitrated(2, [...THREE, 'lose b', 'cut b']),
  },
  {
    bug: 'the smaller side of a split keeps its shards',
    file: 'durable/entity/placement/arbitration.ts',
    find: 'OUTNUMBERED_MS = 15_000',
    replace: 'OUTNUMBERED_MS = 150_000',
    foundBy: arbitrated(1, THREE),
  },
  {
    bug: 'a host that has lost the database keeps its shards',
    file: 'durable/entity/placement/coordinator.ts',
    find: "standing === 'lost' && ",
    replace: 'false && ',
    foundBy: arbitrated(1, THREE),
  },
  {
    bug: 'a coordinator that hears nobody stays the coordinator',
    file: 'durable/entity/placement/failure-detector.ts',
    find: 'if (isMutual) this.noteCoordinator',
    replace: 'this.noteCoordinator',
    foundBy: arbitrated(1, THREE, 500),
  },
];
