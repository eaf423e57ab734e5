/** Finds the user's line in a stack that may lead through Node.js and libraries. */
import { fileURLToPath } from 'node:url';
import { OWN_FOLDER } from '../../platform/own-files.ts';
import type { Life } from '../key/life.ts';
import { FRAME, placeOf, type Site } from '../key/warnings.ts';

/** `fetch` alone takes more than the ten frames that a stack has by default. */
const FRAMES_TO_USER = 60;
/** In a bundle, an error lists places. More of them would push its cure out of a task's stored text. */
const BUNDLE_PLACES = 8;

const withSlashes = (path: string): string => path.replaceAll('\\', '/');
const OWN_PATH = withSlashes(fileURLToPath(OWN_FOLDER));

export function deepSite(): Site {
  const { stackTraceLimit } = Error;
  // An assignment would throw under `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', FRAMES_TO_USER);
  const site = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return site;
}

/** Returns the places of a stack outside of this package, the nearest first: `/shop/main.ts:3:14`. */
export function foreignPlaces({ stack = '' }: Site): string[] {
  return stack.split('\n').flatMap((line) => {
    const [, file, row, column] = FRAME.exec(line.replace('at async ', 'at ')) ?? [];
    if (file === undefined || file.startsWith(OWN_FOLDER) || withSlashes(file).startsWith(OWN_PATH))
      return [];
    return `${file}:${row}:${column}`;
  });
}

/** Undefined if the stack has no such line, or if a bundle holds both the program and this package. */
export const lineOfUser = (site: Site): string | undefined =>
  foreignPlaces(site).find((place) => !/^node:|[\\/]node_modules[\\/]/.test(place));

export const lineOf = (site: Site): string =>
  lineOfUser(site) ?? placeOf(site).text.split(' < ', BUNDLE_PLACES).join(' < ');

export const lineOfEntity = ({ definition: { site } }: Life): string =>
  site === undefined ? 'an unknown line' : lineOf(site);

/** Names the line of the entity if only that is known. */
export function whereIs(site: Site, { definition }: Life): string {
  const entity = definition.site && lineOfUser(definition.site);
  return lineOfUser(site) === undefined && entity ? `in the entity at ${entity}` : `at ${lineOf(site)}`;
}
