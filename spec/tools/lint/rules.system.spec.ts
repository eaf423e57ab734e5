import { Linter } from 'eslint';
import { beforeAll, describe, expect, it } from 'vitest';
import plugin from '../../../src/tools/lint/index.ts';
import { CORRECT, UNRELATED } from './correct.ts';
import { eslint, inBody, oxlint, rulesOf } from './linters.ts';
import { MISTAKES } from './mistakes.ts';

describe.each([
  ['ESLint', eslint],
  ['oxlint', oxlint],
] as const)('%s', (_name, lint) => {
  let findings: Map<string, string[]>;

  beforeAll(() => {
    const all = [...MISTAKES.flatMap(([, , programs]) => programs), ...CORRECT, ...UNRELATED];
    const results = lint(all.map((code) => ({ name: code, language: 'js', code })));
    findings = new Map(all.map((code, index) => [code, results[index]!]));
  });

  it.each(MISTAKES)('reports with the rule %s, and names the cure "%s"', (rule, cure, programs) => {
    for (const code of programs) {
      expect.soft(rulesOf(findings.get(code)!), code).toEqual([rule]);
      expect.soft(findings.get(code)!.join(), code).toContain(cure);
    }
  });

  it('accepts correct programs', () => {
    for (const code of CORRECT) expect.soft(findings.get(code), code).toEqual([]);
  });

  it('ignores code without a durable entity', () => {
    for (const code of UNRELATED) expect.soft(findings.get(code), code).toEqual([]);
  });
});

it("the rules see through type assertions, and recognize helpers by Beamish's types", () => {
  const helper = 'export const help = ({ step }: TaskContext<State>) => Date.now();';
  const programs = [
    `import type { TaskContext } from 'beamish'; ${helper}`,
    `interface TaskContext<T> {} ${helper}`,
    "import type { StateSelf } from 'beamish'; export const add = (me: StateSelf<S>) => me.task('a', () => Date.now());",
    inBody("await step<void>('a', (() => { (self.state as State).items!.push(1); }) satisfies Work);"),
    `function now(): number; function now() { return Date.now(); } ${inBody('now();')}`,
  ];
  const findings = oxlint(programs.map((code) => ({ name: code, language: 'ts', code })));
  expect(findings.map(rulesOf)).toEqual([['replay'], [], ['replay'], ['replay'], ['replay']]);
});

it('a configuration can list the plugin beside the recommended rules', () => {
  const own = { plugins: { beamish: plugin }, rules: { 'beamish/replay': 'warn' as const } };
  const findings = new Linter().verify(inBody('Date.now();'), [plugin.configs.recommended, own]);
  expect(findings).toMatchObject([{ ruleId: 'beamish/replay', severity: 1, line: 3 }]);
});
