/** The faults of the plan `data`. Each resolves when it is over, and is recorded with its time. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '../../../src/testing/simulation/seeded-random.ts';
import type { Network } from '../network.ts';
import { DISKS } from './plan.ts';
import { PROGRAMS, type Programs } from './programs.ts';

export type FaultKind = 'kill' | 'freeze' | 'cut' | 'restart' | 'full disk' | 'stall';

export interface Fault {
  readonly kind: FaultKind;
  readonly text: string;
  /** The programs that the fault hits. */
  readonly hits: readonly number[];
  readonly startMs: number;
  /** Infinity while the fault lasts. */
  endMs: number;
}

export class Faults {
  readonly #network: Network;
  readonly #programs: Programs;
  readonly #random: SeededRandom;
  done: Fault[] = [];
  readonly counts: Partial<Record<FaultKind, number>> = {};

  constructor(network: Network, programs: Programs, random: SeededRandom) {
    this.#network = network;
    this.#programs = programs;
    this.#random = random;
    programs.onStall = (index, ms) => this.#stalled(index, ms);
  }

  /** Causes a fault that no running fault disturbs. Does nothing if there is none. */
  async cause(kind: Exclude<FaultKind, 'stall'>): Promise<void> {
    const lasting = this.done.filter(({ endMs }) => endMs === Number.POSITIVE_INFINITY);
    if (kind === 'cut' || kind === 'full disk') {
      if (lasting.some((fault) => fault.kind === kind)) return;
      await (kind === 'cut' ? this.#cut() : this.#fill());
      return;
    }
    const free = this.#programs.running.filter(
      (index) => !lasting.some((fault) => fault.kind !== 'cut' && fault.hits.includes(index)),
    );
    if (free.length === 0) return;
    const index = free[this.#random.between(0, free.length - 1)]!;
    await { kill: this.#kill, freeze: this.#freeze, restart: this.#restart }[kind].call(this, index);
  }

  async #record(kind: FaultKind, text: string, hits: readonly number[], run: () => Promise<void>) {
    const fault: Fault = {
      kind,
      text,
      hits,
      startMs: performance.now(),
      endMs: Number.POSITIVE_INFINITY,
    };
    this.done.push(fault);
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
    this.#programs.note(`FAULT: ${text}`);
    await run();
    fault.endMs = performance.now();
    this.#programs.note(`END OF FAULT: ${text}`);
  }

  /** The machine was too busy. For the promises of the product, this is the same as a suspended program. */
  #stalled(index: number, ms: number): void {
    const endMs = performance.now();
    const isKnown = this.done.some(
      (one) => one.kind === 'freeze' && one.hits.includes(index) && one.endMs > endMs - ms,
    );
    if (isKnown) return;
    const text = `${this.#programs.nameOf(index)} stood still for ${ms} ms`;
    this.done.push({ kind: 'stall', text, hits: [index], startMs: endMs - ms, endMs });
    this.counts.stall = (this.counts.stall ?? 0) + 1;
  }

  #kill(index: number): Promise<void> {
    const ms = this.#random.between(0, 12_000);
    return this.#record(
      'kill',
      `kill -9 ${this.#programs.nameOf(index)}, start after ${ms} ms`,
      [index],
      async () => {
        await this.#programs.end(index, 'SIGKILL');
        await sleep(ms);
        await this.#programs.start(index);
      },
    );
  }

  #restart(index: number): Promise<void> {
    return this.#record(
      'restart',
      `restart ${this.#programs.nameOf(index)} with drain`,
      [index],
      async () => {
        await this.#programs.end(index, 'SIGTERM');
        await this.#programs.start(index);
      },
    );
  }

  #freeze(index: number): Promise<void> {
    const isLong = this.#random.between(0, 1) === 1;
    const ms = isLong ? this.#random.between(10_500, 25_000) : this.#random.between(300, 8_000);
    return this.#record(
      'freeze',
      `freeze ${this.#programs.nameOf(index)} for ${ms} ms`,
      [index],
      async () => {
        this.#programs.signal(index, 'SIGSTOP');
        await sleep(ms);
        this.#programs.signal(index, 'SIGCONT');
      },
    );
  }

  /** Divides the programs into two parts, or cuts one direction between two of them, or cuts the database from one of them. */
  async #cut(): Promise<void> {
    // The other nodes take over the keys of a lost node after up to 15 s.
    const isLong = this.#random.between(0, 1) === 1;
    const ms = isLong ? this.#random.between(18_000, 40_000) : this.#random.between(1_000, 12_000);
    const all = [...Array(PROGRAMS).keys()];
    const first = this.#random.between(0, PROGRAMS - 1);
    const second = (first + this.#random.between(1, PROGRAMS - 1)) % PROGRAMS;
    const shape = this.#random.between(0, 4);
    const part = shape <= 1 ? [first] : [first, second];
    const rest = all.filter((one) => !part.includes(one));
    const names = (indexes: readonly number[]) =>
      indexes.map((one) => this.#programs.nameOf(one)).join(' and ');
    const cuts: (readonly [from: number, to: number])[] =
      shape === 3
        ? [[first, second]]
        : shape === 4
          ? [
              [first, PROGRAMS],
              [PROGRAMS, first],
            ]
          : part.flatMap((one) => rest.flatMap((other) => [[one, other] as const, [other, one] as const]));
    const text =
      shape === 3
        ? `drop packets from ${names([first])} to ${names([second])}`
        : shape === 4
          ? `cut ${names([first])} from the database`
          : `cut ${names(part)} from the others`;
    await this.#record('cut', `${text} for ${ms} ms`, shape === 4 ? [] : all, async () => {
      for (const [from, to] of cuts) this.#network.cut(from, to);
      await sleep(ms);
      for (const [from, to] of cuts) this.#network.join(from, to);
    });
  }

  async #fill(): Promise<void> {
    const ms = this.#random.between(1_000, 15_000);
    const disk = Object.values(DISKS)[this.#random.between(0, 1)]!;
    await this.#record('full disk', `fill ${disk} for ${ms} ms`, [], async () => {
      await this.#network.run(0, ['sh', '-c', `cat /dev/zero >${disk}/filler 2>&1 || true`]);
      await sleep(ms);
      await this.#network.run(0, ['rm', `${disk}/filler`]);
    });
  }
}
