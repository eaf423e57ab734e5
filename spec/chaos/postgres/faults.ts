/** The faults of the plan `postgres`. Each lasts while the function `during` runs, and resolves when it is over. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '../../../src/testing/simulation/seeded-random.ts';
import type { Database, Shutdown } from '../database.ts';
import type { CutKind, Network } from '../network.ts';
import { pick } from './load.ts';
import { DATABASE_HOST, HOSTS, type Nodes, roleOf } from './nodes.ts';
import type { Report } from './report.ts';
import * as sql from './sql.ts';

export type During = () => Promise<unknown>;
type Direction = readonly [from: number, to: number];

const TABLES = `SELECT format('%I.%I', schemaname, tablename) FROM pg_tables
  WHERE schemaname IN ('beamish', 'public') ORDER BY 1`;
/** A statement can meet a restart of the database, a standby, or the locks of the nodes. */
const INTERRUPTED = /connection|shutting down|starting up|recovery|read-only|deadlock/;

export const othersThan = (host: number): number[] => HOSTS.filter((other) => other !== host);
const between = (host: number, others: readonly number[]): Direction[] =>
  others.flatMap((other) => [[host, other] as const, [other, host] as const]);

async function unlessInterrupted(run: During): Promise<void> {
  try {
    await run();
  } catch (error) {
    if (!INTERRUPTED.test((error as { stderr?: string }).stderr ?? '')) throw error;
  }
}

export class Faults {
  readonly #network: Network;
  readonly #nodes: Nodes;
  readonly #database: Database;
  readonly #report: Report;
  /** The hosts whose process a fault has ended, frozen or changed. */
  readonly #busy = new Set<number>();
  readonly counts = new Map<string, number>();

  constructor(network: Network, nodes: Nodes, database: Database, report: Report) {
    this.#network = network;
    this.#nodes = nodes;
    this.#database = database;
    this.#report = report;
  }

