import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { compiled } from '../../support/compiled.ts';

it.each([
  ['types, which Node.js strips', [], 'const Size: { large: number } = { large: 5 };'],
  ['an enum, under tsx', ['--import', 'tsx'], 'enum Size { large = 5 }'],
])('threads and processes load a module with %s', async (_, flags, declaration) => {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-pool-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const urlOf = (file: string): string => JSON.stringify(pathToFileURL(file).href);
  const beamish = urlOf(compiled('src/index'));
  const worker = join(folder, 'worker.mts');
  writeFileSync(
    worker,
    `import { actor } from ${beamish};
    ${declaration}
    export default actor('sizes', () => ({ large: () => Size.large }));`,
  );
  const program = `import { startNode } from ${beamish};
    await using node = await startNode({ cookie: 'c', listen: false, epmd: { mode: 'off' } });
    for (const isolation of ['thread', 'process']) {
      const pool = await node.pool(new URL(${urlOf(worker)}), { isolation, size: 1 });
      console.log(isolation, await pool.client().large());
    }`;
  const args = [...flags, '--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout).toBe('thread 5\nprocess 5\n');
});
