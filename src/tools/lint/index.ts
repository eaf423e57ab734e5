/**
 * `beamish/lint`: a plugin for ESLint and oxlint. It needs no types, and looks at one file at a time.
 *
 * The rules share one analysis of the file. `source.ts` lists its nodes and variables. `values.ts` finds what
 * each expression may be, so that an alias or a helper's parameter counts like the original. `roots.ts` says
 * which values come from Beamish. `flow.ts` finds where each function runs: in a body, a step, a handler and
 * so on. Code that no entity reaches runs in none of these zones, and gets no finding.
 */
import { type Analysis, analyse, type Check } from './analysis.ts';
import { errors } from './rules/errors.ts';
import { once } from './rules/once.ts';
import { replay } from './rules/replay.ts';
import { unstored } from './rules/unstored.ts';
import { waits } from './rules/waits.ts';
import type { SourceCode } from './source.ts';

interface Rule {
  readonly meta: { type: 'problem'; docs: { description: string }; schema: [] };
  create(context: {
    readonly sourceCode: unknown;
    report(finding: object): void;
  }): Record<string, () => void>;
}

interface Plugin {
  readonly meta: { name: string };
  readonly rules: Record<'replay' | 'waits' | 'errors' | 'unstored' | 'once', Rule>;
  readonly configs: { recommended: Config };
}

interface Config {
  readonly name: string;
  readonly plugins: Record<string, Omit<Plugin, 'configs'>>;
  readonly rules: Record<string, 'error' | 'warn'>;
}

/** The key is the syntax tree, because oxlint uses one `sourceCode` object for all files. */
const analyses = new WeakMap<object, Analysis | undefined>();

function rule(description: string, checks: readonly Check[]): Rule {
  return {
    meta: { type: 'problem', docs: { description }, schema: [] },
    create: (context) => ({
      'Program:exit'() {
        const code = context.sourceCode as SourceCode;
        if (!analyses.has(code.ast)) analyses.set(code.ast, analyse(code));
        const analysis = analyses.get(code.ast);
        if (analysis === undefined) return;
        // A map keeps one finding per node, even if several callers lead there.
        for (const check of checks)
          for (const [node, message] of new Map(check(analysis))) context.report({ node, message });
      },
    }),
  };
}

/**
 * The plugin. In `eslint.config.js`, add `configs.recommended` to the list. The rules are described in
 * node_modules/beamish/docs/reference/lint.md.
 */
const plugin: Plugin = {
  meta: { name: 'beamish' },
  rules: {
    replay: rule('Disallow code that a replay or a retry would repeat, skip or change', replay),
    waits: rule('Disallow waits that do not wait, and work that is dropped or left running', waits),
    errors: rule('Disallow error handling that a cancellation or a stored error defeats', errors),
    unstored: rule('Disallow changes that are never stored', unstored),
    once: rule('Disallow calls to other keys that a crash can repeat', once),
  },
  configs: {
    recommended: {
      name: 'beamish/recommended',
      plugins: {},
      rules: {
        'beamish/replay': 'error',
        'beamish/waits': 'error',
        'beamish/errors': 'error',
        'beamish/unstored': 'warn',
        'beamish/once': 'warn',
      },
    },
  },
};
// ESLint refuses two different objects under one name, and a user may list the plugin too.
plugin.configs.recommended.plugins.beamish = plugin;

export default plugin;
/** `require('beamish/lint')` returns the named exports, so these make its result a plugin too. */
export const { meta, rules, configs }: Plugin = plugin;
