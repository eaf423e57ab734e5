/** The calls of the plan `postgres`. Each one goes into the history of its key. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '../../../src/testing/simulation/seeded-random.ts';
import { isRefused } from '../data/plan.ts';
import { eventually, type Nodes } from './nodes.ts';
import { now, type Request, type Result } from './protocol.ts';
import type { Report } from './report.ts';

const HOT_KEYS = 18;
/** Then a new key takes the place of a hot key, so that the lists stay short. */
const HOT_MS = 180_000;
const TICK_MS = 50;
const HOT_CALLS_PER_TICK = 6;
export const LATEST_ALARM_MS = 30_000;
const ANSWER_LIMIT_MS = 90_000;
const CALLERS = 200;
const MAX_ERROR_LENGTH = 160;

export const PLAIN: Request['options'] = { timeout: 5_000 };
export const RETRY: Request['options'] = { timeout: 30_000, retry: true };

export const pick = <T>(random: SeededRandom, list: readonly T[]): T | undefined =>
  list[random.between(0, Math.max(0, list.length - 1))];

/** Runs the function for all items, for some at a time. */
async function forAll<T>(items: Iterable<T>, run: (item: T) => Promise<unknown>): Promise<void> {
  const rest = [...items].values();
  const caller = async (): Promise<void> => {
    for (const item of rest) await run(item);
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
}

export class Load {
  readonly #nodes: Nodes;
  readonly #report: Report;
  readonly #random: SeededRandom;
  readonly #startMs = now();
  #coldKeys = 0;
  #lastNumber = 0;
  readonly counts = { reads: 0, writes: 0, failed: 0 };
  /** How often each error has occurred. */
  readonly errors = new Map<string, number>();

  constructor(nodes: Nodes, report: Report, random: SeededRandom) {
    this.#nodes = nodes;
    this.#report = report;
    this.#random = random;
  }

  get hotKeys(): string[] {
    const age = (now() - this.#startMs) / HOT_MS;
    return Array.from({ length: HOT_KEYS }, (_, at) => `hot-${at}-${Math.floor(age + at / HOT_KEYS)}`);
  }

  /** Creates the cold keys. Their alarms are spread evenly over the given time, from a start since 1970. */
  async createKeys(count: number, fromMs: number, overMs: number): Promise<void> {
    this.#coldKeys = count;
    await forAll(Array(count).keys(), async (at) => {
      const alarmMs = Math.round(fromMs + (overMs * at) / count);
      const { error } = await this.write(this.#anyHost(), `cold-${at}`, RETRY, alarmMs);
      if (error !== undefined) this.#report.problem('a call failed before the first fault', `cold-${at}`);
    });
  }

  /**
   * Calls hot and cold keys from all nodes. Returns a function that ends this, and resolves when no call is
   * open. @param mode - with `no failure`, no call is repeated, and each one that fails is a problem
   */
  start(mode: 'mixed' | 'no failure'): () => Promise<void> {
    const open = new Set<Promise<unknown>>();
    const timer = setInterval(() => {
      if (this.#nodes.serving.length === 0) return;
      const { hotKeys } = this;
      const hot = Array.from({ length: HOT_CALLS_PER_TICK }, () => pick(this.#random, hotKeys)!);
      for (const key of [...hot, `cold-${this.#random.between(0, this.#coldKeys - 1)}`]) {
        const call = (mode === 'mixed' ? this.#anyCall(key) : this.#plainCall(key)).then(() =>
          open.delete(call),
        );
        open.add(call);
      }
    }, TICK_MS);
    return async () => {
      clearInterval(timer);
      await Promise.all(open);
    };
  }

  /** Reads each key until it answers. Stops at the first one that does not. */
  async readAll(keys: Iterable<string>): Promise<void> {
    let hasFailed = false;
    await forAll(keys, async (key) => {
      const answers = async () => hasFailed || (await this.read(this.#anyHost(), key)).error === undefined;
      if (await eventually(ANSWER_LIMIT_MS, answers)) return;
      hasFailed = true;
      this.#report.problem(`no answer for ${ANSWER_LIMIT_MS} ms without a fault`, key);
    });
  }

  read(host: number, key: string, options = PLAIN): Promise<Result> {
    return this.#call(host, { key, options });
  }

  write(host: number, key: string, options: Request['options'], alarmMs?: number): Promise<Result> {
    return this.#call(host, this.#newWrite(key, options, alarmMs));
  }

  #anyHost(): number {
    return pick(this.#random, this.#nodes.serving) ?? 0;
  }

  #oneIn(count: number): boolean {
    return this.#random.between(1, count) === 1;
  }

  async #plainCall(key: string): Promise<void> {
    const host = this.#anyHost();
    const { error } = await (this.#oneIn(2) ? this.read(host, key) : this.write(host, key, PLAIN));
    if (error !== undefined) this.#report.problem(`a call from host ${host} failed: ${error}`, key);
  }

  async #anyCall(key: string): Promise<unknown> {
    const host = this.#anyHost();
    const options = this.#oneIn(4) ? RETRY : PLAIN;
    // Only a write shows a replaced process that its token is invalid. So some keys have few writes.
    if (!this.#oneIn(key.startsWith('hot-1') ? 10 : 2)) return await this.read(host, key, options);
    const alarmMs = this.#oneIn(10) ? Date.now() + this.#random.between(0, LATEST_ALARM_MS) : undefined;
    const request = this.#newWrite(key, options, alarmMs, true);
    return await (this.#oneIn(4) ? this.#callTwice(host, request) : this.#call(host, request));
  }

  #newWrite(key: string, options: Request['options'], alarmMs?: number, mayThrow = false): Request {
    do this.#lastNumber += 1;
    while (!mayThrow && isRefused(this.#lastNumber));
    const add = this.#lastNumber;
    const write = { number: add, sentMs: now(), hasAlarm: alarmMs !== undefined, isRefused: isRefused(add) };
    this.#report.historyOf(key).sent(write);
    return { key, add, options, ...(alarmMs !== undefined && { alarmMs }) };
  }

  async #call(host: number, request: Request): Promise<Result> {
    const result = await this.#nodes.call(host, request);
    this.#note(host, request, result);
    return result;
  }

  /** Sends a write with an idempotency key from two nodes. For the history, both are one call. */
  async #callTwice(first: number, write: Request): Promise<void> {
    const request = { ...write, options: { ...PLAIN, idempotencyKey: `write-${write.add}` } };
    const startMs = now();
    const attempt = async (host: number): Promise<void> => {
      const result = await this.#nodes.call(host, request);
      this.#note(host, request, { ...result, startMs, mayHaveRun: true });
    };
    const pauseMs = this.#oneIn(2) ? 0 : this.#random.between(0, 20_000);
    await Promise.all([attempt(first), sleep(pauseMs).then(() => attempt(this.#anyHost()))]);
  }

  #note(host: number, { key, add, options }: Request, result: Result): void {
    const how = options.idempotencyKey === undefined ? (options.retry ? ' with retry' : '') : ' with a key';
    const problem = this.#report.historyOf(key).ended({ ...result, add, label: `host ${host}${how}` });
    if (problem !== undefined) this.#report.problem(problem, key);
    if (result.error === undefined) this.counts[add === undefined ? 'reads' : 'writes'] += 1;
    else if (!result.error.startsWith('ReplyError: refused')) {
      this.counts.failed += 1;
      const general = result.error.replaceAll(/[\w-]+@[\d.]+/g, 'NODE').replaceAll(/\d+/g, 'N');
      const kind = general.slice(0, MAX_ERROR_LENGTH);
      this.errors.set(kind, (this.errors.get(kind) ?? 0) + 1);
    }
  }
}
