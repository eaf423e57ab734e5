/** Reads, transpiles and compiles each file once for all starts, and again when it has changed. */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parse as findExports, initSync } from 'cjs-module-lexer';
import { isInPackage } from '../functions/callers.ts';
import { outside } from '../functions/index.ts';
import { compile } from './native.ts';
import { isModuleFolder, remember, statFile, tsconfigOf } from './project.ts';
import { findFile } from './resolve.ts';
import {
  applyEdits,
  type Converted,
  FUNCTION,
  IMPORT,
  META,
  mayUseImport,
  type Parsed,
  parseCode,
  parseModule,
  toFunction,
} from './syntax.ts';
import { transpile } from './transpilers.ts';

type Compiled = ReturnType<typeof compile>;
export type Runnable = Converted & { readonly run: Compiled };

/** Requires a file that is no ES module, and returns the values for its `names`. */
const VALUES = '$mportValues';
/** The functions that each file gets. `helpersOf` makes them, in this order. */
export const HELPERS = [IMPORT, META, FUNCTION, VALUES];
const OF_SCRIPTS = ['exports', 'require', 'module', '__filename', '__dirname'];
const OF_CONVERTED = ['$mportScope', '$mportDefine'];

const TRANSPILED = /\.(?:[cm]?ts|[jt]sx)$/;

export function compileScript(code: string, file: string): Compiled {
  const parsed = mayUseImport(code) ? parseCode(code, 'commonjs') : undefined;
  return compile(applyEdits(code, parsed?.edits ?? []), [...HELPERS, ...OF_SCRIPTS], file);
}

/** The files whose format is open. They may import each other in a circle. */
const deciding = new Set<string>();

export class Source {
  readonly file: string;
  /** JavaScript or JSON. */
  readonly code: string;
  readonly map: SourceMap | undefined;
  /** `converted` is TypeScript with `import` or `export` in a CommonJS package. It runs as CommonJS. */
  readonly format: 'module' | 'script' | 'converted' | 'data';
  #script: Compiled | undefined;
  #converted: Runnable | undefined;
  #module: string | undefined;
  #names: readonly string[] | undefined;

  constructor(file: string) {
    this.file = file;
    const text = file.endsWith('.node') ? '' : readFileSync(file, 'utf8');
    this.code = text.replace(/^\uFEFF/, '').replace(/^#!/, '//');
    if (TRANSPILED.test(file)) {
      const { code, map } = transpile(this.code, file, tsconfigOf(file).options, canCompile);
      this.code = code;
      this.map = new SourceMap(map);
    }
    this.format = this.#findFormat();
  }

  #findFormat(): Source['format'] {
    const { file, code } = this;
    const ending = extname(file);
    if (ending === '.json' || ending === '.node') return 'data';
    if (ending === '.cjs') return 'script';
    if (/^\.m[jt]s$/.test(ending) || (ending !== '.cts' && isModuleFolder(dirname(file)))) return 'module';
    if (this.map !== undefined) {
      const parsed = parseCode(code, 'module');
      if (parsed?.hasModuleSyntax !== true) return 'script';
      return this.#waits(parsed) ? 'module' : 'converted';
    }
    try {
      this.#script = compileScript(code, file);
      return 'script';
    } catch (error) {
      if (parseCode(code, 'module') === undefined) throw error;
      return 'module';
    }
  }

