/**
 * The checks of the option `strict`. `keys.ts` turns some warnings into errors of handlers, `bodies.ts` makes
 * tasks stuck, and `lines.ts` finds the user's line for both. Other code reaches this folder only through
 * `../key/strict-hooks.ts`, so a program without a strict node never loads it.
 */
import { provideStrictChecks } from '../key/strict-hooks.ts';
import { watchBody } from './bodies.ts';
import { KEY_CHECKS } from './keys.ts';

export { noteRead, noteRequest } from './bodies.ts';

export function installStrictChecks(): void {
  provideStrictChecks({ ...KEY_CHECKS, watchBody });
}
