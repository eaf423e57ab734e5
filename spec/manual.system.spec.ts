/** The manual as a whole. Other specs run its code blocks. */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { blocksIn, fragmentsNotIn } from './manual/pages.ts';
import { writtenPages } from './support/documents.ts';
import { brokenLinks, leadsSomewhere } from './support/links.ts';
import { ROOT } from './support/suites.ts';

/** What is not in the repository. */
const IGNORED =
  /^(dist|\.git|\.reports|\.docs\/(pages|site))$|(^|\/)(node_modules|\.bench|\.next|_build|deps|cache|priv|tmp)$/;

const filesOf = (folder: string): string[] =>
  readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (IGNORED.test(path)) return [];
    return entry.isDirectory() ? filesOf(path) : [path];
  });

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const files = filesOf('.');
const documents = files.filter((path) => path.endsWith('.md'));

/** These specs, outside spec/manual, follow a page and run its `js` blocks as they go. */
const RUN_FROM_THE_PAGE = {
  'docs/erlang-elixir/calls.md': 'spec/examples/following.system.spec.ts',
  'docs/erlang-elixir/javascript.md': 'spec/elixir/guides.package.spec.ts',
  'docs/erlang-elixir/phoenix.md': 'spec/interop/phoenix-presence.spec.ts',
  'docs/app/nextjs.md': 'spec/examples/frameworks.deep.spec.ts',
  'docs/operations/processes.md': 'spec/package/processes.package.spec.ts',
  'docs/testing/actors.md': 'spec/package/new.package.spec.ts',
};

describe('the manual', () => {
  it('has no link that leads nowhere', () => {
    expect(documents).toContain('docs/reference/options.md');
    expect(brokenLinks(ROOT, documents)).toEqual([]);
  });

  it('has each page that a message, a docstring or a comment names', () => {
    const PAGE =
      /(?<=node_modules\/beamish\/|[^\w/.-])(?:(?:docs|examples)\/[\w/-]+|(?<=\/)[A-Z]+)\.md(?:#[\w-]+)?/g;
    const named = files
      .filter((path) => /^(src|examples|docs)\/.*\.(tsx?|m?js|exs?|ya?ml|md)$/.test(path))
      .flatMap((path) => [...read(path).matchAll(PAGE)].map(([page]) => ({ path, page })));
    expect(named).not.toEqual([]);
    expect(named.filter(({ page }) => !leadsSomewhere(join(ROOT, page)))).toEqual([]);
  });

  it('has no `js` fragment that no test runs', () => {
    const specs = files.filter((path) => /^spec\/manual\/.*\.spec\.ts$/.test(path)).map(read);
    expect(fragmentsNotIn([]).length).toBeGreaterThan(100);
    expect(fragmentsNotIn(specs).filter(({ page }) => !(page in RUN_FROM_THE_PAGE))).toEqual([]);
    for (const [page, spec] of Object.entries(RUN_FROM_THE_PAGE))
      expect(read(spec), `${spec} reads ${page}`).toContain(basename(page, '.md'));
  });

  // `runFragment()` skips the imports of a block.
  it('imports only names that the package exports in its `js` blocks', async () => {
    const imports = blocksIn('js').flatMap(({ code }) => [
      ...code.matchAll(/^import \{ (.+) \} from '(beamish.*)';$/gm),
    ]);
    expect(imports).not.toEqual([]);
    for (const [line, names, from] of imports)
      expect(Object.keys(await import(from)), line).toEqual(expect.arrayContaining(names.split(', ')));
  });

  it('lists each page in its table of contents', () => {
    const listed = [...read('docs/README.md').matchAll(/^- \[.+?\]\((.+?)\): /gm)].map(
      ([, path]) => `docs/${path}`,
    );
    expect(writtenPages(ROOT).filter((path) => !listed.includes(path))).toEqual(['docs/README.md']);
  });
});
