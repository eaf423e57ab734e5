import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

/** The option `define` of esbuild that gives a bundle of the source the thread of SQLite, as the build does. */
export function withSqliteThread(): Record<string, string> {
  const { outputFiles } = buildSync({
    entryPoints: [
      fileURLToPath(new URL('../../src/durable/storage/backends/sqlite/thread-main.ts', import.meta.url)),
    ],
    bundle: true,
    platform: 'node',
    write: false,
  });
  return { BEAMISH_SQLITE_THREAD: JSON.stringify(outputFiles[0]!.text) };
}
