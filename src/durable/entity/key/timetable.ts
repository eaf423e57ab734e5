/** The times of a key's alarms by name. No change, and no look at the earliest ones, reads all of them. */

import { encodePart } from '../../storage/formats/key-order.ts';
import { entriesIn, type SortedMap, without, withValue } from '../../storage/formats/sorted-map.ts';
import type { Entry } from '../../storage/formats/stored-alarms.ts';

/** `turn` orders the alarms of one time as they were set. */
type Slot = readonly [name: string, atMs: number, turn: number];

const placeOf = ([, atMs, turn]: Slot): string => encodePart(atMs)! + encodePart(turn);

/** The heap of an alarm, with the copies that a write makes of it. */
export const weightOfAlarm = (name: string): number => 800 + 4 * name.length;

export class Timetable {
  weight = 0;
  readonly #byName = new Map<string, Slot>();
  #byTime: SortedMap<Slot>;
  #turns = 0;

  get size(): number {
    return this.#byName.size;
  }

  has(name: string): boolean {
    return this.#byName.has(name);
  }

  get(name: string): number | undefined {
    return this.#byName.get(name)?.[1];
  }

  set(name: string, atMs: number): void {
    const old = this.#byName.get(name);
    if (old === undefined) this.weight += weightOfAlarm(name);
    else this.#byTime = without(this.#byTime, placeOf(old));
    const slot: Slot = [name, atMs, old?.[2] ?? this.#turns++];
    this.#byName.set(name, slot);
    this.#byTime = withValue(this.#byTime, placeOf(slot), slot);
  }

  delete(name: string): void {
    const old = this.#byName.get(name);
    if (old === undefined) return;
    this.weight -= weightOfAlarm(name);
    this.#byName.delete(name);
    this.#byTime = without(this.#byTime, placeOf(old));
  }

  clear(): void {
    this.weight = 0;
    this.#byName.clear();
    this.#byTime = undefined;
  }

  /** In the order in which they were first set. */
  all(): Entry[] {
    return Array.from(this.#byName.values(), ([name, atMs]) => [name, atMs]);
  }

  *earliestFirst(): Generator<Slot> {
    for (const { value } of entriesIn(this.#byTime)) yield value;
  }
}
