import { once } from 'node:events';
import fs from 'node:fs';
import fsp from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { codeOf } from '../tools.mjs';

export const programs = {
  'the folder is empty at first': () => fs.readdirSync('.'),
  async 'callbacks, promises and synchronous calls see the same file'() {
    await promisify(fs.writeFile)('a', 'one ');
    await fsp.appendFile('a', 'two ');
    fs.appendFileSync('a', 'three');
    return [await fsp.readFile('a', 'utf8'), fs.statSync('a').size, await promisify(fs.exists)('a')];
  },
  async 'a handle writes at positions, syncs and truncates'() {
    const file = await fsp.open('a', 'w+');
    await file.write('green tea');
    await file.write('G', 0);
    await file.sync();
    await file.truncate(5);
    const { bytesRead, buffer } = await file.read(Buffer.alloc(9), 0, 9, 0);
    await file.close();
    return [buffer.toString('utf8', 0, bytesRead), await codeOf(() => file.stat())];
  },
  async 'errors have their codes'() {
    fs.mkdirSync('d/e', { recursive: true });
    fs.writeFileSync('a', '');
    return Promise.all(
      [
        () => fsp.readFile('none'),
        () => fsp.mkdir('d'),
        () => fsp.rmdir('d'),
        () => fsp.readFile('d'),
        () => fsp.open('a', 'wx'),
        () => fs.readFile(undefined, () => {}),
      ].map(codeOf),
    );
  },
  'an error names the path as it was given': () =>
    fsp.readFile('none').catch(({ message, path }) => [message, path]),
  async 'folders are copied, renamed and removed'() {
    await fsp.mkdir('d/e', { recursive: true });
    await fsp.writeFile('d/e/a', 'tea');
    await fsp.cp('d', 'copy', { recursive: true });
    await fsp.rename('copy', 'moved');
    await fsp.rm('d', { recursive: true });
    return (await fsp.readdir('.', { recursive: true })).sort();
  },
  async 'opendir lists a folder'() {
    fs.writeFileSync('a', '');
    const names = [];
    for await (const entry of await fsp.opendir('.')) names.push([entry.name, entry.isFile()]);
    return names;
  },
  'a symbolic link keeps its target'() {
    fs.mkdirSync('d');
    fs.writeFileSync('d/a', 'tea');
    fs.symlinkSync('a', 'd/link');
    return [fs.readlinkSync('d/link'), fs.readFileSync('d/link', 'utf8')];
  },
  'a new file is young'() {
    fs.writeFileSync('a', '');
    return Math.abs(Date.now() - fs.statSync('a').mtimeMs) < 60_000;
  },
  async 'streams write and read a file'() {
    await once(fs.createWriteStream('a').end('tea'.repeat(50_000)), 'close');
    return (await text(fs.createReadStream('a', { start: 3 }))).length;
  },
};
