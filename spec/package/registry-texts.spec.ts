import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ROOT } from '../support/suites.ts';

/** Tests, benchmarks, pictures, and what is not in the repository. */
const LEFT_OUT =
  /^(spec|bench|dist|package-lock\.json|\.git|\.reports|\.docs\/(pages|site))$|\b(node_modules|next|conversations|_build|cache|priv|tmp)$|\.(webp|svg|tgz)$/;

const textsIn = (folder: string): string[] =>
  readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (LEFT_OUT.test(path)) return [];
    return entry.isDirectory() ? textsIn(path) : [path];
  });

it('each text that names a tarball of the package names the current version', () => {
  const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');
  const names = textsIn('.')
    .filter((file) => !file.endsWith('.ts'))
    .flatMap((file) => read(file).match(/\bbeamish-\d\S*\.tgz/g) ?? []);
  expect([...new Set(names)]).toEqual([`beamish-${JSON.parse(read('package.json')).version}.tgz`]);
});

/** The changelog has the versions that are on npm in brackets. */
const isReleased = /^## \[\d/m.test(readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8'));

/** Before the first release, a stranger could register the name of the package, so no text may tell people to install it by name. */
describe.skipIf(isReleased)('no text makes people ask a registry for the package', () => {
  const ASKS =
    /\b(?:npm|pnpm|yarn|bun|deno)\s+(?:i|install|add|update|create|init|exec|x|dlx)\b[^`\n]*\s(?:npm:|create-)?beamish(?![\w./-])|\b(?:npx|bunx|pnpx)\s+(?:-\S+\s+)*beamish(?:@|\s+new\b)|"beamish": "[\^~*\d]|npm:beamish/;

  it.each([
    'npm install beamish tsx',
    'npm i -g beamish',
    'npm install beamish@latest',
    'pnpm add tsx beamish',
    'npm create beamish my-app',
    'npx beamish new my-app',
    'npx --yes beamish@latest top',
    '"beamish": "^0.1.0"',
  ])('recognises %s', (text) => expect(text).toMatch(ASKS));

  it.each([
    'npm install --allow-git=root git+URL',
    'npm install ./beamish-0.1.0.tgz',
    'npx --prefix . ./beamish-0.1.0.tgz new my-app',
    'npx beamish top',
    'npx tsx node_modules/beamish/examples/order/main.ts',
  ])('allows %s', (text) => expect(text).not.toMatch(ASKS));

  it('in documents, examples, error texts and log lines', () => {
    const texts = textsIn('.');
    expect(texts).toContain('README.md');
    expect(texts).toContain('docs/getting-started/installation.md');
    const found = texts.flatMap((file) =>
      readFileSync(join(ROOT, file), 'utf8')
        .split('\n')
        .flatMap((line, index) => (ASKS.test(line) ? [`${file}:${index + 1}: ${line.trim()}`] : [])),
    );
    expect(found).toEqual([]);
  });
});
