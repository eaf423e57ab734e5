/**
 * Compares tables and a paged feed with sorted arrays.
 *
 * The state of a key has only the number of a *snapshot*, which the test keeps, and which has the rows and the
 * events that belong to this state. So each read knows its right result, whichever writes a crash has lost.
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { AppendingStorage } from '../../../src/durable/storage/contract/appending.ts';
import { ExitError, entity, type Node, ReplyError, type Storage, type TableKey } from '../../../src/index.ts';
import type { SeededRandom } from '../../../src/testing/index.ts';
import {
  compareKeys,
  hasPrefix,
  normalized,
  pick,
  randomKeys,
  randomText,
} from '../../durable/storage/keys.ts';
import { assert } from '../common.ts';

type Row = { readonly key: TableKey; readonly value: unknown };

interface Snapshot {
  readonly parent: number;
  readonly tables: readonly (readonly Row[])[];
  readonly events: readonly string[];
}

interface Options {
  prefix?: string | readonly never[];
  from?: TableKey;
  to?: TableKey;
  after?: TableKey;
  reverse: boolean;
  limit?: number;
}

const KEY = 'k';
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const text = (value: unknown): string =>
  inspect(value, { depth: 4, maxArrayLength: 40, maxStringLength: 30 });

/** Whether only a null puts the key below `to`, in a place for which no lower bound has a value. */
function isBelowByNull(key: TableKey, { prefix, from, to }: Options): boolean {
  if (from === null) return false;
  if (!Array.isArray(key) || !Array.isArray(to)) return key === null;
  const at = key.findIndex((part, index) => compareKeys(part, to[index]) !== 0);
  return key[at] === null && ![from, prefix].some((bound) => Array.isArray(bound) && at < bound.length);
}

function listed(rows: readonly Row[], options: Options): Row[] {
  const { prefix, from, to, after, reverse, limit } = options;
  const inRange = rows.filter(
    ({ key }) =>
      (prefix === undefined || hasPrefix(key, prefix)) &&
      (from === undefined || compareKeys(key, from) >= 0) &&
      (to === undefined || (compareKeys(key, to) < 0 && !isBelowByNull(key, options))),
  );
  // `null` is a cursor only if the range has a row with that key.
  const isFirstPage = after === undefined || (after === null && inRange[0]?.key !== null);
  const found = inRange.filter(({ key }) => isFirstPage || compareKeys(key, after) * (reverse ? -1 : 1) > 0);
  return (reverse ? found.reverse() : found).slice(0, limit);
}

/** Changes the storage: its writes and reads take a random time, and pages may end early, as large rows do. */
export function withDelays(storage: Storage, random: SeededRandom, slowestMs: number): Storage {
  const appending = storage as AppendingStorage;
  const { save, readRows } = appending;
  const slowly = async <T>(act: () => Promise<T>): Promise<T> => {
    if (random.chance(0.7)) await sleep(random.between(0, slowestMs));
    const result = await act();
    if (random.chance(0.7)) await sleep(random.between(0, slowestMs));
    return result;
  };
  appending.save = (...args) => slowly(() => save(...args));
  if (readRows !== undefined)
    appending.readRows = (key, token, range) => {
      const limit = random.chance(0.3) ? random.between(1, Math.min(range.limit, 4)) : range.limit;
      return slowly(() => readRows(key, token, { ...range, limit }));
    };
  return storage;
}

export class TableWorkload {
  readonly Tables;
  /** How many reads were compared. */
  reads = 0;
  readonly #random: SeededRandom;
  readonly #slowestMs: number;
  readonly #keys: readonly TableKey[];
  readonly #keep: number;
  readonly #snapshots: Snapshot[] = [{ parent: 0, tables: [[], []], events: [] }];
  readonly #answered = new Set<number>();
  #problem: string | undefined;
  #values = 0;

  constructor(random: SeededRandom, slowestMs: number) {
    this.#random = random;
    this.#slowestMs = slowestMs;
    this.#keys = randomKeys(random, pick(random, [3, 12, 40]));
    this.#keep = pick(random, [3, 200, Infinity]);
    this.Tables = this.#define();
  }

