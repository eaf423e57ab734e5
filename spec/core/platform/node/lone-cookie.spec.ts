import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { epmd, startNode } from '../../../../src/index.ts';

function useHome(home: string | undefined): void {
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const name of ['BEAMISH_COOKIE', 'XDG_CONFIG_HOME']) vi.stubEnv(name, undefined);
  vi.stubEnv('HOME', home);
}

// Windows has a home directory without the variable.
const onUnix = it.skipIf(process.platform === 'win32');

onUnix.each([undefined, '/nowhere', '/dev/null'])('with HOME=%s, only a lone node starts', async (home) => {
  useHome(home);
  const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  await (await startNode({ log })).stop();
  expect(JSON.stringify(log.info.mock.calls).match(/the cookie is random/g)).toHaveLength(1);
  for (const options of [{ discovery: epmd() }, { listen: false as const }])
    await expect(startNode(options)).rejects.toThrow('BEAMISH_COOKIE');
});

onUnix('a lone node does not ignore a broken cookie file', async () => {
  const home = mkdtempSync(join(tmpdir(), 'beamish-home-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  writeFileSync(join(home, '.erlang.cookie'), '', { mode: 0o400 });
  useHome(home);
  await expect(startNode()).rejects.toThrow('is empty');
});
