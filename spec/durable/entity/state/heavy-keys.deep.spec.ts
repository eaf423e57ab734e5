/** No way to make a key grow ends an OS process with a small heap. `weight.spec.ts` has the rule itself. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { compiled } from '../../../support/compiled.ts';
import { naming } from '../../../support/messages.ts';
import { needs } from '../../../support/needs.ts';
import { EarlierRelease, LAST_RELEASE, needsCommit } from '../../../support/releases/earlier.ts';
import { useServer } from '../../storage/backends/postgres/server.ts';

const refused = (cure: string) => expect.stringMatching(`limit for one key is 42.7 MB.*${cure}`);
const UNLOADABLE = expect.stringMatching(naming('not fit', '256 MB', 'intact'));

function cases(placeOf: () => string): void {
  /** Each call is `[times, method, ...args]`. */
  async function run(
    key: string,
    calls: unknown[][],
    heapMb = 256,
    ...release: string[]
  ): Promise<unknown[]> {
    const program = [
      compiled('spec/durable/entity/state/heavy-program'),
      placeOf(),
      key,
      JSON.stringify(calls),
    ];
    const args = [`--max-old-space-size=${heapMb}`, ...program, ...release];
    return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout);
  }
  const REMOVE = [1, 'remove'];
  const COUNT = [1, 'count'];
  const STATUS = [1, 'status'];
  const CANCELLED = expect.stringContaining('was cancelled');

  // This comes first, because 0.3.0 refuses a database that today's code has migrated.
  it('a large key of 0.3.0 keeps its state, events and queued runs, and can be shrunk and removed', {
    ...needsCommit(LAST_RELEASE),
    timeout: 300_000,
  }, async () => {
    const release = await EarlierRelease.build(LAST_RELEASE, ['storage/postgres']);
    onTestFinished(() => release.remove());
    const [HASH, EVENTS] = [
      [1, 'hash'],
      [1, 'events', 60],
    ];
    const writes = [[60, 'say'], [40, 'queue'], [1, 'addItems', 80_000], HASH];
    const [, , , hash] = await run('old', writes, 256, release.file);
    const reads = [COUNT, HASH, EVENTS, [1, 'addItems', 1], [1, 'shrink'], COUNT];
    expect(await run('old', reads)).toEqual([80_000, hash, 60, refused('its state'), 'ok', 79_999]);
    const runs = Array.from({ length: 40 }, (_, at) => 61 + at);
    expect(
      await run('old', [
        [1, 'clear'],
        [1, 'open'],
        [1, 'done', 40],
      ]),
    ).toEqual(['ok', 'ok', runs]);
    expect(await run('old', [EVENTS, REMOVE, [1, 'done', 0]])).toEqual([60, 'ok', []]);
  });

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

  it.each([
    ['the largest result that is stored', 480_000, 'step'],
    ['the results of 200 children with 2 MB each', 200, 'run'],
    ['200 answers with 2 MB each', 200, 'answer'],
  ])(
    'a run gets stuck for %s, and can be cancelled after a restart',
    async (key, count, how) => {
      const stuck = expect.stringContaining('limit for one key');
      expect(await run(key, [[1, 'load', count, how], STATUS])).toEqual([true, stuck]);
      expect(await run(key, [STATUS, [1, 'cancel'], STATUS])).toEqual([stuck, true, CANCELLED]);
    },
    300_000,
  );

  it('a step is recorded without a result that is too large, and its key can be removed', async () => {
    const stuck = expect.stringMatching(naming('too large', '85.3 MB', 'heap'));
    expect(await run('huge', [[1, 'load', 1_000_000, 'step'], STATUS])).toEqual([true, stuck]);
    expect(await run('huge', [STATUS, REMOVE, STATUS])).toEqual([stuck, 'ok', 'idle']);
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

  // This comes last, because the outbox outlives the removal, and takes heap in each later program.
  it.each(['queue', 'send'])('%s() is refused, and the key opens after a restart', async (method) => {
    expect(await run(method, [[700, method]])).toEqual([refused('queued runs or messages')]);
    expect(await run(method, [COUNT, REMOVE])).toEqual([0, 'ok']);
  });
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
