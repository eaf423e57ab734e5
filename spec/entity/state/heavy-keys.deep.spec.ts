/** No way to make a key grow ends an OS process with a small heap. `weight.spec.ts` has the rule itself. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it } from 'vitest';
import { useServer } from '../../storage/postgres/server.ts';
import { compiled } from '../../support/compiled.ts';
import { needs } from '../../support/needs.ts';

const refused = (cure: string) => expect.stringMatching(`limit for one key is 42.7 MB.*${cure}`);
const UNLOADABLE = expect.stringMatching(/does not fit into the heap of 256 MB.*data is intact/);

function cases(placeOf: () => string): void {
  /** Each call is `[times, method, ...args]`. */
  async function run(key: string, calls: unknown[][], heapMb = 256): Promise<unknown[]> {
    const program = [compiled('spec/entity/state/heavy-program'), placeOf(), key, JSON.stringify(calls)];
    const args = [`--max-old-space-size=${heapMb}`, ...program];
    return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout);
  }
  const REMOVE = [1, 'remove'];
  const COUNT = [1, 'count'];

  it('a state of objects is refused, at once and bit by bit, and opens after a restart', async () => {
    const calls = [[1, 'addItems', 600_000], [50, 'addItems', 20_000], COUNT];
    expect(await run('objects', calls)).toEqual([refused('Add less'), refused('its state'), 60_000]);
    expect(await run('objects', [[1, 'shrink'], COUNT, REMOVE, COUNT])).toEqual(['ok', 59_999, 'ok', 0]);
  });

  it('a state of texts is refused, and opens after a restart', async () => {
    expect(await run('texts', [[700, 'addText']])).toEqual([refused('its state')]);
    expect(await run('texts', [[1, 'shrink'], REMOVE])).toEqual(['ok', 'ok']);
  });

  it('a feed takes more events than the heap holds, and keeps them all', async () => {
    expect(await run('feed', [[700, 'say']])).toEqual(['ok']);
    const calls = [[1, 'events', 700], [1, 'readAll'], REMOVE];
    expect(await run('feed', calls)).toEqual([700, expect.stringMatching(/Read at most \d+/), 'ok']);
  });

  it.each([true, false])(
    'a run gets stuck for its results, and can be cancelled (texts: %s)',
    async (isPlain) => {
      const [key, status, stuck] = [`results ${isPlain}`, [1, 'status'], refused('results of its runs')];
      expect(await run(key, [[1, 'collect', 700, isPlain], status])).toEqual([true, stuck]);
      const answers = await run(key, [status, [1, 'cancel'], status, [1, 'addItems', 20_000]]);
      expect(answers).toEqual([stuck, true, expect.stringContaining('cancelled'), 'ok']);
    },
  );

  it.each(['queue', 'send'])('%s() is refused, and the key opens after a restart', async (method) => {
    expect(await run(method, [[700, method]])).toEqual([refused('queued runs or messages')]);
    expect(await run(method, [COUNT, REMOVE])).toEqual([0, 'ok']);
  });

  it('a key from a larger heap opens and shrinks if it fits, and otherwise fails only its calls', async () => {
    await run('fits', [[1, 'addItems', 220_000]], 4_096);
    const calls = [[1, 'addItems', 1], [2, 'shrink'], COUNT, REMOVE];
    expect(await run('fits', calls)).toEqual([refused('its state'), 'ok', 219_998, 'ok']);
    await run('objects', [[1, 'addItems', 400_000]], 4_096);
    await run('events', [[600, 'say']], 8_192);
    await run('queued', [[600, 'queue']], 4_096);
    for (const key of ['objects', 'events', 'queued']) expect(await run(key, [COUNT])).toEqual([UNLOADABLE]);
  }, 300_000);
}

describe('with local()', () => {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-heavy-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  cases(() => join(folder, 'data'));
});

describe('with postgres()', needs('PostgreSQL'), () => {
  const running = useServer();
  cases(() => running.server.url);
});
