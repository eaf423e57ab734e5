/** What holds for `node:sqlite` and for better-sqlite3. */
import { readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { actor } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { run } from './loader/project.ts';
import { enterProject, onNode } from './real-folder.ts';

export interface Driver {
  /** Code that declares `Database` and `backup(database, file)`, in one line. */
  header(): string;
  // biome-ignore lint/suspicious/noExplicitAny: the project has the types of neither driver
  type(): any;
}

const FILL = 'create table if not exists t (a); delete from t';

/** Makes a project with a real `notes.db`. At the end of the test, nothing in it may have changed. */
export function realNotes(driver: Driver, code = '') {
  const path = enterProject({ 'main.cjs': `${driver.header()}\n${code}` });
  const mine = new (driver.type())('notes.db');
  mine.exec("create table t (a); insert into t values ('mine')");
  const look = () => readdirSync(path('.')).map((name) => [name, readFileSync(path(name), 'hex')]);
  const before = look();
  onTestFinished(() => {
    mine.close();
    expect(look()).toEqual(before);
  });
  return { mine, main: path('main.cjs') };
}

/** Returns the files that the code leaves in the folder of its program. */
export async function filesAfter(driver: Driver, code: string) {
  const { main } = realNotes(
    driver,
    `const db = new Database(':memory:'), FILL = '${FILL}';
    (async () => { ${code}; console.log('files:' + require('fs').readdirSync('.')); })();`,
  );
  return (await run(main)).join().replace(/^files:/, '');
}

export function sqliteCases(driver: Driver): void {
  it.each([
    ["new Database('notes.db').exec(FILL)", 'notes.db'],
    ["new (class extends Database {})('./notes.db').exec(FILL)", 'notes.db'],
    ["new Database(':memory:2').exec(FILL)", ':memory:2'],
    ["new Database('').exec(FILL); db.exec(\"attach '' as a; attach ':memory:' as b; vacuum\")", ''],
    ['db.exec("attach \'notes.db\' as n; create table n.t (a); drop table n.t")', 'notes.db'],
    ["db.prepare('ATTACH DATABASE ? AS n').run('notes.db')", 'notes.db'],
    ["db.prepare('attach :file as n').run({ file: 'notes.db' })", 'notes.db'],
    ["db.exec(\"select ';'; /* ' */ attach-- as\\n(select 'notes' as a) || '.db' as n\")", 'notes.db'],
    ['db.exec(`\\ufeffattach"it\'s"as a; attach [b c] as b; attach plain as c`)', "b c,it's,plain"],
    ["db.exec(\"vacuum into'a.db'; VACUUM main INTO 'b' || '.db';\")", 'a.db,b.db'],
    ["db.prepare('vacuum into ?').run('notes.db')", 'notes.db'],
    ["db.exec(FILL); await backup(db, 'notes.db')", 'notes.db'],
    ["require('fs').mkdirSync('a'); process.chdir('a'); db.exec(\"attach 'notes.db' as n\")", 'notes.db'],
  ])('the files of %s are in the folder of the program', async (code, files) => {
    expect(await filesAfter(driver, code)).toBe(files);
  });

  it('SQL in a string stays as it is', async () => {
    const code = `console.log(new Database(':memory:').prepare("select '; attach ''a'' as b' as a").get().a)`;
    expect(await run(realNotes(driver, code).main)).toEqual(["; attach 'a' as b"]);
  });

  it('a restart finds the commits, and neither the transaction nor the locks of the crashed program', async () => {
    const code = `const db = new Database('notes.db');
      db.exec('create table if not exists t (a); insert into t values (1); begin; insert into t values (2)');
      console.log(db.prepare('select group_concat(a) as a from t').get().a);
      (globalThis.rows = db.prepare('select a from t').iterate()).next();`;
    expect(await run(realNotes(driver, code).main, {}, 2)).toEqual(['1,2', '1,1,2']);
  });

  const hiding = (fn: () => unknown) => () => {
    try {
      fn();
    } catch {}
  };
  const open = (file: string) => new (driver.type())(file);

  it.each([
    ['opens it', () => open('notes.db').exec(FILL)],
    ['attaches it', () => open(':memory:').prepare('attach ? as n').run('notes.db')],
    ['writes a copy', () => open(':memory:').exec("vacuum into 'notes.db'")],
  ])('a relative path ends the test if a node %s, also if it catches the error', async (_, use) => {
    realNotes(driver);
    await expect(onNode(hiding(use))).rejects.toThrow(
      /SQLite for the file notes\.db at .*sqlite-cases\.ts:\d+.* only a program has a folder/,
    );
  });

  it('a setup that runs before the test moves time again cannot open a real file', async () => {
    realNotes(driver);
    await using cluster = new SimCluster({ seed: 1 });
    const node = await cluster.start('a@a.sim');
    const Notes = actor('notes', () => {
      open('notes.db').exec(FILL);
      return {};
    });
    node.spawn(Notes, []);
    await undefined;
    await expect(cluster.advance(10)).rejects.toThrow('only a program has a folder');
  });

  it('a node can use memory and absolute paths', async () => {
    enterProject({});
    const [first, second] = [resolve('a.db'), resolve('b.db')];
    await onNode(() => {
      const database = open(first);
      database.exec(`attach ':memory:' as m; vacuum into '${second}'`);
      database.close();
    });
    expect(readdirSync('.')).toEqual(['a.db', 'b.db']);
  });

  it('simulated code can read a database that the test has opened in its folder, and cannot change it', async () => {
    const { mine } = realNotes(driver);
    await using cluster = new SimCluster({ seed: 1 });
    expect(await cluster.as('app', () => mine.prepare('select a from t').get().a)).toBe('mine');
    await expect(
      cluster.as(
        'app',
        hiding(() => mine.exec(FILL)),
      ),
    ).rejects.toThrow(/notes\.db at .* it was opened outside of the simulation/);
  });

  it('the test uses its real files between two waits, and shares a database in memory', async () => {
    enterProject({});
    const shared = open(':memory:');
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.as('app', () => void shared.exec('create table t (a); insert into t values (1)'));
    const mine = open('a.db');
    mine.exec("vacuum into 'b.db'");
    mine.close();
    expect(readdirSync('.')).toEqual(['a.db', 'b.db']);
    expect(shared.prepare('select a from t').get().a).toBe(1);
  });
}
