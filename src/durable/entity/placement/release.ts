/**
 * The one fence of a rolling upgrade. Each host reports the number of its release of Beamish, and the
 * coordinator moves no key to a host with a lower number, which may be unable to read the key. Only the
 * last host with the higher number gives its keys to such a host when it stops.
 */
import type { EntityReport } from './reports.ts';

/** Raise it in each release that stores or sends something that the one before must not get. */
export const RELEASE = 8;

/**
 * The fields of a report that say which code runs an entity. A coordinator that lacks the field `release`
 * finds the number in the tenths of `version`, which have room for the numbers 1 to 10.
 */
type CodeFields = Pick<EntityReport, 'version' | 'release'>;

/** @param version - the option `version` of the entity */
export const codeFields = (version: number): CodeFields => ({
  version: version + (RELEASE - 1) / 10,
  release: RELEASE,
});

/** Returns the option `version` of the entity. */
export const versionIn = ({ version }: CodeFields): number => Math.floor(version);

export const releaseIn = ({ release = 0 }: Pick<CodeFields, 'release'>): number => release;

/**
 * Sorts the answers of hosts, and removes their field `release`. Tools ask the first host about stored keys,
 * because only the newest release reads all of them.
 */
export function newestFirst<T extends { readonly answer?: object | undefined }>(answers: readonly T[]): T[] {
  const sorted = answers.toSorted((a, b) => releaseIn(b.answer ?? {}) - releaseIn(a.answer ?? {}));
  for (const { answer = {} } of sorted) Reflect.deleteProperty(answer, 'release');
  return sorted;
}
