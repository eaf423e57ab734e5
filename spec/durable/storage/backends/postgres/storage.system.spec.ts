/** The rules of all storage backends, directly and through PgBouncer. */
import { describe, it } from 'vitest';
import { storageCases } from '../../../../../src/testing/index.ts';
import { needs } from '../../../../support/needs.ts';
import { slowExcept } from '../../../../support/slow.ts';
import { appendingCases, entityCases } from '../../storage-appends.ts';
import { newSchema, storageAt, useServer } from './server.ts';

describe('postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  // These defaults must not matter.
  const settings = { default_transaction_isolation: 'serializable', bytea_output: 'escape' };
  const running = useServer({ settings });

  slowExcept(describe, 0).each(['server', 'bouncer'] as const)('at the %s', (to) => {
    const newPlace = (schema = newSchema()) => {
      return () => storageAt(running[to].url, { schema });
    };
    for (const { name, run } of storageCases(newPlace(), 5)) it(name, run);
    entityCases(newPlace);
    appendingCases(newPlace, 60);
  });
});
