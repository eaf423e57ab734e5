/** A program can give the storage of one release to a node of another. */
import { expect, it, vi } from 'vitest';
import { logNextWarning } from '../../../src/entity/host/storage-health.ts';
import type { Logger, WarningCode } from '../../../src/platform/logger.ts';
import { type Abilities, withAbilities } from '../../../src/storage/abilities.ts';
import type { Storage } from '../../../src/storage/index.ts';

const coded = (code: string): Abilities => ({
  takeCodedWarning: () => ({ code: code as WarningCode, text: 'a danger' }),
  takeWarning: () => 'the next danger',
});

it.each<[string, WarningCode, Abilities]>([
  ['this release', 'POSTGRES_LOGIN_FAILED', coded('POSTGRES_LOGIN_FAILED')],
  ['a release without codes', 'STORAGE_WARNING', { takeWarning: () => 'a danger' }],
  ['a release with more codes', 'STORAGE_WARNING', coded('NOT_KNOWN_YET')],
])('a host logs the warning of a storage of %s as %s', (_, code, abilities) => {
  const report = vi.fn();
  logNextWarning({ report } as unknown as Logger, withAbilities({} as Storage, abilities));
  expect(report.mock.calls).toEqual([[code, 'a danger']]);
});
