/**
 * The watchdog of the first node cannot start its thread, because no file descriptor is free. The watchdog of the second node can start.
 */

import { type LogRecord, textOfLine } from '../../../src/core/platform/logger.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { startNode } from '../../../src/index.ts';
import { giveBack, leave } from '../descriptors/take.ts';

const options = { cookie: 'k', listen: false, epmd: { mode: 'off' }, watchdog: 100 } as const;
leave(0);
const failed = new Promise<string>((resolve) => {
  const env = { ...platformEnv(), log: { write: (record: LogRecord) => resolve(textOfLine(record)) } };
  void startNode({ ...options, name: 'first@127.0.0.1', env });
});
console.log(await failed);
giveBack();
const node = await startNode({ ...options, name: 'second@127.0.0.1' });
// Blocks the event loop until the thread has surely started and noticed it.
const endMs = performance.now() + 3_000;
while (performance.now() < endMs);
await node.stop();
