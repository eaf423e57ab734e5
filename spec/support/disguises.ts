/**
 * What an entity stores must not depend on the text of the user's code. So `deep` runs the specs of both
 * kinds of state again in each of these disguises.
 */
import { build } from 'esbuild';
import type { TestProjectInlineConfiguration } from 'vitest/config';

/** `key/warnings.spec.ts` reads the paths of the library's files, which a bundle lacks. */
export const isAboutState = (file: string): boolean =>
  /^spec\/durable\/entity\/(state\/|on-save\/|key\/(?!warnings\.)|mistakes\.|states\.)/.test(file);

/** Replaces a spec file with one minified bundle of it and the library. */
async function minify(_code: string, file: string) {
  if (!file.endsWith('.spec.ts')) return undefined;
  const { outputFiles } = await build({
    entryPoints: [file],
    bundle: true,
    minify: true,
    packages: 'external',
    platform: 'node',
    target: 'node26',
    format: 'esm',
    write: false,
  });
  return { code: outputFiles[0]!.text, map: { mappings: '' } };
}

export const DISGUISES: Readonly<Record<string, TestProjectInlineConfiguration>> = {
  wrapped: { test: { setupFiles: ['spec/support/wrapped-setups.ts'] } },
  minified: { plugins: [{ name: 'minify', enforce: 'post', transform: minify }] },
};
