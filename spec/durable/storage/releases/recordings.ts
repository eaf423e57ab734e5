/**
 * The recordings in `spec/golden/releases/`: what each release has really stored, in each of its backends, when
 * it was killed amid its work.
 *
 * `app.ts` has the entities, which every release runs. `record.ts` builds a release from Git, and lets it run
 * `writer.ts`. `reader.ts` opens a recording with today's source, and needs no Git.
 *
 * A recording is a tar file, compressed with Brotli. It has `attempts.jsonl`, and the folder `data` or `dump.sql`.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';

export type Backend = 'files' | 'sqlite' | 'local' | 'postgres';

export interface Release {
  readonly name: string;
  readonly commit: string;
  /** The highest storage format that it writes. That also tells which features it has. */
  readonly format: number;
  /** Options of its nodes. */
  readonly options?: object;
  readonly hasNamedKeys?: boolean;
}

/** After a release, add its line, and run `record.ts` with its name. Never record an earlier one again. */
export const RELEASES: readonly Release[] = [
  { name: 'format-1', commit: '02954b5f', format: 1 },
  { name: 'format-2', commit: '12f086f1', format: 2 },
  { name: '0.1.0', commit: 'bcbbec1e', format: 3 },
  { name: '0.2.0', commit: '216e35e3', format: 6 },
  { name: '0.3.0', commit: 'c50cede7', format: 7 },
  {
    name: '0.3.0-named',
    commit: 'c50cede7',
    format: 7,
    options: { compatibleWith: '0.3' },
    hasNamedKeys: true,
  },
  { name: '0.4.0', commit: '79a5b63e', format: 8, hasNamedKeys: true },
];

const FIRST_FORMATS: Record<Backend, number> = { files: 1, sqlite: 1, postgres: 3, local: 6 };

export const backendsOf = ({ format }: Release): Backend[] =>
  (Object.keys(FIRST_FORMATS) as Backend[]).filter((backend) => FIRST_FORMATS[backend] <= format);

export const releasesWith = (backend: Backend): Release[] =>
  RELEASES.filter((release) => backendsOf(release).includes(backend));

/** Each writer's wall clock began at this time. The reader sets its own clock by it, so no date matters. */
export const RECORDED_MS = Date.UTC(2017, 0, 1);

/** Returns the argument for the function of a backend that keeps its data in the folder of a recording. */
export const pathIn = (folder: string, backend: Backend): string =>
  join(folder, backend === 'sqlite' ? 'data/states.db' : 'data');

export const schemaOf = ({ name }: Release): string => `release_${name.replace(/\W/g, '_')}`;

const fileOf = ({ name }: Release, backend: Backend): string =>
  join(import.meta.dirname, `../../../golden/releases/${name}-${backend}.tar.br`);

export function pack(release: Release, backend: Backend, folder: string): void {
  const tar = execFileSync('tar', ['c', '--numeric-owner', '-C', folder, '.'], { maxBuffer: 2 ** 28 });
  writeFileSync(fileOf(release, backend), brotliCompressSync(tar));
}

export function unpack(release: Release, backend: Backend, folder: string): void {
  const input = brotliDecompressSync(readFileSync(fileOf(release, backend)));
  execFileSync('tar', ['x', '-m', '--no-same-owner', '-C', folder], { input });
}
