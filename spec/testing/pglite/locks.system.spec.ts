import { expect, it } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { abilitiesOf } from '../../../src/durable/storage/contract/abilities.ts';
import { pglite, SimCluster } from '../../../src/testing/index.ts';

it('the row of a lock in pglite() expires in virtual time', { tags: 'slow' }, async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('db', pglite());
  const storage = postgres('postgres://beamish@db.sim/app');
  const take = (name: string) =>
    cluster.as(name, () =>
      abilitiesOf(storage).locks!().keep({ resource: 'migration', requester: name, holder: name }, 60_000),
    );
  expect(await take('anna')).toBe('set');
  await cluster.advance(55_000);
  expect(await take('ben')).toBe('refused');
  await cluster.advance(5_000);
  expect(await take('ben')).toBe('set');
});
