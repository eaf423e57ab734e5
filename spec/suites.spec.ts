/** Rules about the tests themselves: where a spec file is, and what `npm test` may need. */
import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { expect, it } from 'vitest';
import { ROOT, specFiles, suiteOf } from './support/suites.ts';

/** These folders test more than one folder of `src`, or none. */
const NOT_IN_SRC = /^spec\/(chaos|examples|fuzz|interop|manual|package|properties|support)\//;

/** A test that imports one of these needs more than Node.js: another program, the history of Git, or a build. */
const NOT_QUICK = ['needs.ts', 'beam-node.ts', 'browser.ts', 'packed.ts', 'netns/ip.ts'].map(
  (name) => `spec/support/${name}`,
);

const read = (file: string): string => readFileSync(ROOT + file, 'utf8');

/** Returns the file, and all files of `spec` that it loads. */
function loadedBy(file: string): string[] {
  const loaded = new Set([file]);
  for (const one of loaded)
    for (const [, path] of read(one).matchAll(/^import (?!type )[^;]*?'(\.[^']*\.ts)';$/gm)) {
      const next = posix.join(posix.dirname(one), path!);
      if (next.startsWith('spec/') && existsSync(ROOT + next)) loaded.add(next);
    }
  return [...loaded];
}

it('each spec file is in the folder that has the name of its folder in src', () => {
  const isMirrored = (file: string) => existsSync(ROOT + posix.dirname(file).replace('spec', 'src'));
  expect(specFiles().filter((file) => !NOT_IN_SRC.test(file) && !isMirrored(file))).toEqual([]);
});

it('`npm test` needs only Node.js, so that it is the same on every machine', () => {
  const wrong = specFiles()
    .filter((file) => suiteOf(file) === 'quick')
    .flatMap((file) =>
      loadedBy(file)
        .filter((loaded) => NOT_QUICK.includes(loaded))
        .map(
          (loaded) => `${file} loads ${loaded}: move those tests to ${file.replace('.spec', '.system.spec')}`,
        ),
    );
  expect(wrong).toEqual([]);
});

it('`npm run check` checks the types of each spec file that tests types', () => {
  const testsTypes = (file: string) => /\bexpectTypeOf[(<]|\/\/ @ts-expect-error/.test(read(file));
  const checked = read('tsconfig.check.json');
  expect(specFiles().filter((file) => testsTypes(file) && !checked.includes(`"${file}"`))).toEqual([]);
});
