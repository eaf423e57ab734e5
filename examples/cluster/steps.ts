/** `npm start` shows these steps in order. */
import { setTimeout } from 'node:timers/promises';
import { answer } from './actors.ts';
import type { Cluster } from './cluster.ts';
import { CALLER, HOST, HOSTS, MEMBER_NAMES, type MemberName, nodeName } from './events.ts';
import { type ClusterState, isKilled, linked, PAIRS, upMembers } from './state.ts';

interface Step {
  /** What is shown while the step runs. */
  readonly title: string;
  /** Resolves with a sentence about what was observed. */
  run(cluster: Cluster): Promise<string>;
}

const blocked = (why: string): string => `multicast is blocked on this machine (${why})`;

/** `--once` is a check of gossip too, so it runs only this step if multicast is blocked. */
export const noMulticastStep = (why: string): Step => ({
  title: 'gossip needs multicast',
  run: () =>
    Promise.reject(
      new Error(
        `${blocked(why)}, so gossip cannot work. Allow UDP multicast on ${HOST}, or run npm start without --once`,
      ),
    ),
});

const CLUSTER_STEPS: readonly Step[] = [
  {
    title: 'three OS processes start',
    async run(cluster) {
      cluster.emit({ type: 'note', text: `orders are stored in ${cluster.folder}` });
      if (cluster.whyNoMulticast !== undefined)
        cluster.emit({
          type: 'note',
          text: `${blocked(cluster.whyNoMulticast)}, so the nodes use hosts() instead of gossip()`,
        });
      for (const name of MEMBER_NAMES) cluster.start(name);
      await cluster.until(allUp, 'three nodes to start');
      return 'ada, ben and cyd run as three OS processes';
    },
  },
  {
    title: 'they look for each other',
    async run(cluster) {
      await cluster.until(allLinked, 'all pairs to connect');
      const how = cluster.whyNoMulticast === undefined ? 'gossip' : 'hosts(), as multicast is blocked';
      return `they find each other by ${how}: ${PAIRS.length} connections`;
    },
  },
  {
    title: "they call each other's actors",
    async run(cluster) {
      const calls = PAIRS.flatMap(([a, b]) => [
        callAndCheck(cluster, a, b, 'apple'),
        callAndCheck(cluster, b, a, 'bread and cheese'),
      ]);
      await Promise.all(calls);
      return `they call each other's actors by cluster-wide names: ${calls.length} calls`;
    },
  },
  {
    title: 'ada spawns an actor on ben',
    async run(cluster) {
      cluster.send('ada', { type: 'spawn', on: 'ben' });
      await cluster.until((state) => allUp(state) && state.spawned !== undefined, 'the new actor');
      const { ok, reply } = cluster.state.spawned!;
      if (!ok) throw new Error(`ada could not spawn an actor on ben: ${reply}`);
      if (reply !== `OS process ${cluster.state.members.ben.osPid}`)
        throw new Error(`the new actor runs in ${reply}, which is not ben`);
      return `ada spawns an actor on ben, and it answers from ${reply}`;
    },
  },
];

const ORDER_STEPS: readonly Step[] = [
  {
    title: `${CALLER} places an order`,
    async run(cluster) {
      await cluster.until(
        (state) => allUp(state) && HOSTS.every((name) => state.members[name].isBalanced),
        `${HOSTS.join(' and ')} to share the orders`,
      );
      cluster.send(CALLER, { type: 'place order' });
      await untilOrder(cluster, ({ isPaid }) => isPaid, 'the charge');
      return `${CALLER} places an order. Step 1 runs on ${charger(cluster.state)}: the card is charged`;
    },
  },
  {
    title: 'the node that runs the order is killed',
    async run(cluster) {
      const victim = charger(cluster.state);
      cluster.kill(victim);
      await cluster.until(
        ({ members }) =>
          members[victim].status === 'down' &&
          MEMBER_NAMES.every((name) => !members[name].peers.includes(nodeName(victim))),
        'the others to notice',
      );
      return `kill -9 ${victim}: the order is paid, but not shipped`;
    },
  },
  {
    title: 'another node takes over',
    async run(cluster) {
      cluster.send(CALLER, { type: 'pack order' });
      await untilOrder(cluster, (state) => sender(state, 'ship') !== undefined, 'the failover');
      return `the order is packed. Step 2 runs on ${sender(cluster.state, 'ship')}: the parcel is shipped`;
    },
  },
  {
    title: `${CALLER} waits for the result`,
    async run(cluster) {
      await untilOrder(cluster, ({ result }) => result?.ok === true, 'the result');
      return `${CALLER}'s call returns as if nothing had happened: ${cluster.state.result?.reply}`;
    },
  },
  { title: 'the provider counts', run: async ({ state }) => checkOrder(state) },
];

const RESTART_STEP: Step = {
  title: 'the killed node starts again',
  async run(cluster) {
    const victim = charger(cluster.state);
    cluster.start(victim);
    await cluster.until(allLinked, `${victim} to reconnect`);
    await callAndCheck(cluster, CALLER, victim, 'welcome back');
    return `${victim} starts again, rejoins and answers`;
  },
};

