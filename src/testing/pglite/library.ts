/** Loads PGlite, an optional dependency, and keeps an empty data directory, since `initdb` takes seconds. */
import { createHash, randomUUID } from 'node:crypto';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join, sep } from 'node:path';
import type { PGlite } from '@electric-sql/pglite';
import { messageOf, OptionsError } from '../../core/errors.ts';
import { OWN_MODULE } from '../../core/own-files.ts';
import { readJson } from '../../core/platform/json-file.ts';

const PACKAGE = '@electric-sql/pglite';
const HASH_BYTES = 32;

export interface Library {
  readonly PGlite: typeof PGlite;
  /** A tar file. */
  readonly emptyDirectory: Blob;
}

let loading: Promise<Library> | undefined;

export function library(): Promise<Library> {
  loading ??= load().catch((error) => {
    loading = undefined;
    throw error;
  });
  return loading;
}

async function load(): Promise<Library> {
  const require = createRequire(OWN_MODULE);
  let found: Pick<Library, 'PGlite'>;
  try {
    found = require(PACKAGE);
  } catch (cause) {
    throw new OptionsError(
      'pglite',
      `pglite() cannot load the package ${PACKAGE}: ${messageOf(cause).split('\n')[0]}. Install it with: npm install --save-dev ${PACKAGE}`,
    );
  }
  const file = await cacheFile(require.resolve(PACKAGE)).catch(() => undefined);
  let tar = file === undefined ? undefined : await read(file);
  if (tar === undefined) {
    // Each run copies the segment that it writes to. PGlite 0.3 ignores this.
    const db = await found.PGlite.create({ initDbStartParams: ['--wal-segsize=1'] });
    await db.exec('checkpoint');
    tar = Buffer.from(await (await db.dumpDataDir('none')).arrayBuffer());
    await db.close();
    if (file !== undefined) await save(file, tar);
  }
  return { PGlite: found.PGlite, emptyDirectory: new Blob([tar as Uint8Array<ArrayBuffer>]) };
}

/** Not in the temporary folder, where other users could put a file. */
async function cacheFile(main: string): Promise<string | undefined> {
  const at = main.indexOf(`${sep}node_modules${sep}`);
  if (at < 0) return undefined;
  const { version } = readJson<{ version: string }>(join(main, '../../package.json'));
  return join(main.slice(0, at), 'node_modules/.cache/beamish', `pglite-${version}.image`);
}

const hashOf = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();

/** Returns undefined if the file is missing or damaged. */
async function read(file: string): Promise<Buffer | undefined> {
  const bytes = await readFile(file).catch(() => Buffer.alloc(0));
  const tar = bytes.subarray(HASH_BYTES);
  return hashOf(tar).equals(bytes.subarray(0, HASH_BYTES)) ? tar : undefined;
}

/** Other processes may save it at the same time. If the folder is read-only, the next start is slower. */
async function save(file: string, tar: Buffer): Promise<void> {
  const draft = `${file}.${randomUUID()}`;
  try {
    await mkdir(dirname(file), { recursive: true });
    await writeFile(draft, [hashOf(tar), tar]);
    await rename(draft, file);
  } catch {
    await rm(draft, { force: true }).catch(() => {});
  }
}
