/**
 * Outages whose right outcome is more than a linearizable history: keys must move, or stay, or answer. Each
 * begins on a cluster at rest, under load, and no other fault happens meanwhile.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '../../../src/testing/simulation/seeded-random.ts';
import type { Database } from '../database.ts';
import { type During, type Faults, othersThan } from './faults.ts';
import { type Load, pick } from './load.ts';
import { eventually, HOSTS, type Nodes, roleOf, STRANGER_HOST } from './nodes.ts';
import { LIMIT_MS, PROBES, Probes, REST_MS } from './probes.ts';
import { now, type Settings } from './protocol.ts';
import { type Report, say, seconds } from './report.ts';
import * as sql from './sql.ts';

interface Parts {
  readonly nodes: Nodes;
  readonly load: Load;
  readonly faults: Faults;
  readonly database: Database;
  readonly report: Report;
}

interface Scene extends Parts {
  readonly probes: Probes;
  readonly random: SeededRandom;
  /** Any host. */
  readonly host: number;
}

/** Longer than the time after which a silent host loses its shards. */
const LONG_MS = 16_000;
/** How long a node that cannot save must stay without keys. */
const STAY_MS = 8_000;
/** How long the stranger may try at each stage. */
const STRANGER_MS = 6_000;
const LONG_LEASE = { lease: 10_000, timeout: 30_000 };

const OUTAGES = {
  promotion,
  stranger,
  'lost-machine': lostMachine,
  login: (scene) =>
    withoutPool(scene, 'without a login', (during) => scene.faults.refuseLogins([scene.host], during)),
  pool: exhaustedPool,
  'read-only-node': (scene) =>
    withoutPool(scene, 'with read-only connections', (during) =>
      scene.faults.makeConnectionsReadOnly(scene.host, during),
    ),
  'no-login-at-all': (scene) =>
    noneCanSave(scene, 'no node can log in', (during) => scene.faults.refuseLogins(HOSTS, during)),
  'read-only': (scene) =>
    noneCanSave(scene, 'the database is read-only', (during) => scene.faults.makeDatabaseReadOnly(during)),
  'slow-commits': slowCommits,
  'long-lease': longLease,
} satisfies Record<string, (scene: Scene) => Promise<void> | void>;

type Name = keyof typeof OUTAGES;
const NAMES = Object.keys(OUTAGES) as Name[];

/** @param list - names with commas between them, or `all` */
export function outagesNamed(list: string): Name[] {
  const names = list === 'all' ? NAMES : (list.split(',') as Name[]);
  if (names.every((name) => NAMES.includes(name))) return names;
  throw new Error(`--outages: expected all, or some of ${NAMES.join()}, got ${list}`);
}

export class Outages {
  readonly #scene: Omit<Scene, 'host'>;
  #turn: number;

  constructor(parts: Parts, random: SeededRandom) {
    this.#scene = { ...parts, random, probes: new Probes(parts.nodes, parts.load, parts.report) };
    this.#turn = random.between(1, NAMES.length);
  }

