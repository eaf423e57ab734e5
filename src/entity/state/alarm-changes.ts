/** The changes of a key's alarms, which wait for their commit point. */
import type { AlarmTime } from '../key/alarms.ts';
import type { KeyAlarms } from '../key/key-alarms.ts';
import { weightOfAlarm } from '../key/timetable.ts';
import type { Part } from './transaction.ts';

interface Change {
  /** Undefined for the removal of all alarms. */
  readonly name?: string;
  apply(): void;
}

export class AlarmChanges implements Part {
  readonly #alarms: KeyAlarms;
  #changes: Change[] | undefined;

  constructor(alarms: KeyAlarms) {
    this.#alarms = alarms;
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
    return ((at === undefined ? 0 : 1) - (this.#alarms.has(name) ? 1 : 0)) * weightOfAlarm(name);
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
    return this.hasChanges && this.#apply(this.#changes!.splice(0));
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
