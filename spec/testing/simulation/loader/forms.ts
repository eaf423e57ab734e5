/** Programs that must print in each simulated start what they print in Node.js. The first file is the main one. */
const COUNT = 'let count = 0; export const next = () => ++count;';

export const FORMS: Record<string, Record<string, string>> = {
  'packages of both kinds start anew': {
    'main.mjs': "import a from 'a'; import { next } from 'b'; console.log(a(), next(), next());",
    'node_modules/a/index.js': 'let count = 0; module.exports = () => ++count;',
    'node_modules/b/package.json': '{ "type": "module", "exports": "./x.js" }',
    'node_modules/b/x.js': "export * from './y.js';",
    'node_modules/b/y.js': COUNT,
  },
  'a package loads a module of the program': {
    'main.cjs':
      "require('auto')(__dirname + '/route.mjs').then((all) => console.log(all.map((one) => one.next())));",
    'node_modules/auto/index.js':
      "const hidden = new Function('file', 'return import(file)'); module.exports = (file) => Promise.all([import(file), hidden(file)]);",
    'route.mjs': COUNT,
  },
  'require and import get the same ES module': {
    'main.cjs':
      "const a = require('./a.mjs'); console.log(a.next(), a.__esModule, a.default); import('./count.mjs').then((b) => console.log(b.next()));",
    'a.mjs': "export { next } from './count.mjs'; export default 7;",
    'count.mjs': COUNT,
  },
  'require refuses a module with top-level await': {
    'main.cjs': "try { require('./a.mjs'); } catch (error) { console.log(error.code); }",
    'a.mjs': 'await 1;',
  },
  'createRequire shares the cache of import': {
    'main.mjs': `import { createRequire } from 'node:module'; import a, { name } from './a.cjs';
      const require = createRequire(import.meta.url);
      console.log(require('./a.cjs') === a, name, ++require('./data.json').count, Object.keys(require.cache).length);`,
    'a.cjs': "module.exports = require('./b.cjs');",
    'b.cjs': "exports.name = 'b';",
    'data.json': '{ "count": 0 }',
  },
  'a deleted entry of require.cache is loaded again': {
    'main.cjs':
      "require('./a.cjs'); require('./a.cjs'); delete require.cache[require.resolve('./a.cjs')]; require('./a.cjs');",
    'a.cjs':
      "console.log('a', require.main === module, require.main.id, this === exports, module.parent === require.main);",
  },
  'optional modules, folders and circles work in CommonJS': {
    'main.js': `#!/usr/bin/env node
      // require('./old')
      try { require('./local'); } catch (error) { console.log(error.code); }
      exports.early = 1; console.log(require('./lib'), require.main === module); return;`,
    'lib/package.json': '{ "main": "x.js" }',
    'lib/x.js': "module.exports = require('../main').early;",
  },
  'a patch of the loader ends with its program': {
    'main.cjs': `const Module = require('node:module'); const { _resolveFilename } = Module; const { require: real } = Module.prototype;
      Module._resolveFilename = (name, ...rest) => (console.log('resolve', name), _resolveFilename(name.replace('@', './'), ...rest));
      Module.prototype.require = function (name) { console.log('require', name); return real.call(this, name); };
      require.extensions['.txt'] = (module, file) => module._compile('module.exports = 5', file);
      console.log(require('@a.txt'));`,
    'a.txt': '',
  },
  'conditions and imports of package.json apply': {
    'main.js': "import a from 'dual'; import b from '#b'; import c from './c.cjs'; console.log(a, b, c);",
    'package.json': '{ "type": "module", "imports": { "#b": "./b.js" } }',
    'b.js': "export default 'b';",
    'c.cjs': "module.exports = require('dual');",
    'node_modules/dual/package.json': '{ "exports": { "import": "./a.mjs", "require": "./a.cjs" } }',
    'node_modules/dual/a.mjs': "export default 'import';",
    'node_modules/dual/a.cjs': "module.exports = 'require';",
  },
  'import.meta describes the file': {
    'main.mjs': `import { pathToFileURL } from 'node:url'; import { meta } from './a.mjs?v=1';
      console.log(import.meta.url === pathToFileURL(process.argv[1]).href, meta.url, meta.dirname, meta.filename);
      console.log(import.meta.resolve('./none.js'), import.meta.resolve('fs'), 'import.meta import(x)');`,
    'a.mjs': 'export const meta = import.meta;',
  },
  'exports are live, and functions are hoisted in a circle': {
    'main.mjs': `import * as all from './a.mjs'; import { count, raise, 'odd name' as odd } from './a.mjs';
      export default function () { return 'hoisted'; }
      raise(); console.log(count, odd, Object.keys(all).join(), all.default.name, all.inner.x, typeof this);`,
    'a.mjs': `import early from './main.mjs'
      console.log(early(), early.name)
      export let count = 0, { x: [y = 2], ...rest } = { x: [] }
      export function raise() { count++ }
      export { y as 'odd name' }; export * as inner from './b.mjs'; export * from './b.mjs'
      export default class {}
      [1].forEach(() => console.log('next statement'))`,
    'b.mjs': 'export const x = 1; export default (1, 2)',
  },
  'top-level await delays only the importers': {
    'main.mjs': "import './slow.mjs'; import './quick.mjs'; console.log('main');",
    'slow.mjs':
      "console.log('slow'); await (new Promise((done) => setTimeout(done, 5))); console.log('awake');",
    'quick.mjs': "console.log('quick');",
  },
  'a failed import rejects each time with the same error': {
    'main.mjs': `const fail = (name) => import(name).catch((error) => error);
      console.log((await fail('./bad.mjs')) === (await fail('./bad.mjs')));
      for (const name of ['./none.mjs', 'none', './name.mjs', './syntax.mjs']) { const error = await fail(name); console.log(error.name, error.code); }`,
    'bad.mjs': "console.log('once'); throw new Error('bad');",
    'name.mjs': "import { nothing } from './empty.mjs';",
    'empty.mjs': "console.log('never');",
    'syntax.mjs': 'export const = 1;',
  },
  'JSON and data can be imported': {
    'main.mjs': `import data from './data.json' with { type: 'json' }; import one from 'data:text/javascript,export default 1';
      console.log(++data.count, one, (await import('./data.json', { with: { type: 'json' } })).default.count);`,
    'data.json': '{ "count": 0 }',
  },
  'a file without a package type can be an ES module': {
    'main.js': "import { next } from './count.js'; console.log(next(), typeof require);",
    'count.js': COUNT,
  },
};
