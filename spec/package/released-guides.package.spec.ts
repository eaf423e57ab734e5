/**
 * Programs that users copied from the guides of a release keep working. Takes the guides and the example files from the commit of each
 * release, and compiles and runs them with today's packed package.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { filesIn, writtenPages } from '../support/documents.ts';
import { follow } from '../support/follow.ts';
import { type Block, blocksOf, compile, expectToRun, standalone } from '../support/guides.ts';
import { needs } from '../support/needs.ts';
import { describeNetns } from '../support/netns/lab.ts';
import { linkModules, npmInstall, unpackInto } from '../support/packed.ts';
import { extract, hasCommit, needsCommit } from '../support/releases/earlier.ts';

/** How many TypeScript blocks the guides have, and how many of them are compiled, run alone, and compared with a `text` block. */
const RELEASES = [{ commit: 'c50cede7', guides: 'docs', blocks: 54, compiled: 54, run: 44, compared: 32 }];

/** The guides whose programs run at the same time: the sections to follow (or all), and the languages of their blocks. */
const FOLLOWED: Record<string, [guide: string, sections: string[] | undefined, blocks: string][]> = {
  c50cede7: [
    ['docs/getting-started/tutorial.md', undefined, 'ts sh sh ts ts sh sh ts sh diff sh sh sh'],
    ['docs/getting-started/actors.md', undefined, 'ts sh ts sh sh sh'],
    [
      'docs/getting-started/cluster.md',
      ['1. The entity', '2. The server', '3. Run two nodes'],
      'ts ts sh sh sh sh sh sh',
    ],
    ['docs/erlang-elixir/calls.md', undefined, 'js sh erlang elixir elixir js sh'],
    ['docs/erlang-elixir/serialization.md', ['JSON values'], 'ts elixir'],
    ['docs/erlang-elixir/supervision.md', undefined, 'ts elixir elixir elixir'],
  ],
};

/** These are parts of a project that has other packages, or that the reader makes. */
const IN_PROJECTS =
  /^examples\/assistant\/|^docs\/(guides\/(existing-app|http-and-kafka|nestjs|nextjs|pools|react|servers|vite)|erlang-elixir\/(from-nodejs|live-view)|testing\/(fault-injection|services))\.md/;

/** The options of `tsconfig.json` that the example files rely on. */
const EXAMPLE_OPTIONS = ['--noUncheckedIndexedAccess', '--lib', 'es2023,esnext.disposable'];

/** Some blocks simulate the reader's service, `src/main.ts`. */
const SERVICE = `
  import { createServer } from 'node:http';
  createServer((_request, response) => response.end()).listen(Number(process.env.PORT));`;

/** PGlite is no dependency of this project, so blocks that import it are only compiled. */
const PGLITE = '@electric-sql/';

/** Takes the changelog's upgrade steps: deletes the option `compatibleWith`, and gives `serve()` the option `allow`. */
function upgraded(code: string): string {
  const allow = /\ballow:/.test(code) ? '' : ' allow: () => true,';
  return code.replace(/compatibleWith: '0\.3',?/g, '').replace('serve(node, server, {', `$&${allow}`);
}

/** In the types of Node.js 26, `process.disconnect` may be undefined. */
function upgrade(path: string): void {
  const code = upgraded(readFileSync(path, 'utf8'));
  writeFileSync(path, code.replace('process.disconnect()', 'process.disconnect!()'));
}

/** Its output has a random fault plan, and default plans have more kinds of faults now. */
const PRINTS_A_PLAN = 'docs/testing/membership.md 2';

let user: string;

beforeAll(async () => {
  user = mkdtempSync(join(tmpdir(), 'beamish-released-'));
  // The released guides tell their readers to install this version.
  await npmInstall(user, '--no-save', '--prefix', user, 'fast-check@4');
  await unpackInto(user);
  linkModules(user, 'tsx', 'vite', 'vitest', 'pg', '@types/pg', 'jpeg-js', 'zod');
});
afterAll(() => rmSync(user, { recursive: true, force: true }));

/** Reads the blocks while vitest collects the tests, before any hook runs. */
function releasedBlocks(commit: string, guides: string): Block[] {
  const root = mkdtempSync(join(tmpdir(), 'beamish-guides-'));
  try {
    extract(commit, ['README.md', guides], root);
    const pages = guides === 'docs' ? writtenPages(root) : filesIn(root, guides, '.md');
    const blocks = blocksOf(root, ['README.md', ...pages.filter((page) => !IN_PROJECTS.test(page))]);
    // Components in the manual need React and the types of a browser.
    return blocks
      .filter(({ file }) => !/^docs\/.*\.tsx$/.test(file))
      .map((block) => ({
        ...block,
        code: upgraded(block.code),
        ...(block.name === PRINTS_A_PLAN && { output: undefined }),
      }));
  } finally {
    rmSync(root, { recursive: true });
  }
}

for (const { commit, guides, ...counts } of RELEASES)
  describe(`the guides of ${commit}`, needsCommit(commit), () => {
    const blocks = hasCommit(commit) ? releasedBlocks(commit, guides) : [];
    // A block without imports is a fragment. Most are excerpts of the example files, which are compiled too.
    const programs = blocks.filter(({ code }) => /^import /m.test(code));
    // The test of the tutorial is meant to fail at first.
    const alone = standalone(programs).filter(
      ({ code, file }) => !code.includes(PGLITE) && !file.endsWith('tutorial/check.ts'),
    );
    const folder = () => join(user, commit);

    beforeAll(async () => {
      extract(commit, ['examples', guides], folder());
      const examples = filesIn(folder(), 'examples', '.ts').filter((file) => !IN_PROJECTS.test(file));
      for (const file of examples) upgrade(join(folder(), file));
      writeFileSync(join(folder(), 'pglite.d.ts'), `declare module '${PGLITE}*';`);
      await compile(folder(), programs, [...EXAMPLE_OPTIONS, ...examples, 'pglite.d.ts']);
      for (const { file } of alone.filter(({ code }) => code.includes("'src/main.ts'"))) {
        const sources = join(folder(), dirname(file), 'src');
        mkdirSync(sources, { recursive: true });
        writeFileSync(join(sources, 'main.ts'), SERVICE);
      }
    });

    it('compile, and no block is lost', () => {
      expect({
        blocks: blocks.length,
        compiled: programs.length,
        run: alone.length,
        compared: alone.filter(({ output }) => output !== undefined).length,
      }).toEqual(counts);
    });

    describeNetns('a program', () => {
      for (const block of alone) it(`runs as printed: ${block.name}`, () => expectToRun(folder(), block));
    });

    for (const [guide, sections, languages] of FOLLOWED[commit] ?? []) {
      const beam = languages.includes('elixir') ? needs('Erlang', 'Elixir') : {};
      it(`the programs of ${guide} work together`, beam, async () => {
        const path = join(folder(), guide);
        expect(await follow(path, sections, user)).toBe(languages);
      });
    }
  });