export const STEPS: readonly Step[] = [...CLUSTER_STEPS, ...ORDER_STEPS, RESTART_STEP];

export const haveStepsEnded = ({ steps }: ClusterState): boolean =>
  steps.at(-1)?.outcome === 'failed' || steps[STEPS.length - 1]?.outcome === 'done';

/** The positions in `STEPS` that tell the story of the order. */
export const ORDER_RANGE = { first: CLUSTER_STEPS.length, count: ORDER_STEPS.length } as const;

/**
 * Judges the order by what the provider and the caller have seen.
 * @throws Error unless one node has charged once and was killed, and another has finished the order
 */
export function checkOrder(state: ClusterState): string {
  const requests = state.requests.filter(({ action }) => action === 'charge');
  const charges = requests.filter(({ outcome }) => outcome === 'done');
  if (requests.length !== 1 || charges.length !== 1)
    throw new Error(`not charged once: requests ${requests.length}, charges ${charges.length}`);
  const first = charger(state);
  if (!isKilled(state, first)) throw new Error(`${first} has charged the card, and was not killed`);
  const shipped = state.requests.filter(({ action, outcome }) => action === 'ship' && outcome === 'done');
  if (shipped.length !== 1) throw new Error(`${shipped.length} parcels were shipped, not 1`);
  if (shipped[0]?.node === first) throw new Error(`no failover: both steps ran on ${first}`);
  if (state.result?.reply !== 'receipt 1, parcel 1')
    throw new Error(`the caller got ${state.result?.reply ?? 'no result'}`);
  return `charged once: the payment provider counts ${requests.length} request, ${charges.length} charge`;
}

/** The last step, after the user has quit. */
export const STOP_STEP: Step = {
  title: 'all nodes stop',
  async run(cluster) {
    // The user may have killed a member a moment ago. Its exit code does not count.
    const killed = MEMBER_NAMES.filter((name) => isKilled(cluster.state, name));
    const exits: string[] = [];
    const off = cluster.onEvent((event) => {
      if (event.type === 'ended' && !killed.includes(event.node)) exits.push(event.how);
    });
    await cluster.stop();
    off();
    const bad = exits.filter((how) => how !== 'exit code 0');
    if (bad.length > 0) throw new Error(`a member ended with ${bad.join(', ')}`);
    return 'all nodes stop, and their processes end with exit code 0';
  },
};

/**
 * Runs steps one after the other. Resolves with false after the first step that fails, or when it is aborted.
 * @param pauseMs - pause between two steps, so that people can follow them on the screen
 */
export async function runSteps(
  cluster: Cluster,
  steps: readonly Step[],
  pauseMs = 0,
  signal?: AbortSignal,
): Promise<boolean> {
  const isAborted = () => signal?.aborted === true;
  for (const { title, run } of steps) {
    if (isAborted()) return false;
    const step = { type: 'step', index: cluster.state.steps.length } as const;
    cluster.emit({ ...step, outcome: 'running', text: title });
    try {
      cluster.emit({ ...step, outcome: 'done', text: await run(cluster) });
    } catch (error) {
      if (isAborted()) return false;
      const text = error instanceof Error ? error.message : String(error);
      cluster.emit({ ...step, outcome: 'failed', text });
      return false;
    }
    if (pauseMs > 0) await setTimeout(pauseMs, undefined, { signal }).catch(() => {});
  }
  return true;
}

function sender(state: ClusterState, action: 'charge' | 'ship') {
  return state.requests.find((request) => request.action === action && request.outcome === 'done')?.node;
}

function charger(state: ClusterState): MemberName {
  const node = sender(state, 'charge');
  if (node === undefined) throw new Error('the card was not charged');
  return node;
}

/** Fails if the call of the order ends before the condition holds. */
function untilOrder(cluster: Cluster, condition: (state: ClusterState) => boolean, what: string) {
  return cluster.until((state) => {
    if (condition(state)) return true;
    if (state.result !== undefined) throw new Error(`the order ended before ${what}: ${state.result.reply}`);
    if (state.members[CALLER].status !== 'up') throw new Error(`${CALLER} has ended`);
    return false;
  }, what);
}

/** @throws Error if a member has ended */
function allUp(state: ClusterState): boolean {
  const ended = MEMBER_NAMES.find((name) => state.members[name].status === 'down');
  if (ended !== undefined) throw new Error(`${ended} has ended`);
  return upMembers(state).length === MEMBER_NAMES.length;
}

function allLinked(state: ClusterState): boolean {
  return allUp(state) && PAIRS.every(([a, b]) => linked(state, a, b));
}

async function callAndCheck(cluster: Cluster, from: MemberName, to: MemberName, text: string) {
  const call = await cluster.call(from, to, text);
  const expected = answer(to, text);
  if (!call.ok) throw new Error(`${from} could not call ${to}: ${call.reply}`);
  if (call.reply !== expected) throw new Error(`${to} answered "${call.reply}", expected "${expected}"`);
}
