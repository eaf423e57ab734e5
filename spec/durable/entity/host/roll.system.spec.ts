/** Three real hosts roll from the last release to today's source, under load. `roll.ts` has the story. */
import { describe, it, onTestFinished } from 'vitest';
import { needs } from '../../../support/needs.ts';
import { PostgresServer } from '../../../support/postgres.ts';
import { LAST_RELEASE, needsCommit } from '../../../support/releases/earlier.ts';
import { expectRoll } from './roll.ts';

describe('a rolling upgrade fails no call and repeats no effect', {
  ...needsCommit(LAST_RELEASE),
  timeout: 300_000,
}, () => {
  it('in postgres()', needs('PostgreSQL'), async () => {
    const server = await PostgresServer.create();
    onTestFinished(() => server.close());
    await expectRoll({ leader: 'old', placeIn: () => ['postgres', server.url] });
  });

  it('in local()', { tags: 'slow' }, () =>
    expectRoll({ leader: 'new', placeIn: (folder) => ['local', folder] }),
  );

  it('in copies()', { tags: 'slow' }, () => expectRoll({ leader: 'old', placeIn: () => ['copies'] }));
});
