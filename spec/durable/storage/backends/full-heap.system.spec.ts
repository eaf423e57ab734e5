/** What the backends on disk say about a sound value for which the heap has no room. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { clock } from '../../../../src/core/platform/node/clock.ts';
import { heap } from '../../../../src/core/platform/node/heap.ts';
import { GUARDED_BYTES } from '../../../../src/core/term/heap-guard.ts';
import { openFieldRecord } from '../../../../src/durable/storage/contract/reserved-keys/field-records.ts';
import { files, sqlite, states } from '../../../../src/index.ts';

it.each([
  ['files()', files],
  ['sqlite()', sqlite],
])(
  '%s neither discards nor advises to replace a value that only lacks room in the heap',
  async (_name, backend) => {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-heap-'));
    const storage = backend(join(folder, 'data'));
    onTestFinished(async () => {
      await storage.close?.();
      rmSync(folder, { recursive: true });
    });
    const state = { text: 'x'.repeat(2 * GUARDED_BYTES) };
    const { token } = await storage.open('room/1');
    await storage.save('room/1', state, token, { shard: 0, alarm: undefined });
    await (await openFieldRecord(storage, 'room', clock)).replace(state.text);

    const full = vi.spyOn(heap, 'watch').mockReturnValue({ hasRoom: () => false, stop: () => {} });
    onTestFinished(() => full.mockRestore());
    for (const read of [
      () => storage.open('room/1'),
      () => states(storage).show('room/1'),
      () => openFieldRecord(storage, 'room', clock),
    ]) {
      const message = await read().then(String, (error: Error) => error.message);
      expect(message).toContain('Raise --max-old-space-size');
      expect(message).not.toMatch(/restore|repair|delete/i);
    }

    full.mockRestore();
    expect((await storage.open('room/1')).state).toEqual(state);
    expect((await openFieldRecord(storage, 'room', clock)).text).toBe(state.text);
  },
);
