/**
 * Shortens the names of our own fields in a head, its runs, their steps, and in receipts. Each write of a key
 * puts its whole head into the write-ahead log, and in that of a job these names would take a third.
 *
 * A short name is one letter, which no field has. So a field that is not listed keeps its name, and values
 * with long names, as 0.3.0 has written them, are read as they are. The letters are stored: only add to them.
 * A field has a second letter if its usual values have a shorter form, which is stored too.
 * The fields by which 0.3.0 refuses a key keep their names.
 */
import { type Head, isAppended, type Receipt } from '../../../formats/appended.ts';
import type { StoredTask } from '../../../formats/stored-tasks.ts';

/** A shorter form of the usual values of a field. `pack` returns undefined for all others. */
interface Packing {
  pack(value: unknown, savedMs: number): unknown;
  unpack(packed: never, savedMs: number): unknown;
}

interface Field {
  readonly letter: string;
  readonly packed: readonly [letter: string, packing: Packing] | undefined;
}

interface Names {
  /** By name. A field with null is left out. */
  readonly short: ReadonlyMap<string, Field | null>;
  /** By letter. */
  readonly long: ReadonlyMap<string, readonly [name: string, packing?: Packing]>;
}

/** A time as its distance from the save. */
const TIME: Packing = {
  pack: (ms, savedMs) =>
    Number.isSafeInteger(ms) && Number.isSafeInteger(savedMs) && (ms as number) > savedMs / 2 && savedMs > 0
      ? (ms as number) - savedMs
      : undefined,
  unpack: (ms: number, savedMs) => savedMs + ms,
};

const HEX: Packing = {
  pack: (text) =>
    typeof text === 'string' && /^[\da-f]{32}$/.test(text) ? Buffer.from(text, 'hex') : undefined,
  unpack: (bytes: Uint8Array) => Buffer.from(bytes).toString('hex'),
};

/** A word as its position in the list. The position is stored, so add words only at the end. */
const oneOf = (...words: readonly unknown[]): Packing => ({
  pack: (word) => (words.includes(word) ? words.indexOf(word) : undefined),
  unpack: (at: number) => words[at],
});

function namesOf(
  letters: Readonly<Record<string, string>>,
  packings: Readonly<Record<string, readonly [letter: string, packing: Packing]>>,
  omitted: readonly string[] = [],
): Names {
  const short = new Map<string, Field | null>(omitted.map((name) => [name, null]));
  const long = new Map<string, readonly [string, Packing?]>();
  for (const [name, letter] of Object.entries(letters)) {
    const packed = packings[name];
    short.set(name, { letter, packed });
    long.set(letter, [name]);
    if (packed !== undefined) long.set(packed[0], [name, packed[1]]);
  }
  return { short, long };
}

const HEAD = namesOf(
  {
    stateVersion: 'v',
    receiptsUntilMs: 'r',
    savedMs: 's',
    feeds: 'f',
    tasks: 't',
    deaths: 'd',
    inline: 'i',
    isFinished: 'F',
  },
  { receiptsUntilMs: ['R', TIME] },
  ['events', 'receipts'],
);
const RUN = namesOf(
  {
    name: 'n',
    run: 'r',
    status: 's',
    startedMs: 'b',
    stoppedMs: 'e',
    wakeMs: 'w',
    awaitsSlot: 'q',
    hasNamedKeys: 'k',
    rules: 'v',
    args: 'a',
    steps: 'S',
  },
  {
    run: ['R', HEX],
    status: ['T', oneOf('running', 'waiting', 'stuck', 'done', 'failed')],
    startedMs: ['B', TIME],
    stoppedMs: ['E', TIME],
    wakeMs: ['W', TIME],
  },
);
const STEP = namesOf(
  { index: 'i', kind: 'k', name: 'n', count: 'c', beganMs: 'b', given: 'g', dueMs: 'd' },
  {
    kind: ['K', oneOf('step', 'update', 'sleep', 'until', 'call', 'scope')],
    beganMs: ['B', TIME],
    dueMs: ['D', TIME],
  },
);
const RECEIPT = namesOf(
  { id: 'i', untilMs: 'u', call: 'c', outcome: 'o', value: 'v' },
  { outcome: ['O', oneOf('begun', 'answer', 'error')] },
);

function shortened(record: object, { short }: Names, savedMs: number): Record<string, unknown> {
  const result: Record<string, unknown> = {};
  for (const name in record) {
    const field = short.get(name);
    if (field === null) continue;
    const value: unknown = record[name as never];
    const less = field?.packed?.[1].pack(value, savedMs);
    if (less === undefined) result[field?.letter ?? name] = value;
    else result[field!.packed![0]] = less;
  }
  return result;
}

function restored<T extends object>(record: T, { long }: Names, savedMs: number): T {
  const result: Record<string, unknown> = {};
  for (const letter of Object.keys(record)) {
    const value = record[letter as never];
    const [name, packing] = long.get(letter) ?? [letter];
    result[name] = packing === undefined ? value : packing.unpack(value, savedMs);
  }
  return result as T;
}

/** Leaves out the events and receipts of a whole value. @param inline - the field of a `StoredHead` */
export function withShortNames(head: Head, inline?: unknown): object {
  const { savedMs } = head;
  const short = shortened(head, HEAD, savedMs);
  if (head.tasks) short.t = head.tasks.map((run) => shortRun(run, savedMs));
  if (inline) short.i = inline;
  return short;
}

function shortRun(run: StoredTask, savedMs: number): object {
  const short = shortened(run, RUN, savedMs);
  short.S = run.steps.map((step) => shortened(step, STEP, savedMs));
  return short;
}

/** @param stored - the decoded column `bytes`, which may be a bare state */
export function withLongNames(stored: unknown): unknown {
  if (!isAppended(stored)) return stored;
  const savedMs: number = Reflect.get(stored, HEAD.short.get('savedMs')!.letter);
  const head = restored(stored, HEAD, savedMs);
  const tasks = head.tasks?.map((short) => {
    const task = restored(short, RUN, savedMs);
    return { ...task, steps: task.steps.map((step) => restored(step, STEP, savedMs)) };
  });
  return tasks ? { ...head, tasks } : head;
}

/** A receipt outlasts the save that adds it, so its time is not packed. */
export const shortReceipt = (receipt: Receipt): object => shortened(receipt, RECEIPT, 0);
export const receiptIn = (stored: unknown): Receipt => restored(stored as Receipt, RECEIPT, 0);
