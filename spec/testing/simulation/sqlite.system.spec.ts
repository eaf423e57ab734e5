import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { sqlite } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { naming } from '../../support/messages.ts';
import { project, run } from './loader/project.ts';
import { enterProject } from './real-folder.ts';
import { filesAfter, realNotes, sqliteCases } from './sqlite-cases.ts';

const driver = {
  header: () => "const { DatabaseSync: Database, backup } = require('node:sqlite');",
  type: () => process.getBuiltinModule('node:sqlite').DatabaseSync,
};

describe('node:sqlite in a simulation', () => {
  describe('after the test has imported it', () => {
    const uses = [
      "new DatabaseSync('notes.db').exec('create table t (a)')",
      "await backup(new DatabaseSync(':memory:'), 'notes.db')",
    ];

    it.each(uses)('a service from a file has its own folder for %s', async (code) => {
      await import('node:sqlite');
      realNotes(driver);
      const path = project({
        'main.mjs': `import { DatabaseSync, backup } from 'node:sqlite'; import fs from 'node:fs';
          ${code}; console.log(fs.readdirSync('.').join());`,
      });
      expect(await run(path('main.mjs'))).toEqual(['notes.db']);
    });

    it("a service that is a function has its own folder, and the test's import is restored", async () => {
      const imported = await import('node:sqlite');
      await sleep(5);
      const original = imported.backup;
      realNotes(driver);
      await using cluster = new SimCluster({ seed: 1 });
      const files = await cluster.as('app', async () => {
        await imported.backup(new imported.DatabaseSync('a.db'), 'notes.db');
        return [existsSync('a.db'), existsSync('notes.db')];
      });
      expect(files).toEqual([true, true]);
      await sleep(5);
      expect(imported.backup).toBe(original);
    });
  });

  sqliteCases(driver);

  it.each([
    ["new (await import('node:sqlite')).DatabaseSync('notes.db').exec(FILL)", 'notes.db'],
    ["new Database(Buffer.from('notes.db')).exec(FILL)", 'notes.db'],
    ["new Database(require('url').pathToFileURL('notes.db')).exec(FILL)", 'notes.db'],
    ["new Database('notes.db', { open: false }).open()", 'notes.db'],
    ["new Database('file:no%74es.db?cache=shared').exec(FILL)", 'notes.db'],
    ["new Database(Buffer.from('file:notes.db')).exec(FILL)", 'notes.db'],
    ['db.exec("attach \'file:notes.db?mode=rwc\' as n")', 'notes.db'],
    ["db.exec(FILL); await backup(db, 'file:notes.db')", 'notes.db'],
    ["db.createTagStore().run(['attach ', ' as n'], 'notes.db')", 'notes.db'],
    ["require('fs').mkdirSync('a?%41'); process.chdir('a?%41'); new Database('file:b')", 'b'],
    ["new Database(Buffer.from(':memory:')).exec(FILL)", ''],
    ["for (const uri of [':memory:', 'a?mode=memory', 'a?vfs=memdb', '?a']) new Database('file:' + uri)", ''],
  ])('the files of %s are in the folder of the program', async (code, files) => {
    expect(await filesAfter(driver, code)).toBe(files);
  });

  it('a `backup` that the test has kept uses the folder of the program', async () => {
    await sleep(5);
    const { backup } = process.getBuiltinModule('node:sqlite');
    realNotes(driver);
    await using cluster = new SimCluster({ seed: 1 });
    const isMade = await cluster.as('app', async () => {
      await backup(new (driver.type())(':memory:'), 'notes.db');
      return existsSync('notes.db');
    });
    expect(isMade).toBe(true);
  });

  it('a class that the test has kept cannot change a real file', async () => {
    await new Promise((resolve) => setTimeout(resolve, 5));
    const Kept = driver.type();
    realNotes(driver);
    await using cluster = new SimCluster({ seed: 1 });
    await expect(cluster.as('app', () => new Kept('notes.db').exec('delete from t'))).rejects.toThrow(
      naming('class', 'has kept'),
    );
  });

  it('sqlite() uses the folder of a program, also if the test has made the storage', async () => {
    await new Promise((resolve) => setTimeout(resolve, 5));
    enterProject({});
    const storage = sqlite('notes.db');
    await using cluster = new SimCluster({ seed: 1 });
    const isMade = await cluster.as('app', async () => {
      await storage.open('a/b');
      await storage.close();
      return existsSync('notes.db');
    });
    expect([isMade, existsSync('notes.db')]).toEqual([true, false]);
  });
});
