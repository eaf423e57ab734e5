/** The real addon, with libraries that use it. It downloads from npm, and compiles SQLite once, without optimization. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { needs } from '../../support/needs.ts';
import { run as exec, npmInstall } from '../../support/packed.ts';
import { run } from './loader/project.ts';
import { filesAfter, realNotes, sqliteCases } from './sqlite-cases.ts';

describe('better-sqlite3 in a simulation', needs('gcc'), () => {
  let folder: string;
  const driver = {
    header: () =>
      `require = require('module').createRequire(${JSON.stringify(`${folder}/`)}); const Database = require('better-sqlite3'), backup = (db, file) => db.backup(file);`,
    type: () => createRequire(`${folder}/`)('better-sqlite3'),
  };

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'beamish-better-sqlite3-'));
    writeFileSync(join(folder, 'package.json'), '{}');
    await npmInstall(folder, '--ignore-scripts', 'better-sqlite3@12', 'knex@3', 'drizzle-orm@0.45');
    const headers = `npm_config_nodedir=${dirname(dirname(process.execPath))}`;
    const build = ['CFLAGS=-O0', 'CXXFLAGS=-O0', headers, 'npm', 'run', 'build-release'];
    await exec('env', build, join(folder, 'node_modules/better-sqlite3'));
  });
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  sqliteCases(driver);

  it.each([
    ["Database('file:notes.db').exec(FILL)", 'file:notes.db'],
    ['db.exec(FILL); new Database(db.serialize()).exec(FILL)', ''],
    [
      "await require('knex')({ client: 'better-sqlite3', connection: { filename: 'notes.db' }, useNullAsDefault: true }).schema.createTable('t', (t) => t.text('a'))",
      'notes.db',
    ],
    ["require('drizzle-orm/better-sqlite3').drizzle('notes.db').run('create table t (a)')", 'notes.db'],
  ])('the files of %s are in the folder of the program', async (code, files) => {
    expect(await filesAfter(driver, code)).toBe(files);
  });

  it('each start gets its own SqliteError, and the name that it has given', async () => {
    const code = `const db = new Database('notes.db');
      try { db.exec('tea') } catch (error) { console.log(db.name, error instanceof Database.SqliteError) }`;
    const { main, mine } = realNotes(driver, code);
    expect(await run(main, {}, 2)).toEqual(['notes.db true', 'notes.db true']);
    expect(() => mine.exec('tea')).toThrow(driver.type().SqliteError);
  });

  it('a statement that the test has prepared cannot change its real file', async () => {
    const statement = realNotes(driver).mine.prepare('delete from t');
    await using cluster = new SimCluster({ seed: 1 });
    await expect(cluster.as('app', () => statement.run())).rejects.toThrow(
      'opened outside of the simulation',
    );
  });
});
