/** Long feeds of both kinds of entity, in real storages, and in turns with 0.2.0. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import * as current from '../../../src/index.ts';
import { EarlierRelease, needsCommit } from '../../support/releases/earlier.ts';

const RELEASE = '216e35e3';
const folder = mkdtempSync(join(tmpdir(), 'beamish-keep-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts a node, pushes to a plain, a paged and an `onSave` feed, and returns their lengths. */
async function push(
  { entity, files, startNode }: typeof current,
  name: string,
  count: number,
  keep?: number,
) {
  const options = keep === undefined ? {} : { keep };
  const methods = (feed: current.Feed<number>, save = async () => {}) => ({
    async push() {
      for (let event = 0; event < count; event += 1) feed.push(event);
      await save();
      return (await feed.read()).length;
    },
  });
  const Room = entity('room', { state: {} }, (self, key) =>
    methods(self.feed('f', { ...options, paged: key === 'paged' && keep !== undefined })),
  );
  const Saved = entity('saved', (self, _key, saved?: current.FeedState<number>) => {
    const feed = self.feed(saved, options);
    self.onSave(() => feed.state());
    return methods(feed, () => self.save());
  });
  await using node = await startNode({ entities: [Room, Saved], storage: files(join(folder, name)) });
  return await Promise.all([Room('plain'), Room('paged'), Saved('k')].map((key) => node.client(key).push()));
}

it('a copy of a feed remembers its larger keep', async () => {
  await push(current, 'source', 5, Infinity);
  await current.states(current.files(join(folder, 'source'))).copy(current.files(join(folder, 'copy')));
  expect(await push(current, 'copy', 1_100)).toEqual([1_105, 1_105, 1_105]);
});

describe('with 0.2.0', needsCommit(RELEASE), () => {
  it('a long feed stays whole in an upgrade without keep, and in a rollback with it', async () => {
    const release = await EarlierRelease.build(RELEASE);
    onTestFinished(() => release.remove());
    const earlier = await release.load<typeof current>();
    await push(earlier, 'both', 1_100, 5_000);
    expect(await push(current, 'both', 1)).toEqual([1_101, 1_101, 1_101]);
    expect(await push(earlier, 'both', 1, 5_000)).toEqual([1_102, 1_102, 1_102]);
  });
});
