/** Runs the programs of the example `images/`. Most of them hash 10,000 files. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import jpeg from 'jpeg-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../support/ports.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const EXAMPLE = join(ROOT, 'examples/images');
const FILES = 10_000;

const folder = mkdtempSync(join(tmpdir(), 'beamish-images-'));
afterAll(() => rmSync(folder, { recursive: true }));

const read = (file: string) => readFileSync(join(EXAMPLE, file), 'utf8');
const guide = readFileSync(join(ROOT, 'docs/actors/pools.md'), 'utf8');
const [, hasher] = /^```ts\n(.*?)^```/ms.exec(guide)!;

async function run(program: string, ...args: string[]): Promise<{ stdout: string; stderr: string }> {
  const env = {
    ...process.env,
    ERL_EPMD_PORT: String(await freePort()),
  };
  const flags = program.endsWith('ts') ? ['--import', 'tsx'] : [];
  return await promisify(execFile)(process.execPath, [...flags, program, ...args], {
    cwd: ROOT,
    env,
    maxBuffer: 2 ** 24,
  });
}

describe('examples/images', () => {
  const files = join(folder, 'files');
  beforeAll(() => {
    mkdirSync(files);
    for (let i = 0; i < FILES; i += 1) writeFileSync(join(files, `${i}.bin`), `file ${i}`);
  });

  it('the guide shows the code of the example', () => {
    expect(read('hasher.ts')).toContain(hasher);
  });

  it('one changed line hashes 10,000 files on all cores instead of one, with the same result', async () => {
    const [allCores] = /^const hasher = .*node\.pool.*$/m.exec(read('hash-files.ts'))!;
    const oneCore = 'const hasher = node.client(Hasher, node.spawn(Hasher), { timeout: Infinity });';
    const single = join(folder, 'one-core.mts');
    writeFileSync(
      single,
      read('hash-files.ts').replace(allCores, oneCore).replace('./hasher.ts', join(EXAMPLE, 'hasher.ts')),
    );
    const before = await run(single, files);
    const after = await run(join(EXAMPLE, 'hash-files.ts'), files);
    expect(after.stdout.split('\n')).toHaveLength(FILES + 1);
    expect(after.stdout).toBe(before.stdout);
    expect(after.stderr).toBe('');
  });

  it('killing a worker in the middle fails only the task that it ran', async () => {
    const { stdout } = await run(join(EXAMPLE, 'kill.ts'), files);
    const lines = stdout.trim().split('\n');
    const hashed = lines.pop();
    // On a busy machine, the worker may have no task at the moment when it is killed. Then no task fails.
    expect(lines.length).toBeLessThanOrEqual(1);
    for (const line of lines)
      expect(line).toMatch(/^hash\(".*\d+\.bin"\) failed: its worker has ended \(killed\)$/);
    expect(hashed).toBe(`${FILES - lines.length} of ${FILES} files are hashed`);
  });

  it('works when it is bundled as the guide says', async () => {
    const outdir = join(folder, 'dist');
    await build({
      entryPoints: ['hash-files.ts', 'hasher.ts'].map((file) => join(EXAMPLE, file)),
      outdir,
      bundle: true,
      platform: 'node',
      format: 'esm',
      tsconfig: join(ROOT, 'tsconfig.json'),
      logLevel: 'silent',
    });
    writeFileSync(join(outdir, 'package.json'), '{ "type": "module" }');
    const { stdout } = await run(join(outdir, 'hash-files.js'), files);
    expect(stdout.split('\n')).toHaveLength(FILES + 1);
  });

  it('makes thumbnails of all photos, and shows the progress', async () => {
    const [photos, small] = [join(folder, 'photos'), join(folder, 'small')];
    mkdirSync(photos);
    const photo = { width: 800, height: 600, data: Buffer.alloc(800 * 600 * 4, 200) };
    for (let i = 0; i < 5; i += 1) writeFileSync(join(photos, `${i}.jpg`), jpeg.encode(photo).data);
    writeFileSync(join(photos, 'broken.jpg'), 'no photo');
    const { stdout, stderr } = await run(join(EXAMPLE, 'main.ts'), photos, small);
    expect(stdout).toContain('\r#################### 6 of 6');
    expect(stderr).toMatch(/make\(".*broken\.jpg"\) failed: /);
    expect(readdirSync(small)).toHaveLength(5);
    expect(jpeg.decode(readFileSync(join(small, '0.jpg')))).toMatchObject({ width: 200, height: 150 });
  });
});
