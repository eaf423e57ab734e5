/** Runs the plugin in the real ESLint and the real oxlint. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { ts } from '@ts-morph/common';
import { buildSync } from 'esbuild';
import { Linter } from 'eslint';
import plugin from '../../../src/tools/lint/index.ts';
import { ROOT } from '../../support/suites.ts';

export interface Program {
  readonly name: string;
  readonly language: 'js' | 'jsx' | 'ts' | 'tsx';
  readonly code: string;
}

/** Returns the findings of each program, as `rule: message`. */
export type Lint = (programs: readonly Program[]) => string[][];

const linter = new Linter();
const KEEP_MODULES = {
  target: ts.ScriptTarget.ES2022,
  module: ts.ModuleKind.ESNext,
  jsx: ts.JsxEmit.React,
  experimentalDecorators: true,
};

/**
 * The parser of typescript-eslint does not work with TypeScript 7, so the types are removed first.
 * `typescript.deep.spec.ts` uses that parser.
 */
export const eslint: Lint = (programs) =>
  programs.map(({ code, language }) => {
    const plain = language === 'js' ? code : ts.transpile(code, KEEP_MODULES, `program.${language}`);
    return linter
      .verify(plain, plugin.configs.recommended)
      .map(({ ruleId, message }) => `${ruleId?.replace('beamish/', '')}: ${message}`);
  });

export const oxlint: Lint = (programs) => {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-lint-'));
  try {
    const outfile = join(folder, 'plugin.mjs');
    buildSync({ entryPoints: [join(ROOT, 'src/tools/lint/index.ts')], bundle: true, format: 'esm', outfile });
    const { rules } = plugin.configs.recommended;
    const config = { jsPlugins: ['./plugin.mjs'], categories: { correctness: 'off' }, rules };
    writeFileSync(join(folder, '.oxlintrc.json'), JSON.stringify(config));
    const files = programs.map(({ language, code }, index) => {
      writeFileSync(join(folder, `${index}.${language}`), `${code}\nexport {};`);
      return `${index}.${language}`;
    });
    const command = [join(ROOT, 'node_modules/oxlint/bin/oxlint'), '--threads=1', '--format=json', ...files];
    const { stdout, stderr } = spawnSync(process.execPath, command, { cwd: folder, encoding: 'utf8' });
    if (!stdout.startsWith('{')) throw new Error(`oxlint has failed: ${stdout}${stderr}`);
    const findings = files.map((): string[] => []);
    for (const { filename, code, message } of JSON.parse(stdout).diagnostics) {
      const own = findings[files.indexOf(basename(filename))];
      if (!own) throw new Error(`oxlint has failed: ${message}`);
      own.push(`${code?.replace(/beamish\((.*)\)/, '$1')}: ${message}`);
    }
    return findings;
  } finally {
    rmSync(folder, { recursive: true });
  }
};

export const rulesOf = (findings: readonly string[]): string[] =>
  findings.map((finding) => finding.split(':')[0]!).sort();

export const inSetup = (code: string): string =>
  `entity('thing', { state: {} }, async (self) => {\n${code}\n});`;

export const inBody = (code: string): string =>
  inSetup(`self.task('job', async ({ step, call, update, sleep, until, scope }) => {\n${code}\n});`);
