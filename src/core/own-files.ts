import { pathToFileURL } from 'node:url';

/** The address of this module. In a program that was bundled as CommonJS, `import.meta.url` is undefined. */
export const OWN_MODULE: string = import.meta.url ?? pathToFileURL(__filename).href;

/** This package's folder of code: `src/`, or `dist/`, where this module is built into `dist/shared/`. */
export const OWN_FOLDER: string = new URL('../', OWN_MODULE).href;

export const PACKAGE_FOLDER = new URL('../', OWN_FOLDER);

/** The port mapper as a program of its own. A bundled program does not contain it. */
export const PORT_MAPPER_FILE = new URL('beamish-epmd.js', OWN_FOLDER);

/** The page of the dashboard. `npm run build` makes it. A bundled program does not contain it. */
export const DASHBOARD_FILE = new URL('../dist/dashboard.html', OWN_FOLDER);
