/**
 * With `declaration: true`, TypeScript writes out the type of whatever a project exports. It can spell out a
 * type alias, but an interface or a class needs a name that the project can import.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { ts } from '@ts-morph/common';
import { expect, it } from 'vitest';

const SRC = fileURLToPath(new URL('../../src/', import.meta.url)).replaceAll('\\', '/');
const ENTRIES = [
  '.',
  'testing',
  'durable/storage/backends/postgres',
  'bridges/web',
  'bridges/browser',
  'bridges/react',
]
  .map((folder) => `${SRC}${folder}/index.ts`)
  .concat(`${SRC}bridges/serve/elixir.ts`, `${SRC}bridges/serve/vite.ts`);

/** A program can pass these on, but the reference describes none of their members. */
const OPAQUE = ['Definition', 'Link', 'Logger', 'Machine', 'SimProcess', 'Telemetry'];

const isHidden = (node) =>
  (node.name !== undefined && ts.isPrivateIdentifier(node.name)) ||
  (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) !== 0 ||
  ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');

it('an entry point exports each interface and class that a program can get from the package', {
  tags: 'slow',
}, () => {
  const settings = { module: ts.ModuleKind.NodeNext, noLib: true, types: [] };
  const host = ts.createCompilerHost(settings);
  host.readFile = (file) => readFileSync(file, 'utf8');
  host.directoryExists = (folder) => !folder.includes('/node_modules');
  const program = ts.createProgram(ENTRIES, settings, host);
  const checker = program.getTypeChecker();
  const resolve = (symbol) =>
    symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  const exported = new Set(
    ENTRIES.flatMap((file) =>
      checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))).map(resolve),
    ),
  );
  const missing = new Map<string, string>();
  const seen = { given: new Set(), taken: new Set() };

  /** @param isGiven - whether the package gives such a value to the program. Each parameter reverses that */
  function visit(node, isGiven: boolean, path: string): void {
    if (ts.isBlock(node) || ts.isTypeParameterDeclaration(node) || isHidden(node)) return;
    const name = node.typeName ?? (ts.isExpressionWithTypeArguments(node) && node.expression);
    const found = name && checker.getSymbolAtLocation(name);
    if (found) {
      const symbol = resolve(found);
      const needsName = node.typeName && symbol.flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.Class);
      if (isGiven && needsName && !exported.has(symbol))
        missing.set(
          `${symbol.name} of ${symbol.declarations[0].getSourceFile().fileName.slice(SRC.length)}`,
          path,
        );
      enter(symbol, isGiven, path);
    }
    ts.forEachChild(node, (child) => {
      if (child !== node.extendsType) visit(child, isGiven !== ts.isParameter(child), path);
    });
  }

  function enter(symbol, isGiven: boolean, path: string): void {
    const entered = isGiven ? seen.given : seen.taken;
    if (entered.has(symbol) || OPAQUE.includes(symbol.name)) return;
    entered.add(symbol);
    for (const node of symbol.declarations ?? [])
      visit(node, isGiven, exported.has(symbol) ? symbol.name : `${path} > ${symbol.name}`);
  }

  for (const symbol of exported) if (symbol.flags & ts.SymbolFlags.Value) enter(symbol, true, '');
  expect(seen.given.size).toBeGreaterThan(100);
  expect(Object.fromEntries(missing)).toEqual({});
});
