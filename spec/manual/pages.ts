/**
 * Reads code from the pages of the manual, and runs it. A test names the code by a piece of it, so the text
 * around the code may change, and the code may move to another page. CONTRIBUTING.md, "Code blocks", has the
 * rules.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { compileFunction } from 'node:vm';
import { type Pattern, parse, type Statement } from 'acorn';
import * as beamish from '../../src/index.ts';
import { writtenPages } from '../support/documents.ts';
import { ROOT } from '../support/suites.ts';

export const HOUR = 3_600_000;
export const DAY = 24 * HOUR;

/** The names that each fragment has. A test must give its own `startNode`, which stays off the default ports. */
const KNOWN = { ...beamish, startNode: undefined, HOUR, DAY };

interface Code {
  readonly page: string;
  /** The number of the code's first line in its page. */
  readonly line: number;
  readonly code: string;
}

/** A text that the code contains, or a pattern for code that is itself a part of other code. */
type Piece = string | RegExp;

const lineBreaksIn = (text: string, end: number): number => text.slice(0, end).split('\n').length - 1;

const blocksOf = (page: string, text: string) =>
  Array.from(text.matchAll(/^```(\w+)\n(.*?)\n```$/gms), ({ 1: language, 2: code, index }) => ({
    page,
    line: lineBreaksIn(text, index) + 2,
    language,
    code: code!,
  }));

const BLOCKS = ['README.md', ...writtenPages(ROOT)].flatMap((page) =>
  blocksOf(page, readFileSync(join(ROOT, page), 'utf8')),
);

/** A blank line in a block separates fragments that stand in different places of a program. */
const fragmentsOf = ({ page, line, code: block }: Code): Code[] =>
  Array.from(block.replace(/^import .*;$/gm, '').matchAll(/.+(\n.+)*/g), ({ 0: code, index, input }) => ({
    page,
    line: line + lineBreaksIn(input, index),
    code,
  }));

export const blocksIn = (language: string): Code[] => BLOCKS.filter((block) => block.language === language);
const FRAGMENTS = blocksIn('js').flatMap(fragmentsOf);

/** Finds the one candidate that has the piece. Equal code on several pages counts once. */
function find(candidates: readonly Code[], piece: Piece): Code {
  const found = candidates.filter(({ code }) =>
    typeof piece === 'string' ? code.includes(piece) : piece.test(code),
  );
  if (found.length === 0)
    throw new Error(
      `No code in the manual has \`${piece}\`. If the code has changed, name it by another piece.`,
    );
  if (found.some(({ code }) => code !== found[0]!.code)) {
    const places = found.map(({ page, line }) => `${page}:${line}`).join(', ');
    throw new Error(`The manual has \`${piece}\` in ${places}. Choose a piece that only one of them has.`);
  }
  return found[0]!;
}

/** Returns the text of a whole block, for a shell, a database or another program. */
export const blockWith = (language: string, piece: Piece): string => find(blocksIn(language), piece).code;

/** Returns the arguments of each `npx beamish` command in a block. */
export const commandsIn = (block: string): string[][] =>
  Array.from(block.matchAll(/^npx beamish ([^#\n]+)/gm), ([, line]) => line!.trim().split(' '));

/** Returns undefined if the code cannot be the body of such a function. */
function statementsOf(code: string, kind: 'function' | 'async function'): Statement[] | undefined {
  try {
    const [declaration] = parse(`${kind} f() {${code}\n}`, {
      ecmaVersion: 'latest',
      sourceType: 'module',
    }).body;
    return declaration.body.body;
  } catch {
    return undefined;
  }
}

function namesIn(pattern: Pattern): string[] {
  if (pattern.type === 'ObjectPattern') return pattern.properties.flatMap(({ value }) => namesIn(value));
  if (pattern.type === 'ArrayPattern') return pattern.elements.flatMap(namesIn);
  return [pattern.name];
}

/** Returns the source of a function that runs the code, with the code's first line in its own first line. */
function functionOf(code: string): string {
  const kind = statementsOf(code, 'function') ? 'function' : 'async function';
  const statements = statementsOf(code, kind);
  // A member such as `methods: []` parses as a statement with a label. A syntax error surfaces here too.
  if (!statements || statements[0]?.type === 'LabeledStatement') return `() => ({${code}\n})`;
  if (statements.length === 1 && statements[0]!.type === 'ExpressionStatement')
    return `${kind} () { return (${code.replace(/;( *\/\/.*)?$/, '')}\n); }`;
  const declared = statements.flatMap(({ declarations = [] }) =>
    declarations.flatMap(({ id }) => namesIn(id)),
  );
  return `${kind} () {${code}\nreturn { ${declared} }; }`;
}

/**
 * Runs a `js` fragment, in which `names` and the exports of `beamish` are variables. The result is
 *
 * - for members of an object, such as methods or options: that object;
 * - for one expression, or statements that end with `return`: the value;
 * - for other statements: an object with the variables that they declare.
 *
 * If the fragment awaits, the result is a promise. Stack traces name the lines of the page.
 */
export const runFragment = (piece: Piece, names: object = {}) => run(find(FRAGMENTS, piece), names);

/** Like `runFragment()`, for a `js` block in a docstring of this source file. */
export function runDocstring(file: string, piece: Piece, names: object = {}) {
  const text = readFileSync(join(ROOT, file), 'utf8').replace(/^ *\* ?/gm, '');
  return run(find(blocksOf(file, text), piece), names);
}

function run({ page, line, code }: Code, names: object) {
  const scope = { ...KNOWN, ...names };
  const source = `'use strict'; return (${functionOf(code)})();`;
  const place = { filename: join(ROOT, page), lineOffset: line - 1 };
  return compileFunction(source, Object.keys(scope), place)(...Object.values(scope));
}

/** Makes a task's body of a fragment, which also gets `step`, `scope` and the rest of the task's context. */
export const bodyWith = (piece: Piece, names?: object) => async (context: object) => {
  await runFragment(piece, { ...context, ...names });
};

/** A call that runs `js` code of the manual, and the literal that names the code. */
const USE = /(?:(runFragment\(|bodyWith\()|[bB]lockWith\('js',)\s*('.*?'|".*?"|\/.*?\/(?=[,)]))/g;

/** Returns the fragments that none of these sources of specs names. */
export function fragmentsNotIn(specs: readonly string[]): Code[] {
  const named = specs
    .flatMap((spec) => [...spec.matchAll(USE)])
    .flatMap(([, isFragment, literal]) => {
      const piece = compileFunction(`return ${literal}`)();
      return isFragment ? [find(FRAGMENTS, piece)] : fragmentsOf(find(blocksIn('js'), piece));
    });
  return FRAGMENTS.filter(({ code }) => !named.some((one) => one.code === code));
}