  #define() {
    const random = this.#random;
    return entity('tables', { state: { snapshot: 0 } }, (self) => {
      const tables = ['one', 'two'].map((name) => self.table<unknown, TableKey>(name));
      const feed = self.feed<string>('events', { paged: true, keep: this.#keep });
      const now = (): Snapshot => this.#snapshots[self.state.snapshot]!;
      const record = (change: Partial<Snapshot>): void => {
        self.state.snapshot = this.#snapshots.push({ ...now(), ...change, parent: self.state.snapshot }) - 1;
      };
      const anyTable = (): number => Number(random.chance(0.2));

      const change = (): void => {
        const [at, key, kind] = [anyTable(), pick(random, this.#keys), random.fraction()];
        let rows = now().tables[at]!.filter((row) => compareKeys(row.key, key) !== 0);
        if (kind < 0.02) {
          tables[at]!.clear();
          rows = [];
        } else if (kind < 0.35) tables[at]!.delete(key);
        else {
          // Equal values are frequent, because a change must not be taken for an earlier one.
          const value = random.chance(0.6) ? pick(random, [null, 0, 1]) : { number: ++this.#values };
          tables[at]!.set(key, value);
          rows = [...rows, { key: normalized(key), value }].sort((a, b) => compareKeys(a.key, b.key));
        }
        record({ tables: now().tables.with(at, rows) });
      };
      const push = (): void => {
        const events = Array.from({ length: pick(random, [1, 2, 90]) }, () => `event ${++this.#values}`);
        for (const event of events) feed.push(event);
        record({ events: [...now().events, ...events] });
      };

      const get = (at = anyTable(), key = pick(random, this.#keys)) => {
        const row = now().tables[at]!.find((one) => compareKeys(one.key, key) === 0);
        return this.#compare(['get', key], () => tables[at]!.get(key), row?.value);
      };
      const list = (at = anyTable(), options = this.#options()) =>
        this.#compare(
          ['list', options],
          () => tables[at]!.list(options as never),
          listed(now().tables[at]!, options),
        );
      const page = (limit = pick(random, [1, 5, 150]), isForward = random.chance(0.5)) => {
        const all = now().events.map((event, at) => [at + 1, event] as const);
        const bound = random.between(0, all.length);
        const kept = all
          .slice(-this.#keep)
          .filter(([number]) => (isForward ? number > bound : number < bound));
        const options = { [isForward ? 'after' : 'before']: bound, limit };
        const found = () =>
          feed
            .read(options)
            .then((entries) => entries.map(({ position, event }) => [Number.parseInt(position, 10), event]));
        return this.#compare(['read', options], found, isForward ? kept.slice(0, limit) : kept.slice(-limit));
      };
      const read = (): Promise<void> => pick(random, [get, list, list, page])();
      // A read fails only with its process.
      const readAside = (): void => void read().catch(() => {});
      const pause = (): Promise<void> => sleep(random.between(0, this.#slowestMs));
      const actions = [change, change, change, change, push, read, read, readAside, readAside, pause];

      return {
        async work() {
          for (let left = random.between(1, 8); left > 0; left -= 1)
            await (random.chance(0.08) ? self.save() : pick(random, actions)());
          if (random.chance(0.15)) throw random.chance(0.5) ? new ReplyError('undone') : new Error('undone');
          return self.state.snapshot;
        },
        /** It runs beside the handlers, and must not see their changes. */
        async *watch() {
          for (let left = 4; left > 0; left -= 1) {
            await pause();
            await read();
          }
          yield;
        },
        crash() {
          change();
          readAside();
          self.exit('crash');
        },
        readAll: async () => {
          await Promise.all([0, 1].map((at) => list(at, { reverse: false })));
          const events = () => feed.read().then((entries) => entries.map(({ event }) => event));
          await this.#compare('read', events, now().events.slice(-this.#keep));
          return self.state.snapshot;
        },
      };
    });
  }

  #options(): Options {
    const random = this.#random;
    const options: Options = { reverse: random.chance(0.5) };
    for (const name of ['from', 'to', 'after'] as const)
      if (random.chance(0.2)) options[name] = pick(random, this.#keys);
    if (random.chance(0.6)) options.limit = pick(random, [0, 1, 2, 3, 10]);
    if (random.chance(0.8)) return options;
    const key = pick(random, this.#keys);
    const start = <T>(all: readonly T[]): T[] => all.slice(0, random.between(0, 2));
    if (typeof key === 'string') options.prefix = start([...key]).join('');
    else options.prefix = Array.isArray(key) ? (start(key) as never[]) : randomText(random);
    return options;
  }

  async #compare(what: unknown, read: () => Promise<unknown>, wanted: unknown): Promise<void> {
    const found = await (async () => await read())().catch((error) => {
      if (!(error instanceof ExitError)) this.#problem ??= `${text(what)} has failed: ${error.stack}`;
      throw error;
    });
    this.reads += 1;
    if (!isDeepStrictEqual(found, wanted))
      this.#problem ??= `${text(what)} has given ${text(found)} instead of ${text(wanted)}`;
  }

  /** Makes several calls at once, so that handlers run while writes are in flight. Never rejects. */
  burst(node: Node): Promise<unknown> {
    const random = this.#random;
    const client = node.client(this.Tables(KEY), { timeout: 30_000 });
    const call = async (): Promise<void> => {
      if (random.chance(0.2)) for await (const _ of client.watch());
      else if (random.chance(0.03)) await client.crash();
      else this.#answered.add(await client.work());
    };
    return Promise.allSettled(Array.from({ length: random.between(1, 8) }, call));
  }

  /** @param isDurable - whether the key must have all that any caller has got an answer for */
  async check(node: Node, isDurable: boolean): Promise<void> {
    const last = node.client(this.Tables(KEY), { timeout: 120_000, retry: true }).readAll();
    await last.catch(() => {});
    assert(this.#problem === undefined, () => this.#problem!);
    const lost = new Set(this.#answered);
    for (let at = await last; at > 0; at = this.#snapshots[at]!.parent) lost.delete(at);
    lost.delete(0);
    assert(!isDurable || lost.size === 0, () => `the snapshots ${[...lost]} were answered, and are lost`);
    assert(this.reads >= 20, () => `only ${this.reads} reads were compared, which proves little`);
  }
}
