/** The manual's configuration of ESLint, with the parser of typescript-eslint and an older TypeScript. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { npmInstall, run, unpackInto } from '../../support/packed.ts';
import { ROOT } from '../../support/suites.ts';
import { inBody } from './linters.ts';

it('ESLint finds a mistake in TypeScript, and none in the examples', async () => {
  const user = mkdtempSync(join(tmpdir(), 'beamish-eslint-'));
  onTestFinished(() => rmSync(user, { recursive: true }));
  writeFileSync(join(user, 'package.json'), '{ "type": "module" }');
  await npmInstall(user, 'eslint@10', 'typescript-eslint@8', 'typescript@5');
  cpSync(join(await unpackInto(user), 'examples'), join(user, 'examples'), { recursive: true });
  const page = readFileSync(join(ROOT, 'docs/reference/lint.md'), 'utf8');
  writeFileSync(join(user, 'eslint.config.js'), /^```js\n(import beamish .*?)^```/ms.exec(page)![1]!);
  const mistake = "await step<void>('a', (() => { (self.state as State).items!.push(1); }) satisfies Work);";
  writeFileSync(join(user, 'mistake.ts'), inBody(mistake));

  // ESLint exits with 1 because of the mistake.
  const { stdout } = await run('npx', ['eslint', '--format=json'], user).catch((error) => error);
  const files = JSON.parse(stdout).filter(({ filePath }) => filePath.endsWith('.ts'));
  expect(files.length).toBeGreaterThan(30);
  const findings = files.flatMap(({ filePath, messages }) =>
    messages.map(({ ruleId, message }) => `${basename(filePath)} ${ruleId ?? message}`),
  );
  expect(findings).toEqual(['mistake.ts beamish/replay']);
});
