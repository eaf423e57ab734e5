/** Single faults under load, each on a cluster at rest. They are measured, and a missed goal is a problem. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Faults } from './faults.ts';
import { type Load, RETRY } from './load.ts';
import { eventually, HOSTS, type Nodes } from './nodes.ts';
import { now } from './protocol.ts';
import { type Report, say } from './report.ts';

/** The scenarios watch who owns these keys. */
const PROBES = Array.from({ length: 120 }, (_, at) => `probe-${at}`);
const LIMIT_MS = 60_000;
const REST_MS = 2_000;
const KILLS = [
  { fault: 'kill', text: 'its port refuses', goalMs: 3_000 },
  { fault: 'loseMachine', text: 'its machine is gone', goalMs: 15_000 },
] as const;
/** The second one is longer than the time after which a silent host loses its shards. */
const OUTAGES = [
  { mode: 'fast', downMs: 0 },
  { mode: 'immediate', downMs: 20_000 },
] as const;

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

export class Scenarios {
  readonly #nodes: Nodes;
  readonly #load: Load;
  readonly #faults: Faults;
  readonly #report: Report;

  constructor(nodes: Nodes, load: Load, faults: Faults, report: Report) {
    this.#nodes = nodes;
    this.#load = load;
    this.#faults = faults;
    this.#report = report;
  }

  /** @param times - how often each deploy and each kill is measured */
  async run(times: number): Promise<void> {
    for (let left = times; left > 0; left -= 1) await this.#rollingDeploy();
    const stop = this.#load.start('mixed');
    for (const kill of KILLS)
      for (const victim of ['the coordinator', 'another node'] as const)
        await this.#kills(kill, victim, times);
    for (const outage of OUTAGES) await this.#databaseRestart(outage);
    await this.#lostDatabase('unheard', 0);
    await this.#lostDatabase('rejected', 1);
    await stop();
  }

  async #rollingDeploy(): Promise<void> {
    await this.#rest();
    const before = { ...this.#load.counts };
    const stop = this.#load.start('no failure');
    await sleep(REST_MS);
    const startMs = now();
    for (const host of HOSTS) await this.#faults.restart(host, LIMIT_MS);
    const tookMs = now() - startMs;
    await this.#rest();
    await stop();
    const { reads, writes, failed } = this.#load.counts;
    const answered = reads + writes - before.reads - before.writes;
    say(`rolling deploy in ${seconds(tookMs)}: ${answered} calls answered, ${failed - before.failed} failed`);
  }

  async #kills(
    { fault, text, goalMs }: (typeof KILLS)[number],
    victim: string,
    times: number,
  ): Promise<void> {
    const results: number[] = [];
    while (results.length < times) {
      const owners = await this.#rest();
      const [host, ...others] =
        victim === 'the coordinator' ? this.#nodes.byName : this.#nodes.byName.reverse();
      const keys = PROBES.filter((_, at) => owners[at] === host);
      const startMs = now();
      await this.#faults[fault](host!, async () => {
        const writes = keys.map((key, at) => this.#load.write(others[at % others.length]!, key, RETRY));
        const ends = (await Promise.all(writes)).map(({ error, endMs }) => (error ? Infinity : endMs));
        results.push(Math.max(...ends) - startMs);
      });
    }
    const line = `kill of ${victim}, ${text}: all its keys answer after ${results.map(seconds).join(', ')}`;
    say(`${line} (goal: ${seconds(goalMs)})`);
    if (Math.max(...results) > goalMs) this.#report.problem(line);
  }

  async #databaseRestart({ mode, downMs }: (typeof OUTAGES)[number]): Promise<void> {
    const before = await this.#rest();
    await this.#faults.restartDatabase(mode, () => sleep(downMs));
    const startMs = now();
    const moved = new Set<number>();
    let answerMs = Infinity;
    // A key that moves and comes back counts too.
    await eventually(LIMIT_MS, async () => {
      const owners = await this.#owners(0);
      for (const [at, owner] of owners.entries())
        if (owner !== undefined && owner !== before[at]) moved.add(at);
      if (!owners.includes(undefined)) answerMs = Math.min(answerMs, now() - startMs);
      return now() - startMs > answerMs + 15_000;
    });
    const line = `${mode} restart of the database, down for ${seconds(downMs)}: ${moved.size} of ${PROBES.length} keys moved, all answer after ${seconds(answerMs)}`;
    say(line);
    if (moved.size > 0 || answerMs === Infinity) this.#report.problem(line);
  }

  /** @param rank - of the node's name; 0 is the coordinator */
  async #lostDatabase(kind: 'unheard' | 'rejected', rank: number): Promise<void> {
    await this.#rest();
    const host = this.#nodes.byName[rank]!;
    const others = HOSTS.filter((other) => other !== host);
    const startMs = now();
    const timeUntil = async (condition: () => Promise<boolean>): Promise<number> =>
      (await eventually(LIMIT_MS, condition)) ? now() - startMs : Infinity;
    await this.#faults.loseDatabase(host, kind, async () => {
      const unreadyMs = await timeUntil(async () => !(await this.#nodes.isReady(host)));
      const movedMs = await timeUntil(async () =>
        (await this.#owners(others[0]!)).every((owner) => owner !== undefined && owner !== host),
      );
      const ready: number[] = [];
      for (const one of HOSTS) if (await this.#nodes.isReady(one)) ready.push(one);
      const line = `host ${host} without the database (packets ${kind}): /ready fails after ${seconds(unreadyMs)}, the others have its keys after ${seconds(movedMs)}; ready hosts: ${ready.join(', ')}`;
      say(line);
      if (unreadyMs + movedMs === Infinity || ready.join() !== others.join()) this.#report.problem(line);
    });
  }

  /** The owner of each probe, or undefined if it does not answer. */
  #owners(from: number): Promise<(number | undefined)[]> {
    return Promise.all(PROBES.map(async (key) => (await this.#load.read(from, key)).owner));
  }

  /** Waits until all nodes are ready, each has its share of the keys, and none moves. Returns the owners. */
  async #rest(): Promise<(number | undefined)[]> {
    let owners: (number | undefined)[] = [];
    const isAtRest = await eventually(LIMIT_MS, async () => {
      const before = await this.#owners(0);
      await sleep(REST_MS);
      owners = await this.#owners(0);
      const hasShare = (host: number) => owners.filter((owner) => owner === host).length > PROBES.length / 6;
      const isStill = !owners.includes(undefined) && owners.join() === before.join();
      return isStill && HOSTS.every(hasShare) && (await this.#nodes.areReady());
    });
    if (!isAtRest) this.#report.problem(`the cluster does not come to rest; the owners are ${owners.join()}`);
    return owners;
  }
}
