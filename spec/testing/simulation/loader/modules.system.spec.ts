import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SimCluster } from '../../../../src/testing/index.ts';
import { FORMS } from './forms.ts';
import { outputOf, project, run } from './project.ts';

describe('as in Node.js', () => {
  it.each(Object.entries(FORMS))('%s', async (_, files) => {
    const main = project(files)(Object.keys(files)[0]!);
    const { stdout } = await promisify(execFile)(process.execPath, [main], { env: {} });
    const lines = stdout.trimEnd().split('\n');
    expect(await run(main, {}, 2)).toEqual([...lines, ...lines]);
  });
});

describe('the modules of a program', () => {
  it('see its environment and its clock, also if the test has loaded them before', async () => {
    const file = project({
      'main.mjs': "import { now, name } from 'p'; console.log(new Date(now()).getUTCFullYear(), name);",
      'node_modules/p/index.js':
        "exports.now = Date.now; exports.name = process.env.NAME; process.env.LOADER_SPEC = '1';",
    });
    const ofTest = createRequire(file('main.mjs'))('p');
    delete process.env.LOADER_SPEC;
    expect(await run(file('main.mjs'), { env: { NAME: 'ada' } })).toEqual(['2024 ada']);
    expect(process.env.LOADER_SPEC).toBeUndefined();
    expect(createRequire(file('main.mjs'))('p')).toBe(ofTest);
  });

  it('know which of them is the main one', async () => {
    const file = project({
      'main.mjs': "import './a.mjs'; console.log(import.meta.main);",
      'a.mjs': 'console.log(import.meta.main);',
    });
    expect(await run(file('main.mjs'))).toEqual(['false', 'true']);
  });

  it('are read again when they have changed', async () => {
    const file = project({ 'main.mjs': "import './a.cjs';", 'a.cjs': 'console.log(1);' });
    expect(await run(file('main.mjs'))).toEqual(['1']);
    writeFileSync(file('a.cjs'), 'console.log(22);');
    expect(await run(file('main.mjs'))).toEqual(['22']);
  });

  it('load in no virtual time, and in the same order in the first run and in later ones', async () => {
    const file = project({
      'main.mjs': `const start = Date.now(); setTimeout(() => console.log('timer'), 1);
        for (const name of ['./a.mjs', './b.mjs']) import(name).then(() => console.log(name, Date.now() - start));`,
      'a.mjs': "import 'node:readline/promises'; import './c.cjs';",
      'b.mjs': '',
      'c.cjs': '',
    });
    for (let round = 0; round < 2; round++)
      expect(await run(file('main.mjs'))).toEqual(['./a.mjs 0', './b.mjs 0', 'timer']);
  });

  it.each(['mjs', 'cjs', 'mts', 'cts'])(
    'of the kind %s show their own lines in a stack trace',
    async (ending) => {
      const first = ending.endsWith('ts') ? "import 'node:os';\ninterface A {\n  a: 1;\n}" : '\n\n\n';
      const file = project({
        [`main.${ending}`]: `${first}\nsetTimeout(() => {\n  throw new Error('bad');\n}, 5);`,
      });
      await using cluster = new SimCluster({ seed: 1 });
      await cluster.program('app', file(`main.${ending}`));
      await cluster.advance(10);
      expect(cluster.timeline.toString()).toContain(`${file(`main.${ending}`)}:6:9`);
      expect(cluster.timeline.toString()).not.toMatch(/file:|start=/);
    },
  );
});

describe('the option shared', () => {
  const FILES = {
    'main.mjs': `import a from 'a'; import { next, seen } from '@s/b'; import c from 'c';
      console.log(a(), next(), c(), seen, a.load(import.meta.dirname + '/route.cjs')());`,
    'route.cjs': 'let count = 0; module.exports = () => ++count;',
    'node_modules/a/index.js':
      'let count = 0; module.exports = () => ++count; module.exports.load = (file) => require(file);',
    'node_modules/c/index.js': 'let count = 0; module.exports = () => ++count;',
    'node_modules/@s/b/package.json': '{ "type": "module", "main": "x.js" }',
    'node_modules/@s/b/x.js':
      'let count = 0; export const next = () => ++count, seen = process.env.LOADER_SPEC;',
  };
  const env = { LOADER_SPEC: 'mine' };

  it('loads the packages of its list once, outside of the program', async () => {
    const output = await run(project(FILES)('main.mjs'), { env, shared: ['a', '@s/b'] }, 2);
    expect(output).toEqual(['1 1 1 undefined 1', '2 2 1 undefined 1']);
  });

  it('shares all packages if it is true, but no file of the program', async () => {
    const output = await run(project(FILES)('main.mjs'), { env, shared: true }, 2);
    expect(output).toEqual(['1 1 1 undefined 1', '2 2 2 undefined 1']);
  });

  it('keeps the polyfill of a shared package for later starts', async () => {
    const file = project({
      'main.cjs': "require('fill'); console.log(Math.loaderSpec);",
      'node_modules/fill/index.js': 'Math.loaderSpec = 1;',
    });
    onTestFinished(() => void Reflect.deleteProperty(Math, 'loaderSpec'));
    expect(await run(file('main.cjs'), { shared: ['fill'] }, 2)).toEqual(['1', '1']);
  });

  it('shares a package with top-level await', async () => {
    const file = project({
      ...FILES,
      'node_modules/@s/b/x.js': `await 1; ${FILES['node_modules/@s/b/x.js']}`,
    });
    const output = await run(file('main.mjs'), { shared: ['@s/b'] }, 2);
    expect(output).toEqual(['1 1 1 undefined 1', '1 2 1 undefined 1']);
  });
});

