/** Runs the TypeScript blocks of the manual and the docstrings. `BEAMISH_GUIDE=docs/testing/actors.md` selects a file or a folder. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, it } from 'vitest';
import { filesIn, writtenPages } from '../support/documents.ts';
import { type Block, blocksOf, compile, expectToRun, standalone } from '../support/guides.ts';
import { describeNetns } from '../support/netns/lab.ts';
import { linkModules, unpackInto } from '../support/packed.ts';
import { isDeep } from '../support/seeds.ts';
import { ROOT } from '../support/suites.ts';

/** Other specs check the programs of these pages. */
const CHECKED_ELSEWHERE = ['docs/app/nextjs.md', 'docs/app/react.md', 'docs/app/frameworks.md'];

/** These programs run many simulations. `system` compiles them, and only `deep` runs them. */
const SLOW = [
  'docs/testing/actors.md 5',
  'docs/testing/membership.md 2',
  'docs/testing/membership.md 3',
  'docs/testing/membership.md 4',
  'src/testing/arbitrary/plans.ts 1',
  'src/testing/check.ts 1',
  'src/testing/entities.ts 1',
  'src/testing/entities.ts 2',
  'src/testing/entities.ts 3',
  'src/testing/explore/index.ts 1',
  'src/testing/explore/index.ts 2',
];
/**
 * The tests of the tutorials fail at first, and the cluster tutorial's script needs its nodes. `follow()` runs
 * them. The tests of services need a service, which `failing.deep.spec.ts` gives them.
 */
const runsHere = ({ name, file }: Block): boolean =>
  !/tutorial\/check\.ts$|\/(cluster-tutorial|services)\//.test(file) &&
  (process.env.BEAMISH_GUIDE !== undefined || isDeep || !SLOW.includes(name));

/** The first program of the README has its output in a comment, to fit on the first screen. */
const withOutputOfComment = (block: Block): Block => ({
  ...block,
  output: /^console\.log.* \/\/ (.+\n)/m.exec(block.code)[1],
});

describeNetns('a program in the documentation', () => {
  const documents = ['README.md', ...writtenPages(ROOT), ...filesIn(ROOT, 'src', '.ts')]
    .filter((path) => !CHECKED_ELSEWHERE.includes(path))
    .filter((path) => path.startsWith(process.env.BEAMISH_GUIDE ?? ''));
  const programs = blocksOf(ROOT, documents)
    .filter(({ language }) => language === 'ts')
    .map((block) => (block.name === 'README.md 1' ? withOutputOfComment(block) : block));
  let user: string;

  beforeAll(async () => {
    user = mkdtempSync(join(tmpdir(), 'beamish-guides-'));
    await unpackInto(user);
    linkModules(user, 'pg', '@types/pg');
    // With these options, tsc accepts only what Node.js runs itself.
    await compile(join(user, 'printed'), programs, ['--erasableSyntaxOnly', '--verbatimModuleSyntax']);
  });
  afterAll(() => rmSync(user, { recursive: true, force: true }));

  // Many programs mostly wait, and each has its own network.
  it.concurrent.each(standalone(programs).filter(runsHere))('runs as printed: $name', (block) =>
    expectToRun(join(user, 'printed'), block, { BEAMISH_STRICT: '1' }),
  );
});