  /** Causes a random fault. Does nothing if it needs a process that another fault has ended, frozen or changed. */
  any(random: SeededRandom): Promise<void> {
    const host = pick(random, HOSTS)!;
    const other = pick(random, othersThan(host))!;
    // The limits of the protocol are at 2 s, 11 s and 15 s.
    const longMs =
      random.between(0, 1) === 0 ? random.between(1_000, 12_000) : random.between(12_000, 35_000);
    const shortMs = random.between(500, 15_000);
    const [long, short] = [() => sleep(longMs), () => sleep(shortMs)];
    const split = (kind: string, directions: readonly Direction[]) => () =>
      this.#cause(kind, directions.map(([from, to]) => `${from}>${to}`).join(' '), () =>
        this.#cut(directions, long),
      );
    const freeze = () => this.#freeze(host, () => sleep(Math.min(longMs, 30_000)));
    const choices = [
      () => this.kill(host, short),
      () => this.loseMachine(host, long),
      () => this.restart(host),
      freeze,
      freeze,
      split('split', between(host, othersThan(host))),
      split('split', between(host, othersThan(host))),
      split('split in three', [...between(0, [1, 2]), ...between(1, [2])]),
      split('cut of one link', between(host, [other])),
      split('one-way cut', [[host, other]]),
      split('one-way cut', [pick(random, between(host, [DATABASE_HOST]))!]),
      split('isolation', between(host, [...othersThan(host), DATABASE_HOST])),
      () => this.loseDatabase(host, 'unheard', long),
      () => this.loseDatabase(host, 'rejected', long),
      () => this.#lock('table lock', random.fork(`lock ${shortMs}`), shortMs),
      () => this.#lock('row lock', random.fork(`lock ${shortMs}`), shortMs),
      () => this.restartDatabase('fast', short),
      () => this.restartDatabase('immediate', short),
      () => this.#restartOften(random.fork(`restarts ${shortMs}`), shortMs),
      () => this.terminateConnections(pick(random, sql.STAGES)!, shortMs),
      () => this.terminateConnections(pick(random, sql.STAGES)!, shortMs),
      () => this.promote(short),
      () => this.refuseLogins([host], long),
      () => this.exhaustPool(pick(random, this.#nodes.withPool), long),
      () => this.makeConnectionsReadOnly(host, long),
      () => this.makeDatabaseReadOnly(long),
      () => this.slowCommits(long),
      () => this.ageRows(long),
    ];
    return pick(random, choices)!();
  }

  kill(host: number, during: During): Promise<void> {
    return this.#ofProcess(host, 'kill', async () => {
      await this.#nodes.end(host, 'SIGKILL');
      await during();
      await this.#nodes.start(host);
    });
  }

  /** Nobody learns of the kill, because no packet leaves or reaches the host. */
  loseMachine(host: number, during: During): Promise<void> {
    return this.#ofProcess(host, 'lost machine', async () => {
      // While the cuts begin one by one, the node must not act any more.
      this.#nodes.signal(host, 'SIGSTOP');
      await this.#cut(between(host, [...othersThan(host), DATABASE_HOST]), async () => {
        await this.#nodes.end(host, 'SIGKILL');
        await during();
      });
      await this.#nodes.start(host);
    });
  }

  /** @param readyMs - how long to wait for `/ready` of the new node */
  restart(host: number, readyMs?: number): Promise<void> {
    return this.#ofProcess(host, 'graceful restart', async () => {
      await this.#nodes.end(host, 'SIGTERM');
      await this.#nodes.start(host, readyMs);
    });
  }

  loseDatabase(host: number, kind: CutKind, during: During): Promise<void> {
    const directions = kind === 'unheard' ? between(host, [DATABASE_HOST]) : [[host, DATABASE_HOST] as const];
    return this.#cause(`lost database (${kind === 'unheard' ? 'drop' : 'reject'})`, `host ${host}`, () =>
      this.#cut(directions, during, kind),
    );
  }

  /** Its node runs on, while the others see a port that refuses. */
  isolate(host: number, during: During): Promise<void> {
    const directions = [...othersThan(host), DATABASE_HOST].map((other) => [other, host] as const);
    return this.#cause('isolation (reject)', `host ${host}`, () => this.#cut(directions, during, 'rejected'));
  }

  restartDatabase(mode: Shutdown, during: During): Promise<void> {
    return this.#ofProcess(DATABASE_HOST, `database restart (${mode})`, async () => {
      await this.#database.stop(mode);
      await during();
      await this.#database.start();
    });
  }

  /** A restart, and then terminated connections while the nodes come back. */
  async disturbDatabase(random: SeededRandom): Promise<void> {
    await this.restartDatabase(pick(random, ['fast', 'immediate'] as const)!, async () => {});
    await this.terminateConnections(pick(random, sql.STAGES)!, random.between(50, 500));
  }

  terminateConnections(stage: sql.Stage, ms: number): Promise<void> {
    return unlessInterrupted(() =>
      this.#cause('terminated connections', stage, () => this.#database.sql(sql.terminate(stage, ms))),
    );
  }

  /** @param whileBehind - runs while the standby is down, before the primary crashes */
  promote(whileBehind: During): Promise<void> {
    return this.#ofProcess(DATABASE_HOST, 'promotion', () => this.#database.failOver(whileBehind));
  }

  /** The connections of their leases stay, as in the next two faults. */
  refuseLogins(hosts: readonly number[], during: During): Promise<void> {
    return this.#change('no login', `hosts ${hosts.join()}`, sql.noLogin(hosts.map(roleOf)), during);
  }

  makeConnectionsReadOnly(host: number, during: During): Promise<void> {
    return this.#change('read-only connections', `host ${host}`, sql.readOnlyRole(roleOf(host)), during);
  }

  async exhaustPool(host: number | undefined, during: During): Promise<void> {
    if (host === undefined) return;
    await this.#ofProcess(host, 'exhausted pool', async () => {
      await this.#nodes.tell(host, 'exhaust pool');
      await during();
      await this.#nodes.tell(host, 'free pool');
    });
  }

  makeDatabaseReadOnly(during: During): Promise<void> {
    return this.#change('read-only database', '', sql.READ_ONLY, during);
  }

  slowCommits(during: During): Promise<void> {
    return this.#change('slow commits', '', sql.SLOW_COMMITS, during);
  }

  ageRows(during: During): Promise<void> {
    return this.#change('old rows of live hosts', '', sql.OLD_ROWS, during);
  }

  async #restartOften(random: SeededRandom, ms: number): Promise<void> {
    for (let left = Math.ceil(ms / 2_000); left > 0; left -= 1) await this.disturbDatabase(random);
  }

  /** No restart happens meanwhile, and no promotion, which could lose the end of the change. */
  #change(kind: string, details: string, { begin, end }: sql.Change, during: During): Promise<void> {
    const run = async (): Promise<void> => {
      await this.#database.sql(...begin);
      await during();
      await this.#database.sql(...end);
    };
    return this.#ofProcess(DATABASE_HOST, kind, run, details);
  }

  #freeze(host: number, during: During): Promise<void> {
    return this.#ofProcess(host, 'freeze', async () => {
      this.#nodes.signal(host, 'SIGSTOP');
      await during();
      this.#nodes.signal(host, 'SIGCONT');
    });
  }

  #lock(kind: 'table lock' | 'row lock', random: SeededRandom, ms: number): Promise<void> {
    return unlessInterrupted(async () => {
      const table = pick(random, await this.#database.sql(TABLES))!;
      const rows = table.endsWith('.states') ? `key LIKE 'hot-%' AND random() < 0.3` : 'random() < 0.5';
      const lock =
        kind === 'table lock'
          ? `LOCK TABLE ${table} IN ${pick(random, ['ACCESS EXCLUSIVE', 'SHARE'])} MODE`
          : `SELECT FROM ${table} WHERE ${rows} LIMIT 1000 FOR UPDATE`;
      await this.#cause(kind, lock, () => this.#database.sql(`${lock}; SELECT pg_sleep(${ms / 1_000})`));
    });
  }

  async #cut(directions: readonly Direction[], during: During, kind?: CutKind): Promise<void> {
    for (const [from, to] of directions) this.#network.cut(from, to, kind);
    await during();
    for (const [from, to] of directions) this.#network.join(from, to, kind);
  }

  async #ofProcess(host: number, kind: string, run: During, details = `host ${host}`): Promise<void> {
    if (this.#busy.has(host)) return;
    this.#busy.add(host);
    await this.#cause(kind, details, run);
    this.#busy.delete(host);
  }

  async #cause(kind: string, details: string, run: During): Promise<void> {
    this.#report.fault(`FAULT: ${kind}: ${details}`);
    await run().finally(() => this.#report.fault(`END OF FAULT: ${kind}: ${details}`));
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
  }
}
