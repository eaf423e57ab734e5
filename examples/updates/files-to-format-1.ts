/**
 * Copies a folder of `files()` into a new folder in format 1, for a rollback to commit 02954b5f of Beamish.
 * The first folder stays as it is. Stop all nodes first.
 *
 *   npx tsx files-to-format-1.ts FROM TO
 */
import { createHash, randomBytes } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';

const [from, to] = process.argv.slice(2);
if (from === undefined || to === undefined) fail('expected two folders: files-to-format-1.ts FROM TO');
if (!existsSync(join(from, 'keys'))) fail(`${from} has no folder "keys". Name the folder of files()`);
if (existsSync(to)) fail(`${to} exists. Name a new folder`);
for (const path of entries(join(from, 'migrating')))
  fail(`a node was killed while it converted ${path}. Call this key with the newer release, then try again`);

// A node would take the keys that are not copied yet for new ones. So the folder gets its name at the end.
const unfinished = `${resolve(to)}.unfinished`;
rmSync(unfinished, { recursive: true, force: true });
mkdirSync(unfinished, { recursive: true });

for (const path of entries(join(from, 'keys'))) {
  // No key has a dot in its path. Such files are foreign, as `.DS_Store` and `42.bak` are.
  if (path.includes('.')) continue;
  const source = join(from, 'keys', path);
  const target = join(unfinished, 'keys', path);
  if (statSync(source).isDirectory()) cpSync(source, target, { recursive: true });
  else convert(source, target);
}

// Both formats have the same index of alarms. Format 1 cannot skip an entry that a killed node has left empty.
for (const path of entries(join(from, 'alarms'))) {
  const key = readFileSync(join(from, 'alarms', path), 'utf8');
  if (key.endsWith('"')) write(join(unfinished, 'alarms', path), key);
}

renameSync(unfinished, to);

/** A file begins with `beamish-files 2 HASH SHARD ALARM`, and with its key if that is too long for a name. */
function convert(file: string, folder: string): void {
  const bytes = readFileSync(file);
  const end = bytes.indexOf('\n');
  const [begin, format, hash, shard, alarm, ...key] = bytes.toString('utf8', 0, end).split(' ');
  if (begin !== 'beamish-files' || format !== '2') fail(`${file} is not in format 2. Restore or remove it`);
  if (hash === 'removed') return;
  const hashed = bytes.subarray(`${begin} ${format} ${hash} `.length);
  if (createHash('sha256').update(hashed).digest('hex').slice(0, 32) !== hash)
    fail(`${file} is damaged. Restore or remove it`);
  const id = randomBytes(12).toString('hex');
  const inner = join(folder, `${id}_${id}_${shard}_${alarm === '-' ? '' : alarm}`);
  write(join(inner, id), bytes.subarray(end + 1));
  if (key.length > 0) write(join(inner, 'key'), key.join(' '));
}

/** Returns the paths two levels below a folder, such as `room/42`. */
function entries(folder: string): string[] {
  const list = (at: string): string[] =>
    existsSync(at) && statSync(at).isDirectory() ? readdirSync(at) : [];
  return list(folder).flatMap((outer) => list(join(folder, outer)).map((inner) => join(outer, inner)));
}

function write(file: string, content: string | Uint8Array): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content);
}

function fail(message: string): never {
  console.error(message);
  process.exit(1);
}
