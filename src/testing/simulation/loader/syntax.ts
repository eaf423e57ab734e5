/**
 * Rewrites JavaScript, with the help of the parser acorn. Each line stays where it was, so stack traces and
 * source maps still fit.
 */
import { type AnyNode, type Identifier, type Literal, type Program, parse } from 'acorn';

/** Functions that stand for `import()`, `import.meta` and `Function`. The columns stay the same. */
export const IMPORT = '$mport';
export const META = '$mportMet';
export const FUNCTION = '$mportFn';

interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

export interface Parsed {
  readonly code: string;
  readonly tree: Program;
  /** They put in the three functions above. */
  readonly edits: readonly Edit[];
  readonly hasTopLevelAwait: boolean;
  readonly hasModuleSyntax: boolean;
}

/** A name that a module takes from another one. */
interface Binding {
  readonly as: string;
  /** A position in `requests`. */
  readonly from: number;
  /** Undefined for the whole namespace. */
  readonly name: string | undefined;
}

/** An ES module as the body of a function. */
export interface Converted {
  /**
   * With `$mportScope`, which has the imports as properties, it returns a generator function. Its first step
   * gives `$mportDefine` a getter for each export. Its second step runs the module. It has one line more, at
   * the top.
   */
  readonly code: string;
  /** The specifiers of its static imports, in their order. */
  readonly requests: readonly string[];
  readonly imports: readonly Binding[];
  readonly exports: readonly string[];
  readonly reexports: readonly Binding[];
  /** The requests of `export *`. */
  readonly stars: readonly number[];
}

/** Saves the parser most files. It skips the lines of comments, in which JSDoc imports types. */
export function mayUseImport(code: string): boolean {
  for (const { index } of code.matchAll(/\bimport\s*[(./]/g)) {
    const line = code.slice(code.lastIndexOf('\n', index) + 1, index);
    if (!/^\s*(?:\* |\/\/|\/\*\*)/.test(line) || line.includes('*/') || line.includes('${')) return true;
  }
  return false;
}

/** Returns undefined for invalid code, so that V8 can report it in its own words. */
export function parseCode(code: string, sourceType: 'module' | 'commonjs'): Parsed | undefined {
  try {
    return analyse(code, sourceType);
  } catch {
    return undefined;
  }
}

export function parseModule(code: string, file: string): Parsed {
  try {
    return analyse(code, 'module');
  } catch (error) {
    throw new SyntaxError(`${(error as Error).message} in ${file}`);
  }
}

function analyse(code: string, sourceType: 'module' | 'commonjs'): Parsed {
  const tree = parse(code, { ecmaVersion: 'latest', sourceType });
  const edits: Edit[] = [];
  let hasTopLevelAwait = false;
  let hasModuleSyntax = tree.body.some(({ type }) => /^(?:Import|Export)/.test(type));
  // No recursion, because generated code can be nested deeply.
  const open: [AnyNode, boolean][] = [[tree, true]];
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    const [node, isTop] = next;
    const { type, start, end } = node;
    if (type === 'ImportExpression') edits.push({ start, end: start + IMPORT.length, text: IMPORT });
    else if (type === 'MetaProperty' && node.meta.name === 'import') {
      edits.push({ start, end, text: `${META}()` });
      hasModuleSyntax = true;
    } else if (type === 'CallExpression' || type === 'NewExpression') {
      // Packages hide `import()` from compilers in this way: `new Function('file', 'return import(file)')`.
      const { callee } = node;
      if (callee.type === 'Identifier' && callee.name === 'Function' && mayUseImport(code.slice(start, end)))
        edits.push({ start: callee.start, end: callee.end, text: FUNCTION });
    } else if (isTop && waits(node)) hasTopLevelAwait = true;
    const isStillTop = isTop && !type.includes('Function');
    for (const value of Object.values(node))
      for (const child of Array.isArray(value) ? value : [value])
        if (typeof child?.type === 'string') open.push([child, isStillTop]);
  }
  return { code, tree, edits, hasTopLevelAwait, hasModuleSyntax: hasModuleSyntax || hasTopLevelAwait };
}

const waits = (node: AnyNode): boolean =>
  node.type === 'AwaitExpression' ||
  (node.type === 'ForOfStatement' && node.await) ||
  (node.type === 'VariableDeclaration' && node.kind === 'await using');

