/**
 * The checks of the option `strict`. `keys.ts` turns some warnings into errors of handlers, `bodies.ts` makes
 * tasks stuck, `upgrades.ts` judges the result of `upgrade`, and `lines.ts` finds the user's line. A real
 * node reaches this folder only through `../key/strict-hooks.ts`, and loads it only if it is strict.
 */
import { provideStrictChecks } from '../key/strict-hooks.ts';
import { watchBody } from './bodies.ts';
import { KEY_CHECKS } from './keys.ts';

export { noteRead, noteRequest } from './bodies.ts';

export function installStrictChecks(): void {
  provideStrictChecks({ ...KEY_CHECKS, watchBody });
}
