/**
 * What is stored for a key: its state with a version, its alarms, and its lists. `pack` gives it the smallest
 * of three shapes: the bare state, a small envelope with the mark 1, or the shape of `appended.ts`.
 * `open` is the reverse. Both copy the fields one by one, so add a new stored field to both, to `merged` in
 * `entity/key/survivor.ts`, and to `normalized` in `entity/operations/states/values.ts`. `isFenced` and
 * `isStored` only travel between processes, so `pack` leaves them out.
 */

import { ABSENT, type Appended, FORMAT, isAbsent, isAppended, MARK } from './appended.ts';
import { alarmsIn, firstAlarm, type SavedAlarms } from './stored-alarms.ts';
import { STAGED } from './stored-rows.ts';
import { earliest } from './stored-tasks.ts';

export interface Envelope extends SavedAlarms {
  readonly state: unknown;
  readonly version: number;
  /** Whether another process had already replaced this state's process, and may have saved a newer state. */
  readonly isFenced?: boolean;
  /** Whether the storage has accepted this state, and so has it, or a newer one that was made from it. */
  readonly isStored?: boolean;
  readonly deaths?: StoredDeaths;
  /** The fields of the option `state` that a handler has deleted, so that they get no default. */
  readonly deleted?: readonly string[];
  readonly lists?: Lists;
}

/** For each piece of work, the marks by which it counts the crashes of its hosts. */
export type StoredDeaths = readonly (readonly [id: string, marks: readonly string[]])[];

/** The feeds, receipts, tasks and tables of an entity with `state`. */
export interface Lists extends Omit<Appended, typeof MARK | 'version' | 'stateVersion' | 'state'> {
  /** Whether the key does not exist, and has only receipts or an outbox. */
  readonly isAbsent?: boolean;
}

/**
 * Takes the place of the state of a key that was removed, or may have been. The process that gets it runs the
 * user's code only if the storage has a state. Callers compare it with `===`, so never copy it.
 */
export const ONLY_IF_STORED: Envelope = Object.freeze({ state: undefined, version: 1, alarms: {} });

/** When the key needs a process. An absent key needs one for its removal, when its last receipt expires. */
export function dueMsOf(envelope: Envelope): number | undefined {
  const { isAbsent, receiptsUntilMs, tasks, asksMs } = envelope.lists ?? {};
  if (isStaged(envelope)) return undefined;
  if (isAbsent && tasks === undefined) return asksMs ?? receiptsUntilMs;
  let dueMs = earliest(firstAlarm(envelope), asksMs);
  for (const { wakeMs } of tasks ?? []) dueMs = earliest(dueMs, wakeMs);
  return dueMs;
}

/**
 * The `alarm` for the storage. A stuck task is overdue there, so that each new host starts it once: its code
 * may have the fix.
 */
export function wakeMsOf(envelope: Envelope): number | undefined {
  const stuck = envelope.lists?.tasks?.find(({ status }) => status === 'stuck');
  return earliest(dueMsOf(envelope), stuck?.stoppedMs);
}

/** For a value with schedules, which the small envelope does not hold. */
const NO_LISTS: Lists = { feeds: [], events: [], receipts: [], receiptsUntilMs: 0, savedMs: 0 };

/** These two return their field alone, or no field if it is empty. */
export const deathsIn = (from: { readonly deaths?: StoredDeaths | undefined }): Pick<Envelope, 'deaths'> =>
  from.deaths ? { deaths: from.deaths } : {};
export const deletedIn = ({ deleted }: Pick<Envelope, 'deleted'>): Pick<Envelope, 'deleted'> =>
  deleted?.length ? { deleted } : {};

/** `null` gets a mark too, because storages may return `null` for a key without a state. */
export function pack(envelope: Envelope): unknown {
  const { state, version, alarms, moreAlarms, schedules, lists = schedules && NO_LISTS } = envelope;
  const more = (moreAlarms ?? schedules ?? envelope.alarmIds ?? envelope.deaths ?? envelope.deleted) && {
    ...alarmsIn(envelope),
    ...deathsIn(envelope),
    ...deletedIn(envelope),
  };
  if (lists !== undefined) {
    // Each write comes here. A computed name or a spread would make V8 add each field by a slow path.
    const value: { -readonly [Name in keyof Appended]: Appended[Name] } & SavedAlarms = {
      // `sqlite()` finds an absent key only if the mark comes first, among at most 15 fields of the head.
      'beamish.envelope': lists.isAbsent ? ABSENT : FORMAT,
      version: Number.MAX_SAFE_INTEGER,
      stateVersion: version,
      state,
      alarms,
      receipts: lists.receipts,
      receiptsUntilMs: lists.receiptsUntilMs,
      savedMs: lists.savedMs,
      feeds: lists.feeds,
      events: lists.events,
    };
    if (lists.tasks) value.tasks = lists.tasks;
    if (lists.kept) value.kept = lists.kept;
    if (lists.asksMs) value.asksMs = lists.asksMs;
    if (lists.tables) value.tables = lists.tables;
    if (lists.rows) value.rows = lists.rows;
    if (lists.isFinished) value.isFinished = true;
    return more ? Object.assign(value, more) : value;
  }
  const isBare =
    state !== null && !hasMark(state) && version === 1 && Object.keys(alarms).length === 0 && !more;
  return isBare ? state : { [MARK]: 1, state, version, alarms, ...more };
}

const hasMark = (value: unknown): boolean => typeof value === 'object' && Object.hasOwn(value!, MARK);

export function open(stored: unknown): Envelope | undefined {
  if (stored === undefined || stored === null) return undefined;
  if (!hasMark(stored)) return { state: stored, version: 1, alarms: {} };
  if (!isAppended(stored)) return stored as Envelope;
  const head = stored as Appended & Envelope;
  const { state, stateVersion, tasks, tables, rows, kept, asksMs } = head;
  const lists = {
    feeds: head.feeds,
    events: head.events,
    receipts: head.receipts,
    receiptsUntilMs: head.receiptsUntilMs,
    savedMs: head.savedMs,
    isAbsent: isAbsent(stored),
    ...(tasks && { tasks }),
    ...(tables && { tables }),
    ...(rows && { rows }),
    ...(kept && { kept }),
    ...(asksMs && { asksMs }),
  };
  return { state, version: stateVersion, ...alarmsIn(head), ...deathsIn(head), ...deletedIn(head), lists };
}

/** Returns the mark of a value that `open` has left as it is, because a newer release has written it. */
export function unknownFormatOf(envelope: Envelope): unknown {
  const format = (envelope as { readonly [MARK]?: unknown })[MARK];
  return format === 1 ? undefined : format;
}

export const exists = (envelope: Envelope | undefined): envelope is Envelope =>
  envelope !== undefined && !envelope.lists?.isAbsent;

/** Whether a copy of the key has not ended. The tools take it for a key without a value. */
export const isStaged = (envelope: Envelope | undefined): boolean =>
  envelope?.lists?.tables?.some(({ name }) => name.startsWith(STAGED)) === true;
