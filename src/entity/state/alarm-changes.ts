/** The changes of a key's alarms, which wait for their commit point. */
import type { AlarmTime } from '../key/alarms.ts';
import type { KeyAlarms } from '../key/key-alarms.ts';
import type { Part } from './transaction.ts';

export class AlarmChanges implements Part {
  readonly #alarms: KeyAlarms;
  #changes: (() => void)[] | undefined;

  constructor(alarms: KeyAlarms) {
    this.#alarms = alarms;
  }

  get hasChanges(): boolean {
    return this.#changes !== undefined && this.#changes.length > 0;
  }

  #add(change: () => void): void {
    this.#changes ??= [];
    this.#changes.push(change);
  }

  set(name: string, at: AlarmTime | undefined, isSetup: boolean, causedId?: Buffer): void {
    this.#add(() => this.#alarms.set(name, at, isSetup, causedId));
  }

  /** For an alarm whose handler has succeeded. */
  done(name: string): void {
    this.#add(() => this.#alarms.done(name));
  }

  remove(): void {
    if (this.hasChanges || this.#alarms.saved() !== undefined) this.#add(() => this.#alarms.clear());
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

  #apply(changes: readonly (() => void)[]): boolean {
    const text = (): string => JSON.stringify(this.#alarms.saved() ?? { alarms: {} });
    const before = text();
    for (const change of changes) change();
    this.#alarms.forgetFailures();
    return text() !== before;
  }
}
