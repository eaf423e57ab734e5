/**
 * Turns TypeScript and JSX into JavaScript, with a transpiler that the user has. Imports and exports stay as
 * they are. All of it is synchronous, because `require` is.
 */
import { createRequire, type SourceMapPayload } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { OptionsError } from '../../../core/errors.ts';
import { importNow, OWN_PATH } from './native.ts';
import { type CompilerOptions, remember } from './project.ts';

interface Transpiled {
  readonly code: string;
  readonly map: SourceMapPayload;
}

interface Transpiler {
  readonly name: string;
  /** Packages that depend on it. With pnpm, only they can find it. */
  readonly through: readonly string[];
  /** Returns undefined if this version cannot transpile. */
  run(path: string, code: string, file: string, options: CompilerOptions): Transpiled | undefined;
}

const load = (path: string): unknown => createRequire(path)(path);
const isClassicJsx = ({ jsx }: CompilerOptions): boolean => jsx === 'react';

const ESBUILD: Transpiler = {
  name: 'esbuild',
  through: ['tsx', 'vite'],
  run(path, code, file, options) {
    const esbuild = load(path) as { transformSync(code: string, options: object): Record<string, string> };
    const result = esbuild.transformSync(code, {
      loader: file.endsWith('x') ? file.slice(-3) : 'ts',
      sourcefile: file,
      sourcemap: 'external',
      sourcesContent: false,
      target: `node${process.versions.node}`,
      supported: { 'import-attributes': true },
      // A class with decorators would get another name.
      keepNames: /^\s*(?:export\s+(?:default\s+)?)?@/m.test(code),
      tsconfigRaw: { compilerOptions: { ...options, jsx: isClassicJsx(options) ? 'react' : 'react-jsx' } },
    });
    return { code: result.code!, map: JSON.parse(result.map!) };
  },
};

/** Oxc expects these from a package that Vite does not install. They follow TypeScript's rules. */
const DECORATOR_HELPERS = `'use strict'; const babelHelpers = {
  decorate(decorators, target, key, descriptor) {
    const isClass = arguments.length < 3;
    let result = isClass ? target : descriptor === null ? Object.getOwnPropertyDescriptor(target, key) : descriptor;
    for (const one of decorators.filter(Boolean).reverse())
      result = (isClass ? one(result) : one(target, key, result)) || result;
    if (!isClass && result) Object.defineProperty(target, key, result);
    return result;
  },
  decorateMetadata: (key, value) => Reflect.metadata?.(key, value),
  decorateParam: (index, decorator) => (target, key) => void decorator(target, key, index),
};`.replaceAll('\n', '');

interface Oxc {
  transformSync?(file: string, code: string, options: object): Transpiled & { errors: readonly Error[] };
}

const oxcs = new Map<string, Oxc>();

const OXC: Transpiler = {
  name: 'rolldown/utils',
  through: ['vite'],
  run(path, code, file, options) {
    const { target = 'esnext', useDefineForClassFields = !/^es(?:[356]|201\d|202[01])$/i.test(target) } =
      options;
    const result = remember(oxcs, path, () => importNow(pathToFileURL(path).href)).transformSync?.(
      file,
      code,
      {
        tsconfig: false,
        sourcemap: true,
        helpers: { mode: 'External' },
        assumptions: { setPublicClassFields: !useDefineForClassFields },
        typescript: {
          onlyRemoveTypeImports: options.verbatimModuleSyntax === true,
          removeClassFieldsWithoutInitializer: !useDefineForClassFields,
        },
        decorator: {
          legacy: options.experimentalDecorators,
          emitDecoratorMetadata: options.emitDecoratorMetadata,
        },
        jsx: isClassicJsx(options)
          ? { runtime: 'classic', pragma: options.jsxFactory, pragmaFrag: options.jsxFragmentFactory }
          : { runtime: 'automatic', importSource: options.jsxImportSource },
      },
    );
    if (result === undefined) return undefined;
    const { errors, map } = result;
    if (errors.length > 0) throw new SyntaxError(errors.map(({ message }) => message).join('\n'));
    if (!result.code.includes('babelHelpers.')) return { code: result.code, map };
    return { code: `${DECORATOR_HELPERS}\n${result.code}`, map: { ...map, mappings: `;${map.mappings}` } };
  },
};

interface TypeScript {
  readonly ModuleKind: { readonly Preserve?: number };
  /** TypeScript 7 does not have it. */
  transpileModule?(code: string, options: object): { outputText: string; sourceMapText: string };
}

const TYPESCRIPT: Transpiler = {
  name: 'typescript',
  through: [],
  run(path, code, file, options) {
    const typescript = load(path) as TypeScript;
    const result = typescript.transpileModule?.(code, {
      fileName: file.replace(/\.[cm]ts$/, '.ts'),
      compilerOptions: {
        ...options,
        target: /^es(?:[356]|201\d|202[01])$/i.test(options.target ?? '') ? 'es2021' : 'es2022',
        module: typescript.ModuleKind.Preserve ?? 'esnext',
        jsx: isClassicJsx(options) ? 'react' : 'react-jsx',
        importHelpers: false,
        inlineSourceMap: false,
        sourceMap: true,
      },
    });
    return result && { code: result.outputText, map: JSON.parse(result.sourceMapText) };
  },
};

function find({ name, through }: Transpiler, file: string): string | undefined {
  const resolve = (wanted: string, from: string | undefined): string | undefined => {
    try {
      return from && createRequire(from).resolve(wanted);
    } catch {
      return undefined;
    }
  };
  for (const from of [file, join(OWN_PATH, 'index.js')]) {
    const vitest = resolve('vitest/package.json', from);
    const parents = through.map((one) => `${one}/package.json`);
    for (const parent of [from, ...parents.map((one) => resolve(one, from) ?? resolve(one, vitest))]) {
      const path = resolve(name, parent);
      if (path !== undefined) return path;
    }
  }
  return undefined;
}

const paths = new Map<string, string | undefined>();

/** @param isValid - whether the result is current JavaScript. Oxc keeps standard decorators and `using` */
export function transpile(
  code: string,
  file: string,
  options: CompilerOptions,
  isValid: (code: string) => boolean,
): Transpiled {
  // esbuild writes no metadata for decorators.
  const needsMetadata = options.experimentalDecorators && options.emitDecoratorMetadata;
  let why = 'needs a transpiler';
  for (const transpiler of needsMetadata ? [OXC, TYPESCRIPT, ESBUILD] : [ESBUILD, OXC, TYPESCRIPT]) {
    const path = remember(paths, `${transpiler.name} ${dirname(file)}`, () => find(transpiler, file));
    const result = path === undefined ? undefined : transpiler.run(path, code, file, options);
    if (result === undefined) continue;
    if (transpiler !== OXC || isValid(result.code)) return result;
    why = 'has syntax that Vite does not transpile, such as standard decorators';
  }
  paths.clear();
  throw new OptionsError('program', `${file} ${why}. Install one: npm install --save-dev tsx`);
}
