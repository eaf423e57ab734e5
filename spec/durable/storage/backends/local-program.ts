/** For each message: saves a key in a folder of `local()` at the given time, and says how that has ended. */
import { local } from '../../../../src/index.ts';

process.on('message', async ({ folder, key, atMs }: { folder: string; key: string; atMs: number }) => {
  while (Date.now() < atMs);
  const storage = local(folder);
  try {
    const { token } = await storage.open(key);
    await storage.save(key, 1, token, { shard: 1, alarm: undefined });
    await storage.close!();
    process.send!('saved');
  } catch (error) {
    process.send!((error as Error).message);
  }
});
process.send!('ready');
