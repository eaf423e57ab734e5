/**
 * Records releases into `spec/golden/releases/`. It needs PostgreSQL and the history of Git.
 *
 *     node spec/durable/storage/releases/record.ts 0.3.0 0.3.0-named
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { freePort } from '../../../support/ports.ts';
import { PostgresServer } from '../../../support/postgres.ts';
import { EarlierRelease } from '../../../support/releases/earlier.ts';
import {
  type Backend,
  backendsOf,
  pack,
  RECORDED_MS,
  RELEASES,
  type Release,
  schemaOf,
} from './recordings.ts';
import type { Life } from './writer.ts';

/** Returns whether the life has reached its end. Otherwise the work of a crash loop has killed it. */
async function live(writer: string, life: Life): Promise<boolean> {
  const child = spawn(process.execPath, ['--no-warnings', writer, JSON.stringify(life)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const [output, [, signal]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  if (signal !== 'SIGKILL')
    throw new Error(`the writer of ${life.release.name} has failed in ${life.backend}()`);
  return output.includes('complete');
}

async function record(release: Release, backend: Backend, library: string, writer: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-recording-'));
  if (backend !== 'postgres') mkdirSync(join(folder, 'data'));
  const behindMs = Date.now() - RECORDED_MS;
  const life = { library, release, backend, folder, url: server.url, epmdPort: await freePort(), behindMs };
  if (release.format >= 6) {
    // A crash counts against all work that runs, so each crash loop has its own lives.
    for (const key of ['step', 'alarm'])
      for (
        let isFirst = true;
        !(await live(writer, { ...life, crashLoop: { entity: 'Poison', key, isFirst } }));
      )
        isFirst = false;
    for (const isFirst of [true, false, false])
      await live(writer, { ...life, crashLoop: { entity: 'Suspect', key: 'step', isFirst } });
  }
  await live(writer, life);
  if (backend === 'postgres') {
    const options = ['--no-owner', '--schema', schemaOf(release), server.url];
    const dump = execFileSync(join(server.bin, 'pg_dump'), options, { encoding: 'utf8', maxBuffer: 2 ** 28 });
    // Older versions of PostgreSQL do not know these lines.
    writeFileSync(
      join(folder, 'dump.sql'),
      dump.replace(/^(\\(un)?restrict|SET transaction_timeout) .*\n/gm, ''),
    );
  }
  pack(release, backend, folder);
  rmSync(folder, { recursive: true });
  console.log(`recorded ${release.name} in ${backend}()`);
}

function postgresEntriesOf({ format }: Release): string[] {
  if (format >= 8) return ['durable/storage/backends/postgres'];
  if (format >= 6) return ['storage/postgres'];
  return format >= 3 ? ['postgres'] : [];
}

const releases = RELEASES.filter(({ name }) => process.argv.includes(name));
if (releases.length === 0) throw new Error(`name some of ${RELEASES.map(({ name }) => name).join(', ')}`);

const server = await PostgresServer.create();
try {
  for (const release of releases) {
    const built = await EarlierRelease.build(release.commit, postgresEntriesOf(release));
    const writer = await built.bundle(join(import.meta.dirname, 'writer.ts'));
    const all = backendsOf(release).map((backend) => record(release, backend, built.file, writer));
    // After a failure, the other writers must still end.
    await Promise.allSettled(all);
    built.remove();
    await Promise.all(all);
  }
} finally {
  await server.close();
}
