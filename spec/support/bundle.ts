import { build, type Plugin } from 'esbuild';
import { withSqliteThread } from './sqlite-thread.ts';

/** Bundles a module with the source of the package into one file for Node.js. The file must be inside `node_modules`, to find its packages. */
export async function bundleInto(outfile: string, entry: string, plugins: Plugin[] = []): Promise<void> {
  await build({
    entryPoints: [entry],
    outfile,
    bundle: true,
    packages: 'external',
    platform: 'node',
    target: 'node26',
    format: 'esm',
    logLevel: 'silent',
    define: withSqliteThread(),
    plugins,
  });
}
