/**
 * Runs `founding-uses.ts` with the seeds in its arguments. Prints the results, and the files of `src/` that
 * it has loaded, as JSON.
 */
import { registerHooks } from 'node:module';

const SRC = new URL('../../../src/', import.meta.url).href;

/**
 * The simulator also watches entities, and imports these names for that. It gets empty functions in their
 * place. Any other import of `src/durable` is loaded and listed.
 */
const FOR_ENTITIES =
  'AttemptScope currentOrigin deepSite foreignPlaces FRAME installStrictChecks isInPackage isOwnFile noteRead simulation watchLife';
const EMPTY = FOR_ENTITIES.replace(/\w+/g, 'export function $&() {}');

const loaded = [];
registerHooks({
  resolve(specifier, context, next) {
    const isForEntities = context.parentURL?.startsWith(`${SRC}testing/`) && specifier.includes('/durable/');
    return next(isForEntities ? `data:text/javascript,${EMPTY}` : specifier, context);
  },
  load(url, context, next) {
    if (url.startsWith(SRC)) loaded.push(url.slice(SRC.length));
    return next(url, context);
  },
});

const { globalName, membership, remoteSpawn } = await import('./founding-uses.ts');
const seen = { remoteSpawn: await remoteSpawn(), globalName: await globalName(), membership: {}, loaded };
for (const seed of process.argv.slice(2)) seen.membership[seed] = await membership(Number(seed));
console.log(JSON.stringify(seen));
