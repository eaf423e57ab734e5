/** Shows a strict node what the option `upgrade` has made of a stored state. */
import type { Life } from '../key/life.ts';
import { strictChecksOf } from '../key/strict-hooks.ts';

export class Upgrading {
  readonly argument: object;
  readonly #before: Readonly<Record<string, unknown>>;

  constructor(stored: object) {
    this.argument = stored;
    this.#before = { ...stored };
  }

  warnOfLosses(life: Life, after: Readonly<Record<string, unknown>>): void {
    strictChecksOf(life.process.system)?.afterUpgrade(life, { before: this.#before, after });
  }
}
