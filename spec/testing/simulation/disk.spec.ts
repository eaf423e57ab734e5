import { once } from 'node:events';
import fs from 'node:fs';
import fsp from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { outside } from '../../../src/testing/simulation/functions/index.ts';
import { runs } from '../../support/seeds.ts';

const SEEDS = 30;
const read = (path = 'a') => (fs.existsSync(path) ? fs.readFileSync(path, 'latin1') : 'missing');
const powerLoss = (cluster: SimCluster) => cluster.crash('app');

function sync(path: string) {
  const fd = fs.openSync(path, 'r');
  fs.fsyncSync(fd);
  fs.closeSync(fd);
}

/** Returns all that the next start can find, over the seeds. */
async function outcomes(
  write: () => unknown,
  { look = () => read(), fault = powerLoss as (cluster: SimCluster) => unknown, seeds = SEEDS } = {},
) {
  const found = new Set<string>();
  for (let seed = 1; seed <= seeds; seed++) {
    const cluster = new SimCluster({ seed, loseUnsynced: true, record: false });
    await cluster.as('app', write);
    await fault(cluster);
    found.add(await cluster.as('app', look));
    cluster.dispose();
  }
  return [...found].sort();
}

function realFolder() {
  const folder = fs.mkdtempSync(join(tmpdir(), 'beamish-disk-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  return folder;
}

const WRITERS: Record<string, (flush: boolean) => unknown> = {
  writeFileSync: (flush) => fs.writeFileSync('a', 'tea', { flush }),
  'writeFile with a Buffer as path': (flush) => promisify(fs.writeFile)(Buffer.from('a'), 'tea', { flush }),
  'promises.appendFile with a URL': (flush) => fsp.appendFile(pathToFileURL('a'), 'tea', { flush }),
  createWriteStream: (flush) => once(fs.createWriteStream('a', { flush }).end('tea'), 'close'),
  'a flag of open': (flush) => fs.writeSync(fs.openSync('a', flush ? 'as' : 'a'), 'tea'),
  async FileHandle(flush) {
    const file = await fsp.open('a', 'w');
    await file.writev([Buffer.from('t'), Buffer.from('ea')]);
    if (flush) await file.datasync();
    await file.close();
  },
  copyFile(flush) {
    fs.writeFileSync('b', 'tea', { flush: true });
    fs.copyFileSync('b', 'a');
    if (flush) sync('a');
  },
};

describe('a loss of power', () => {
  it.each(Object.keys(WRITERS))('loses a write of %s only if it was not synced', async (name) => {
    const unsynced = await outcomes(() => WRITERS[name]!(false), { seeds: 15 });
    expect(unsynced).toEqual(expect.arrayContaining(['missing', '']));
    expect(await outcomes(() => WRITERS[name]!(true), { seeds: 6 })).toEqual(['tea']);
  });

  it('keeps, loses, cuts or zeroes an append, and never touches the synced part', async () => {
    const found = await outcomes(() => {
      fs.writeFileSync('a', 'old', { flush: true });
      fs.appendFileSync('a', 'up');
    });
    expect(found).toEqual(['old', 'old\0\0', 'oldu', 'oldup']);
  });

  it('replaces a sector as a whole, at the offset to which a read has moved', async () => {
    const found = await outcomes(() => {
      fs.writeFileSync('a', 'one two', { flush: true });
      const fd = fs.openSync('a', 'r+');
      fs.readSync(fd, Buffer.alloc(4));
      fs.writeSync(fd, 'six');
    });
    expect(found).toEqual(['one six', 'one two']);
  });

  const replace = (flush: boolean) => {
    fs.writeFileSync('a', 'old', { flush: true });
    fs.writeFileSync('next', 'new', { flush });
    fs.renameSync('next', 'a');
  };

  it('leaves the old or the new content after the rename of a synced file', async () => {
    expect(await outcomes(() => replace(true))).toEqual(['new', 'old']);
  });

  it('can leave an empty file after the rename of a file that was not synced', async () => {
    expect(await outcomes(() => replace(false))).toContain('');
  });

  it('keeps a rename after a sync of the folder', async () => {
    expect(await outcomes(() => [replace(true), sync('.')], { seeds: 10 })).toEqual(['new']);
  });

  it('brings removed files back, in the order of their removal', async () => {
    const found = await outcomes(
      () => {
        fs.mkdirSync('d');
        fs.symlinkSync('a', 'd/b');
        fs.writeFileSync('d/a', 'tea', { flush: true });
        fs.unlinkSync('d/b');
        fs.rmSync('d', { recursive: true });
      },
      { look: () => `${fs.existsSync('d')} ${read('d/a')} ${read('d/b')}`, seeds: 40 },
    );
    expect(found).toEqual([
      'false missing missing',
      'true missing missing',
      'true tea missing',
      'true tea tea',
    ]);
  });

  it('can lose a write that was made while a sync was running', async () => {
    const found = await outcomes(async () => {
      const file = await fsp.open('a', 'a');
      await file.write('1');
      const synced = file.sync();
      fs.writeSync(file.fd, '2');
      await synced;
    });
    expect(found).toEqual(['1', '1\0', '12']);
  });

  const tea = () => fs.writeFileSync('a', 'tea');

  it.each<[string, (cluster: SimCluster) => unknown]>([
    ['after 30 s', (cluster) => cluster.advance(30_000).then(() => powerLoss(cluster))],
    ['with loseUnsynced: false', (cluster) => cluster.crash('app', { loseUnsynced: false })],
    ['if only the process ends', (cluster) => cluster.crash('app', { silently: false })],
    [
      'while another program runs there',
      (cluster) => cluster.as('b@app.sim', () => {}).then(() => powerLoss(cluster)),
    ],
  ])('loses nothing %s', async (_, fault) => {
    expect(await outcomes(tea, { fault, seeds: 6 })).toEqual(['tea']);
  });

  it('can lose the writes of a process that has ended before', async () => {
    const fault = async (cluster: SimCluster) => {
      cluster.crash('app', { silently: false });
      await cluster.restart('app');
      await cluster.restart('app');
    };
    expect(await outcomes(tea, { fault, seeds: 6 })).toContain('missing');
  });

  it('spares files that native code has written, and their folders', async () => {
    const write = () => {
      fs.mkdirSync('d');
      fs.writeFileSync('d/a', 'template');
      const path = join(process.cwd(), 'd/a');
      outside(() => fs.writeFileSync(path, 'database'));
    };
    expect(await outcomes(write, { look: () => read('d/a'), seeds: 10 })).toEqual(['database']);
  });

  it("spares files outside of the machine's folder, also behind a link", async () => {
    const file = join(realFolder(), 'a');
    const write = () => {
      fs.writeFileSync(file, 'real');
      fs.symlinkSync(file, 'soft');
      fs.appendFileSync('soft', ' tea');
      expect(() => fs.linkSync(file, 'hard')).toThrow('EXDEV');
    };
    expect(await outcomes(write, { look: () => read(file), seeds: 10 })).toEqual(['real tea']);
    expect(fs.statSync(file).mtimeMs).toBeGreaterThan(Date.now() - 3_600_000);
  });

  it('is the same for the same seed, and the timeline says what was lost', async () => {
    const run = async () => {
      const cluster = new SimCluster({ seed: 2 });
      await cluster.as('app', () =>
        Promise.all([1, 2, 3, 4].map(async () => fsp.writeFile(`${await fsp.mkdtemp('d')}/a`, 'tea'))),
      );
      cluster.crash('app', { loseUnsynced: true });
      cluster.dispose();
      return cluster.timeline.toString();
    };
    const timeline = await run();
    expect(timeline).toMatch(/disk +(creation of d\w{6}\/a lost|d\w{6}\/a: 1 of 1 unsynced writes lost)/);
    expect(await run()).toBe(timeline);
  });

  it('cannot be combined with silently: false', () => {
    expect(() => new SimCluster().crash('app', { silently: false, loseUnsynced: true })).toThrow(
      'only a loss of power loses writes',
    );
  });
});

describe('a program', () => {
  it('changes no file after its end, also not through a descriptor', async () => {
    await using cluster = new SimCluster();
    await cluster.program('app', () => {
      if (fs.existsSync('a')) return;
      const fd = fs.openSync('a', 'w');
      setTimeout(() => {
        try {
          process.exit(0);
        } finally {
          fs.writeSync(fd, 'late');
          fs.writeFileSync('b', Buffer.from('late'));
          fs.mkdirSync('c');
          void fsp.writeFile('d', 'late');
          fs.rmSync('a');
        }
      }, 10);
    });
    await cluster.advance(100);
    await cluster.restart('app');
    expect(await cluster.as('app', () => [fs.readdirSync('.'), read()])).toEqual([['a'], '']);
  });

  it.runIf(process.platform === 'linux')('leaves no descriptor open', async () => {
    const folders: string[] = [];
    const open = () =>
      fs.readdirSync('/proc/self/fd').filter((fd) => {
        const path = `/proc/self/fd/${fd}`;
        return fs.existsSync(path) && folders.some((folder) => fs.readlinkSync(path).startsWith(folder));
      });
    for (let run = 0; run < runs(1_000, 3); run++) {
      const cluster = new SimCluster({ record: false });
      await cluster.as('app', async () => {
        folders[0] = process.cwd().slice(0, -6);
        fs.openSync('a', 'w');
        await Promise.all([fsp.open('a'), fsp.opendir('.'), once(fs.createWriteStream('b'), 'open')]);
      });
      if (run === 0) expect(open()).not.toEqual([]);
      cluster.dispose();
    }
    expect(open()).toEqual([]);
  });

  it('reads a large file with a callback while time stands still', async () => {
    // Node.js copies native functions at the first call.
    await promisify(fs.readFile)(import.meta.filename);
    await using cluster = new SimCluster();
    const { length } = await cluster.as('app', async () => {
      await promisify(fs.writeFile)('a', Buffer.alloc(3_000_000));
      return promisify(fs.readFile)('a');
    });
    expect([length, cluster.nowMs]).toEqual([3_000_000, 0]);
  });

  it("gives files the time of the machine's clock", async () => {
    await using cluster = new SimCluster();
    await cluster.as('app', () => fs.writeFileSync('a', ''));
    cluster.clockSkew('app', 7_000);
    const [{ birthtimeMs, mtimeMs }, now] = await cluster.as('app', () => {
      fs.appendFileSync('a', 'tea');
      return [fs.statSync('a'), Date.now()] as const;
    });
    expect([birthtimeMs, mtimeMs]).toEqual([now - 7_000, now]);
  });

  it('writes /dev/stdout and descriptor 2 into the timeline, and cannot close them', async () => {
    await using cluster = new SimCluster();
    await cluster.as('app', async () => {
      await fsp.appendFile('/dev/stdout', 'one\n');
      await once(fs.createWriteStream('', { fd: 2 }).end('two\n'), 'close');
    });
    expect(cluster.timeline.toString()).toMatch(/output one\n.*output two/);
    expect(() => fs.fstatSync(2)).not.toThrow();
  });

  it('reaches its folder through functions that were copied before the simulation', async () => {
    const [{ writeFileSync }, { readFile }] = [fs, fsp];
    await using cluster = new SimCluster();
    const found = await cluster.as('app', () => {
      writeFileSync('copied', 'tea');
      return readFile(join(process.cwd(), 'copied'), 'utf8');
    });
    expect(found).toBe('tea');
  });

  it('keeps the commits of node:sqlite in its folder, and loses its open transaction', async () => {
    const open = () => new (process.getBuiltinModule('node:sqlite').DatabaseSync)('data/db');
    const write = () => {
      fs.mkdirSync('data');
      open().exec('create table t (a); insert into t values (1); begin; insert into t values (2)');
    };
    const look = () => JSON.stringify(open().prepare('update t set a = a returning a').all());
    expect(await outcomes(write, { look, seeds: 4 })).toEqual(['[{"a":1}]']);
    const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
    const copy = () => process.getBuiltinModule('node:sqlite').backup(new DatabaseSync(':memory:'), 'copy');
    expect(await outcomes(copy, { look: () => fs.readdirSync('.').join(), seeds: 1 })).toEqual(['copy']);
  });
});
