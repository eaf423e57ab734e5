/** Databases of `sqlite()` with tables (format 5), and with tasks that compose (format 6). */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it, onTestFinished } from 'vitest';
import { sqlite } from '../../../../src/index.ts';
import { expectGoldenShelf } from './golden-shelf.ts';
import { expectGoldenShops } from './golden-shop.ts';

function golden(name: string) {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-golden-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  copyFileSync(join(import.meta.dirname, '../../../golden', name), join(folder, 'states.db'));
  return sqlite(join(folder, 'states.db'));
}

it('sqlite() opens a database of format 5 whole', () => expectGoldenShelf(golden('sqlite-format-5.db')));

it('sqlite() opens a database of format 6, and its work goes on', () =>
  expectGoldenShops(golden('sqlite-format-6.db')));