export function applyEdits(code: string, edits: readonly Edit[]): string {
  let result = '';
  let at = 0;
  for (const { start, end, text } of edits.toSorted((a, b) => a.start - b.start || a.end - b.end)) {
    const blank = code.slice(start, end).replace(/[^\n]/g, ' ');
    const lineEnd = blank.indexOf('\n');
    result += code.slice(at, start) + text + blank.slice(lineEnd < 0 ? text.length : lineEnd);
    at = end;
  }
  return result + code.slice(at);
}

const nameOf = (node: Identifier | Literal): string =>
  node.type === 'Identifier' ? node.name : String(node.value);

function declaredBy(node: AnyNode | null | undefined): string[] {
  switch (node?.type) {
    case 'Identifier':
      return [node.name];
    case 'VariableDeclaration':
      return node.declarations.flatMap(({ id }) => declaredBy(id));
    case 'FunctionDeclaration':
    case 'ClassDeclaration':
      return declaredBy(node.id);
    case 'ObjectPattern':
      return node.properties.flatMap((one) => declaredBy(one.type === 'Property' ? one.value : one));
    case 'ArrayPattern':
      return node.elements.flatMap(declaredBy);
    case 'AssignmentPattern':
      return declaredBy(node.left);
    case 'RestElement':
      return declaredBy(node.argument);
    default:
      return [];
  }
}

/** `with` keeps the imports live without any change to the code that uses them. */
export function toFunction({ code, tree, edits: given, hasTopLevelAwait }: Parsed): Converted {
  const edits = [...given];
  const requests: string[] = [];
  const imports: Binding[] = [];
  const reexports: Binding[] = [];
  const stars: number[] = [];
  const locals = new Map<string, string>();
  let naming = '';
  const request = (source: Literal): number => requests.push(String(source.value)) - 1;
  const replace = (start: number, end: number, text = ';'): void => void edits.push({ start, end, text });
  for (const node of tree.body)
    if (node.type === 'ImportDeclaration') {
      const from = request(node.source);
      for (const one of node.specifiers) {
        const whole = one.type === 'ImportDefaultSpecifier' ? 'default' : undefined;
        const name = one.type === 'ImportSpecifier' ? nameOf(one.imported) : whole;
        imports.push({ as: one.local.name, from, name });
      }
      replace(node.start, node.end);
    } else if (node.type === 'ExportAllDeclaration') {
      const from = request(node.source);
      if (node.exported) reexports.push({ as: nameOf(node.exported), from, name: undefined });
      else stars.push(from);
      replace(node.start, node.end);
    } else if (node.type === 'ExportNamedDeclaration') {
      const from = node.source ? request(node.source) : undefined;
      for (const { exported, local } of node.specifiers)
        if (from === undefined) locals.set(nameOf(exported), nameOf(local));
        else reexports.push({ as: nameOf(exported), from, name: nameOf(local) });
      for (const name of declaredBy(node.declaration)) locals.set(name, name);
      replace(node.start, node.declaration?.start ?? node.end);
    } else if (node.type === 'ExportDefaultDeclaration') {
      const { declaration } = node;
      const [name] = declaration.type.endsWith('Declaration') ? declaredBy(declaration as AnyNode) : [];
      locals.set('default', name ?? '$mportDefault');
      if (name !== undefined) replace(node.start, declaration.start);
      else if (declaration.type === 'FunctionDeclaration') {
        // It stays a declaration, because modules in a circle can call it before this one has run.
        const at = code.indexOf('(', declaration.start);
        replace(node.start, declaration.start);
        replace(at, at, ' $mportDefault');
        naming = "Object.defineProperty($mportDefault,'name',{value:'default'});";
      } else {
        const end = code[node.end - 1] === ';' ? node.end - 1 : node.end;
        const keywordEnd = code.indexOf('default', node.start) + 'default'.length;
        replace(node.start, keywordEnd, ';const{default:$mportDefault}={default:');
        replace(end, end, '};');
      }
    }
  const getters = Array.from(locals, ([name, local]) => `[${JSON.stringify(name)},()=>${local}]`);
  const head = `${imports.length > 0 ? 'with($mportScope)' : ''}return ${hasTopLevelAwait ? 'async ' : ''}function*(){`;
  return {
    code: `${head}'use strict';${naming}$mportDefine([${getters}]);yield;\n${applyEdits(code, edits)}\n}`,
    requests,
    imports,
    exports: [...locals.keys()],
    reexports,
    stars,
  };
}
