import fs from 'node:fs';
import { createRequire } from 'node:module';
import { basename, resolve } from 'node:path';
import { codeOf, inTime } from '../tools.mjs';

const require = createRequire(import.meta.url);
let calls = 0;

export const programs = inTime({
  'the state of a module is new': () => ++calls,
  'globalThis is new'() {
    globalThis.differentialStarts = (globalThis.differentialStarts ?? 0) + 1;
    return globalThis.differentialStarts;
  },
  'import.meta names the file': () => [
    basename(import.meta.url),
    basename(import.meta.filename),
    basename(import.meta.dirname),
  ],
  'a module is imported once': async () => (await import('../tools.mjs')).codeOf === codeOf,
  'require and import give the same built-in module': async () => [
    require('node:fs') === fs,
    (await import('node:fs')).readFileSync === fs.readFileSync,
  ],
  'a missing module has its code': () =>
    Promise.all([() => import(`./${'missing'}.mjs`), () => require('./missing.cjs')].map(codeOf)),
  async 'a module that the program has written is loaded'() {
    fs.writeFileSync('a.cjs', 'module.exports = [require("./b.json"), require.main === module];');
    fs.writeFileSync('b.json', '"tea"');
    fs.writeFileSync(
      'c.mjs',
      'export default await new Promise((resolve) => setTimeout(resolve, 1, "milk"));',
    );
    return [require(resolve('a.cjs')), (await import(resolve('c.mjs'))).default];
  },
});
