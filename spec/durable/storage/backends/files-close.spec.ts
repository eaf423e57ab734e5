/** A test deletes its folder as soon as its node has stopped. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { files } from '../../../../src/index.ts';

it.each([0, 2, 5])(
  'files() writes nothing after close(), %d steps into a search for alarms',
  async (steps) => {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-close-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const storage = files(folder);
    const due = storage.due(0, Date.now());
    for (let step = 0; step < steps; step += 1) await stat(folder);
    await storage.close!();
    const names = readdirSync(folder, { recursive: true });
    expect(await due).toEqual([]);
    expect(readdirSync(folder, { recursive: true })).toEqual(names);
  },
);
