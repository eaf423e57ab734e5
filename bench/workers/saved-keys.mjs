import { copyFileSync, linkSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { files } from '../../dist/index.js';
import { serve, timed } from './serve.mjs';

const OPENED = 200;
/** File systems limit the number of names of one file. */
const LINKS = 1_000;

serve({ savedKeys });

/**
 * Returns a line of the table for each count. The folders take turns, so that a slow moment of the disk
 * affects all of them.
 *
 * @param {{ counts: number[] }} options
 */
async function savedKeys({ counts }) {
  const root = mkdtempSync(join(tmpdir(), 'beamish-keys-'));
  try {
    const folders = [];
    for (const count of counts) {
      const folder = join(root, String(count));
      await fill(folder, count);
      folders.push({ count, storage: files(folder), times: [] });
    }
    for (let at = 0; at < OPENED; at += 1)
      for (const { count, storage, times } of folders)
        times.push(
          await timed(async () => {
            const { state } = await storage.open(`room/${(at * count) / OPENED}`);
            if (state === undefined) throw new Error('a key has no state');
          }),
        );
    const lines = [];
    for (const { count, storage, times } of folders) {
      const listMs = await timed(async () => {
        const { length } = await storage.keys('room');
        if (length !== count) throw new Error(`${length} of ${count} keys are listed`);
      });
      lines.push([count, 1_000 * times.sort((one, other) => one - other)[OPENED / 2], listMs]);
    }
    return lines;
  } finally {
    rmSync(root, { recursive: true });
  }
}

/**
 * Saves one key, and gives its file more names, because a million saves would take an hour.
 *
 * @param {string} folder
 * @param {number} count
 */
async function fill(folder, count) {
  const storage = files(folder);
  const { token } = await storage.open('room/0');
  await storage.save('room/0', new Uint8Array(100), token, { shard: 0, alarm: undefined });
  // As each node does at its start. This makes the indexes.
  await storage.due(0, 0);
  const path = (key) => join(folder, 'keys/room', String(key));
  for (let key = 1; key < count; key += 1)
    if (key % LINKS === 0) copyFileSync(path(0), path(key));
    else linkSync(path(key - (key % LINKS)), path(key));
}