describe('TypeScript', () => {
  it.each(['module', 'commonjs'])('finds files as tsc does in a package of the type %s', async (type) => {
    const file = project({
      'package.json': JSON.stringify({ type }),
      'base.json': '{ "compilerOptions": { "baseUrl": "src", "paths": { "@/*": ["lib/*"] } } /* comment */ }',
      'tsconfig.json': '{ "extends": "./base.json" }',
      'src/main.ts': `import { state } from '@/state'; import { Kind } from './kind.js'; import lib from './lib'; import * as same from 'lib/state';
        console.log(++state.starts, Kind[1], lib, same.state === state);
        import('./lib').then((later) => console.log(later.default));`,
      'src/kind.ts': 'export enum Kind { A, B }',
      'src/lib/index.ts': "export default 'index' as string;",
      'src/lib/state.ts': 'export const state = { starts: 0 };',
    });
    const lines = ['1 B index true', 'index'];
    expect(await run(file('src/main.ts'), {}, 2)).toEqual([...lines, ...lines]);
  });

  it('runs as CommonJS in a CommonJS package', async () => {
    const file = project({
      'package.json': '{}',
      'main.ts': `import make from 'compiled'; import old = require('./old'); import { word } from 'modern';
        console.log(typeof __dirname, typeof make, require.main === module, old, word);`,
      'old.ts': 'export = 5;',
      'node_modules/compiled/index.js': 'exports.__esModule = true; exports.default = () => {};',
      'node_modules/modern/package.json': '{ "exports": { "import": "./x.mjs" } }',
      'node_modules/modern/x.mjs': "export const word = 'ok';",
    });
    expect(await run(file('main.ts'))).toEqual(['string function true 5 ok']);
  });

  it('runs as ES modules without a package type if one of its files needs top-level await', async () => {
    const file = project({
      'main.ts': "import { db } from './middle'; console.log(db);",
      'middle.ts': "export * from './db';",
      'db.ts': "export const db = await Promise.resolve('open');",
    });
    expect(await run(file('main.ts'))).toEqual(['open']);
  });

  it('has legacy decorators with their metadata', async () => {
    const file = project({
      'tsconfig.json':
        '{ "compilerOptions": { "experimentalDecorators": true, "emitDecoratorMetadata": true } }',
      'metadata.ts':
        "(Reflect as any).metadata = (key, value) => () => void (key === 'design:paramtypes' && console.log(value.map((one) => one.name).join()));",
      'db.ts': 'export class Db {}',
      'main.ts': `import './metadata'; import { Db } from './db';
        const mark = (...args: any[]) => void console.log(args[1] ?? args[0].name, typeof args[2]);
        @mark export class Shop { constructor(@mark db: Db, port: number) {} @mark name: string; @mark sell(count: string) {} }
        delete (Reflect as any).metadata;`,
    });
    expect(await run(file('main.ts'))).toEqual([
      ...['name undefined', 'String', 'sell object'],
      ...['Db,Number', 'Shop number', 'Shop undefined'],
    ]);
  });

  it('has standard decorators, `using` and JSX', async () => {
    const file = project({
      'main.tsx': `const mark = (_: unknown, { kind, name }: any) => console.log(kind, name);
        @mark class Shop { @mark sell() {} }
        { using _ = { [Symbol.dispose]: () => console.log('disposed') }; console.log(<b>{Shop.name}</b>); }`,
      'node_modules/react/jsx-runtime.js': "exports.jsx = (tag, { children }) => tag + ' ' + children;",
    });
    expect(await run(file('main.tsx'))).toEqual(['method sell', 'class Shop', 'b Shop', 'disposed']);
  });

  it('with a syntax error ends the program with the place', async () => {
    const file = project({ 'main.ts': '\nconst = 1;' });
    await using cluster = new SimCluster({ seed: 1 });
    await expect(cluster.program('app', file('main.ts'))).rejects.toThrow(`${file('main.ts')}:2`);
    expect(outputOf(cluster)).toEqual([]);
  });
});
