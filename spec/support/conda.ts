import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, type TestOptions, vi } from 'vitest';
import { isInstalled, skipBecause } from './needs.ts';
import { run } from './packed.ts';

/** GitHub's machines have conda in the folder `CONDA`. */
const conda = ['micromamba', 'conda', `${process.env.CONDA}/bin/conda`].find((command) =>
  isInstalled(command)(),
);

export const needsConda: TestOptions =
  conda === undefined ? skipBecause('this machine has neither micromamba nor conda') : {};

export const createFromCondaForge = (folder: string, ...args: readonly string[]): Promise<unknown> =>
  run(
    conda!,
    ['create', '-y', '-q', '-p', folder, '--override-channels', '-c', 'conda-forge', ...args],
    dirname(folder),
  );

/** Installs packages of conda-forge for the tests of a `describe`. They come first in PATH. The first one is also a command. */
export function installFromCondaForge(...packages: readonly string[]): void {
  let folder: string;
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'beamish-conda-'));
    await createFromCondaForge(join(folder, 'env'), ...packages);
    vi.stubEnv('PATH', `${folder}/env/bin:${process.env.PATH}`);
    expect((await run('sh', ['-c', `command -v ${packages[0]}`], folder)).stdout).toContain(folder);
  }, 1_800_000);
  afterAll(() => {
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true, force: true });
  });
}
