/** What each release has stored in SQLite opens whole. `releases/recordings.ts` has the story. */
import { describe, it } from 'vitest';
import { local, sqlite } from '../../../src/index.ts';
import { expectWhole } from './releases/reader.ts';
import { pathIn, releasesWith } from './releases/recordings.ts';

for (const [backend, storageAt] of [
  ['sqlite', sqlite],
  ['local', local],
] as const)
  describe.concurrent(`${backend}()`, () => {
    for (const release of releasesWith(backend))
      it(`opens the database of ${release.name} whole, and its open work ends once`, (context) =>
        expectWhole(release, backend, context, (folder) => storageAt(pathIn(folder, backend))));
  });
