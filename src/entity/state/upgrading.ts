/** Finds the stored values that the option `upgrade` loses. */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { Life } from '../key/life.ts';
import { strictChecksOf } from '../key/strict-hooks.ts';
import { warn } from '../key/warnings.ts';

/** The fields of a stored state, and the argument of `upgrade` that notes which of them it uses. */
export class Upgrading {
  readonly argument: Record<string, unknown> = {};
  readonly #before: Readonly<Record<string, unknown>>;
  readonly #used = new Set<string>();

  constructor(stored: object) {
    this.#before = { ...stored };
    const values: Record<string, unknown> = { ...stored };
    const current = (name: string): unknown =>
      Object.hasOwn(values, name) ? values[name] : this.argument[name];
    const shown = (): object =>
      Object.fromEntries(Object.keys(this.argument).map((name) => [name, current(name)]));
    Object.defineProperty(this.argument, inspect.custom, { value: shown });
    // A proxy could not be given to `structuredClone`.
    for (const name of Object.keys(stored)) {
      const get = (): unknown => {
        this.#used.add(name);
        return values[name];
      };
      const set = (next: unknown): void => {
        this.#used.add(name);
        values[name] = next;
      };
      Object.defineProperty(this.argument, name, { get, set, enumerable: true, configurable: true });
    }
  }

  /** A field that `upgrade` leaves out gets its default, and the next write makes that final. */
  warnOfLosses(life: Life, after: Readonly<Record<string, unknown>>): void {
    const defaults = life.definition.options.state as Record<string, unknown>;
    warnOfResets(life, this.#before, after);
    const isLost = (name: string): boolean =>
      !this.#used.has(name) && Object.hasOwn(this.argument, name) && !Object.hasOwn(defaults, name);
    const lost = Object.keys(this.#before).filter(
      (name) => isLost(name) && !Object.hasOwn(after, name) && (this.#before[name] ?? null) !== null,
    );
    const unset = Object.keys(defaults).filter(
      (name) => !Object.hasOwn(this.#before, name) && after[name] === undefined,
    );
    if (lost.length > 0 && unset.length > 0)
      warn(life, {
        code: 'UPGRADE_DROPS_FIELDS',
        what: `has lost the values of ${lost.join(', ')}, which upgrade has not read, and has got none for ${unset.join(', ')}`,
        cure: 'If a field was renamed, let upgrade copy it. Otherwise, return the defaults of the new fields',
      });
    strictChecksOf(life.process.system)?.afterUpgrade(life, { before: this.#before, after });
  }
}

function warnOfResets(life: Life, before: object, after: object): void {
  const defaults = life.definition.options.state as Record<string, unknown>;
  const reset = Object.entries(before).filter(
    ([name, value]) =>
      Object.hasOwn(defaults, name) &&
      !Object.hasOwn(after, name) &&
      !isDeepStrictEqual(value, defaults[name]),
  );
  const hasMoved = (value: unknown): boolean => Object.values(after).includes(value);
  const lost = reset.filter(([, value]) => typeof value !== 'object' || !hasMoved(value));
  if (lost.length === 0) return;
  warn(life, {
    code: 'UPGRADE_RESETS_FIELDS',
    what: `has lost the values of ${lost.map(([name]) => name).join(', ')}, because the result of upgrade lacks these fields`,
    cure: 'Return { ...saved, … }. To reset a field, return its default',
  });
}
