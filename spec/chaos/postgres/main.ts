/**
 * `npm run test:chaos -- --plan postgres --minutes 60 --seed 1`: three nodes with `postgres()` and
 * `db.discovery()`, and PostgreSQL on a fourth host. The nodes have default names, and cannot reach each
 * other's port mappers.
 *
 * All nodes read and write a few hot keys all the time, and sometimes one of many cold keys, whose alarms are
 * spread over the run (`load.ts`). Meanwhile up to three faults happen at once (`faults.ts`). Each result is
 * checked when it arrives (`history.ts`), and no fault excuses anything. No node may exit by itself. Between
 * the random faults, single outages with checks of their own take turns (`outages.ts`). In the end all alarms
 * must have rung, all keys must answer, and all nodes must be ready. The exit code is 1 if there was a problem.
 *
 * Money moves between accounts too, by the outbox, by `call()` and by child tasks. Its total must stay (`money.ts`).
 *
 * - `--keys N`: the number of cold keys. The default is 100,000 for an hour, and fewer for a shorter run.
 * - `--pools N`: how many of the nodes pass a `Pool` to `postgres()`, instead of the URL. The default is 1.
 * - `--outages NAMES`: instead of random faults, causes these outages, such as `stranger,promotion`, or `all`.
 * - `--restarts N`: instead of random faults, restarts the database and terminates its connections N times.
 * - `--scenarios N`: instead of random faults, measures deploys and kills N times each (`scenarios.ts`).
 * - `--control`: uses the storage of `examples/postgres`, which is no arbiter. This run must find problems.
 *
 * Needs root, Linux, `nft` and PostgreSQL.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { SeededRandom } from '../../../src/testing/simulation/seeded-random.ts';
import { bundle, removeBundles } from '../bundle.ts';
import { Database } from '../database.ts';
import { Network } from '../network.ts';
import { Faults } from './faults.ts';
import { LATEST_ALARM_MS, Load } from './load.ts';
import { checkMoney, moveMoney } from './money.ts';
import { DATABASE_HOST, eventually, HOSTS, Nodes, roleOf, STRANGER_HOST } from './nodes.ts';
import { Outages, outagesNamed } from './outages.ts';
import { now } from './protocol.ts';
import { Report, say } from './report.ts';
import { Scenarios } from './scenarios.ts';
import { setUp } from './sql.ts';

const EPMD_PORT = 4369;
const KEYS_PER_HOUR = 100_000;
/** For the runs without random faults. */
const FIXED_KEYS = 5_000;
const FIXED_MS_PER_ALARM = 36;
const READY_LIMIT_MS = 60_000;
/** A host that cannot open a key tries it again after a minute. */
const RING_LIMIT_MS = 150_000;
/** After this many groups of faults, the cluster must recover, and an outage follows. */
const GROUPS_PER_RECOVERY = 3;
/** After this many restarts, the cluster must recover, so that the next ones meet a cluster at work. */
const RESTARTS_PER_RECOVERY = 5;

const { values } = parseArgs({
  options: {
    plan: { type: 'string' },
    minutes: { type: 'string', default: '60' },
    seed: { type: 'string', default: '1' },
    keys: { type: 'string' },
    pools: { type: 'string', default: '1' },
    outages: { type: 'string' },
    restarts: { type: 'string' },
    scenarios: { type: 'string' },
    control: { type: 'boolean', default: false },
  },
});

function wholeNumber(name: Exclude<keyof typeof values, 'control'>, min: number): number | undefined {
  const value = values[name];
  if (value === undefined) return undefined;
  if (Number.isInteger(Number(value)) && Number(value) >= min) return Number(value);
  throw new Error(`--${name}: expected a whole number of at least ${min}, got ${value}`);
}

const [minutes, seed] = [wholeNumber('minutes', 1)!, wholeNumber('seed', Number.MIN_SAFE_INTEGER)!];
const [times, restarts] = [wholeNumber('scenarios', 1), wholeNumber('restarts', 1)];
const outageNames = outagesNamed(values.outages ?? 'all');
const isFixed = (times ?? restarts ?? values.outages) !== undefined;
/** The control run has other tables. */
const movesMoney = times === undefined && !values.control;
const keys =
  wholeNumber('keys', 1) ?? (isFixed ? FIXED_KEYS : Math.ceil(KEYS_PER_HOUR * Math.min(1, minutes / 60)));

const random = new SeededRandom(seed);
const report = new Report();
const network = new Network(STRANGER_HOST + 1);
const program = await bundle('postgres/program');
const nodes = new Nodes(network, report, {
  program,
  pools: wholeNumber('pools', 0)!,
  isControl: values.control,
});
let database: Database | undefined;
process.once('exit', () => {
  nodes.close();
  database?.close();
  network.close();
  removeBundles();
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));