  /** CommonJS can have no top-level `await`, also not in the files that it imports. */
  #waits({ hasTopLevelAwait, tree }: Parsed): boolean {
    if (hasTopLevelAwait) return true;
    deciding.add(this.file);
    try {
      return tree.body.some((node) => {
        const file = 'source' in node && node.source && findFile(String(node.source.value), this.file);
        if (!file || isInPackage(file) || !/\.tsx?$/.test(file) || deciding.has(file)) return false;
        return !isModuleFolder(dirname(file)) && sourceOf(file).format === 'module';
      });
    } finally {
      deciding.delete(this.file);
    }
  }

  get script(): Compiled {
    this.#script ??= compileScript(this.code, this.file);
    return this.#script;
  }

  /** The file as an ES module. For CommonJS, that is a module which requires it and exports its values. */
  #asModule(): string {
    if (this.format === 'module') return this.code;
    const exports = this.names.map((name, at) => `e${at} as ${JSON.stringify(name)}`);
    return `var [${exports.map((_, at) => `e${at}`)}] = ${VALUES}(); export { ${exports} };`;
  }

  /** For Node.js's loader. */
  get module(): string {
    if (this.#module === undefined) {
      const code = this.#asModule();
      this.#module = applyEdits(code, (mayUseImport(code) && parseCode(code, 'module')?.edits) || []);
    }
    return this.#module;
  }

  get converted(): Runnable {
    this.#converted ??= convert(this.code, this.file);
    return this.#converted;
  }

  /** What `import` finds in a file that is no ES module. As in Node.js, only its text decides. */
  get names(): readonly string[] {
    this.#names ??= outside(() => [...new Set(['default', ...this.#findNames(new Set())])]);
    return this.#names;
  }

  #findNames(seen: Set<string>): readonly string[] {
    if (seen.has(this.file) || this.format === 'data') return [];
    seen.add(this.file);
    let own: readonly string[];
    let others: readonly string[];
    if (this.format === 'script') ({ exports: own, reexports: others } = lex(this.code));
    else {
      const { exports, reexports, stars, requests } =
        this.format === 'module' ? toFunction(parseModule(this.code, this.file)) : this.converted;
      own = [...exports, ...reexports.map(({ as }) => as)];
      others = stars.map((at) => requests[at]!);
    }
    const files = others.flatMap((specifier) => findFile(specifier, this.file) ?? []);
    return [...own, ...files.flatMap((file) => sourceOf(file).#findNames(seen))];
  }
}

function lex(code: string): ReturnType<typeof findExports> {
  initSync();
  try {
    return findExports(code);
  } catch {
    return { exports: [], reexports: [] };
  }
}

function canCompile(code: string): boolean {
  const parsed = parseCode(code, 'module');
  try {
    if (parsed?.hasModuleSyntax) compile(toFunction(parsed).code, [], '');
    else compile(code, [], '');
    return true;
  } catch {
    return false;
  }
}

function convert(code: string, file: string): Runnable {
  const converted = toFunction(parseModule(code, file));
  return {
    ...converted,
    run: compile(converted.code, [...HELPERS, ...OF_CONVERTED, ...OF_SCRIPTS], file, -1),
  };
}

interface Entry {
  stamp?: string;
  source?: Source;
}

const sources = new Map<string, Entry>();

export function sourceOf(file: string): Source {
  return outside(() => {
    const stats = statFile(file);
    const around = isInPackage(file)
      ? ''
      : `${isModuleFolder(dirname(file))} ${TRANSPILED.test(file) && JSON.stringify(tsconfigOf(file).options)}`;
    const stamp = `${stats?.mtimeMs} ${stats?.ctimeMs} ${stats?.size} ${around}`;
    const entry = remember<Entry>(sources, file, () => ({}));
    if (entry.stamp !== stamp) Object.assign(entry, { source: new Source(file), stamp });
    return entry.source!;
  });
}

/** Replaces the places of transpiled code in a stack trace by those of the original files. */
export function toOriginalPlaces(text: string): string {
  return text
    .replaceAll(/\n\s+at (?:Async)?Generator\.next \(<anonymous>\)/g, '')
    .replaceAll(
      /(?<=^|[\s(])((?:file:\/\/|\/|[A-Za-z]:\\)[^()\n]*?):(\d+):(\d+)/g,
      (place, name: string, line, column) => {
        const file = name.startsWith('file:') ? pathOf(name) : name;
        const source = sources.get(file)?.source;
        if (source === undefined) return place;
        const entry = source.map?.findEntry(Number(line) - 1, Number(column) - 1);
        return entry !== undefined && 'originalLine' in entry
          ? `${file}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
          : `${file}:${line}:${column}`;
      },
    );
}

function pathOf(url: string): string {
  try {
    return fileURLToPath(url);
  } catch {
    return url;
  }
}
