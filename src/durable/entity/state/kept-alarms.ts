/**
 * Stores the alarms of a key as a kept list while they are many, so that a write has only those that have
 * changed. The head then has just the earliest one, which tells the storage when the key is due.
 */
import { nameOfKept } from '../../storage/formats/stored-alarms.ts';
import type { KeyAlarms } from '../key/key-alarms.ts';
import type { KeptList } from './kept-lists.ts';

/**
 * Between these counts, the alarms stay where they are. Above `FEW_ALARMS` the list always has rows, without
 * which `envelopeOf` could leave it out.
 */
export const MANY_ALARMS = 64;
const FEW_ALARMS = 16;

/** What the entry of an alarm adds to the weight of the list. */
export const weightOfKeptAlarm = (name: string): number => 300 + name.length;

export class KeptAlarms {
  readonly #alarms: KeyAlarms;
  readonly #list: KeptList<string>;
  /** The number of each alarm's entry. */
  readonly #numbers = new Map<string, number>();

  constructor(alarms: KeyAlarms, list: KeptList<string>) {
    this.#alarms = alarms;
    this.#list = list;
    for (const [number, text] of list.entries) this.#numbers.set(nameOfKept(text), number);
    alarms.changed = new Set(list.entries.size > 0 ? [] : alarms.names());
  }

  /** Call this at each commit point. Returns false if the alarms have returned to the head. */
  commit(mayStay: boolean): boolean {
    const alarms = this.#alarms;
    if (!mayStay || alarms.size <= FEW_ALARMS) {
      for (const number of this.#numbers.values()) this.#list.delete(number);
      alarms.changed = undefined;
      return false;
    }
    for (const name of alarms.changed!) {
      const number = this.#numbers.get(name);
      if (alarms.has(name)) {
        const text = alarms.savedOf(name);
        if (number === undefined) this.#numbers.set(name, this.#list.next);
        else if (this.#list.entries.get(number) === text) continue;
        this.#list.set(this.#numbers.get(name)!, text);
      } else if (this.#numbers.delete(name)) this.#list.delete(number!);
    }
    alarms.changed!.clear();
    return true;
  }
}
