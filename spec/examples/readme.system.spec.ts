import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { installBundle } from '../support/compiled.ts';
import { freePort } from '../support/ports.ts';
import { ROOT } from '../support/suites.ts';

it('the entity in README.md has ten lines, and keeps its state through kill -9', async () => {
  const [, code = ''] = /twice:\n\n```ts\n(.*?)\n```$/ms.exec(
    await readFile(join(ROOT, 'README.md'), 'utf8'),
  )!;
  expect(code.split('\n')).toHaveLength(10);

  const cwd = await mkdtemp(join(tmpdir(), 'beamish-readme-'));
  onTestFinished(() => rm(cwd, { recursive: true }));
  installBundle(cwd);
  await writeFile(join(cwd, 'bank.mts'), code);
  const env = { ...process.env, HOME: cwd, ERL_EPMD_PORT: String(await freePort()), FORCE_COLOR: '0' };
  const run = () => promisify(execFile)(process.execPath, ['bank.mts'], { cwd, env });

  await expect(run()).rejects.toMatchObject({ signal: 'SIGKILL', stdout: '10\n' });
  await expect(run()).rejects.toMatchObject({ signal: 'SIGKILL', stdout: '20\n' });
});
