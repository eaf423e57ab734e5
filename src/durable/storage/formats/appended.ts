/**
 * The stored value of a key with feeds, receipts, tasks, tables or cron schedules. Any storage can keep it
 * whole. The built-in ones keep its lists apart (`../contract/appending.ts`). Releases have stored these
 * fields, so add only optional ones, and raise `FORMAT` if the release before must not ignore them.
 */

import { EARLIER_ABSENT_MARKS, EARLIER_MARKS } from '../earlier/index.ts';
import type { StoredRow, TableHead } from './stored-rows.ts';
import type { Holder, KeptEntry } from './stored-sends.ts';
import type { StoredTask } from './stored-tasks.ts';

/** Marks a stored value that contains more than the state. A value without this mark is the state itself. */
export const MARK = 'beamish.envelope';
/**
 * The format of each write. Raise it for each change that the release before must not read. Then add both old
 * marks to `../earlier/index.ts`, or no stored value with them opens.
 */
export const FORMAT = 8;
/** The mark of a key that does not exist. */
export const ABSENT = `absent ${FORMAT}` as const;
export const ABSENT_MARKS = [ABSENT, ...EARLIER_ABSENT_MARKS] as const;
const MARKS = [FORMAT, ...EARLIER_MARKS, ...ABSENT_MARKS] as const;

/** The id of a process that has pushed events, and the number of its first event. */
export type Writer = readonly [id: string, from: number];

export interface FeedHead {
  readonly name: string;
  /** Events with a lower number are no longer kept. */
  readonly first: number;
  /** Of the event before the first one. */
  readonly writer?: Writer;
  /** The option `keep`, if it is above the default. A paged feed has it only if its weight paged it. */
  readonly keep?: number;
  /** A paged feed has rows for its events before `first`: their first number, and their latest writers. */
  readonly paged?: { readonly first: number; readonly writers: readonly Writer[] };
}

/** `feed` is a position in `feeds`. Only the first event of each writer names it. */
export type StoredEvent = readonly [feed: number, number: number, event: unknown, writer?: string];

export interface Receipt {
  readonly id: string;
  /** When it may be forgotten, in milliseconds since 1970. */
  readonly untilMs: number;
  /** From then on, it only refuses a browser's repeats, and a new call may use its key. @default untilMs */
  readonly expiresMs?: number;
  /** A hash of the method and its arguments, for a key of the user. No other key can be reused. */
  readonly call: string;
  /** `begun`: the call has committed, but its answer is not known. */
  readonly outcome: 'begun' | 'answer' | 'error';
  /** The answer, or the `ReplyParts` of a `ReplyError`. */
  readonly value?: unknown;
}

/**
 * An entry of the kept list `HELD`. It stays for as long as its sender may repeat the message. Each write of
 * the key encodes it again, so it has no field names.
 */
export type HeldReceipt = readonly [
  id: string,
  sender: Holder['sender'],
  sinceMs: number,
  keepMs: number,
  call: Receipt['call'],
  outcome: Receipt['outcome'],
  place: Omit<Holder, 'sender'> | undefined,
  value: Receipt['value'],
];

export interface Head {
  /** The first field, where the SQL of `sqlite()` looks for it. An absent key has receipts or an outbox. */
  readonly [MARK]: (typeof MARKS)[number];
  /** Always huge. Code that lacks the mark takes this for the state's version, and refuses the key. */
  readonly version: number;
  readonly stateVersion: number;
  readonly state: unknown;
  readonly feeds: readonly FeedHead[];
  readonly tasks?: readonly StoredTask[];
  readonly tables?: readonly TableHead[];
  readonly kept?: readonly KeptEntry[];
  /** Set if it holds receipts: when it must ask their senders. */
  readonly asksMs?: number;
  /** When the last receipt expires, or 0. */
  readonly receiptsUntilMs: number;
  /** The time of the write. Storages delete the receipts that have expired by then. */
  readonly savedMs: number;
  /** Only for the storage's sweep (`../contract/sweeper.ts`). Readers ignore it. */
  readonly isFinished?: true;
}

export interface Appended extends Head {
  /** The events of each feed are in order. */
  readonly events: readonly StoredEvent[];
  /** Of two with the same id, the later one counts. */
  readonly receipts: readonly Receipt[];
  /** Missing if there are no tables, or if the storage keeps their rows apart and has not read them. */
  readonly rows?: readonly StoredRow[];
}

export function isAppended(value: unknown): value is Appended {
  const mark = (value as Partial<Head> | null | undefined)?.[MARK];
  return mark !== undefined && MARKS.includes(mark);
}

export const isAbsent = (value: unknown): boolean => isAppended(value) && typeof value[MARK] === 'string';

export function headOf({ events: _events, receipts: _receipts, rows: _rows, ...head }: Appended): Head {
  return head;
}

/**
 * Divides a value for a database. A whole value keeps its rows in its head, so that a wrapper of the storage,
 * which has no sweep, leaves none behind.
 */
export function partsOf(
  value: unknown,
  appends: boolean | undefined,
): { readonly head: unknown; readonly tables: readonly TableHead[]; readonly rows: readonly StoredRow[] } {
  if (!isAppended(value)) return { head: value, tables: [], rows: [] };
  const { tables = [], rows } = value;
  if (appends || rows === undefined) return { head: headOf(value), tables, rows: rows ?? [] };
  return { head: { ...headOf(value), rows }, tables: [], rows: [] };
}

/** Returns the tables of a value whose rows a database keeps apart. */
export const tablesApart = (value: unknown): readonly TableHead[] =>
  (isAppended(value) && value.rows === undefined && value.tables) || [];
