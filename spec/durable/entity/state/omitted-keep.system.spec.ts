/** Long feeds of both kinds of entity, in real storages. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { entity, type Feed, type FeedState, files, startNode, states } from '../../../../src/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-keep-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts a node, pushes to a plain, a paged and an `onSave` feed, and returns their lengths. */
async function push(name: string, count: number, keep?: number) {
  const options = keep === undefined ? {} : { keep };
  const methods = (feed: Feed<number>, save = async () => {}) => ({
    async push() {
      for (let event = 0; event < count; event += 1) feed.push(event);
      await save();
      return (await feed.read()).length;
    },
  });
  const Room = entity('room', { state: {} }, (self, key) =>
    methods(self.feed('f', { ...options, paged: key === 'paged' && keep !== undefined })),
  );
  const Saved = entity('saved', (self, _key, saved?: FeedState<number>) => {
    const feed = self.feed(saved, options);
    self.onSave(() => feed.state());
    return methods(feed, () => self.save());
  });
  await using node = await startNode({ entities: [Room, Saved], storage: files(join(folder, name)) });
  return await Promise.all([Room('plain'), Room('paged'), Saved('k')].map((key) => node.client(key).push()));
}

it('a copy of a feed remembers its larger keep', async () => {
  await push('source', 5, Infinity);
  await states(files(join(folder, 'source'))).copy(files(join(folder, 'copy')));
  expect(await push('copy', 1_100)).toEqual([1_105, 1_105, 1_105]);
});
