/**
 * `npm run bench`: measures Beamish, and compares it with Erlang and with other libraries on the same
 * machine. NOTES.md says how to measure, and what takes most of the time. In the names of the rows, BEAM
 * means an Erlang node.
 *
 * Each row of the table is measured in several rounds. In a round, all rows take turns, so that a slow minute
 * of the machine affects all of them. Compare only rows of one run. Each node is a process of its own, and
 * uses the built package.
 *
 * A run of all rows saves its figures in results.json, and writes RESULTS.md and headline.svg from that file.
 *
 *   --headline       only the ten rows with which RESULTS.md opens, and the rows that they are compared with; saves them
 *   --only TEXT      only rows whose name contains TEXT, and the rows that they are compared with; may be repeated
 *   --save           with --only: save these rows. All other rows keep their figures
 *   --rounds N       number of rounds (default 2)
 *   --limit S        a measurement fails after S seconds, and says what each process is doing (default 600)
 *   --json FILE      also write the results as JSON
 *   --markdown FILE  write the results of this run as Markdown, and save nothing
 *   --actor-ts FOLDER  a checkout of actor-ts, whose benchmark then runs with it and with Beamish
 *   --peers FOLDER   a folder in which workerd, rivetkit, Restate or DBOS are installed, for the rows of durable calls
 *   --profile        instead of measuring, show which functions take the most time, and how much memory each process allocates
 *   --list           only list the names of the rows
 *   --page           only write RESULTS.md and headline.svg again from results.json
 *   --saved MAJOR    only print the saved rows of that version of Node.js, such as 20, as Markdown
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { beamAvailable, otpAvailable } from '../spec/support/beam-node.ts';
import { postgresFolder } from '../spec/support/needs.ts';
import { chart } from './chart.ts';
import { etfRows } from './etf.ts';
import { Fleet } from './fleet.ts';
import { missingFor } from './foreign-node.ts';
import { HEADLINES } from './headline.ts';
import { markdownPage, savedRows } from './page.ts';
import { profileEtf, profileRow } from './profile.ts';
import { describeMachine, machineLines, table } from './report.ts';
import { NO_RESULTS, type Results, readResults, renew, writeResults } from './results.ts';
import { median, type Need, type Result, type Row, type Skipped, spread, summarise } from './row.ts';
import { ACTOR_TS_ARMS, actorTsRows } from './rows/actor-ts.ts';
import { burstRows } from './rows/bursts.ts';
import { coordinatorRows } from './rows/coordinator.ts';
import { discoveryRows } from './rows/discovery.ts';
import { durableRows, PEERS, SLOW_DISK } from './rows/durable.ts';
import { elixirRows } from './rows/elixir.ts';
import { entityRows } from './rows/entities.ts';
import { entityLoadRows } from './rows/entity-load.ts';
import { foreignRows } from './rows/foreign.ts';
import { globalRows } from './rows/global.ts';
import { groupRows } from './rows/groups.ts';
import { importRows } from './rows/import.ts';
import { liveRows } from './rows/live.ts';
import { localRows } from './rows/local.ts';
import { manyKeysRows } from './rows/many-keys.ts';
import { meshRows } from './rows/mesh.ts';
import { millionRows } from './rows/million.ts';
import { newKeyRows } from './rows/new-keys.ts';
import { peerRows } from './rows/peers.ts';
import { poolRows } from './rows/pool.ts';
import { queryRows } from './rows/queries.ts';
import { remoteRows } from './rows/remote.ts';
import { roomRows } from './rows/rooms.ts';
import { rpcRows } from './rows/rpc.ts';
import { simulationRows } from './rows/simulation.ts';
import { socketRows } from './rows/socket.ts';
import { stateRows } from './rows/state.ts';
import { taskRows } from './rows/tasks.ts';
import { HangError, withinLimit } from './watchdog.ts';

const ETF = 'codec';

const { values: options } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [] },
    headline: { type: 'boolean', default: false },
    save: { type: 'boolean', default: false },
    page: { type: 'boolean', default: false },
    saved: { type: 'string' },
    rounds: { type: 'string', default: '2' },
    limit: { type: 'string', default: '600' },
    json: { type: 'string' },
    markdown: { type: 'string' },
    'actor-ts': { type: 'string' },
    peers: { type: 'string' },
    profile: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
  },
});

const ROWS: readonly Row[] = [
  ...importRows,
  ...socketRows,
  ...remoteRows,
  ...foreignRows,
  ...rpcRows,
  ...elixirRows,
  ...localRows,
  ...peerRows,
  ...actorTsRows(options['actor-ts']),
  ...poolRows,
  ...millionRows,
  ...discoveryRows,
  ...globalRows,
  ...groupRows,
  ...entityRows,
  ...manyKeysRows,
  ...entityLoadRows,
  ...newKeyRows,
  ...queryRows,
  ...coordinatorRows,
  ...stateRows,
  ...durableRows(options.peers),
  ...taskRows(options.peers),
  ...burstRows,
  ...liveRows,
  ...roomRows,
  ...meshRows,
  ...simulationRows,
];

if (options.list) for (const { name } of [...ROWS, { name: ETF }]) console.log(name);
else if (options.page) writePage(readResults());
else if (options.saved !== undefined) console.log(savedRows(readResults(), options.saved));
else process.exitCode = await run();

async function run(): Promise<number> {
  const rounds = Number(options.rounds);
  if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--rounds needs a whole number from 1');
  const limitMs = Number(options.limit) * 1000;
  if (!(limitMs > 0)) throw new Error('--limit needs a number of seconds above 0');
  const actorTs = options['actor-ts'];
  for (const part of actorTs === undefined ? [] : [ACTOR_TS_ARMS, 'node_modules'])
    if (!existsSync(join(actorTs!, part)))
      throw new Error(
        `--actor-ts: ${actorTs} has no ${part}. Give a checkout of actor-ts 0.16, and run npm install --omit=dev in it`,
      );
  const saves = options.save || (options.only.length === 0 && options.markdown === undefined);
  const rows = withCompared(
    ROWS.filter((row) => isWanted(row.name)),
    saves,
  );
  const withEtf = isWanted(ETF);
  if (rows.length === 0 && !withEtf) {
    console.error(`no row has ${options.only.join(' or ')} in its name; --list shows all names`);
    return 1;
  }
  for (const file of [options.json, options.markdown]) if (file !== undefined) makeWritable(file);
  const missing = missingNeeds(rows);
  const machine = describeMachine(!missing.has('erl'));
  console.log(machineLines(machine));
  if (options.profile) {
    const code = await profileAll(rows, limitMs, missing);
    if (withEtf) console.log(`\n${await profileEtf()}`);
    return code;
  }
  const measured = await measureAll(rows, rounds, limitMs, missing);
  const medians = new Map<string, number>();
  for (const row of rows) {
    const numbers = measured.get(row);
    if (Array.isArray(numbers)) medians.set(row.name, summarise(row, numbers, () => undefined).median);
  }
  const results: (Result | Skipped)[] = rows.map((row) => {
    const numbers = measured.get(row);
    return Array.isArray(numbers)
      ? summarise(row, numbers, (name) => medians.get(name))
      : { name: row.name, skipped: numbers ?? 'not measured' };
  });
  if (withEtf) results.push(...(await etfResults()));
  console.log(`\n${table(results)}`);
  if (options.json !== undefined) {
    writeFileSync(options.json, `${JSON.stringify({ machine, rounds, results }, undefined, 2)}\n`);
  }
  const order = ROWS.map(({ name }) => name);
  const addTo = (before: Results) => renew(before, { machine, rounds }, results, order);
  if (options.markdown !== undefined)
    writeFileSync(options.markdown, markdownPage(addTo(NO_RESULTS), Number.parseInt(machine.node, 10)));
  if (saves) {
    const saved = addTo(readResults());
    writeResults(saved);
    writePage(saved);
  }
  const failed = [...measured.values()].some(
    (numbers) => typeof numbers === 'string' && numbers.startsWith('FAILED'),
  );
  return failed ? 1 : 0;
}

/** The manual links to this page instead of repeating its figures. */
function writePage(results: Results): void {
  writeFileSync(new URL('RESULTS.md', import.meta.url), markdownPage(results));
  writeFileSync(new URL('headline.svg', import.meta.url), chart(results));
}