network.open();
if (!values.control) for (const host of HOSTS) network.block(host, EPMD_PORT);
database = await Database.create(network, DATABASE_HOST);
if (database === undefined) throw new Error('PostgreSQL is not installed. Install the package postgresql.');
database.onLog = (line) => report.log(`database: ${line}`);
await database.sql(...setUp([...HOSTS, STRANGER_HOST].map(roleOf)));
const load = new Load(nodes, report, random.fork('load'));
const faults = new Faults(network, nodes, database, report);
const outages = new Outages({ nodes, load, faults, database, report }, random.fork('outages'));

function summary(): string {
  const { reads, writes, failed } = load.counts;
  const caused = [...faults.counts.values()].reduce((sum, count) => sum + count, 0);
  return `${caused} faults, ${reads} reads, ${writes} writes, ${failed} failed calls; ${report.problems} problems`;
}

async function recover(): Promise<void> {
  // A node that has ended by itself is a problem already.
  for (const host of HOSTS) if (!nodes.serving.includes(host)) await nodes.start(host);
  if (!(await eventually(READY_LIMIT_MS, () => nodes.areReady())))
    report.problem(`not all nodes are ready ${READY_LIMIT_MS} ms after the last fault`);
  await load.readAll(load.hotKeys);
}

async function causeFaults(): Promise<void> {
  const choices = random.fork('faults');
  for (let group = 1, untilMs = now() + minutes * 60_000; now() < untilMs; group += 1) {
    await sleep(choices.between(0, 12_000));
    const lasting = [faults.any(choices)];
    for (let more = choices.between(0, 2); more > 0; more -= 1) {
      await sleep(choices.between(0, 10_000));
      lasting.push(faults.any(choices));
    }
    await Promise.all(lasting);
    if (group % GROUPS_PER_RECOVERY !== 0) continue;
    await recover();
    if (!values.control && now() < untilMs) await outages.next();
  }
}

async function causeOutages(): Promise<void> {
  for (const name of outageNames) {
    await outages.run(name);
    await recover();
  }
}

async function restartDatabase(): Promise<void> {
  const choices = random.fork('restarts');
  for (let count = 1; count <= restarts!; count += 1) {
    await faults.disturbDatabase(choices);
    await sleep(choices.between(0, 500));
    if (count % RESTARTS_PER_RECOVERY === 0) await recover();
  }
}

async function underLoad(run: () => Promise<void>): Promise<void> {
  const stop = load.start('mixed');
  const stopMoney = movesMoney ? moveMoney(nodes, random.fork('money')) : undefined;
  await run();
  await Promise.all([stop(), stopMoney?.()]);
}

/** Asks the database, because a call would start the key, and so ring an alarm that the hosts have missed. */
async function awaitAlarms(lastDueMs: number): Promise<void> {
  const query = values.control
    ? `SELECT key FROM entities WHERE alarm <= ${lastDueMs} LIMIT 10`
    : `SELECT key FROM beamish.states WHERE state IS NULL AND key LIKE 'cold-%' OR state->>'alarms' <> '0' LIMIT 10`;
  let silent: string[] = [];
  await eventually(Math.max(0, lastDueMs - Date.now()) + RING_LIMIT_MS, async () => {
    await sleep(2_000);
    silent = await database!.sql(query);
    return silent.length === 0;
  });
  for (const key of silent) report.problem(`an alarm has not rung ${RING_LIMIT_MS} ms after its time`, key);
}

say(`${keys} keys with alarms, seed ${seed}; the log of the nodes is ${report.path}`);
await Promise.all(HOSTS.map((host) => nodes.start(host, READY_LIMIT_MS)));
if (report.problems > 0) process.exit(1);
// Creating a key takes about a millisecond.
const firstDueMs = Date.now() + keys;
const overMs = isFixed ? keys * FIXED_MS_PER_ALARM : minutes * 60_000;
await load.createKeys(keys, firstDueMs, overMs);
say('the keys are created');
const progress = setInterval(() => say(summary()), 60_000);
if (times) await new Scenarios(nodes, load, faults, report).run(times);
else await underLoad(restarts ? restartDatabase : values.outages ? causeOutages : causeFaults);
say('the faults are over');
const lastDueMs = Math.max(firstDueMs + overMs, Date.now() + LATEST_ALARM_MS);
await recover();
await awaitAlarms(lastDueMs);
if (movesMoney) await checkMoney(database, report);
await load.readAll(report.histories.keys());
for (const [key, { silentAlarms }] of report.histories)
  if (silentAlarms.length > 0) report.problem(`the alarms of ${silentAlarms.join(', ')} are lost`, key);
clearInterval(progress);
for (const [error, count] of load.errors) report.log(`${count} × ${error}`);
for (const [kind, count] of faults.counts) console.log(`  ${count} × ${kind}`);
say(`${report.histories.size} keys, ${summary()}`);
process.exit(report.problems === 0 ? 0 : 1);
