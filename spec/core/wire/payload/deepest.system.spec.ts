import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { compiled } from '../../../support/compiled.ts';

// The size of a frame depends on which compiler has made the code. Without these flags, a value fits on the stack only by chance.
it.each([['--no-opt --no-sparkplug'], ['--no-opt --always-sparkplug']])(
  'a value of 1,024 levels fits on the stack, with %s',
  { tags: 'slow' },
  async (flags) => {
    const args = [...flags.split(' '), compiled('spec/core/wire/payload/deepest')];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    const kinds = ['array', 'object', 'bare', 'atomMap', 'map', 'set', 'tuple', 'error'];
    expect(stdout).toBe(kinds.map((kind) => `${kind} 1024\n`).join(''));
  },
);
