/**
 * A rolling upgrade from the last release to today's source. Three OS processes (`roll-host.ts`) are replaced
 * one by one, and a host of each release restarts midway. Meanwhile a node of each release calls their keys,
 * which have open runs.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { ClusterTasks, UNFINISHED } from '../../../../src/durable/entity/operations/cluster-tasks.ts';
import { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import * as current from '../../../../src/index.ts';
import { compiled } from '../../../support/compiled.ts';
import { Nodes } from '../../../support/nodes.ts';
import { keepOutput } from '../../../support/output.ts';
import { EarlierRelease, LAST_RELEASE } from '../../../support/releases/earlier.ts';
import type { Any } from '../state/lab.ts';
import type { Age, Effect, Place, Plan, Release } from './roll-host.ts';

const SOON = { timeout: 60_000, interval: 100 };
const KEYS = Array.from({ length: 12 }, (_, at) => `${at}`);

interface Roll {
  /** Gets a folder that does not exist yet. */
  readonly placeIn: (folder: string) => Place;
  /** The hosts of this age have the smaller names, so one of them is the coordinator. */
  readonly leader: Age;
}

/** The hosts, and the nodes that call them. */
class Cluster {
  readonly folder = mkdtempSync(join(tmpdir(), 'beamish-roll-'));
  readonly callers: { release: Release; node: current.Node }[] = [];
  readonly #effects = join(this.folder, 'effects');
  readonly #hosts = new Set<ChildProcess>();
  readonly #nodes: Nodes;
  readonly #built: EarlierRelease;
  readonly #program: string;
  readonly #place: Place;
  readonly #leader: Age;