  /** The outages take turns, so a long run has them all. */
  next(): Promise<void> {
    this.#turn += 1;
    return this.run(NAMES[this.#turn % NAMES.length]!);
  }

  async run(name: Name): Promise<void> {
    const { probes, random, report } = this.#scene;
    await probes.rest();
    report.fault(`OUTAGE: ${name}`);
    await OUTAGES[name]({ ...this.#scene, host: pick(random, HOSTS)! });
    await probes.rest();
  }
}

/** The histories show a lost write. */
async function promotion({ faults, load, host }: Scene): Promise<void> {
  await faults.promote(() => Promise.all(PROBES.map((key) => load.write(host, key, { timeout: 3_000 }))));
}

/** `nodes.ts` reports each handler that the stranger runs. The load has set alarms that are due meanwhile. */
async function stranger({ nodes, database, probes, random, report }: Scene): Promise<void> {
  let [rows, answers] = [0, 0];
  const letItTry = async (): Promise<void> => {
    const options = { timeout: STRANGER_MS };
    const calls = PROBES.slice(0, 20).map((key) => nodes.call(STRANGER_HOST, { key, options }));
    await sleep(STRANGER_MS);
    answers += (await Promise.all(calls)).filter(({ error }) => error === undefined).length;
    if ((await database.sql(sql.NODES)).includes(nodes.nameOf(STRANGER_HOST)!)) rows += 1;
  };
  await nodes.start(STRANGER_HOST);
  await letItTry();
  const signal = pick(random, ['SIGTERM', 'SIGKILL'] as const)!;
  await Promise.all(HOSTS.map((host) => nodes.end(host, signal)));
  await letItTry();
  await Promise.all(HOSTS.map((host) => nodes.start(host)));
  await probes.rest();
  await letItTry();
  const isReady = await nodes.isReady(STRANGER_HOST);
  await nodes.end(STRANGER_HOST, 'SIGTERM');
  report.result(
    `a stranger, across a restart of all nodes with ${signal}: it had a row in ${rows} of 3 stages, got ${answers} answers, and is ${isReady ? '' : 'not '}ready`,
    rows + answers === 0 && !isReady,
  );
}

/** A program that calls a key at its start would never come up if that call outlasted the default timeout. */
async function lostMachine({ nodes, load, faults, report, host }: Scene): Promise<void> {
  const [successor, last] = othersThan(host) as [number, number];
  for (const other of [successor, last]) await nodes.end(other, 'SIGTERM');
  await load.readAll(PROBES);
  await faults.loseMachine(host, async () => {
    await sleep(LONG_MS);
    await nodes.start(successor);
    const { error, startMs, endMs } = await load.read(successor, PROBES[0]!);
    const outcome = `${error === undefined ? 'is answered' : 'fails'} after ${seconds(endMs - startMs)}`;
    report.result(`after a lost machine, the first call of a single node ${outcome}`, error === undefined);
  });
  await nodes.start(last);
}

/** While the app holds all connections of its `Pool`, the node saves through spare ones, and keeps its keys. */
async function exhaustedPool({ nodes, load, faults, probes, random, report }: Scene): Promise<void> {
  const host = pick(random, nodes.withPool);
  if (host === undefined) return say('no pool is exhausted, because no node has one');
  const before = await probes.rest();
  await faults.exhaustPool(host, async () => {
    await sleep(LONG_MS);
    const writes = await Promise.all(PROBES.map((key) => load.write(host, key, { timeout: LIMIT_MS })));
    const failed = writes.filter(({ error }) => error !== undefined).length;
    const moved = writes.filter(({ owner }, at) => owner !== undefined && owner !== before[at]).length;
    const isReady = await nodes.isReady(host);
    report.result(
      `host ${host} with an exhausted pool: ${failed} of ${writes.length} writes fail, ${moved} keys move, and the host is ${isReady ? '' : 'not '}ready`,
      failed + moved === 0 && isReady,
    );
  });
}

/** One node can neither load nor save, while it renews its lease. */
async function withoutPool(
  { database, probes, report, host }: Scene,
  why: string,
  cause: (during: During) => Promise<void>,
): Promise<void> {
  const leases = () => database.sql(sql.leasesOf(roleOf(host)));
  const [before] = await leases();
  await cause(async () => {
    if (!(await leases()).includes(before!))
      report.problem(`the fault has ended the lease of host ${host} too`);
    await probes.expectHandover(host, why, STAY_MS);
  });
}

/** Asks the database, because a paused key does not tell its owner. */
async function noneCanSave(
  { nodes, database, report }: Scene,
  why: string,
  cause: (during: During) => Promise<void>,
): Promise<void> {
  const shards = async (): Promise<string> => (await database.sql(sql.SHARDS)).join(', ');
  const before = await shards();
  let after = before;
  const movesWithin = (ms: number) =>
    eventually(ms, async () => {
      after = await shards();
      return after !== before;
    });
  const ready: number[] = [];
  let when: string | undefined;
  await cause(async () => {
    if (await movesWithin(LONG_MS + STAY_MS)) when = 'meanwhile';
    for (const host of HOSTS) if (await nodes.isReady(host)) ready.push(host);
  });
  if (when === undefined && (await movesWithin(STAY_MS))) when = 'afterwards';
  const moves = when === undefined ? 'no key moves' : `keys move ${when}, from ${before} to ${after}`;
  report.result(
    `${why}: ${moves}; ready hosts: ${ready.join(', ') || 'none'}`,
    when === undefined && ready.length === 0,
  );
}

/** With the default lease, keys may pause until the commits are fast again. With a long one, calls succeed. */
async function slowCommits(scene: Scene): Promise<void> {
  const { nodes, load, faults, probes, report, host } = scene;
  await faults.slowCommits(() => sleep(LONG_MS));
  await probes.rest();
  await deploy(scene, HOSTS, LONG_LEASE);
  const before = await probes.rest();
  await faults.slowCommits(async () => {
    await sleep(2 * sql.COMMIT_MS);
    const startMs = now();
    const writes = await Promise.all(PROBES.map((key) => load.write(host, key, { timeout: LIMIT_MS })));
    const tookMs = now() - startMs;
    const failed = writes.filter(({ error }) => error !== undefined);
    const moved = writes.filter(({ owner }, at) => owner !== undefined && owner !== before[at]).length;
    const isUnready = await eventually(STAY_MS, async () => !(await nodes.areReady()));
    report.result(
      `commits of ${seconds(sql.COMMIT_MS)} with a lease of ${seconds(LONG_LEASE.lease)}: ${writes.length} writes take ${seconds(tookMs)}, ${failed.length} fail${failed[0] ? ` (${failed[0].error})` : ''}, ${moved} keys move, ${isUnready ? 'not ' : ''}all nodes are ready`,
      failed.length + moved === 0 && !isUnready && tookMs > sql.COMMIT_MS,
    );
  });
  await deploy(scene, HOSTS, undefined);
}

/** The others must wait for the whole lease of the isolated node, although its row looks old and its port refuses. */
async function longLease(scene: Scene): Promise<void> {
  const { faults, probes, host } = scene;
  await deploy(scene, [host], LONG_LEASE);
  await probes.rest();
  await faults.ageRows(async () => {
    await sleep(REST_MS);
    await faults.isolate(host, () =>
      probes.expectHandover(host, 'isolated, with a longer lease than the others'),
    );
  });
  await deploy(scene, [host], undefined);
}

async function deploy(
  { nodes, faults }: Scene,
  hosts: readonly number[],
  options: Settings['options'],
): Promise<void> {
  nodes.options = options;
  for (const host of hosts) await faults.restart(host, LIMIT_MS);
  nodes.options = undefined;
}
