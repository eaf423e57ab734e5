/** `deep` puts each mutant into the source code. This test tells at once if a change has removed the line that a mutant quotes. */
import { expect, it } from 'vitest';
import { BUGS } from '../durable/entity/search/bugs.ts';
import { sourceWith } from './mutants/build.ts';
import { MUTANTS } from './mutants/list.ts';

for (const mutant of [...MUTANTS, ...BUGS])
  it(`the source has the line for this mutant: ${mutant.bug}`, () => {
    expect(sourceWith(mutant)).toContain(mutant.replace);
  });
