import { expect, it } from 'vitest';
import { StorageHealth } from '../../../../../src/durable/entity/host/storage/storage-health.ts';

it('a disk that hangs makes the node unready after ten seconds, until it answers', async () => {
  let answer!: () => void;
  const check = () => new Promise<void>((resolve) => (answer = resolve));
  const health = new StorageHealth({ report() {}, info() {} } as never, { check });
  const hanging = health.check();
  for (let seconds = 1; seconds < 10; seconds += 1) await health.check();
  expect(health.problem).toBeUndefined();
  await health.check();
  expect(health.problem).toContain('has not answered for 10 s');
  answer();
  await hanging;
  expect(health.problem).toBeUndefined();
});
