/** The stored form of the alarms of a key. */
import { KEPT } from './stored-sends.ts';

/** A key with this kept list has all its alarms there, each as the JSON of a `KeptAlarm`. */
export const ALARMS = `${KEPT}alarms`;

/** The next time comes before one that is due. */
export type KeptAlarm = readonly [
  name: string,
  times: readonly number[],
  id: string | null,
  schedule: readonly [cron: string, timeZone: string] | null,
];

export interface SavedAlarms {
  /** The time of each alarm, in milliseconds since 1970. */
  readonly alarms: Readonly<Record<string, number>>;
  /**
   * The alarms that `alarms` cannot contain: those with the names `__proto__` or half of a surrogate pair,
   * and a second time of the same name. Each name is written as JSON.
   */
  readonly moreAlarms?: readonly (readonly [name: string, atMs: number])[];
  /** The alarms that repeat. Each name is written as JSON. */
  readonly schedules?: readonly (readonly [name: string, cron: string, timeZone: string])[];
  /** Only with `state`: the random id of each alarm. Each name is written as JSON. */
  readonly alarmIds?: readonly (readonly [name: string, id: string])[];
}

/** Returns these fields alone. */
export const alarmsIn = ({ alarms, moreAlarms, schedules, alarmIds }: SavedAlarms): SavedAlarms => ({
  alarms,
  ...(moreAlarms && { moreAlarms }),
  ...(schedules && { schedules }),
  ...(alarmIds && { alarmIds }),
});

export function firstAlarm({ alarms, moreAlarms }: SavedAlarms): number | undefined {
  let first: number | undefined;
  for (const name in alarms) if (first === undefined || alarms[name]! < first) first = alarms[name];
  for (const [, atMs] of moreAlarms ?? []) if (first === undefined || atMs < first) first = atMs;
  return first;
}

export type Entry = readonly [name: string, atMs: number];

export function entriesOf({ alarms, moreAlarms = [] }: SavedAlarms): Entry[] {
  return [...Object.entries(alarms), ...moreAlarms.map(([name, atMs]): Entry => [JSON.parse(name), atMs])];
}

export function toSaved(
  entries: readonly Entry[],
  schedules: NonNullable<SavedAlarms['schedules']>,
  alarmIds: NonNullable<SavedAlarms['alarmIds']> = [],
): SavedAlarms {
  const alarms = new Map<string, number>();
  const moreAlarms: Entry[] = [];
  for (const [name, atMs] of entries)
    if (alarms.has(name) || name === '__proto__' || !name.isWellFormed())
      moreAlarms.push([JSON.stringify(name), atMs]);
    else alarms.set(name, atMs);
  return {
    alarms: Object.fromEntries(alarms),
    ...(moreAlarms.length > 0 && { moreAlarms }),
    ...(schedules.length > 0 && { schedules }),
    ...(alarmIds.length > 0 && { alarmIds }),
  };
}

/** Takes the JSON of a `KeptAlarm`. Releases have stored its positions, so add to it only at the end. */
export const nameOfKept = (text: string): string => JSON.parse(text)[0];

/** Returns all fields, so that they replace those of a head. */
export function fromKept(texts: Iterable<string>): Required<SavedAlarms> {
  const all = Array.from(texts, (text): KeptAlarm => JSON.parse(text));
  return {
    moreAlarms: [],
    ...toSaved(
      all.flatMap(([name, times]) => times.map((atMs): Entry => [name, atMs])),
      [],
    ),
    schedules: all.flatMap(([name, , , schedule]) => (schedule ? [[JSON.stringify(name), ...schedule]] : [])),
    alarmIds: all.flatMap(([name, , id]) => (id ? [[JSON.stringify(name), id]] : [])),
  };
}

/**
 * Unites the alarms of two parts of a split cluster. Nothing records which part has set a name last. The
 * later time wins, because an alarm that rings early can delete what a caller has extended.
 */
export function mergeAlarms(mine: SavedAlarms, theirs: SavedAlarms): SavedAlarms {
  const ours = entriesOf(mine);
  const others = entriesOf(theirs);
  // The first entry of a name is its next alarm.
  const ourMs = new Map(ours.toReversed());
  const otherMs = new Map(others.toReversed());
  const isOurs = (name: string): boolean =>
    !otherMs.has(name) || (ourMs.has(name) && ourMs.get(name)! >= otherMs.get(name)!);
  const chosen = <Item extends readonly [string, ...unknown[]]>(
    our: readonly Item[] = [],
    other: readonly Item[] = [],
  ): Item[] => [
    ...our.filter(([name]) => isOurs(JSON.parse(name))),
    ...other.filter(([name]) => !isOurs(JSON.parse(name))),
  ];
  return toSaved(
    [...ours.filter(([name]) => isOurs(name)), ...others.filter(([name]) => !isOurs(name))],
    chosen(mine.schedules, theirs.schedules),
    chosen(mine.alarmIds, theirs.alarmIds),
  );
}
