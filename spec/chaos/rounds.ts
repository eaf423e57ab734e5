/**
 * `npm run test:chaos -- --rounds 20 --seed 1 --plan random`: four Beamish nodes and two Erlang nodes on three hosts, under
 * `kill -9`, suspended processes and network failures in one direction. After each round of faults, all members must know the same nodes,
 * names and groups again (`problems.ts` has all checks). The exit code is 1 if one of the rounds failed. Needs root, Linux, `erl` and
 * `nft`.
 *
 * `--plan frozen` repeats one plan: an Erlang node is suspended while a Beamish node is suspended, killed and started again.
 * `--plan one-way` repeats another: one host stops hearing a second host, whose Beamish node restarts meanwhile. Members are then lost in
 * the middle of joins. The seed decides the faults and their times, but not how the machine schedules the members.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { SeededRandom } from '../../src/testing/simulation/seeded-random.ts';
import { ChaosCluster, HOST_COUNT, MEMBERS, type MemberId } from './cluster.ts';
import { problemsOf } from './problems.ts';

/** How long the members may take to agree again after a round of faults. */
const RECOVERY_LIMIT_MS = 40_000;
/** After this time, the log lists the remaining problems, but the members may still agree in time. */
const SLOW_MS = 8_000;
/** After a failed round, we wait this much longer, to see whether the cluster recovers late or never. */
const LATE_LIMIT_MS = 60_000;
const LOG_LINES = 15;

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '20' },
    seed: { type: 'string', default: '1' },
    plan: { type: 'string', default: 'random' },
  },
});
const [rounds, seed] = [Number(values.rounds), Number(values.seed)];
if (!Number.isInteger(rounds) || rounds < 1 || !Number.isInteger(seed))
  throw new Error(`--rounds and --seed: expected whole numbers, got ${values.rounds} and ${values.seed}`);

const say = (line: string): void => console.log(`${new Date().toISOString().slice(11, 19)} ${line}`);
const cluster = new ChaosCluster();

/** Runs the faults of one round. When all faults are over, it returns a description of each. */
type Plan = (random: SeededRandom) => Promise<string[]>;

const randomPlan: Plan = async (random) => {
  const done: string[] = [];
  const lasting: Promise<void>[] = [];
  for (let left = random.between(1, 4); left > 0; left--) {
    const id = MEMBERS[random.between(0, MEMBERS.length - 1)]!;
    const ms = random.between(300, 8_300);
    const kind = random.between(0, 3);
    if (kind === 0) {
      done.push(`freeze ${id} for ${ms} ms`);
      lasting.push(cluster.freeze(id, ms));
    } else if (kind === 1) {
      const from = random.between(0, HOST_COUNT - 1);
      const to = (from + random.between(1, HOST_COUNT - 1)) % HOST_COUNT;
      done.push(`cut host ${from + 1} -> host ${to + 1} for ${ms} ms`);
      lasting.push(cluster.cut(from, to, ms));
    } else done.push(await killAndStart(id, random));
    await sleep(random.between(0, 1_200));
  }
  await Promise.all(lasting);
  return done;
};

const frozenPlan: Plan = async (random) => {
  const lasting = [cluster.freeze('b', random.between(6_000, 7_500))];
  for (const ms of [1_042, 8_205]) {
    await sleep(random.between(0, 1_200));
    lasting.push(cluster.freeze('a', ms));
  }
  await sleep(random.between(0, 1_200));
  const killed = await killAndStart('a', random);
  await Promise.all(lasting);
  return ['freeze b', 'freeze a twice', killed];
};

const oneWayPlan: Plan = async (random) => {
  const ms = random.between(5_500, 7_500);
  const cut = cluster.cut(2, 0, ms);
  await sleep(random.between(50, 400));
  cluster.kill('z');
  await sleep(1_500);
  cluster.start('z');
  await cut;
  return [`cut host 3 -> host 1 for ${ms} ms`, 'kill z and start it'];
};

const PLANS = new Map([
  ['random', randomPlan],
  ['frozen', frozenPlan],
  ['one-way', oneWayPlan],
]);
const chosenPlan = PLANS.get(values.plan);
if (chosenPlan === undefined)
  throw new Error(`--plan: expected one of ${[...PLANS.keys()].join(', ')}, got ${values.plan}`);

async function killAndStart(id: MemberId, random: SeededRandom): Promise<string> {
  const ms = random.between(0, 1_500);
  cluster.kill(id);
  await sleep(ms);
  cluster.start(id);
  return `kill ${id} and start it after ${ms} ms`;
}

const look = async (): Promise<string[]> => [
  ...problemsOf(cluster.views()),
  ...(await cluster.duplicateConnections()),
];

/** Waits until there are no problems, but at most `limitMs`. Returns the remaining problems. */
async function problemsAfter(limitMs: number): Promise<string[]> {
  const sinceMs = performance.now();
  let isReported = false;
  for (;;) {
    await sleep(1_000);
    const problems = await look();
    const tookMs = performance.now() - sinceMs;
    if (problems.length === 0 || tookMs > limitMs) return problems;
    if (tookMs < SLOW_MS || isReported) continue;
    isReported = true;
    say(`  problems after ${SLOW_MS} ms: ${[...problems, ...locks()].join('; ')}`);
  }
}

/** Returns the locks on the Erlang members. While a member is locked, it does not share global names. */
function locks(): string[] {
  return [...cluster.views()].flatMap(([name, view]) =>
    (view?.locks ?? []).map((lock) => `${name} is locked: ${lock}`),
  );
}

async function startAll(): Promise<void> {
  for (const id of MEMBERS) {
    cluster.start(id);
    await sleep(500);
  }
  const problems = await problemsAfter(LATE_LIMIT_MS);
  if (problems.length === 0) return;
  throw new Error(
    ['the members do not agree after the start:', ...problems, ...cluster.logs(LOG_LINES)].join('\n  '),
  );
}

async function round(number: number, plan: Plan): Promise<boolean> {
  const done = (await plan(new SeededRandom(seed).fork(`round ${number}`))).join(', ');
  const sinceMs = performance.now();
  const problems = await problemsAfter(RECOVERY_LIMIT_MS);
  const crashes = cluster.takeCrashes();
  const seconds = ((performance.now() - sinceMs) / 1_000).toFixed(0);
  if (problems.length + crashes.length === 0) {
    say(`round ${number}: ${done}: recovered after ${seconds} s`);
    return true;
  }
  say(`round ${number}: ${done}: NOT RECOVERED after ${seconds} s`);
  const lines = [...crashes, ...problems, ...locks()];
  await cluster.logStates();
  for (const line of [...lines, ...cluster.logs(LOG_LINES)]) console.log(`  ${line}`);
  const late = problems.length === 0 ? [] : await problemsAfter(LATE_LIMIT_MS);
  say(
    late.length === 0
      ? '  it has recovered now'
      : `  not recovered a minute later either: ${late.join('; ')}`,
  );
  cluster.killAll();
  await startAll();
  return false;
}

process.once('exit', () => cluster.close());
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
let recovered = 0;
await cluster.open();
await startAll();
say(`${MEMBERS.length} members are a cluster; ${rounds} rounds of the plan ${values.plan}, seed ${seed}`);
for (let number = 1; number <= rounds; number++) if (await round(number, chosenPlan)) recovered += 1;
say(`${recovered} of ${rounds} rounds recovered`);
process.exit(recovered === rounds ? 0 : 1);
