/** What the site and the generator of the reference share. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));

export const read = (file) => readFileSync(join(ROOT, file), 'utf8');

/** The anchor that GitHub gives a heading. The site uses the same, so a link works in both places. */
export const anchorOf = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}_ -]/gu, '')
    .replaceAll(' ', '-');

/** The public modules of the Elixir package, and of its replacement for the Hex package nodejs. */
export const ELIXIR = [
  'src/elixir/lib/beamish.ex',
  'src/elixir/lib/beamish/encoder.ex',
  'src/elixir/lib/beamish/entity.ex',
  'src/elixir/lib/beamish/error.ex',
  'src/elixir/lib/beamish/reply_error.ex',
  'src/elixir/lib/beamish/stream.ex',
  'src/elixir/nodejs/lib/nodejs.ex',
];
