/** What each release has stored opens whole. `releases/recordings.ts` has the story. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { files } from '../../../src/index.ts';
import { needs } from '../../support/needs.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { expectWhole } from './releases/reader.ts';
import { pathIn, releasesWith, schemaOf } from './releases/recordings.ts';

describe.concurrent('files()', () => {
  for (const release of releasesWith('files'))
    it(`opens the folder of ${release.name} whole, and its open work ends once`, (context) =>
      expectWhole(release, 'files', context, (folder) => files(pathIn(folder, 'files'))));
});

describe.concurrent('postgres()', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.create();
  });
  afterAll(() => server.close());

  for (const release of releasesWith('postgres'))
    it(`opens the dump of ${release.name} whole, and its open work ends once`, (context) =>
      expectWhole(release, 'postgres', context, async (folder) => {
        const psql = ['-X', '-v', 'ON_ERROR_STOP=1', '-f', join(folder, 'dump.sql'), server.url];
        await promisify(execFile)(join(server.bin, 'psql'), psql);
        return postgres(server.url, { schema: schemaOf(release), timeout: 60_000, connectTimeout: 60_000 });
      }));
});
