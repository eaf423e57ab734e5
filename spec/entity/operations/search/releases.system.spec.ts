/** Queries in a rolling deploy: 0.1.0 and this release use one index at the same time. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import * as current from '../../../../src/index.ts';
import { indexOf } from '../../../../src/storage/abilities.ts';
import { postgres } from '../../../../src/storage/postgres/index.ts';
import { needs, needsSqlite } from '../../../support/needs.ts';
import { PostgresServer } from '../../../support/postgres.ts';
import { EarlierRelease, needsCommit } from '../../../support/releases/earlier.ts';
import { itemWith, keysOf, OPEN, openAt, setItems } from './ordered-cases.ts';
import { startWith } from './where-cases.ts';

type Release = typeof current & { postgres: typeof postgres };
const latest: Release = { ...current, postgres };

describe('queries beside 0.1.0', needsCommit('bcbbec1e'), () => {
  let built: EarlierRelease;
  let earlier: Release;
  beforeAll(async () => {
    built = await EarlierRelease.build('bcbbec1e', ['postgres']);
    earlier = await built.load();
  });
  afterAll(() => built.remove());

  async function shareTheIndex(storageOf: (release: Release) => current.Storage): Promise<void> {
    const state = { status: 'new', at: 0, owner: 'ada' };
    const Old = earlier.entity('item', { state, index: ['owner'] }, (self) => ({
      set: (fields: object) => void Object.assign(self.state, fields),
      remove: () => void self.remove(),
    }));
    const New = itemWith([['status', 'at']], { state });
    const old = await earlier.startNode({
      entities: [Old],
      storage: storageOf(earlier),
      epmd: { mode: 'off' },
    });
    onTestFinished(() => old.stop());
    const set = (key: string, at: number) =>
      old.client(Old(key), { timeout: 60_000 }).set({ status: 'open', at });
    const ofAda = () => old.entityKeys(Old, { where: { owner: 'ada' } });
    await Promise.all([set('a', 3), set('b', 2), set('c', 1)]);

    const storage = storageOf(latest);
    const asker = await startWith(storage);
    const sorted = () => keysOf(asker.entityStates(New, OPEN));
    expect(await sorted()).toEqual(['c', 'b', 'a']);
    await Promise.all([set('c', 4), set('d', 0), old.call(Old('b'), 'remove')]);
    expect([await sorted(), await ofAda()]).toEqual([
      ['d', 'a', 'c'],
      ['a', 'c', 'd'],
    ]);
    await old.stop();

    // This code does not index `owner`, so 0.1.0 indexes the row again, and drops its places.
    const host = await startWith(storageOf(latest), New);
    await setItems(host, openAt({ a: 9 }));
    await host.stop();
    const oldAsker = await earlier.startNode({ storage: storageOf(earlier), epmd: { mode: 'off' } });
    onTestFinished(() => oldAsker.stop());
    const both = async () => [await oldAsker.entityKeys(Old, { where: { owner: 'ada' } }), await sorted()];
    const right = [
      ['a', 'c', 'd'],
      ['d', 'c', 'a'],
    ];
    expect(await both()).toEqual(right);
    const rebuild = vi.spyOn(indexOf(storage)!, 'rebuild');
    expect(await both()).toEqual(right);
    expect(rebuild).not.toHaveBeenCalled();

    // A program with both releases may give the storage of 0.1.0 to a node of this one.
    const mixed = await startWith(storageOf(earlier), New);
    await setItems(mixed, openAt({ e: 1 }));
    for (const rows of [keysOf(mixed.entityStates(New, OPEN)), sorted()])
      expect(await rows).toEqual(['d', 'e', 'c', 'a']);
  }

  it('both releases find the right rows in sqlite()', needsSqlite, async () => {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-queries-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    await shareTheIndex((release) => release.sqlite(join(folder, 'states.db')));
  });

  it('both releases find the right rows in postgres()', needs('PostgreSQL'), async () => {
    const server = await PostgresServer.create();
    onTestFinished(() => server.close());
    await shareTheIndex((release) =>
      release.postgres(server.url, { timeout: 60_000, connectTimeout: 60_000 }),
    );
  });
});
