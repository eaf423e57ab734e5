import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, it } from 'vitest';
import { files, memory } from '../../../../src/index.ts';
import { needs } from '../../../support/needs.ts';
import { newSchema, storageAt, useServer } from '../../storage/backends/postgres/server.ts';
import { expectReplyRepair, largeKeyCases } from './large-key-cases.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-large-'));
afterAll(() => rmSync(top, { recursive: true }));

describe('a large key in memory()', { tags: 'slow' }, () => largeKeyCases(memory));

describe('a large key in files()', () => largeKeyCases(() => files(mkdtempSync(join(top, 'files-')))));

describe('a large key in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  largeKeyCases(() => storageAt(running.bouncer.url, { schema: newSchema() }));

  it('a damaged reply fails a copy, and a repair finds it', { tags: 'slow' }, () => {
    const schema = newSchema();
    const last = `SELECT receipt FROM ${schema}.receipts ORDER BY 1 DESC LIMIT 1`;
    return expectReplyRepair(storageAt(running.server.url, { schema }), () =>
      running.server.query(`UPDATE ${schema}.receipts SET bytes = '\\xc1c1' WHERE receipt = (${last})`),
    );
  });
});
