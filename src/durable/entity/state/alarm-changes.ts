/** The changes of a key's alarms. They wait here for their commit point, because `KeyAlarms` has no undo. */
import type { Envelope } from '../../storage/formats/envelope.ts';
import { ALARMS, fromKept } from '../../storage/formats/stored-alarms.ts';
import type { AlarmTime } from '../key/alarms.ts';
import type { KeyAlarms } from '../key/key-alarms.ts';
import { weightOfAlarm } from '../key/timetable.ts';
import { KeptAlarms, MANY_ALARMS, weightOfKeptAlarm } from './kept-alarms.ts';
import type { KeptLists } from './kept-lists.ts';
import type { Part } from './transaction.ts';

interface Change {
  /** Undefined for the removal of all alarms. */
  readonly name?: string;
  apply(): void;
}

/** `../stateful/durable-key.ts` implements this. */
interface AlarmsKey {
  readonly alarms: KeyAlarms;
  readonly keepsAlarmsApart: boolean;
  readonly kept: KeptLists;
  readonly usedKept: KeptLists | undefined;
}

export class AlarmChanges implements Part {
  readonly #key: AlarmsKey;
  #changes: Change[] | undefined;
  #kept: KeptAlarms | undefined;

  constructor(key: AlarmsKey) {
    this.#key = key;
  }

  get #alarms(): KeyAlarms {
    return this.#key.alarms;
  }

  /** Gives the key its stored alarms. Call this after the kept lists have loaded. */
  load(stored: Envelope): void {
    const list = this.#key.usedKept?.has(ALARMS) ? this.#key.kept.named<string>(ALARMS) : undefined;
    this.#alarms.load(list === undefined ? stored : { ...stored, ...fromKept(list.entries.values()) });
    this.#kept = list && new KeptAlarms(this.#alarms, list);
  }

  get hasChanges(): boolean {
    return this.#changes !== undefined && this.#changes.length > 0;
  }

  #add(change: Change): void {
    this.#changes ??= [];
    this.#changes.push(change);
  }

  /** Returns what `set` adds to the weight of the key. */
  growthBy(name: string, at: AlarmTime | undefined): number {
    const weight = weightOfAlarm(name) + (this.#key.keepsAlarmsApart ? weightOfKeptAlarm(name) : 0);
    return ((at === undefined ? 0 : 1) - (this.#alarms.has(name) ? 1 : 0)) * weight;
  }

  set(name: string, at: AlarmTime | undefined, isSetup: boolean, causedId?: Buffer): void {
    this.#add({ name, apply: () => this.#alarms.set(name, at, isSetup, causedId) });
  }

  /** For an alarm whose handler has succeeded. */
  done(name: string): void {
    this.#add({ name, apply: () => this.#alarms.done(name) });
  }

  remove(): void {
    if (this.hasChanges || this.#alarms.exist) this.#add({ apply: () => this.#alarms.clear() });
  }

  savepoint(): () => void {
    const length = this.#changes?.length ?? 0;
    return () => void this.#changes?.splice(length);
  }

  undo(): void {
    this.#changes = undefined;
  }

  commit(): boolean {
    const hasChanged = this.hasChanges && this.#apply(this.#changes!.splice(0));
    const key = this.#key;
    if (key.alarms.size > MANY_ALARMS && key.keepsAlarmsApart)
      this.#kept ??= new KeptAlarms(key.alarms, key.kept.named(ALARMS));
    if (this.#kept?.commit(key.keepsAlarmsApart) === false) this.#kept = undefined;
    return hasChanged;
  }

  /** A removal needs no comparison, because the transaction stores it in any case. */
  #apply(changes: readonly Change[]): boolean {
    const alarms = this.#alarms;
    const before = new Map<string, string>();
    for (const { name } of changes) if (name !== undefined) before.set(name, alarms.savedOf(name));
    for (const { apply } of changes) apply();
    alarms.forgetFailures();
    return before.entries().some(([name, text]) => alarms.savedOf(name) !== text);
  }
}
