/**
 * Has written the golden files of format 8 and schema 9. It needs PostgreSQL. Run it only with the source of
 * 0.4.0.
 *
 *     node spec/durable/storage/formats/record-format-8.ts
 */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { files, sqlite, states } from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import { PostgresServer } from '../../../support/postgres.ts';
import { copyKeepers } from '../storage-backends.ts';
import { bankOf, fillBank, fillSends, finishBank, finishSends, goldenSchema } from './golden-bank.ts';
import {
  type Contents,
  copiesAfter,
  copiesOn,
  databaseIn,
  folderIn,
  golden,
  loadDump,
  readGolden,
} from './golden-files.ts';

const SEE = 'spec/durable/storage/formats/golden-bank.ts describes the keys.';

// The files must not show the name or the paths of this machine.
Error.stackTraceLimit = 0;
os.hostname = () => 'recorder';
syncBuiltinESMExports();

const top = mkdtempSync(join(os.tmpdir(), 'beamish-recording-'));

function write(name: string, about: string, fields: object): void {
  writeFileSync(golden(name), `${JSON.stringify({ about, ...fields }, null, 1)}\n`);
  console.log(`recorded ${name}`);
}

function contentsOf(root: string): Contents {
  const entries = readdirSync(root, { recursive: true, withFileTypes: true }).map((entry) => {
    const path = join(entry.parentPath, entry.name);
    return [relative(root, path), entry.isFile() ? readFileSync(path, 'base64') : null] as const;
  });
  return Object.fromEntries(entries.sort(([one], [other]) => (one < other ? -1 : 1)));
}

async function recordDisks(): Promise<void> {
  const [folder, file, backups] = [folderIn(top), join(folderIn(top), 'states.db'), folderIn(top)];
  await fillBank(() => files(folder));
  write('files-8.json', `A folder of files() as in files-3.json. ${SEE}`, { files: contentsOf(folder) });
  await fillBank(() => sqlite(file));
  copyFileSync(file, golden('sqlite-format-8.db'));

  await states(files(folder)).backup(join(backups, 'files'));
  await states(sqlite(file)).backup(join(backups, 'states.db'));
  write('backups-8.json', 'Backups of files-8.json, and of sqlite-format-8.db in gzip and base64.', {
    files: contentsOf(join(backups, 'files')),
    sqlite: gzipSync(readFileSync(join(backups, 'states.db'))).toString('base64'),
  });
}

async function recordHost(): Promise<void> {
  const [nodes, folder] = [await Nodes.open(), folderIn(top)];
  await nodes.start({ entities: [bankOf().Account], storage: files(folder) });
  const [path, content] = Object.entries(contentsOf(folder)).find(([one]) =>
    /^\.keys-hosts\/1_\w+$/.test(one),
  )!;
  await nodes.close();
  write('hosts-8.json', 'The file with which a running node has listed itself in a folder of files().', {
    path,
    entry: JSON.parse(atob(content!)),
  });
}

async function recordCopies(): Promise<void> {
  const messages: object[] = [];
  const [keeper] = copyKeepers(['a', 'b'], (_, method, args) => {
    if (['open', 'put', 'append'].includes(method))
      messages.push({ method, args: new StateCodec().encode(args).toString('hex') });
  });
  const storage = copiesOn(keeper!);
  await fillBank(() => storage);
  write('copies-format-8.json', `The messages of copies() to a second node. ${SEE}`, { messages });
}

async function recordDump(server: PostgresServer): Promise<void> {
  await fillBank(() => goldenSchema(server));
  const options = ['--no-owner', '--schema', 'golden9', server.url];
  const { stdout } = await fillSends(server, 'golden9', () =>
    promisify(execFile)(join(server.bin, 'pg_dump'), options, { maxBuffer: 2 ** 28 }),
  );
  // Older versions of PostgreSQL do not know the lines with `restrict` and `transaction_timeout`.
  const dump = stdout
    .replace(/^(\\(un)?restrict |SET transaction_timeout |--( |$)).*\n/gm, '')
    .replace(/\n{3,}/g, '\n\n');
  const about = `-- Version 9 of the schema of postgres(), from pg_dump, without its comments.\n-- ${SEE}`;
  writeFileSync(golden('postgres-9.sql'), `${about}\n\n${dump.trim()}\n`);
  await server.query('DROP SCHEMA golden9 CASCADE');
}

const server = await PostgresServer.create();
try {
  await recordDisks();
  await recordHost();
  await recordCopies();
  await recordDump(server);
  loadDump(server, 'postgres-9.sql');
  write(
    'attempts-8.json',
    'The idempotency keys with which 0.4.0 goes on from each golden file of format 8.',
    {
      files: await finishBank(files(folderIn(top, readGolden('files-8.json').files))),
      sqlite: await finishBank(sqlite(databaseIn(top, 'sqlite-format-8.db'))),
      copies: await finishBank(copiesAfter('copies-format-8.json')),
      postgres: await finishSends(server),
    },
  );
} finally {
  await server.close();
  rmSync(top, { recursive: true });
}
