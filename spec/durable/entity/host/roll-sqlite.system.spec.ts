/** The roll of `roll.system.spec.ts` on a runtime on which `local()` chooses SQLite. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { LAST_RELEASE, needsCommit } from '../../../support/releases/earlier.ts';
import { expectRoll } from './roll.ts';

describe('a rolling upgrade fails no call and repeats no effect', {
  ...needsCommit(LAST_RELEASE),
  timeout: 300_000,
}, () => {
  it('in the database of local()', { tags: 'slow' }, async () => {
    let data = '';
    await expectRoll({
      leader: 'old',
      placeIn(folder) {
        data = folder;
        return ['local', folder];
      },
    });
    expect(statSync(join(data, 'keys')).isFile()).toBe(true);
  });
});
