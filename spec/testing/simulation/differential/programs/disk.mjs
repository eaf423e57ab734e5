import { once } from 'node:events';
import fs from 'node:fs';
import fsp from 'node:fs/promises';
import { relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';

const text = (path) => fs.readFileSync(path, 'utf8');
const here = (value) => String(value).replaceAll(process.cwd(), 'CWD');

async function failure(call) {
  try {
    await call();
    return 'works';
  } catch ({ message, code, errno, syscall, path, dest }) {
    return [message, code, errno, syscall, path, dest].map(here).join(' | ');
  }
}

function tree() {
  fs.mkdirSync('d/e', { recursive: true });
  fs.writeFileSync('d/a', 'A');
  fs.writeFileSync('d/e/b', 'B');
}

export const programs = {
  async 'errors name the paths as they were given'() {
    tree();
    const calls = [
      ...[
        ['readFile', 'no'],
        ['readFile', 'd'],
        ['writeFile', 'no/a', ''],
        ['stat', './no'],
        ['lstat', ''],
      ],
      ...[
        ['rename', 'no', 'd/x'],
        ['rename', 'd/a', 'd/e'],
        ['link', 'd/a', 'd/e/b'],
        ['symlink', 'a', 'd/a'],
      ],
      ...[
        ['mkdir', 'd'],
        ['rmdir', 'd'],
        ['unlink', 'no'],
        ['rm', 'no'],
        ['readdir', 'd/a'],
        ['opendir', 'no'],
      ],
      ...[
        ['copyFile', 'no', 'x'],
        ['readlink', 'd/a'],
        ['access', Buffer.from('no')],
        ['open', 'd/a', 'wx'],
      ],
      ...[
        ['utimes', 'no', 1, 1],
        ['chmod', 'no', 0o600],
        ['truncate', 'no'],
        ['stat', pathToFileURL('no')],
      ],
    ];
    const seen = [];
    for (const [name, ...args] of calls)
      for (const call of [fs[`${name}Sync`], promisify(fs[name]), fsp[name]])
        seen.push(await failure(() => call(...args)));
    return [...seen, await failure(() => fs.watch('no')), await failure(() => fs.writeSync(9_999, 'a'))];
  },
  async 'links and real paths'() {
    tree();
    fs.symlinkSync('e', 'd/soft');
    await fsp.link('d/a', 'hard');
    fs.writeFileSync('d/soft/../c', 'C');
    const paths = [fs.realpathSync('d/soft'), fs.realpathSync.native('d/soft'), await fsp.realpath('d/soft')];
    const links = [fs.statSync('hard').nlink, fs.statSync('hard').ino === fs.statSync('d/a').ino];
    fs.unlinkSync('d/a');
    return [paths.map(here), fs.readlinkSync('d/soft'), text('d/c'), links, fs.statSync('hard').nlink];
  },
  async 'results of mkdir and mkdtemp'() {
    const made = [
      fs.mkdirSync('a/b', { recursive: true }),
      await fsp.mkdir('./a/b/c/d', { recursive: true }),
    ];
    const temporary = [fs.mkdtempSync('a/t-'), await fsp.mkdtemp('a/t-')];
    return [
      [...made, fs.mkdirSync('a', { recursive: true })].map(here),
      temporary.map((name) => /^a\/t-\w{6}$/.test(name) && fs.statSync(name).mode),
    ];
  },
  async 'times of files'() {
    tree();
    const { atimeMs, mtimeMs, ctimeMs, birthtimeMs } = fs.statSync('d/a');
    const times = [atimeMs, mtimeMs, ctimeMs, birthtimeMs, fs.statSync('d').mtimeMs];
    await fsp.utimes('d/a', 5, 7.5);
    fs.renameSync('d/a', 'b');
    const { atimeNs, mtimeNs } = await fsp.stat('b', { bigint: true });
    return [times.map((ms) => Math.abs(Date.now() - ms) < 60_000), `${atimeNs} ${mtimeNs}`];
  },
  async 'opendir, cp, glob and rm'() {
    tree();
    const seen = [];
    for await (const { name, parentPath } of await fsp.opendir('d', { recursive: true }))
      seen.push(`${parentPath}/${name}`);
    const dir = fs.opendirSync('d/e');
    const read = [dir.path, (await dir.read()).name, dir.readSync(), await dir.close()];
    const filtered = [];
    fs.cpSync('d', 'one', { recursive: true });
    await fsp.cp('d', 'two', { recursive: true });
    await fsp.cp('d', 'three', {
      recursive: true,
      filter: async (from) => filtered.push(from) && from !== 'd/e',
    });
    fs.cpSync('d/a', 'one/e/b');
    const found = fs.globSync?.('t*/**').sort();
    fs.rmSync('d', { recursive: true });
    await fsp.rm('two', { recursive: true });
    const left = fs.readdirSync('.', { recursive: true }).sort();
    return [
      seen.sort(),
      read,
      await failure(() => dir.readSync()),
      filtered.sort(),
      found,
      left,
      text('one/e/b'),
    ];
  },
  async 'positions of reads and writes'() {
    const file = await fsp.open('a', 'w+');
    await file.write('abcdef');
    await file.write(Buffer.from('XYZ'), 1, 2, 1);
    await file.writev([Buffer.from('g'), new Uint16Array([0x6968])]);
    await file.write('6a', null, 'hex');
    await file.truncate(12);
    const { buffer } = await file.read(Buffer.alloc(3), 0, 3, 2);
    await file.close();
    await promisify(fs.appendFile)('a', '!');
    return [String(buffer), await promisify(fs.readFile)('a', 'latin1'), await failure(() => file.stat())];
  },
  async 'streams of a file handle'() {
    fs.writeFileSync('a', 'x'.repeat(200_000));
    let length = 0;
    for await (const chunk of (await fsp.open('a')).createReadStream()) length += chunk.length;
    const file = await fsp.open('a');
    for await (const chunk of file.readableWebStream({ type: 'bytes' })) length += chunk.byteLength;
    await file.close();
    return length;
  },
  async 'chdir, loadEnvFile and openAsBlob'() {
    tree();
    fs.writeFileSync('d/.env', 'DISK_TEA=green\nAREA=other');
    process.chdir('d');
    process.loadEnvFile();
    const blob = await fs.openAsBlob('e/b', { type: 'text/plain' });
    return [
      process.env.DISK_TEA,
      process.env.AREA,
      blob.type,
      await blob.text(),
      relative('..', resolve('a')),
    ];
  },
  async 'watch and watchFile'() {
    tree();
    const watcher = fs.watch('d');
    fs.appendFileSync('d/a', 'A');
    const changed = await once(watcher, 'change');
    fs.mkdirSync('d/f');
    const made = await once(watcher, 'change');
    watcher.close();
    const timer = setInterval(() => fs.appendFileSync('d/e/b', 'B'), 10);
    const [now, before] = await new Promise((done) =>
      fs.watchFile('d/e/b', { interval: 5 }, (...both) => done(both)),
    );
    fs.unwatchFile('d/e/b');
    for await (const event of fsp.watch('d/e')) {
      clearInterval(timer);
      return [changed, made, now.mtimeMs >= before.mtimeMs, { ...event }];
    }
  },
};

export const alone = {
  async 'output by descriptor'() {
    fs.writeSync(1, 'writeSync\n');
    fs.writeFileSync(1, 'writeFileSync\n');
    await promisify(fs.write)(1, Buffer.from('write\n'));
    await promisify(fs.writev)(1, [Buffer.from('wri'), Buffer.from('tev\n')]);
    await once(fs.createWriteStream('', { fd: 1, autoClose: false }).end('stream\n'), 'finish');
    setImmediate(() => process.exit(0));
  },
};