  constructor(nodes: Nodes, built: EarlierRelease, program: string, { placeIn, leader }: Roll) {
    this.#leader = leader;
    this.#nodes = nodes;
    this.#built = built;
    this.#program = program;
    this.#place = placeIn(join(this.folder, 'data'));
    writeFileSync(this.#effects, '');
  }

  /** The first caller runs the port mapper, and lets the others find each other unless PostgreSQL does. */
  async addCaller(release: Release): Promise<void> {
    const [place, first] = [this.#place, this.callers[0]?.node];
    const db = place[0] === 'postgres' ? release.postgres(place[1], { timeout: 30_000 }) : undefined;
    const discovery = db?.discovery() ?? (first && release.hosts([first.name]));
    const node = await release.startNode(this.#nodes.options({ ...(discovery && { discovery }) }));
    if (first) await node.joined({ timeout: SOON.timeout });
    this.callers.push({ release, node });
  }

  /** Resolves when shards have moved to the new host. */
  async start(age: Age): Promise<ChildProcess> {
    const nodes = this.#nodes;
    const plan: Plan = {
      age,
      libraries:
        age === 'old'
          ? [this.#built.file]
          : [compiled('src/index'), compiled('src/durable/storage/backends/postgres/index')],
      place: this.#place,
      options: {
        name: nodes.name(`${age === this.#leader ? 'a' : 'b'}-${age}`),
        cookie: nodes.cookie,
        epmd: { port: nodes.epmdPort },
      },
      caller: this.callers[0]!.node.name,
      effects: this.#effects,
    };
    const host = spawn(process.execPath, [this.#program, JSON.stringify(plan)]);
    this.#hosts.add(host);
    host.stderr.setEncoding('utf8').on('data', keepOutput);
    await new Promise((resolve, reject) => {
      host.stdout.once('data', resolve);
      host.once('close', () => reject(new Error(`${plan.options.name} has ended before it served`)));
    });
    return host;
  }

  async stop(host: ChildProcess, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.#hosts.delete(host);
    if (host.kill(signal)) await once(host, 'exit');
  }

  client(address: string, turn = 0, options = {}): Any {
    const { release, node } = this.callers[turn % this.callers.length]!;
    const [entity, key] = address.split('/');
    return node.client(release.entityAt(entity!, key!), { timeout: 60_000, ...options });
  }

  /** Counts as today's `beamish tasks` does if it is given the name of an old host. */
  async keysWithTasks(): Promise<number> {
    const { node } = this.callers.at(-1)!;
    const old = node.nodes().find((name) => name.includes('old-'))!;
    const cluster = await ClusterTasks.at({ node, timeoutMs: SOON.timeout }, old);
    const { tasks } = await cluster.list({
      entity: 'account',
      statuses: UNFINISHED,
      after: undefined,
      limit: 100,
    });
    return new Set(tasks.map(({ key }) => key)).size;
  }

  effects(): Effect[] {
    return readFileSync(this.#effects, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#hosts].map((host) => this.stop(host, 'SIGKILL')));
    for (const { node } of this.callers.toReversed()) await node.stop();
    this.#built.remove();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Calls each key again and again, from the callers in turn. Calls of half the keys have idempotency keys. */
class Load {
  /** By address: the count and the age of the host in each answer. */
  readonly answers = new Map<string, [count: number, age: Age][]>();
  readonly failures: string[] = [];
  readonly #loops: Promise<void>[];
  #isOn = true;

  constructor(cluster: Cluster) {
    this.#loops = ['counter', 'account'].flatMap((entity) =>
      KEYS.map(async (key, at) => {
        const [address, answers] = [`${entity}/${key}`, [] as [number, Age][]];
        this.answers.set(address, answers);
        for (let turn = 0; this.#isOn; turn += 1) {
          const client = cluster.client(address, turn, at % 2 === 0 ? { idempotencyKey: `${turn}` } : {});
          await client.add().then(
            (answer: [number, Age]) => answers.push(answer),
            (error: Error) => this.failures.push(`${address}: ${error.message}`),
          );
          await sleep(50);
        }
      }),
    );
  }

  /** Resolves when each key has answered some more calls. */
  async goesOn(): Promise<void> {
    const goals = [...this.answers].map(([address, { length }]) => [address, length + 4] as const);
    const behind = () => goals.filter(([address, goal]) => this.answers.get(address)!.length < goal);
    await expect.poll(() => (this.failures.length > 0 ? [] : behind()), SOON).toEqual([]);
    expect(this.failures).toEqual([]);
  }

  async stop(): Promise<void> {
    this.#isOn = false;
    await Promise.all(this.#loops);
  }
}

/** Returns the ages in their order, without repetitions. */
const changesIn = (ages: Age[]): Age[] => ages.filter((age, at) => age !== ages[at - 1]);

export async function expectRoll(roll: Roll): Promise<void> {
  const built = await EarlierRelease.build(LAST_RELEASE, ['storage/postgres']);
  const program = await built.bundle(join(import.meta.dirname, 'roll-host.ts'));
  const cluster = new Cluster(await Nodes.open(), built, program, roll);
  onTestFinished(() => cluster.close());
  await cluster.addCaller(await built.load());
  const hosts = await Promise.all([cluster.start('old'), cluster.start('old'), cluster.start('old')]);
  await Promise.all(KEYS.map((key) => cluster.client(`account/${key}`).open()));

  const load = new Load(cluster);
  onTestFinished(() => void load.stop());
  /** Has two entries for a key whose two runs have both made an attempt on a host of this age. */
  const stepsOn = (age: Age) =>
    new Set(
      cluster.effects().flatMap((one) => (one.age === age ? `${one.key} ${one.step === 'retry'}` : [])),
    );
  const replace = async (at: number, age: Age) => {
    await cluster.stop(hosts[at]!);
    hosts[at] = await cluster.start(age);
    await load.goesOn();
  };
  await load.goesOn();
  await expect.poll(() => stepsOn('old').size, SOON).toBe(2 * KEYS.length);
  await replace(0, 'new');
  await cluster.addCaller({ ...current, postgres });
  await expect.poll(() => cluster.keysWithTasks(), SOON).toBe(KEYS.length);
  await replace(1, 'old');
  await replace(2, 'new');
  // The keys of this new host must all go to the other new one.
  await replace(0, 'new');
  await replace(1, 'new');
  await load.stop();

  expect(load.failures).toEqual([]);
  for (const [address, answers] of load.answers) {
    expect(
      answers.map(([count]) => count),
      address,
    ).toEqual(answers.map((_, at) => at + 1));
    expect(changesIn(answers.map(([, age]) => age)), address).toEqual(['old', 'new']);
  }

  await expect.poll(() => stepsOn('new').size, SOON).toBe(2 * KEYS.length);
  await Promise.all(KEYS.map((key) => cluster.client(`account/${key}`).close()));
  for (const key of KEYS) {
    const account = cluster.client(`account/${key}`);
    await expect.poll(async () => (await account.look()).statuses, SOON).toEqual(['done', 'done']);
    const { rounds } = await account.look();
    const effects = cluster.effects().filter((effect) => effect.key === key);
    const [retries, pays] = [true, false].map((is) =>
      effects.filter(({ step }) => (step === 'retry') === is),
    );
    expect(new Set(retries!.map(({ idempotencyKey }) => idempotencyKey)).size).toBe(1);
    // A run of 0.3.0 numbers its steps, and each round has two.
    const [run] = pays![0]!.idempotencyKey.split('-');
    expect(pays!.map(({ step, idempotencyKey }) => `${step} ${idempotencyKey}`)).toEqual(
      Array.from({ length: rounds }, (_, round) => `pay ${round} ${run}-${2 * round}`),
    );
  }
}
