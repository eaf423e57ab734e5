import { pathToFileURL } from 'node:url';

/**
 * The address of the module with this code. In a program that was bundled as CommonJS, `import.meta.url` is
 * undefined.
 */
export const OWN_MODULE: string = import.meta.url ?? pathToFileURL(__filename).href;

/**
 * The folder with the code of this package: `src/`, or `dist/`, where the build puts this module into
 * `dist/shared/`.
 */
export const OWN_FOLDER: string = new URL('../', OWN_MODULE).href;

/** The folder with `package.json`. */
export const PACKAGE_FOLDER = new URL('../', OWN_FOLDER);

/** The port mapper as a program of its own. A bundled program does not contain it. */
export const PORT_MAPPER_FILE = new URL('beamish-epmd.js', OWN_FOLDER);

/** The page of the dashboard. `npm run build` makes it. A bundled program does not contain it. */
export const DASHBOARD_FILE = new URL('../dist/dashboard.html', OWN_FOLDER);
