/** Runs the manual's command about pools. */
import { exec } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../support/ports.ts';
import { ROOT } from '../support/suites.ts';
import { blockWith } from './pages.ts';

it('the bundled script finds its worker', { tags: 'slow' }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-pools-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  cpSync(join(ROOT, 'examples/images'), folder, { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  // Its paths resolve `beamish` to the source.
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ extends: join(ROOT, 'tsconfig.json') }));
  mkdirSync(join(folder, 'files'));
  writeFileSync(join(folder, 'files/tea'), 'green');
  const env = { ...process.env, HOME: folder, ERL_EPMD_PORT: String(await freePort()) };
  const run = (command: string) => promisify(exec)(command, { cwd: folder, env });

  await run(blockWith('sh', 'esbuild hash-files.ts'));

  const { stdout } = await run('node dist/hash-files.js files');
  expect(stdout).toBe(`${createHash('sha256').update('green').digest('hex')} files/tea\n`);
});
