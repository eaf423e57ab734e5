/** The manual as a whole. Other specs run its code blocks. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { writtenPages } from './support/guides.ts';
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

  it('lists each page in its table of contents', () => {
    const listed = [...read('docs/README.md').matchAll(/^- \[.+?\]\((.+?)\): /gm)].map(
      ([, path]) => `docs/${path}`,
    );
    expect(writtenPages(ROOT).filter((path) => !listed.includes(path))).toEqual(['docs/README.md']);
  });
});