/** Fails now if the file cannot be written, and not after minutes of measuring. Does not change the file. */
function makeWritable(file: string): void {
  mkdirSync(dirname(file), { recursive: true });
  appendFileSync(file, '');
}

async function profileAll(
  rows: readonly Row[],
  limitMs: number,
  missing: ReadonlyMap<Need, string>,
): Promise<number> {
  let failed = false;
  for (const row of rows) {
    if (row.needs.some((need) => missing.has(need))) continue;
    progress(row.name);
    try {
      const text = await profileRow(row, limitOf(row, limitMs));
      progress('');
      console.log(`\n${text}`);
    } catch (error) {
      failed = true;
      console.error(`${row.name}: FAILED: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  return failed ? 1 : 0;
}

async function etfResults(): Promise<readonly Result[]> {
  progress(ETF);
  const rows = etfRows();
  progress('');
  return rows.map(({ name, unit, measurements, ratios, goal }) => ({
    name: `${ETF}, ${name}`,
    unit,
    median: median(measurements),
    spread: spread(measurements),
    measurements,
    goals: ratios.map(({ other, ratio }, i) =>
      i === 0
        ? { goal: `at least ${goal} × ${other}`, ratio, met: ratio >= goal }
        : { goal: `× ${other}`, ratio, met: undefined },
    ),
  }));
}

function isWanted(name: string): boolean {
  const { only, headline } = options;
  if (headline && HEADLINES.some(({ row }) => row === name)) return true;
  if (only.length === 0) return !headline;
  return only.some((text) => name.toLowerCase().includes(text.toLowerCase()));
}

/** @param isDeep - also what the added rows are compared with, so that no saved row loses its goals */
function withCompared(wanted: readonly Row[], isDeep: boolean): readonly Row[] {
  const against = new Set(wanted.flatMap((row) => (row.goals ?? []).flatMap((goal) => goal.against)));
  const rows = ROWS.filter((row) => wanted.includes(row) || against.has(row.name));
  return isDeep && rows.length > wanted.length ? withCompared(rows, true) : rows;
}

function missingNeeds(rows: readonly Row[]): ReadonlyMap<Need, string> {
  const needed = (need: Need) => rows.some((row) => row.needs.includes(need));
  const missing = new Map<Need, string>();
  if (!beamAvailable()) missing.set('erl', 'erl is not installed');
  if (needed('elixir') && !otpAvailable('elixir', '--version'))
    missing.set('elixir', 'elixir is not installed');
  if (needed('bun') && spawnSync('bun', ['--version']).status !== 0)
    missing.set('bun', 'bun is not installed');
  if (process.platform !== 'linux') missing.set('linux', 'needs Linux');
  if (process.versions.sqlite === undefined) missing.set('sqlite', 'this Node.js has no node:sqlite');
  if (needed('strace') && spawnSync(SLOW_DISK[0]!, [...SLOW_DISK.slice(1), 'true']).status !== 0)
    missing.set('strace', 'strace is not installed, or may not trace');
  if (postgresFolder() === undefined) missing.set('postgres', 'PostgreSQL is not installed');
  for (const { kind, packages } of PEERS)
    if (!packages.every((name) => options.peers && existsSync(join(options.peers, 'node_modules', name))))
      missing.set(kind, `needs --peers FOLDER with ${packages.join(' and ')}`);
  if (options['actor-ts'] === undefined) missing.set('actor-ts', 'needs --actor-ts FOLDER');
  if (!existsSync(new URL('../dist/index.js', import.meta.url)))
    missing.set('beamish', 'Beamish is not built');
  for (const [need, name] of [
    ['nact', 'nact'],
    ['moleculer', 'moleculer'],
    ['piscina', 'piscina'],
    ['tinypool', 'tinypool'],
    ['service', 'express'],
    ['service', '@electric-sql/pglite-socket'],
    ['grpc', '@grpc/grpc-js'],
    ['grpc', '@grpc/proto-loader'],
  ] as const)
    try {
      import.meta.resolve(name);
    } catch {
      missing.set(need, `${name} is not installed`);
    }
  // These checks start `erl`, so make them only if a row needs the result.
  for (const [need, kind] of [
    ['jinterface', 'Jinterface'],
    ['ei', 'C node'],
  ] as const) {
    const without = needed(need) && !missing.has('erl') ? missingFor(kind) : [];
    if (without.length > 0) missing.set(need, `not installed: ${without.join(', ')}`);
  }
  return missing;
}

/** Returns the measurements of each row, or why there are none. A row that fails is not measured again. */
async function measureAll(
  rows: readonly Row[],
  rounds: number,
  limitMs: number,
  missing: ReadonlyMap<Need, string>,
): Promise<ReadonlyMap<Row, number[] | string>> {
  const measured = new Map<Row, number[] | string>();
  for (const row of rows) {
    const reason = row.needs.map((need) => missing.get(need)).find((text) => text !== undefined);
    measured.set(row, reason ?? []);
  }
  let fleet = new Fleet();
  try {
    // Round 0 starts the processes and warms them up. Its results are ignored.
    for (let round = 0; round <= rounds; round++) {
      for (const row of rows) {
        const numbers = measured.get(row);
        if (!Array.isArray(numbers) || (row.once === true && round !== 1)) continue;
        progress(round === 0 ? `warm-up: ${row.name}` : `round ${round} of ${rounds}: ${row.name}`);
        try {
          const used = fleet;
          const value = await withinLimit(row.measure(used), limitOf(row, limitMs), () => used.describe());
          if (round > 0) numbers.push(value);
        } catch (error) {
          const text = error instanceof Error ? error.message : String(error);
          measured.set(row, `FAILED: ${text.split('\n')[0]}`);
          if (!(error instanceof HangError)) continue;
          progress('');
          console.error(`${row.name}, round ${round} of ${rounds}: ${text}`);
          // A process that hangs could also affect the next rows, so start all processes again.
          await fleet.end();
          fleet = new Fleet();
        }
      }
    }
  } finally {
    progress('');
    await fleet.end();
  }
  return measured;
}

function limitOf(row: Row, atLeastMs: number): number {
  return Math.max(atLeastMs, row.limitMs ?? 0);
}

function progress(text: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text}`);
}
