// A pool works on this JavaScript runtime, with threads and with processes. The exit code is 0 only if it does.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { startNode } from 'beamish';

const echo = `import { actor } from 'beamish';
  export default actor('echo', () => ({ say: (value) => value }));`;
writeFileSync('echo.mjs', echo);
const node = await startNode({ cookie: 'runtimes', listen: false, epmd: { mode: 'off' } });
for (const isolation of ['thread', 'process']) {
  const open = (file) => node.pool(new URL(file, import.meta.url), { isolation, size: 1, memory: 200 });
  const value = new Map([[1n, Uint8Array.of(2)]]);
  assert.deepEqual(await (await open('echo.mjs')).client().say(value), value);
  await assert.rejects(open('missing.mjs'), ({ message }) => {
    assert.match(message, /Cannot find module|Module not found/);
    assert.doesNotMatch(message, /data:/);
    return true;
  });
}
await node.stop();
