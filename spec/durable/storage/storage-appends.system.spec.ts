/** Feeds and idempotency keys in `files()`, and what an event costs in the backends that keep journals. */
import { mkdtempSync, rmSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, it, vi } from 'vitest';
import type { Copy } from '../../../src/durable/storage/backends/copies/copy.ts';
import { Journal } from '../../../src/durable/storage/formats/journal.ts';
import { files, memory } from '../../../src/index.ts';
import { isDeep } from '../../support/seeds.ts';
import { appendingCases, entityCases, expectCostIgnoresKeep } from './storage-appends.ts';
import { copiesInTurn, copyKeepers } from './storage-backends.ts';

const parent = mkdtempSync(join(tmpdir(), 'beamish-appends-'));
afterAll(() => rmSync(parent, { recursive: true }));
afterEach(() => vi.restoreAllMocks());

function newFolder() {
  const root = mkdtempSync(join(parent, 'root-'));
  return () => files(root);
}

describe('files()', () => {
  entityCases(newFolder);
  appendingCases(newFolder, 150);
});

describe('an event at keep 10,000 costs at most twice the bytes of one at keep 10', () => {
  /** Just enough for one compaction of the larger journal, which is the worst case. */
  const EVENTS = 3_900;

  it('in memory()', async () => {
    let bytes = 0;
    const { append } = Journal.prototype;
    vi.spyOn(Journal.prototype, 'append').mockImplementation(function (this: Journal, entries) {
      const isAdded = append.call(this, entries);
      bytes += (isAdded ? entries : this.bytes).length;
      return isAdded;
    });
    await expectCostIgnoresKeep(memory(), EVENTS, () => bytes);
  });

  it('in the messages of copies()', { tags: 'slow' }, async () => {
    let bytes = 0;
    const keepers = copyKeepers(['a', 'b'], (_, method, [, copy]) => {
      if (method === 'put' || method === 'append') bytes += (copy as Copy).bytes!.length;
    });
    await expectCostIgnoresKeep(copiesInTurn(keepers)(), EVENTS, () => bytes);
  });

  // Each of these events waits for the disk.
  if (isDeep)
    it('in files()', async () => {
      const handle = await open(import.meta.filename);
      await handle.close();
      const prototype = Object.getPrototypeOf(handle) as FileHandle;
      const { writeFile } = prototype;
      let bytes = 0;
      vi.spyOn(prototype, 'writeFile').mockImplementation(function (this: FileHandle, data) {
        bytes += Buffer.byteLength(data as Buffer);
        return writeFile.call(this, data);
      });
      await expectCostIgnoresKeep(newFolder()(), EVENTS, () => bytes);
    });
});
