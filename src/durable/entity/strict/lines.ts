/** Finds the user's line in a stack that may lead through libraries, for `strict` and for the simulation. */
import { fileURLToPath } from 'node:url';
import { withFrames } from '../../../core/errors.ts';
import { OWN_FOLDER } from '../../../core/own-files.ts';
import type { Life } from '../key/life.ts';
import { FRAME, placeOf, type Site } from '../key/warnings.ts';

/** `fetch` alone takes more than the ten frames that a stack has by default. */
const FRAMES_TO_USER = 60;
/** In a bundle, an error lists places. More of them would push its cure out of a task's stored text. */
const BUNDLE_PLACES = 8;

/** Under Vitest, paths have forward slashes even on Windows. */
const withSlashes = (path: string): string => path.replaceAll('\\', '/');
const OWN_PATH = withSlashes(fileURLToPath(OWN_FOLDER));

export const isOwnFile = (file: string): boolean =>
  file.startsWith(OWN_FOLDER) || withSlashes(file).startsWith(OWN_PATH);

export const isInPackage = (file: string): boolean => /[\\/]node_modules[\\/]/.test(file);

/** Returns the present site, with a stack that is long enough to lead through a library. */
export const deepSite = (): Site => withFrames(FRAMES_TO_USER, () => new Error());

/**
 * Returns the places of a stack outside of this package, the nearest first: `/shop/main.ts:3:14`.
 * @param nameOf - changes the name of a file. Returns undefined to leave its places out
 */
export function foreignPlaces(
  { stack = '' }: Pick<Site, 'stack'>,
  nameOf = (file: string): string | undefined => file,
): string[] {
  return stack.split('\n').flatMap((line) => {
    const [, file, row, column] = FRAME.exec(line) ?? [];
    const name = file === undefined || isOwnFile(file) ? undefined : nameOf(file);
    return name === undefined ? [] : `${name}:${row}:${column}`;
  });
}

/** Undefined if the stack has no such line, or if a bundle holds both the program and this package. */
export const lineOfUser = (site: Site): string | undefined =>
  foreignPlaces(site).find((place) => !place.startsWith('node:') && !isInPackage(place));

export const lineOf = (site: Site): string =>
  lineOfUser(site) ?? placeOf(site).text.split(' < ', BUNDLE_PLACES).join(' < ');

export const lineOfEntity = ({ definition: { site } }: Life): string =>
  site === undefined ? 'an unknown line' : lineOf(site);

/** Names the line of the entity if only that is known. */
export function whereIs(site: Site, { definition }: Life): string {
  const entity = definition.site && lineOfUser(definition.site);
  return lineOfUser(site) === undefined && entity ? `in the entity at ${entity}` : `at ${lineOf(site)}`;
}
